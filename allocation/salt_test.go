package allocation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestSaltKeepsCopiesWhereTheyAre(t *testing.T) {
	for _, tc := range []struct {
		members, old, copies int
		percent              float64 // of the old copies that may be given up
	}{{3, 2, 2, 0}, {5, 3, 3, 0}, {5, 2, 3, 0}, {10, 2, 2, 1}, {10, 3, 3, 6}, {20, 3, 3, 30}} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			var members []Member
			for i := range tc.members {
				members = append(members, Member{ID: peer.ID(fmt.Sprint("member", i)), Cap: 1 << 20})
			}
			v := NewView(members, Policy{})
			d := dice(1)
			random := rand.New(rand.NewPCG(1, 2))

			const pins = 300
			moved := 0
			for range pins {
				var old []peer.ID
				for _, i := range random.Perm(tc.members)[:tc.old] {
					old = append(old, members[i].ID)
				}
				it := Item{Hash: d.hash(), Replication: pinset.Replication{Min: tc.old, Max: tc.copies}}
				it.Salt = v.SaltFor(it, old)

				for _, id := range v.Allocate(it).Holders[:tc.old] { // the old holders come first
					if !slices.Contains(old, id) {
						moved++
					}
				}
			}

			percent := 100 * float64(moved) / float64(pins*tc.old)
			t.Logf("%.1f %% move", percent)
			if percent > tc.percent {
				t.Errorf("%.1f %% of the copies move, want at most %.0f %%", percent, tc.percent)
			}
		})
	}
}
