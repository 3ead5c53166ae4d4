package overview_test

import (
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestItemsInOneHouseholdAreNamedAndSafe(t *testing.T) {
	policy := identity.DefaultPolicy()
	policy.Max = 2
	r := clustertest.NewWith(t, 3, policy, func(i int, rec *identity.Record) {
		rec.Household = "one"
		rec.Lent = 2e12
		if i == 2 {
			rec.Household = "two"
			rec.Lent = 2e6
		}
	})
	p, small := r.Peers[0], r.Peers[2]
	for n := range 3 {
		p.MustPin(pinset.Pin{CID: memberstest.CID(n), Size: 1e6})
	}

	p.Says()
	r.Peers[1].Says()
	small.Holds(memberstest.CID(0), memberstest.CID(1))
	small.Tracker.Holding.Refused = small.Tracker.Holding.Missing
	small.Tracker.Holding.Reasons = map[cid.Cid]pinset.Reason{memberstest.CID(0): pinset.ReasonDiskFull, memberstest.CID(1): pinset.ReasonDiskFull}
	memberstest.Must(t, 0, small.Publish(t.Context()))

	if got := memberstest.Value(p.Overview(t.Context())).State; got != pinset.StateSafe {
		t.Errorf("the items are %s", got)
	}
	found := p.Health(t.Context())
	if want := `2 items have all copies in one household: "peer2" has no disk space left`; len(found) != 1 || found[0].Title != want || found[0].Severity != health.Note {
		t.Errorf("got %+v, want %s", found, want)
	}

	small.Says()
	if clustertest.HasProblem(p, overview.CodeOneHousehold) {
		t.Error("the note stays")
	}
}
