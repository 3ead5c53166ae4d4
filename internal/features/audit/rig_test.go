package audit_test

import (
	"log/slog"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/features/audit"
)

// rig is a cluster in which each peer has an auditor.
type rig struct {
	*clustertest.Rig
	auditors []*audit.Auditor
}

func newRig(t *testing.T, n int) *rig {
	r := &rig{Rig: clustertest.New(t, n)}
	for _, p := range r.Peers {
		r.auditors = append(r.auditors, auditorOf(p))
	}
	return r
}

func auditorOf(p *clustertest.Peer) *audit.Auditor {
	return audit.New(p.Members, audit.Config{
		Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler),
		Key: p.Rig().IDs.Keys[p.Index], State: p.State, Blocks: p.Fetcher.Blocks(),
		SplitPins: p.Reporter, OwnNode: p.OwnNode, Condition: p.Tracker.Condition,
	})
}
