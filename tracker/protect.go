package tracker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/retention"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// Protect pins a DAG that was just imported, and keeps it until enough members hold it.
// The size is in bytes, or 0 if unknown.
//
// The caller must call the returned function once the DAG is in the pinset, or could not
// be added to it.
//
// The error is KindConflict if the node's owner has pinned only the root block, and
// KindRefused if the DAG exceeds the disk quota. If the DAG will be pinned with a place, pass it
// with pinset.WithPlace. The blocks of an earlier version then need no further space.
func (t *Tracker) Protect(ctx context.Context, c cid.Cid, pinName string, size uint64) (settled func(), err error) {
	if !t.prefix.Matches(pinName) {
		pinName = t.prefix.PinName(pinName)
	}
	settled = t.markImporting(pinset.V1(c))
	protect := func(g *inspection) error { return t.protect(ctx, g, pinName, size) }
	if err = t.pinLocalData(ctx, c, protect); errors.Is(err, pinset.ErrPinnedByOwner) {
		err = t.pinLocalData(ctx, c, protect) // try again to record the owner's pin, which an ipfs-cluster lists only after a moment
	}
	if err != nil {
		settled()
		return nil, pinset.Wrap(pinset.KindOf(err), err, "pin the imported data %s", c)
	}
	return settled, nil
}

func (t *Tracker) protect(ctx context.Context, g *inspection, pinName string, size uint64) error {
	e := &g.entry
	if e.Held() == ledger.Nothing {
		e.Name = pinName
	}
	if err := errors.Join(t.askNode(ctx, g), t.checkFormerClusters(ctx, g)); err != nil {
		return err
	}

	ours := g.node.name == pinName || g.lease.Entry().Placed > ledger.Nothing && g.node.name == g.lease.Entry().Name
	switch {
	case g.node.extent == ledger.WholeDAG && ours:
		e.Name, e.External, e.ExternalName = g.node.name, ledger.Nothing, "" // a worker could have mistaken the new pin for one by the node's owner, so correct the entry
	case g.node.extent == ledger.WholeDAG:
		recordExternalPin(e, g.node)
	case g.node.extent == ledger.OneBlock && !ours:
		return pinset.Errorf(pinset.KindConflict, "%s", externalPinInTheWay)
	default:
		e.Name = pinName
	}

	if e.Placed == ledger.Nothing {
		e.Apply(retention.Provisional{})
	}
	e.Seen = true // if the pin is later removed from the pinset, the copy can be removed, too
	if g.incomplete.name != pinName || !t.node.IsCluster() {
		g.incomplete = nodePin{}
	}

	err := t.pinAs(ctx, g, ledger.WholeDAG, size, g.node.extent < ledger.WholeDAG && g.incomplete.extent < ledger.WholeDAG)
	if pinset.KindOf(err) != pinset.KindRefused || g.sharedPin {
		return err
	}
	if g.node.extent == ledger.WholeDAG {
		_ = t.node.Unpin(ctx, g.cid, *e, pinset.Recursive, garbage()) // if the node cannot unpin the data, it only uses more disk space
	}
	if !g.lease.Entry().Exists() && t.node.KeepsUnpinned() {
		err = errors.Join(err, g.lease.Write(ctx, ledger.GarbageEntry(e.V0, size, time.Now())))
	}
	return pinset.Errorf(pinset.KindRefused, "%w", err).WithHint("%s", t.refusedAddHint())
}

// Adopt turns a pin that the node's owner made into a pin by pinfold. Call Adopt only at
// the owner's request.
//
// The error is KindRefused if the DAG exceeds the disk quota, and KindConflict if blocks
// are missing.
func (t *Tracker) Adopt(ctx context.Context, c cid.Cid) error {
	err := t.pinLocalData(ctx, c, func(g *inspection) error { return t.adopt(ctx, g) })
	return pinset.Wrap(pinset.KindOf(err), err, "adopt %s", c)
}

func (t *Tracker) adopt(ctx context.Context, g *inspection) error {
	if err := errors.Join(t.askState(ctx, g), t.askNode(ctx, g)); err != nil {
		return err
	}
	if g.node.extent == ledger.Nothing || t.prefix.Matches(g.node.name) {
		return nil
	}

	call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	size, err := t.node.DAGSize(call, g.entry.PinnedCID(g.cid), g.node.extent.Mode())
	switch {
	case pinset.KindOf(err) == pinset.KindNotFound && err != nil: // to rename a pin, Kubo pins the DAG again, which needs all blocks
		return pinset.Errorf(pinset.KindConflict, "the IPFS node does not have all blocks of the data").WithHint("list the missing blocks: ipfs pin verify")
	case err != nil:
		return err
	}

	e := &g.entry
	e.Name, e.External, e.ExternalName = g.assigned.Name, ledger.Nothing, ""
	e.Apply(retention.Protected{}) // the data is older than its pin
	g.assigned.Record(e, len(g.pins))
	return t.pinAs(ctx, g, g.node.extent, size.Bytes, true)
}

// pinLocalData calls a function that pins data which the IPFS node already has. No worker
// can change the item until the function returns. Afterwards, pinLocalData schedules the
// next check of the item.
func (t *Tracker) pinLocalData(ctx context.Context, c cid.Cid, pin func(g *inspection) error) error {
	if err := t.node.IdentityError(); err != nil {
		return err
	}
	l, err := t.scheduler.Acquire(ctx, pinset.V1(c))
	if err != nil {
		return err
	}

	g := &inspection{lease: l, facts: facts{cid: l.CID(), entry: l.Entry(), prefix: t.prefix}, view: t.holders.View()}
	if g.entry.Held() == ledger.Nothing {
		g.entry.V0 = c.Version() == 0
	}
	if err := pin(g); err != nil {
		l.ReleaseAfterError()
		return err
	}

	out := scheduler.Outcome{Entry: l.Entry()}
	if out.Entry.Held() >= out.Entry.Assigned {
		out.At = time.Now().Add(t.cfg.RecheckInterval)
	}
	l.Release(out)
	return nil
}

// pinAs records in the ledger that the node holds an item. If pin is true, it pins the
// item first. size is 0 if it is unknown.
func (t *Tracker) pinAs(ctx context.Context, g *inspection, x ledger.Extent, size uint64, pin bool) error {
	e := &g.entry
	if e.Assigned < x {
		e.Temporary = x
	}
	if e.External == ledger.Nothing {
		defer t.account.Release(&g.lease.Space)
		if place := pinset.PlaceIn(ctx); place != 0 && g.lease.Entry().Placed < x && x == ledger.WholeDAG {
			e.Place = uint64(place)
			t.account.NoteOverlap(&g.lease.Space, t.account.MeasureOverlap(ctx, g.cid, e, size))
		}
		if g.lease.Entry().Placed < x && !t.reserveImport(ctx, &g.lease.Space, g.lease.Entry(), size) {
			return pinset.Errorf(pinset.KindRefused, "the data needs %s, and too little is left of the disk space lent to pinfold", pinset.FormatSize(size)).
				WithHint("lend more disk space with %q, or remove something", pinset.DoConfigSetGive.With("SIZE"))
		}
		if pin {
			// Write the pin's name to the ledger first. After a crash, the tracker then knows that
			// the pin is its own.
			asked := *e
			asked.SetState(pinset.StatusQueued, time.Now())
			asked.TrafficWait = false
			if err := g.lease.Write(ctx, asked); err != nil {
				return err
			}

			call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
			defer cancel()
			if err := t.node.Pin(call, g.cid, *e, pinset.PinOptions{Mode: x.Mode(), Name: e.Name, ReplaceExternal: g.node.extent > ledger.Nothing && !t.prefix.Matches(g.node.name)}); err != nil {
				return err
			}
		}
		if g.incomplete.extent > ledger.Nothing { // this peer uses another cluster as its IPFS node, and that cluster has too few copies yet
			e.Expected = max(e.Expected, size)
			e.SetState(pinset.StatusQueued, time.Now())
			return g.lease.Write(ctx, *e)
		}
		e.Placed, e.Size = x, max(e.Size, size)
	}

	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	return g.lease.Write(ctx, *e)
}

// markImporting makes the tracker keep an imported item until the caller calls the
// returned function.
func (t *Tracker) markImporting(k cid.Cid) (arrived func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.importing[k]++
	return sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.importing[k]--
		if t.importing[k] == 0 {
			delete(t.importing, k)
		}
	})
}

func (t *Tracker) isImporting(k cid.Cid) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.importing[k] > 0
}
