package judge_test

import (
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

func TestStateOfAList(t *testing.T) {
	row := func(s pinset.State, holders ...peer.ID) judge.Answer { return judge.Answer{State: s, Holders: holders} }
	safe, dead := row(pinset.StateSafe, "a"), row(pinset.StateNotFound)

	for name, tc := range map[string]struct {
		rows []judge.Answer
		want pinset.State
	}{
		"no rows":             {nil, pinset.StateUnknown},
		"all have arrived":    {[]judge.Answer{safe, safe}, pinset.StateSafe},
		"one is not counted":  {[]judge.Answer{safe, {}}, pinset.StateUnknown},
		"one is dead":         {[]judge.Answer{safe, dead}, pinset.StatePartlyFound},
		"one is still sought": {[]judge.Answer{safe, row(pinset.StateWaiting)}, pinset.StatePartlyFound},
		"one has holes":       {[]judge.Answer{row(pinset.StatePartlyFound), dead}, pinset.StatePartlyFound},
		"all are dead":        {[]judge.Answer{dead, dead}, pinset.StateNotFound},
		"one is being copied": {[]judge.Answer{dead, row(pinset.StateFetching, "a")}, pinset.StateFetching},
		"one is short":        {[]judge.Answer{dead, row(pinset.StateShortOfCopies, "a")}, pinset.StateShortOfCopies},
		"one is refused":      {[]judge.Answer{safe, row(pinset.StateRefused)}, pinset.StateRefused},
		"one is lost":         {[]judge.Answer{safe, dead, row(pinset.StateLost)}, pinset.StateLost},
		"one is only offline": {[]judge.Answer{safe, row(pinset.StateNoCopyOnline, "a")}, pinset.StateNoCopyOnline},
	} {
		for range 2 { // the order of the rows does not matter
			var list judge.List
			for _, r := range tc.rows {
				list.Add(r.State, r.IsSought())
			}
			if got := list.State(); got != tc.want {
				t.Errorf("%s: the list is %s, want %s", name, got, tc.want)
			}
			slices.Reverse(tc.rows)
		}
	}
}
