package follow

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// Unlimited is a number in a Schedule that keeps a version for every period.
const Unlimited = -1

// None removes a period from the Schedule of an existing source, and Never removes Schedule.Within.
// Only requests contain them.
const None = math.MinInt32

// Schedule says which versions stay besides the newest ones. Its fields mean the same as the
// options of `restic forget`. Periods without a version do not count.
type Schedule struct {
	Hourly  int32  `cbor:"hourly,omitempty" json:"hourly,omitempty"` // number of hours of which the last version stays; -1 for all; in a request, -2147483648 for none
	Daily   int32  `cbor:"daily,omitempty" json:"daily,omitempty"`
	Weekly  int32  `cbor:"weekly,omitempty" json:"weekly,omitempty"`
	Monthly int32  `cbor:"monthly,omitempty" json:"monthly,omitempty"`
	Yearly  int32  `cbor:"yearly,omitempty" json:"yearly,omitempty"`
	Within  uint32 `cbor:"within,omitempty" json:"within_seconds,omitempty"` // all versions stay that are less than this much older than the newest; in a request, 4294967295 for none
}

// over returns old with the fields that s names.
func (s Schedule) over(old Schedule) Schedule {
	return Schedule{
		Hourly:  cmp.Or(s.Hourly, old.Hourly),
		Daily:   cmp.Or(s.Daily, old.Daily),
		Weekly:  cmp.Or(s.Weekly, old.Weekly),
		Monthly: cmp.Or(s.Monthly, old.Monthly),
		Yearly:  cmp.Or(s.Yearly, old.Yearly),
		Within:  cmp.Or(s.Within, old.Within),
	}
}

// withoutNone returns the schedule of a request as it is stored.
func (s Schedule) withoutNone() Schedule {
	for _, count := range []*int32{&s.Hourly, &s.Daily, &s.Weekly, &s.Monthly, &s.Yearly} {
		if *count == None {
			*count = 0
		}
	}
	if s.Within == Never {
		s.Within = 0
	}
	return s
}

// period is one rule of a Schedule.
type period struct {
	unit  string
	count int32
	of    func(time.Time) int // returns the same number for all times in a period
}

func (s Schedule) periods() []period {
	day := func(t time.Time) int { return t.Year()*1000 + t.YearDay() }
	week := func(t time.Time) int {
		year, week := t.ISOWeek()
		return year*100 + week
	}
	return []period{
		{"hour", s.Hourly, func(t time.Time) int { return day(t)*100 + t.Hour() }},
		{"day", s.Daily, day},
		{"week", s.Weekly, week},
		{"month", s.Monthly, func(t time.Time) int { return t.Year()*100 + int(t.Month()) }},
		{"year", s.Yearly, time.Time.Year},
	}
}

// retention decides which versions of a source stay.
type retention struct {
	Schedule
	last int            // number of newest versions that stay
	zone *time.Location // in which days begin and end
}

// retention returns the rules that the user has chosen. Without any, it returns the default ones.
func (d Definition) retention() retention {
	r := retention{Schedule: d.Schedule, last: int(min(d.Keep, 1<<30)), zone: time.Local}
	isDefault := d.Keep == 0 && d.Schedule == Schedule{}
	if isDefault {
		r.last = defaultKeep
	}
	if d.kind() == KindName {
		r.zone = time.UTC // all watchers must agree
	} else if isDefault {
		r.Schedule = Schedule{Daily: 7, Monthly: 12, Yearly: Unlimited}
	}
	r.last = max(r.last, 1)
	return r
}

// String returns a text such as "the last 3 versions, one a day for 7 days, one for every year".
func (r retention) String() string {
	rules := []string{"the last " + counted(r.last, "version")}
	if r.last == 1 {
		rules[0] = "the last version"
	}
	if r.Within > 0 {
		rules = append(rules, "all within "+pinset.FormatDuration(time.Duration(r.Within)*time.Second))
	}

	for _, p := range r.periods() {
		if p.count < 0 {
			rules = append(rules, "one for every "+p.unit)
		} else if p.count > 0 {
			rules = append(rules, fmt.Sprintf("one a %s for %s", p.unit, counted(int(p.count), p.unit)))
		}
	}
	return strings.Replace(strings.Join(rules, ", "), "a hour", "an hour", 1)
}

// keepOptions returns the options of `pinfold follow add` that choose the same versions.
func (d Definition) keepOptions() (all Options) {
	if d.Keep > 0 {
		all = append(all, Option{"keep-last", fmt.Sprint(d.Keep)})
	}
	for _, p := range d.Schedule.periods() {
		name := "keep-" + strings.Replace(p.unit, "day", "dai", 1) + "ly"
		if p.count < 0 {
			all = append(all, Option{name, "unlimited"})
		} else if p.count > 0 {
			all = append(all, Option{name, fmt.Sprint(p.count)})
		}
	}

	if d.Schedule.Within > 0 {
		hours := (uint64(d.Schedule.Within) + 3599) / 3600
		all = append(all, Option{"keep-within", fmt.Sprintf("%dd%dh", hours/24, hours%24)})
	}
	return all
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// clockTolerance is by how much a date can be ahead without counting as in the future.
const clockTolerance = time.Minute

// keeps reports for each version whether it stays. The oldest version comes first. As in restic, a
// rule that has periods left over also keeps the oldest version.
//
// A date in the future comes from a wrong clock. Such a version stays until its date has passed, and
// takes the place of no other one in a period.
func (r retention) keeps(versions []pinset.Pin, now time.Time) []bool {
	kept := make([]bool, len(versions))
	for i := max(0, len(versions)-r.last); i < len(versions); i++ {
		kept[i] = true
	}

	history := historyOf(versions)
	for len(history) > 0 && history[0].at.After(now.Add(clockTolerance)) {
		kept[history[0].version] = true
		history = history[1:]
	}

	for _, h := range history {
		if history[0].at.Sub(h.at) < time.Duration(r.Within)*time.Second {
			kept[h.version] = true
		}
	}

	for _, p := range r.periods() {
		left := p.count
		last := -1
		for i := 0; i < len(history) && left != 0; i++ {
			current := p.of(history[i].at.In(r.zone))
			if current != last || i == len(history)-1 {
				kept[history[i].version] = true
				last = current
				left--
			}
		}
	}
	return kept
}

// appearance is a time at which a version became the newest one.
type appearance struct {
	at      time.Time
	version int
}

// historyOf returns all appearances of the versions, the latest first.
func historyOf(versions []pinset.Pin) (history []appearance) {
	for i, v := range slices.Backward(versions) {
		history = append(history, appearance{v.Created, i})
		for _, seconds := range v.Noted().Earlier {
			history = append(history, appearance{notedTime(seconds), i})
		}
	}
	slices.SortStableFunc(history, func(a, b appearance) int { return b.at.Compare(a.at) })
	return history
}

// withEarlier returns a version that remembers its time of creation. A source can return to an old
// version, which then gets a new time, but is still the last one of its day, month or year.
func withEarlier(v pinset.Pin) pinset.Pin {
	return v.WithEarlier(v.Created.Unix())
}

// notedTime converts Unix seconds in the notes of a pin. It returns zero if they are missing or absurd.
func notedTime(seconds int64) time.Time {
	if seconds <= 0 || seconds >= 1<<39 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

// endOf returns when a version that the retention does not keep may go, or zero.
func endOf(v pinset.Pin) time.Time { return notedTime(v.Noted().Ends) }

// expiryRules contains the inputs of planExpiry besides the versions.
type expiryRules struct {
	retention
	Pass
	current func(pinset.Pin) bool // reports whether the source has this version now, or a conflict needs it
	copies  func(version int) copies

	isShort bool      // see HighWaterMarks.IsShort
	arrived time.Time // of the last good scan, even if its version has not arrived
}

// planExpiry returns a copy of the versions with the right ends, and whether one of them waits for
// the copies of others.
func planExpiry(versions []pinset.Pin, r expiryRules) (next []pinset.Pin, waits bool) {
	next = slices.Clone(versions)
	kept := r.keeps(versions, r.Corrected)
	for i, v := range versions {
		switch {
		case kept[i] || isLocked(v) || r.current(v):
			next[i] = v.WithNotes(func(n *pinset.Notes) { n.Ends = 0 })
			next[i].ExpireAt = time.Time{}
		case !v.ExpireAt.IsZero() || r.Corrected.Before(endOf(v)):
		case !r.isReplaced(versions, kept, i):
			waits = true
		case endOf(v).IsZero():
			next[i] = r.WithEnd(v)
		case !r.isShort && hasEndedBy(v, r.arrived):
			next[i] = r.letGo(v)
		}
	}
	return next, waits
}

// isReplaced reports whether a version can go even if only those count that have reached their
// holders.
func (r expiryRules) isReplaced(versions []pinset.Pin, kept []bool, candidate int) bool {
	if awaitsComparison(versions[candidate]) && r.copies(candidate).exist {
		return false // it may be the last good one
	}
	var stored []pinset.Pin
	position := 0
	for i, v := range versions {
		stays := kept[i] || endOf(v).IsZero() && v.ExpireAt.IsZero()
		if i == candidate {
			position = len(stored)
		}
		if i == candidate || stays && r.copies(i).reached {
			stored = append(stored, v)
		}
	}
	return !r.keeps(stored, r.Corrected)[position]
}
