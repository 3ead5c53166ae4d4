package quota

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

const gb = uint64(1e9)

func schedule(t testing.TB, text string) Schedule {
	t.Helper()
	s, err := ParseSchedule(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestMay(t *testing.T) {
	now := time.Date(2026, 1, 31, 15, 0, 0, 0, time.UTC)
	tonight := time.Date(2026, 1, 31, 22, 0, 0, 0, time.UTC)
	tomorrow := time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)
	spent := func(today, month uint64) Counter { return Counter{Date: dateOf(now), Today: today, Month: month} }
	night := schedule(t, "22:00-07:00")
	for _, tc := range []struct {
		name    string
		rules   TrafficLimits
		spent   Counter
		ask     FetchRequest
		left    uint64
		why     string // part of the reason, or empty if the download may start
		at      time.Time
		traffic bool
	}{
		{"no rules", TrafficLimits{}, spent(9*gb, 9*gb), FetchRequest{Size: 100 * gb}, math.MaxUint64, "", time.Time{}, false},
		{"it fits", TrafficLimits{Day: 20 * gb}, spent(5*gb, 5*gb), FetchRequest{Size: 15 * gb}, 15 * gb, "", time.Time{}, false},
		{"one byte too many", TrafficLimits{Day: 20 * gb}, spent(5*gb, 5*gb), FetchRequest{Size: 15*gb + 1}, 0, "15 GB of the traffic limit of 20 GB per day", tomorrow, true},
		{"used up", TrafficLimits{Day: 20 * gb}, spent(20*gb, 20*gb), FetchRequest{}, 0, "per day is used up", tomorrow, true},
		{"used up yesterday", TrafficLimits{Day: 20 * gb}, Counter{Date: dateOf(now) - 1, Today: 20 * gb, Month: 20 * gb}, FetchRequest{}, 20 * gb, "", time.Time{}, false},
		{"the month is tighter", TrafficLimits{Day: 20 * gb, Month: 400 * gb}, spent(gb, 399*gb), FetchRequest{Size: 2 * gb}, 0, "1 GB of the traffic limit of 400 GB per month", tomorrow, true},
		{"more than a day, bit by bit", TrafficLimits{Day: 20 * gb}, spent(5*gb, 5*gb), FetchRequest{Size: 50 * gb}, 15 * gb, "", time.Time{}, false},
		{"more than a month", TrafficLimits{Day: 20 * gb, Month: 40 * gb}, spent(0, 0), FetchRequest{Size: 50 * gb}, 0, "monthly traffic limit of 40 GB", time.Time{}, true},
		{"of unknown size", TrafficLimits{Day: 20 * gb}, spent(19*gb, 19*gb), FetchRequest{}, gb, "", time.Time{}, false},
		{"paused", TrafficLimits{Paused: tonight}, spent(0, 0), FetchRequest{}, 0, "downloads are paused", tonight, false},
		{"was paused", TrafficLimits{Paused: now}, spent(0, 0), FetchRequest{}, math.MaxUint64, "", time.Time{}, false},
		{"bulk by day", TrafficLimits{Schedule: night}, spent(0, 0), FetchRequest{Size: 1, Bulk: true}, 0, "22:00-07:00", tonight, false},
		{"large by day", TrafficLimits{Schedule: night}, spent(0, 0), FetchRequest{Size: SmallFetch + 1}, 0, "22:00-07:00", tonight, false},
		{"small by day", TrafficLimits{Schedule: night}, spent(0, 0), FetchRequest{Size: SmallFetch}, SmallFetch, "", time.Time{}, false},
		{"of unknown size by day", TrafficLimits{Schedule: night, Day: gb}, spent(gb-5, gb-5), FetchRequest{}, 5, "", time.Time{}, false},
	} {
		got := tc.rules.May(now, tc.spent, tc.ask)
		switch {
		case got.Left != tc.left:
			t.Errorf("%s: Left = %v, want %v", tc.name, got.Left, tc.left)
		case (got.Reason == "") != (tc.why == "") || !strings.Contains(got.Reason, tc.why):
			t.Errorf("%s: Reason = %q, want %q", tc.name, got.Reason, tc.why)
		case !got.Retry.Equal(tc.at):
			t.Errorf("%s: Retry = %v, want %v", tc.name, got.Retry, tc.at)
		case (got.Why == pinset.ReasonTraffic) != tc.traffic:
			t.Errorf("%s: Why = %v, want ReasonTraffic: %t", tc.name, got.Why, tc.traffic)
		}
	}
}

func TestOver(t *testing.T) {
	now := time.Date(2026, 1, 10, 15, 0, 0, 0, time.UTC)
	spent := Counter{Date: dateOf(now), Today: 20 * gb, Month: 20 * gb}
	night := schedule(t, "22:00-07:00")
	for _, tc := range []struct {
		name    string
		rules   TrafficLimits
		brought uint64
		bulk    bool
		stop    bool
	}{
		{"no rules", TrafficLimits{}, 20 * gb, true, false},
		{"up to the line", TrafficLimits{Day: 20 * gb}, 20 * gb, true, false},
		{"over the line", TrafficLimits{Day: 20*gb - 1}, 20 * gb, true, true},
		{"over the month's", TrafficLimits{Day: 30 * gb, Month: 20*gb - 1}, 20 * gb, true, true},
		{"paused meanwhile", TrafficLimits{Paused: now.Add(time.Hour)}, 20 * gb, true, false},
		{"the night is over", TrafficLimits{Schedule: night}, 1, true, true},
		{"small by day", TrafficLimits{Schedule: night}, SmallFetch, false, false},
		{"no longer small by day", TrafficLimits{Schedule: night}, SmallFetch + 1, false, true},
	} {
		if got := tc.rules.Over(now, spent, tc.brought, tc.bulk); (got.Reason != "") != tc.stop || tc.stop && got.Retry.IsZero() {
			t.Errorf("%s: %+v, want a stop: %v", tc.name, got, tc.stop)
		}
	}
}

func TestDayWithoutMidnight(t *testing.T) {
	saoPaulo, apia := place(t, "America/Sao_Paulo"), place(t, "Pacific/Apia")
	for _, tc := range []struct {
		in         *time.Location
		now, begin string
	}{
		{time.UTC, "2026-02-28T13:00:00Z", "2026-03-01T00:00:00Z"},
		{saoPaulo, "2018-11-03T23:59:59-03:00", "2018-11-04T01:00:00-02:00"}, // the clock skipped midnight
		{saoPaulo, "2018-02-17T20:00:00-02:00", "2018-02-18T00:00:00-03:00"}, // the hour before midnight happened twice
		{apia, "2011-12-29T20:00:00-10:00", "2011-12-31T00:00:00+14:00"},     // the time zone skipped a day
	} {
		now, err := time.Parse(time.RFC3339, tc.now)
		if err != nil {
			t.Fatal(err)
		}
		full := Counter{}.Plus(now.In(tc.in), gb)
		if got := (TrafficLimits{Day: gb}).May(now.In(tc.in), full, FetchRequest{}).Retry.Format(time.RFC3339); got != tc.begin {
			t.Errorf("after %s the day begins at %s, want %s", tc.now, got, tc.begin)
		}
	}
}

func TestPerDay(t *testing.T) {
	for _, tc := range []struct{ day, month, want uint64 }{
		{0, 0, 0}, {20, 0, 20}, {0, 300, 10}, {20, 300, 10}, {5, 300, 5}, {0, 29, 1},
	} {
		if got := (TrafficLimits{Day: tc.day, Month: tc.month}).PerDay(); got != tc.want {
			t.Errorf("%d a day and %d a month are %d a day for long, want %d", tc.day, tc.month, got, tc.want)
		}
	}
}

// If all downloads respect the decisions of May and Over, no day exceeds a limit. The
// counters match a list of all downloads.
func TestCounterMatchesListOfDownloads(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 60 {
		in := place(t, []string{"UTC", "Europe/Berlin", "America/Sao_Paulo"}[rnd.IntN(3)])
		r := TrafficLimits{Day: 1 + rnd.Uint64N(1000), Month: rnd.Uint64N(8000)}
		now := time.Unix(1_500_000_000+rnd.Int64N(100_000_000), 0).In(in)
		days := map[string]uint64{}
		months := map[string]uint64{}
		var spent Counter
		for range 400 {
			now = now.Add(time.Duration(rnd.Int64N(int64(6 * time.Hour))))
			d, m := now.Format("2006-01-02"), now.Format("2006-01")
			need := 1 + rnd.Uint64N(400)
			left := r.Day - days[d]
			if r.Month > 0 {
				left = min(left, r.Month-months[m])
			}

			got := r.May(now, spent, FetchRequest{Size: need})
			switch {
			case got.Reason == "" && got.Left != left:
				t.Fatalf("%+v, %+v at %s: Left = %d, want %d", r, spent, now, got.Left, left)
			case got.Reason == "" && left == 0:
				t.Fatalf("%+v, %+v at %s: %d bytes are allowed, though nothing is left", r, spent, now, need)
			case got.Reason != "" && need <= left:
				t.Fatalf("%+v, %+v at %s: %d bytes are refused (%s), though %d are left", r, spent, now, need, got.Reason, left)
			}

			if got.Reason != "" {
				if !got.Retry.IsZero() && got.Retry.Format("2006-01-02") == d {
					t.Fatalf("at %s it is to be asked again at %s, which is the same day", now, got.Retry)
				}
				continue
			}

			bytes := min(need, got.Left)
			spent = spent.Plus(now, bytes)
			days[d] += bytes
			months[m] += bytes
			if is := fmt.Sprint(spent.Today, spent.Month); is != fmt.Sprint(days[d], months[m]) {
				t.Fatalf("at %s counted %s, the list has %d and %d", now, is, days[d], months[m])
			}
			if o := r.Over(now, spent, bytes, false); o.Reason != "" {
				t.Fatalf("at %s within the limits and stopped: %+v", now, o)
			}
		}
	}
}
