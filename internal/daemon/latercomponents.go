package daemon

import (
	"context"
	"errors"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/tracker"
)

// A few components call one that is built after them. docs/packages.md says why.

// laterParts is for callers that do nothing before the core is complete. openCore fills it in.
type laterParts struct {
	repair.Tracker
	tracker.Splits
	tracker.Remnants
}

// onceReady is for the embedded node and the fetcher, which answer others while the core is still being
// built. It drops their calls until then.
type onceReady struct{ d *Daemon }

func (o onceReady) MakeRoom(ctx context.Context) {
	if o.d.ready.Load() {
		o.d.tracker.MakeMoreRoom(ctx)
	}
}

func (o onceReady) LacksRoom() bool { return o.d.ready.Load() && o.d.tracker.LacksRoom() }

func (o onceReady) CountsGarbage() bool { return o.d.ready.Load() && o.d.tracker.CountsGarbage() }

func (o onceReady) BeforeGC(ctx context.Context) error {
	if !o.d.ready.Load() {
		return errors.New("pinfold has not started yet")
	}
	return o.d.tracker.KeepFetched(ctx)
}

func (o onceReady) PinsLost() {
	if o.d.ready.Load() {
		_ = o.d.tracker.RecoverAll(context.Background()) // never returns an error
	}
}

func (o onceReady) Suspect(ctx context.Context, root cid.Cid) {
	if o.d.ready.Load() {
		o.d.repair.Suspect(ctx, root)
	}
}

func (o onceReady) ReadFailed(block cid.Cid) {
	if o.d.ready.Load() {
		o.d.repair.ReadFailed(block)
	}
}

func (o onceReady) SearchFor(block cid.Cid) {
	if o.d.ready.Load() {
		o.d.repair.SearchFor(block)
	}
}
