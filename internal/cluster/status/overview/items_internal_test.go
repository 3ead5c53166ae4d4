package overview

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// The overview gives the real reason for each missing copy, and counts an item without any
// copy only once.
func TestObstacles(t *testing.T) {
	earlier, later := time.Unix(1000, 0), time.Unix(2000, 0)
	copyAt := func(id peer.ID, cause judge.Cause) judge.MissingCopy {
		return judge.MissingCopy{Cause: cause, Peer: id, Name: id.String()}
	}
	for _, tc := range []struct {
		name   string
		state  pinset.State
		copies []judge.MissingCopy
		want   []Obstacle
	}{
		{"nobody has the data, and a member is offline", pinset.StateLost,
			[]judge.MissingCopy{copyAt("a", judge.CauseNoProvider), copyAt("b", judge.CauseNoProvider), copyAt("c", judge.CauseOffline)},
			[]Obstacle{{MissingCopy: judge.MissingCopy{Cause: judge.CauseNoProvider}, Items: 2, Bytes: 20}}},
		{"the members with a copy are offline", pinset.StateNoCopyOnline,
			[]judge.MissingCopy{copyAt("a", judge.CauseOffline), copyAt("b", judge.CauseOffline), copyAt("c", judge.CauseNoProvider)},
			[]Obstacle{{MissingCopy: copyAt("a", judge.CauseOffline), Items: 2, Bytes: 20}}},
		{"two members have a problem", pinset.StateShortOfCopies,
			[]judge.MissingCopy{copyAt("a", judge.CauseFull), copyAt("b", judge.CauseOffline), copyAt("c", judge.CauseUnconfirmed)},
			[]Obstacle{{MissingCopy: copyAt("a", judge.CauseFull), Items: 2, Bytes: 20}, {MissingCopy: copyAt("b", judge.CauseOffline), Items: 2, Bytes: 20}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			o := newTally("")
			for range 2 {
				o.add(Item{Answer: judge.Answer{State: tc.state, Size: 10, Missing: tc.copies}}, Affected{Items: 1})
			}
			o.finish()
			if diff := cmp.Diff(tc.want, o.Obstacles); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}

	for _, order := range [][]time.Time{{earlier, later}, {later, earlier}} { // items come in any order
		o := newTally("")
		for _, at := range order {
			o.add(Item{Answer: judge.Answer{State: pinset.StateLost, Missing: []judge.MissingCopy{{Cause: judge.CauseNoProvider, Since: at, Retry: at, Error: at.String()}}}}, Affected{Items: 1})
		}
		o.finish()
		if got := o.Obstacles[0]; !got.Since.Equal(earlier) || !got.Retry.Equal(earlier) || got.Error != earlier.String() {
			t.Errorf("obstacle = %+v, want %v in Since, Retry and Error", got, earlier)
		}
	}
}
