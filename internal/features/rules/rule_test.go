package rules

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

func TestPlan(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Unix(1_800_000_000, 0).UTC()
	user := pinset.Pin{Name: "news/2026/today", Size: 1000, Created: now.Add(-10 * day)}
	expiring := user
	expiring.ExpireAt = now.Add(day)
	ruled := func(left time.Duration) pinset.Pin {
		p := pinset.Pin{Owner: "rule:r", Name: user.Name, Replication: pinset.Replication{Min: 5, Max: 5}}
		if left > 0 {
			p.ExpireAt = now.Add(left)
		}
		return p
	}

	const nothing, never, removed = time.Duration(-1), time.Duration(0), time.Duration(-2)
	for name, tc := range map[string]struct {
		rule  Rule
		pins  []pinset.Pin
		reads int
		want  time.Duration // time until the written pin expires
	}{
		"name":                     {Rule{Name: "news/*"}, []pinset.Pin{user}, 0, never},
		"end of the name":          {Rule{Name: "*/*day"}, []pinset.Pin{user}, 0, never},
		"other name":               {Rule{Name: "news"}, []pinset.Pin{user}, 0, nothing},
		"small":                    {Rule{Smaller: 1001}, []pinset.Pin{user}, 0, never},
		"not small":                {Rule{Smaller: 1000}, []pinset.Pin{user}, 0, nothing},
		"unknown size":             {Rule{Smaller: 1000}, []pinset.Pin{{}}, 0, nothing},
		"young":                    {Rule{Younger: 30 * 86400}, []pinset.Pin{user}, 0, 20 * day},
		"old":                      {Rule{Younger: 86400}, []pinset.Pin{user}, 0, nothing},
		"ends with the user's pin": {Rule{}, []pinset.Pin{expiring}, 0, day},
		"follows the longest pin":  {Rule{}, []pinset.Pin{expiring, user}, 0, never},
		"enough copies already":    {Rule{}, []pinset.Pin{{Replication: pinset.Replication{Min: 5, Max: 6}}}, 0, nothing},
		"already written":          {Rule{}, []pinset.Pin{user, ruled(0)}, 0, nothing},
		"left behind by a split":   {Rule{}, []pinset.Pin{ruled(0)}, 0, removed},
		"no longer matches":        {Rule{Larger: 5000}, []pinset.Pin{user, ruled(0)}, 0, removed},
		"little demand":            {Rule{Reads: 10}, []pinset.Pin{user}, 9, nothing},
		"demand":                   {Rule{Reads: 10}, []pinset.Pin{user}, 10, 7 * day},
		"demand at another writer": {Rule{Reads: 10}, []pinset.Pin{user, ruled(day)}, 0, nothing},
		"demand goes on":           {Rule{Reads: 10}, []pinset.Pin{user, ruled(day)}, 10, 7 * day},
		"too early to extend":      {Rule{Reads: 10}, []pinset.Pin{user, ruled(5 * day)}, 10, nothing},
	} {
		tc.rule.Min, tc.rule.Max = 5, 5
		set, remove := plan(map[string]Rule{"r": tc.rule}, item{pins: tc.pins, reads: tc.reads}, pinset.Replication{Min: 2, Max: 3}, now, now)
		got := nothing
		if len(remove) > 0 {
			got = removed
		}
		for _, p := range set {
			got = max(never, p.ExpireAt.Sub(now))
		}
		if got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func TestSlowClockOfAnotherMemberDoesNotShortenDemand(t *testing.T) {
	now := time.Unix(1e9, 0)
	if end := (Rule{Reads: 1}).demandEnd(1, pinset.Pin{}, now, now.Add(-demandPeriod)); !end.Equal(now.Add(demandPeriod)) {
		t.Errorf("the demand ends at %s", end)
	}
}
