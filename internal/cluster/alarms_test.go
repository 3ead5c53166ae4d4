package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func TestClockAlarmNamesBothClocksIfThereIsNoThird(t *testing.T) {
	for _, size := range []int{2, 3} {
		r := clustertest.New(t, size)
		p := r.Peers[0]
		differBy := func(d time.Duration) []health.Finding {
			for i := 1; i < size; i++ {
				p.Net.Hears(i, &pinset.PeerState{Connected: true, LastSeen: time.Now(), ClockAhead: d})
			}
			return p.Members.Health()
		}

		alarm := healthtest.Raised(t, "clock", differBy(time.Hour))
		if namesOther := strings.Contains(alarm.Title, "peer1"); namesOther != (size == 2) {
			t.Errorf("with %d members: %s", size, alarm.Title)
		}
		alarm.Ended(differBy(0))
	}
}

func TestDisagreementEndsWhenTheChangesArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(time.Hour)})
		defer r.RunCore(t, 0)()
		time.Sleep(12 * time.Minute)
		alarm := healthtest.Raised(t, "disagreement", p.Health(t.Context()))

		p.Net.Hears(1, nil)
		alarm.Ended(p.Health(t.Context()))
	})
}

// After a restored steward has compacted one epoch twice, each side can take the other for absent.
func TestRivalSnapshotOfAnAbsentMemberNamesTheCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		p.State.Compactions = 1
		absence := memberstest.Value(p.State.Authority().LastingAbsence(r.IDs.ID(1), r.IDs.ID(0)))
		memberstest.Value(p.State.Commit(t.Context(), pinset.Op{Key: absence.Key, Value: absence.Value}))

		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now().Add(time.Hour), Epoch: 1})
		defer r.RunCore(t, 0)()
		time.Sleep(12 * time.Minute)
		alarm := healthtest.Raised(t, "disagreement", p.Health(t.Context()))
		if !strings.Contains(alarm.Advice, string(pinset.DoJoinAgain)) {
			t.Errorf("the advice does not name the command: %s", alarm.Advice)
		}

		p.Net.Hears(1, nil)
		alarm.Ended(p.Health(t.Context()))
	})
}

func TestMissingProofsEndWhenTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		p.Says()
		uncounted := healthtest.Raised(t, "not-counted", p.Aggregator.Health())
		defer r.Run(t, 0)()
		uncounted.Ended(p.Health(t.Context()))

		time.Sleep(12 * time.Minute)
		late := healthtest.Raised(t, "report-late", p.Health(t.Context()))
		p.Says() // it has raised the feature level since its last report
		r.Peers[1].Says()
		late.Ended(p.Health(t.Context()))
	})
}

func TestEvictionEndsTheAlarmAboutASharedIPFSNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		p := r.Peers[0]
		node := r.Peers[1].Node
		r.Uses(1, node)
		r.Uses(2, node)
		p.LearnNode(r.IDs.ID(1), nodes.Info{Peer: node.ID(), Addrs: []string{"/ip4/192.0.2.1/tcp/4001"}})
		alarm := healthtest.Raised(t, "shared-ipfs-node", p.Fetcher.Health())

		memberstest.Must(t, 0, p.Rights.Departure.Remove(t.Context(), r.IDs.ID(2)))
		alarm.Ended(p.Fetcher.Health())
	})
}

func TestAdminReplacesAnExposedRendezvousKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		e := identity.Eviction(r.IDs.ID(2), r.IDs.ID(0))
		memberstest.Value(r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: e.Key, Value: e.Value})) // the admin stops before it has made a new key
		alarm := healthtest.Raised(t, "rendezvous-key-exposed", r.Peers[1].Rights.Checker.Health())

		defer r.RunCore(t, 0)()
		alarm.AwaitEnd(r.Peers[1].Rights.Checker.Health)
	})
}

func TestMemberCanWriteAgain(t *testing.T) {
	p := clustertest.New(t, 2).Peers[0]
	hear := func(why pinset.Reason) []health.Finding {
		p.Net.Hears(1, &pinset.PeerState{Connected: true, LastSeen: time.Now(), CannotWrite: why})
		memberstest.Must(t, 0, p.Monitor(t.Context(), 0))
		return p.Reporter.Health()
	}
	alarm := healthtest.Raised(t, "member-cannot-write", hear(pinset.ReasonDiskFull))
	alarm.Ended(hear(pinset.NoReason))
}

func TestIPFSNodeAnswersAgain(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	p.Node.Stop()
	alarm := healthtest.Raised(t, "ipfs-no-answer", p.CheckNode(t.Context()))

	p.Node.Start()
	alarm.Ended(p.CheckNode(t.Context()))
}
