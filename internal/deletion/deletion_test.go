package deletion

import (
	"testing"
	"time"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

func TestDecide(t *testing.T) {
	old := Age{Clock: 100 * week, Running: 100 * week}
	for _, tc := range []struct {
		name  string
		facts Facts
		want  Verdict
	}{
		{"unknown data stays", Facts{Age: old, Needed: true, Requested: true, Confirmed: true, Holders: 9}, Verdict{}},
		{"until its owner says so", Facts{Consent: true}, Verdict{Reason: OwnerSaysSo}},
		{"garbage goes", Facts{Claim: Garbage}, Verdict{Reason: NotACopy}},

		{"just removed", Facts{Claim: Removed}, Verdict{Wait: week}},
		{"both times are over", Facts{Claim: Removed, Age: Age{3 * day, week}}, Verdict{Reason: GivenUp}},
		{"the clock has jumped ahead", Facts{Claim: Removed, Age: Age{100 * week, day}}, Verdict{Wait: 6 * day}},
		{"the clock has jumped back", Facts{Claim: Removed, Age: Age{-week, week}}, Verdict{Wait: 3 * day}},
		{"an admin cannot shorten the holder's time", Facts{Claim: Removed, Requested: true, Age: Age{day, day}}, Verdict{Wait: 6 * day}},
		{"an admin ends the policy's time", Facts{Claim: Removed, Requested: true, Age: Age{day, week}}, Verdict{Reason: GivenUp}},
		{"the owner ends both", Facts{Claim: Removed, Consent: true, Awaited: true}, Verdict{Reason: OwnerSaysSo}},
		{"fresh trash gives way", Facts{Claim: Removed, Needed: true}, Verdict{Reason: GivenUp}},
		{"that of a rescue waits for an hour of running time", Facts{Claim: Removed, Needed: true, Rescued: true, Age: Age{week, time.Minute}}, Verdict{Wait: 59 * time.Minute}},
		{"and then gives way", Facts{Claim: Removed, Needed: true, Rescued: true, Age: Age{0, time.Hour}}, Verdict{Reason: GivenUp}},
		{"an admin cannot end the hour", Facts{Claim: Removed, Needed: true, Rescued: true, Requested: true}, Verdict{Wait: time.Hour}},
		{"repo gc ends the hour", Facts{Claim: Removed, Needed: true, Rescued: true, Collected: true}, Verdict{Reason: GivenUp}},
		{"repo gc ends nothing else", Facts{Claim: Removed, Collected: true}, Verdict{Wait: week}},
		{"not if a restored split pin may need it", Facts{Claim: Removed, Needed: true, Awaited: true}, Verdict{}},
		{"a part of a restored split pin", Facts{Claim: Removed, Age: old, Awaited: true}, Verdict{}},

		{"pinned, not confirmed", Facts{Claim: Pinned, Age: old, Holders: 5, Consent: true, Needed: true}, Verdict{}},
		{"moved to its only holder", Facts{Claim: Pinned, Confirmed: true, Holders: 1}, Verdict{Reason: KeptByOthers}},
		{"changed to two holders", Facts{Claim: Pinned, Confirmed: true, Holders: 2, Changed: true}, Verdict{Reason: KeptByOthers}},
		{"changed on its first day, and space is needed", Facts{Claim: Pinned, Confirmed: true, Holders: 1, Changed: true, Needed: true}, Verdict{Reason: KeptByOthers}},
		{"the same for a rescue", Facts{Claim: Pinned, Confirmed: true, Holders: 1, Changed: true, Needed: true, Rescued: true}, Verdict{Wait: time.Hour}},
		{"changed to one holder", Facts{Claim: Pinned, Confirmed: true, Holders: 1, Changed: true}, Verdict{Wait: week}},
		{"changed long ago", Facts{Claim: Pinned, Confirmed: true, Holders: 1, Changed: true, Age: old}, Verdict{Reason: KeptByOthers}},
		{"changed, and accepted", Facts{Claim: Pinned, Confirmed: true, Holders: 1, Changed: true, Consent: true}, Verdict{Reason: KeptByOthers}},
	} {
		tc.facts.Trash = 3 * day
		tc.facts.Keep = week
		if got := Decide(tc.facts); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestOnlyAReasonAllowsDeletion(t *testing.T) {
	for v, want := range map[Verdict]bool{{}: false, {Wait: day}: false, {Reason: GivenUp}: true} {
		if got := v.Allowed(); got != want {
			t.Errorf("%+v: Allowed = %t, want %t", v, got, want)
		}
	}
}
