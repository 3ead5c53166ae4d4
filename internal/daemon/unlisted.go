package daemon

import (
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/ipfsnode"
)

// openUnlisted returns the component that looks after data without a pin.
func (l *coreLayer) openUnlisted() component {
	cfg := unlisted.Config{
		State: l.timedState, Items: l.items, Feed: l.state.SubscribeBatches(batchPause), Tracker: l.tracker, Node: l.node, Dir: string(l.opts.Dir), Log: l.log,
		SplitPins: l.reporter.SplitPins, ChangePins: l.cluster.ChangePins, AsAdder: l.members.AsAdder, GC: l.cluster.GC,
	}
	if node, ok := l.node.Node.(*ipfsnode.Node); ok {
		cfg.Folder = node
		cfg.Dir = l.opts.Dir.Blocks(l.cfg)
	}
	finder := unlisted.New(cfg)
	return component{name: "unlisted", run: finder.Run, routes: unlisted.Routes(finder), health: finder.Health}
}
