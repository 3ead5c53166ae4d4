package quota

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// SmallFetch is the size in bytes up to which a download can start at any hour, unless it
// can wait.
const SmallFetch = 64 << 20

// TrafficLimits limit how much pinfold downloads, and when.
type TrafficLimits struct {
	Day, Month uint64    // maximum number of bytes per day and month, 0 means no limit
	Schedule   Schedule  // hours in which downloads larger than SmallFetch can start
	Paused     time.Time // no new downloads start before this time
}

// PerDay returns how many bytes the limits allow per day on average, or 0 if there is no
// limit.
func (r TrafficLimits) PerDay() uint64 {
	const daysPerMonth = 30
	switch {
	case r.Month == 0:
		return r.Day
	case r.Day == 0:
		return max(1, r.Month/daysPerMonth)
	}
	return max(1, min(r.Day, r.Month/daysPerMonth))
}

// Counter counts the bytes downloaded today and this month.
type Counter struct {
	Date  int64  `cbor:"date"` // local date of the last download, in days since 1970-01-01
	Today uint64 `cbor:"day"`  // number of bytes downloaded on that date
	Month uint64 `cbor:"month"`
}

// At returns the counter at the given time. A new day or month starts at 0.
func (s Counter) At(now time.Time) Counter {
	date := dateOf(now)
	if date == s.Date || date == s.Date-1 { // the clock can have been set back across midnight
		return s
	}
	next := Counter{Date: date}
	if a, b := calendar(date), calendar(s.Date); a.Year() == b.Year() && a.Month() == b.Month() {
		next.Month = s.Month
	}
	return next
}

// Plus returns a copy of the counter to which a download of the given size was added.
func (s Counter) Plus(now time.Time, bytes uint64) Counter {
	s = s.At(now)
	s.Today = add(s.Today, bytes)
	s.Month = add(s.Month, bytes)
	return s
}

func add(a, b uint64) uint64 {
	if a+b < a {
		return math.MaxUint64
	}
	return a + b
}

func dateOf(t time.Time) int64 {
	y, m, d := t.Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Unix() / 86400
}

func calendar(date int64) time.Time { return time.Unix(date*86400, 0).UTC() }

// start returns the first moment of a day. Where daylight saving time starts at midnight,
// this is later than 00:00.
func start(date int64, in *time.Location) time.Time {
	c := calendar(date)
	t := time.Date(c.Year(), c.Month(), c.Day(), 0, 0, 0, 0, in)
	for dateOf(t) < date {
		t = t.Add(15 * time.Minute)
	}
	return t
}

// FetchRequest describes a download that is about to start.
type FetchRequest struct {
	Size uint64 // bytes to download, 0 if unknown
	Bulk bool   // the download can wait for the hours scheduled for large downloads
}

// Decision tells whether a download may start or continue.
type Decision struct {
	Left   uint64        // number of bytes that can be downloaded now within the limits
	Why    pinset.Reason // why the download must wait
	Reason string        // the details of Why; empty if the download may start
	Retry  time.Time     // when to ask again; zero if the limits never allow it
}

// May decides whether a download may start now.
func (r TrafficLimits) May(now time.Time, spent Counter, a FetchRequest) Decision {
	spent = spent.At(now)
	if r.Paused.After(now) {
		return Decision{Why: pinset.ReasonPaused, Reason: "downloads are paused", Retry: r.Paused}
	}

	l := r.tightest(now, spent)
	open := r.Schedule.Open(now)
	switch {
	case !open && (a.Bulk || a.Size > SmallFetch):
		return Decision{Why: pinset.ReasonHours, Reason: fmt.Sprintf("the download waits for the scheduled hours for large downloads (%s)", r.Schedule), Retry: r.Schedule.Next(now)}
	case r.Month > 0 && a.Size > r.Month:
		return Decision{Why: pinset.ReasonTraffic, Reason: fmt.Sprintf("the download needs %s, more than the monthly traffic limit of %s",
			pinset.FormatSize(a.Size), pinset.FormatSize(r.Month))}
	case l.left == 0:
		return Decision{Why: pinset.ReasonTraffic, Retry: l.renewed, Reason: fmt.Sprintf("the traffic limit of %s per %s is used up",
			pinset.FormatSize(l.most), l.period)}
	case a.Size > l.left && a.Size <= l.most:
		return Decision{Why: pinset.ReasonTraffic, Retry: l.renewed, Reason: fmt.Sprintf("the download needs %s, but only %s of the traffic limit of %s per %s are left",
			pinset.FormatSize(a.Size), pinset.FormatSize(l.left), pinset.FormatSize(l.most), l.period)}
	}

	if !open {
		l.left = min(l.left, SmallFetch)
	}
	return Decision{Left: l.left}
}

type limit struct {
	most, left uint64
	period     string
	renewed    time.Time
}

// tightest returns the daily or the monthly limit, whichever is reached first.
func (r TrafficLimits) tightest(now time.Time, spent Counter) limit {
	out := limit{most: math.MaxUint64, left: math.MaxUint64}
	if r.Day > 0 {
		out = limit{r.Day, r.Day - min(r.Day, spent.Today), "day", start(spent.Date+1, now.Location())}
	}
	if left := r.Month - min(r.Month, spent.Month); r.Month > 0 && left < out.left {
		c := calendar(spent.Date)
		first := time.Date(c.Year(), c.Month()+1, 1, 0, 0, 0, 0, time.UTC)
		out = limit{r.Month, left, "month", start(first.Unix()/86400, now.Location())}
	}
	return out
}

// Over returns why a running download must stop. Decision.Reason is empty if the download
// may continue.
func (r TrafficLimits) Over(now time.Time, spent Counter, received uint64, bulk bool) Decision {
	r.Paused = time.Time{} // a pause does not stop running downloads
	spent = spent.At(now)
	switch {
	case r.Day > 0 && spent.Today > r.Day, r.Month > 0 && spent.Month > r.Month:
		return r.May(now, spent, FetchRequest{})
	case !r.Schedule.Open(now) && (bulk || received > SmallFetch):
		return r.May(now, spent, FetchRequest{Bulk: true})
	}
	return Decision{}
}

const day = 24 * 60 // minutes in a day

// window is a part of each day, in minutes since midnight. It can span midnight.
type window struct{ from, to int }

func (w window) has(minute int) bool {
	if w.from < w.to {
		return w.from <= minute && minute < w.to
	}
	return minute >= w.from || minute < w.to
}

// Schedule is a list of daily time windows. An empty schedule includes the whole day.
type Schedule struct{ windows []window }

// ParseSchedule parses a schedule such as "22:00-07:00, 12:00-13:30". An empty string
// means the whole day.
func ParseSchedule(s string) (Schedule, error) {
	var out Schedule
	if strings.TrimSpace(s) == "" {
		return out, nil
	}

	for part := range strings.SplitSeq(s, ",") {
		from, to, ok := strings.Cut(part, "-")
		w := window{}
		var ok1, ok2 bool
		w.from, ok1 = parseClock(from)
		w.to, ok2 = parseClock(to)
		if !ok || !ok1 || !ok2 || w.from == day || w.from == w.to {
			return Schedule{}, pinset.Invalid("schedule %q: want time windows such as 22:00-07:00 or 01:00-05:00,12:00-13:30", strings.TrimSpace(part))
		}
		out.windows = append(out.windows, w)
	}

	slices.SortFunc(out.windows, func(a, b window) int { return a.from - b.from })
	return out, nil
}

// parseClock parses a time such as 7:00 or 07:00, up to 24:00.
func parseClock(s string) (minute int, ok bool) {
	hh, mm, ok := strings.Cut(strings.TrimSpace(s), ":")
	h, err1 := strconv.ParseUint(hh, 10, 8)
	m, err2 := strconv.ParseUint(mm, 10, 8)
	minute = int(h)*60 + int(m)
	return minute, ok && err1 == nil && err2 == nil && len(hh) <= 2 && len(mm) == 2 && m < 60 && minute <= day
}

// String returns the schedule in the format of ParseSchedule.
func (s Schedule) String() string {
	texts := make([]string, len(s.windows))
	for i, w := range s.windows {
		texts[i] = fmt.Sprintf("%02d:%02d-%02d:%02d", w.from/60, w.from%60, w.to/60, w.to%60)
	}
	return strings.Join(texts, ",")
}

// Open reports whether the schedule includes the given time.
func (s Schedule) Open(at time.Time) bool {
	minute := at.Hour()*60 + at.Minute()
	return len(s.windows) == 0 || slices.ContainsFunc(s.windows, func(w window) bool { return w.has(minute) })
}

// Next returns the next time at which the schedule opens or closes. If the schedule is
// always open, Next returns the zero time.
func (s Schedule) Next(now time.Time) time.Time {
	open := s.Open(now)
	for at := now.Truncate(time.Minute); at.Sub(now) < 3*24*time.Hour; { // check each minute, so that daylight saving time needs no special rules
		if at = at.Add(time.Minute); s.Open(at) != open {
			return at
		}
	}
	return time.Time{}
}
