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
		shards = append(shards, parts.Listing{CID: memberstest.CID(i + 1), Size: 1e6, Place: 7, Shard: uint8(i + 1)}.Pin(parent))
	}

	if err := p.ChangePins(t.Context(), shards, func(i int, _ pinset.Pin, _ bool) (pinset.Pin, bool) { return shards[i], true }); err != nil {
		t.Fatal(err)
	}
	leaving := []string{"leave:peer1", "leave:peer2", "leave:peer3"}
	for n, want := range []struct{ atRisk, lost uint64 }{{0, 0}, {1, 0}, {1, 0}, {1, 1}} {
		o, err := plannerOf(p).Outlook(t.Context(), leaving[:n])
		if err != nil || o.Pins != 1 || o.Bytes != 4e6 || o.AtRisk != want.atRisk || o.Lost != want.lost || o.Short != (plan.BeforeAfter{After: want.atRisk}) ||
			o.Members[0].Before.Bytes != 1e6 || o.Coded.Before/1e8 != 399 {
			t.Errorf("%d members leave: %+v, %v", n, o, err)
		}
	}

	e, err := plannerOf(p).Explain(t.Context(), parent.CID)
	if err != nil || e.Pins[0].Short != 0 || !strings.HasPrefix(e.Pins[0].Members[5].Rule, "gets 1 of the parts") {
		t.Errorf("%+v, %v", e, err)
	}
}
