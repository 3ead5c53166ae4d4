package daemon

import (
	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/ipfsnode"
)

// openUnlisted returns the component that looks after data without a pin.
func (d *Daemon) openUnlisted() component {
	cfg := unlisted.Config{
		State: d.timed, Feed: d.state.SubscribeBatches(batchPause), Tracker: d.tracker, Node: d.node, Dir: string(d.opts.Dir), Log: d.log,
		SplitPins: d.status.SplitPins, ChangePins: d.cluster.ChangePins, AsAdder: d.members.AsAdder, GC: d.cluster.GC,
	}
	if node, ok := d.node.Node.(*ipfsnode.Node); ok {
		cfg.Folder = node
		cfg.Dir = d.opts.Dir.Blocks(d.cfg)
	}
	finder := unlisted.New(cfg)
	return component{name: "unlisted", run: finder.Run, routes: unlisted.Routes(finder), health: finder.Health}
}
