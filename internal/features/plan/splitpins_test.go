package plan_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/pinset"
)

func TestCodedPinCountsAsOnePin(t *testing.T) {
	p := filled(t, 0, 10, 10, 10, 10, 10, 10).Peers[0]
	parent := p.MustPin(pinset.Pin{CID: memberstest.CID(0), Size: 4e6, Raid: pinset.UsualRaid, Scale: 1, Parts: 6, Manifest: memberstest.CID(99).String()})
	var shards []pinset.Pin
	for i := range 6 {
		shards = append(shards, parts.Listing{CID: memberstest.CID(i + 1), Size: 1e6, PlacementKey: 7, Shard: uint8(i + 1)}.Pin(parent))
	}

	if err := p.ChangePins(t.Context(), shards, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return shards[i], true }); err != nil {
		t.Fatal(err)
	}
	reportAll(p.Rig())
	leaving := []string{"leave:peer1", "leave:peer2", "leave:peer3"}
	for n, want := range []struct{ atRisk, lost uint64 }{{0, 0}, {1, 0}, {1, 0}, {1, 1}} {
		o, err := plannerOf(p).Outlook(t.Context(), leaving[:n])
		switch {
		case err != nil:
			t.Errorf("%d members leave: Outlook: %v", n, err)
		case o.Pins != 1:
			t.Errorf("%d members leave: Pins = %v, want 1", n, o.Pins)
		case o.Bytes != 4e6:
			t.Errorf("%d members leave: Bytes = %v, want 4e6", n, o.Bytes)
		case o.AtRisk != want.atRisk:
			t.Errorf("%d members leave: AtRisk = %v, want %v", n, o.AtRisk, want.atRisk)
		case o.Lost != want.lost:
			t.Errorf("%d members leave: Lost = %v, want %v", n, o.Lost, want.lost)
		case o.Short != (plan.BeforeAfter{After: want.atRisk}):
			t.Errorf("%d members leave: Short = %v, want %v", n, o.Short, plan.BeforeAfter{After: want.atRisk})
		case o.Members[0].Before.Bytes != 1e6:
			t.Errorf("%d members leave: Members[0].Before.Bytes = %v, want 1e6", n, o.Members[0].Before.Bytes)
		case o.Coded.Before/1e8 != 399:
			t.Errorf("%d members leave: Coded.Before = %d, want 39.9 GB", n, o.Coded.Before)
		}
	}

	e, err := plannerOf(p).Explain(t.Context(), parent.CID)
	if err != nil || e.Pins[0].Short != 0 || !strings.HasPrefix(e.Pins[0].Members[5].Rule, "gets 1 of the parts") {
		t.Errorf("Explain = %+v, %v; want no shortage, and the sixth member to get 1 of the parts", e, err)
	}
}
