package allocation

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestPerRegionPutsOneCopyInEachRegion(t *testing.T) {
	d := dice(1)
	region := map[peer.ID]string{}
	var members []Member
	join := func(name string, gib uint64) {
		m := Member{ID: d.peerID(), Cap: gib << 10}
		region[m.ID] = "none " + string(m.ID)
		if name != "" {
			m.Domains = []string{name, fmt.Sprint("home ", len(members))}
			region[m.ID] = name
		}
		members = append(members, m)
	}

	join("europe", 100_000)
	join("europe", 50_000)
	join("asia", 10) // much smaller than the others, but still gets every pin
	policy := Policy{Replication: pinset.Replication{Min: pinset.PerRegion, Max: pinset.PerRegion}}
	check := func(regions int) {
		t.Helper()
		v := NewView(members, policy)
		if got := v.Replication(); got != (pinset.Replication{Min: regions, Max: regions}) {
			t.Errorf("%d regions: the default number of copies is %s", regions, got)
		}

		for range 100 {
			it := Item{Hash: d.hash()}
			seen := map[string]bool{}
			placed := v.Allocate(it)
			for _, id := range placed.Holders {
				seen[region[id]] = true
			}
			if len(seen) != regions || len(placed.Holders) != regions || placed.Short != 0 {
				t.Fatalf("%d regions: the pin has %d copies in %d regions, and %d are missing", regions, len(placed.Holders), len(seen), placed.Short)
			}
		}
	}

	check(2)
	join("america", 1000)
	check(3)
	join("", 1000)
	check(4)
	members[2].State = Draining
	check(3)
}
