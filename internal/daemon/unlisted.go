package daemon

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/pinset"
)

// openUnlisted returns the component that looks after data without a pin.
func (l *coreLayer) openUnlisted() component {
	cfg := unlisted.Config{
		State: l.timedState, Feed: l.state.SubscribeBatches(batchPause), Tracker: l.tracker, Node: l.node, Dir: string(l.opts.Dir), Log: l.log,
		SplitPins: l.reporter.SplitPins, ChangePins: l.cluster.ChangePins, AsAdder: l.members.AsAdder, GC: l.cluster.GC,
		Withdrawn: l.withdrawnVersions,
	}
	if node, ok := l.node.Node.(*ipfsnode.Node); ok {
		cfg.Folder = node
		cfg.Dir = l.opts.Dir.Blocks(l.cfg)
	}
	finder := unlisted.New(cfg)
	return component{name: "unlisted", run: finder.Run, routes: unlisted.Routes(finder), health: finder.Health}
}

func (l *coreLayer) withdrawnVersions(ctx context.Context) (map[cid.Cid]bool, error) {
	all, err := pinset.ReadWithdrawals(ctx, l.timedState)
	if len(all) == 0 {
		return nil, err
	}

	versions := map[cid.Cid]bool{}
	for p, err := range l.late.formerPins(ctx) {
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(all, func(w pinset.Withdrawal) bool { return w.Item == p.ItemKey() }) {
			versions[pinset.V1(p.CID)] = true
		}
	}
	return versions, nil
}
