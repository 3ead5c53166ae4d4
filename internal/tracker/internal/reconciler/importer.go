package reconciler

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// Room finds disk space for data that is already on the node.
type Room interface {
	// ReserveImport reserves the bytes for the CID with the given entry, and reports whether they fit.
	ReserveImport(ctx context.Context, r *quota.Reservation, e ledger.Entry, bytes uint64) bool
	// RefusedAddHint tells the user how to make space.
	RefusedAddHint() pinset.Todo
}

// Importer makes copies of data that has come to the node without a fetch. It is safe for concurrent use.
type Importer struct {
	rc   *Reconciler
	room Room
}

// NewImporter returns an Importer.
func NewImporter(rc *Reconciler, room Room) *Importer { return &Importer{rc, room} }

// Protect pins a DAG that was just imported, and keeps it until enough members hold it.
// See the tracker's method of this name.
func (im *Importer) Protect(ctx context.Context, dag pinset.ImportedDAG) (settled func(), err error) {
	if !im.rc.prefix.Matches(dag.Name) {
		dag.Name = im.rc.prefix.PinName(dag.Name)
	}
	settled = im.rc.markImporting(pinset.V1(dag.CID))
	protect := func(g *inspection) error { return im.protect(ctx, g, dag) }
	if err = im.rc.pinLocalData(ctx, dag.CID, protect); errors.Is(err, pinset.ErrPinnedByOwner) {
		err = im.rc.pinLocalData(ctx, dag.CID, protect) // try again to record the owner's pin, which an ipfs-cluster lists only after a moment
	}
	if err != nil {
		settled()
		return nil, pinset.Wrap(pinset.KindOf(err), err, "pin the imported data %s", dag.CID)
	}
	return settled, nil
}

func (im *Importer) protect(ctx context.Context, g *inspection, dag pinset.ImportedDAG) error {
	e := &g.entry
	if e.Held() == ledger.Nothing {
		e.Name = dag.Name
	}
	if err := errors.Join(g.inspectNode(ctx), g.checkFormerClusters(ctx)); err != nil {
		return err
	}

	ours := g.node.name == dag.Name || g.lease.Entry().Actual > ledger.Nothing && g.node.name == g.lease.Entry().Name
	switch {
	case g.node.depth == ledger.WholeDAG && ours:
		e.Name = g.node.name // a worker could have mistaken the new pin for one by the node's owner, so correct the entry
		e.External = ledger.Nothing
		e.ExternalName = ""
	case g.node.depth == ledger.WholeDAG:
		recordExternalPin(e, g.node)
	case g.node.depth == ledger.OneBlock && !ours:
		return pinset.Errorf(pinset.KindConflict, "%s", externalPinInTheWay)
	default:
		e.Name = dag.Name
	}

	if e.Actual == ledger.Nothing {
		e.Apply(retention.Provisional{})
	}
	e.Seen = true // if the pin is later removed from the pinset, the copy can be removed, too
	// Keep an incomplete pin only if another cluster has made it for this import. There, it only means that
	// the pin has too few copies so far. In all other cases, the DAG is pinned again.
	if g.incomplete.name != dag.Name || !im.rc.node.IsCluster() {
		g.incomplete = nodePin{}
	}

	isNew := e.External == ledger.Nothing && e.Actual < ledger.WholeDAG
	if dag.PlacementKey != 0 && isNew {
		e.PlacementKey = uint64(dag.PlacementKey)
		im.rc.account.NoteOverlap(&g.lease.Space, im.rc.account.MeasureOverlap(ctx, g.cid, e, dag.Size))
	}

	err := im.pinAs(ctx, g, ledger.WholeDAG, dag.Size, g.node.depth < ledger.WholeDAG && g.incomplete.depth < ledger.WholeDAG)
	if pinset.KindOf(err) != pinset.KindRefused || g.sharedPin {
		return err
	}
	if g.node.depth == ledger.WholeDAG {
		_ = im.rc.node.Unpin(ctx, g.cid, *e, pinset.Recursive, garbage()) // if the node cannot unpin the data, it only uses more disk space
	}
	if !g.lease.Entry().Exists() && im.rc.node.KeepsUnpinned() {
		err = errors.Join(err, g.lease.Write(ctx, ledger.GarbageEntry(e.V0, dag.Size, time.Now())))
	}
	return pinset.NoSpace("%w", err).WithHint("%s", im.room.RefusedAddHint())
}

// Adopt turns a pin that the node's owner made into a pin by pinfold.
// See the tracker's method of this name.
func (im *Importer) Adopt(ctx context.Context, c cid.Cid) error {
	err := im.rename(ctx, c, func(g *inspection) error { return im.adopt(ctx, g) })
	return pinset.Wrap(pinset.KindOf(err), err, "adopt %s", c)
}

func (im *Importer) adopt(ctx context.Context, g *inspection) error {
	if err := errors.Join(g.readPins(ctx), g.inspectNode(ctx)); err != nil {
		return err
	}
	if g.node.depth == ledger.Nothing || im.rc.prefix.Matches(g.node.name) {
		return nil
	}

	call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	c := g.entry.PinnedCID(g.cid)
	mode := g.node.depth.Mode()
	size, err := im.rc.node.DAGSize(call, c, mode)
	switch {
	case pinset.KindOf(err) == pinset.KindNotFound && err != nil: // to rename a pin, Kubo pins the DAG again, which needs all blocks
		return pinset.Errorf(pinset.KindConflict, "the IPFS node does not have all blocks of the data").WithHint("list the missing blocks: ipfs pin verify")
	case err != nil:
		return err
	}

	// A refusal must leave no guard, which would keep the data after the owner has unpinned it.
	if err := im.reserve(ctx, g, g.node.depth, size.Bytes); err != nil {
		return err
	}
	// A guard is a wrapper, like a fallback. Another cluster gets none, because it would list the guard as an
	// item of its own.
	isGuarded := im.rc.node.TakesFallbacks()
	if isGuarded {
		if err := im.rc.node.AddGuard(call, c, mode); err != nil {
			return err
		}
	}

	e := &g.entry
	e.Name = g.assigned.Name
	e.External = ledger.Nothing
	e.ExternalName = ""
	e.Apply(retention.Protected{}) // the data is older than its pin
	g.assigned.Record(e, len(g.pins))
	if err := im.pinAs(ctx, g, g.node.depth, size.Bytes, true); err != nil || !isGuarded {
		return err
	}
	return im.rc.node.RemoveGuard(ctx, c, mode)
}

// reserve reserves the lent space that a new pin of size bytes needs, until the lease ends.
func (im *Importer) reserve(ctx context.Context, g *inspection, x ledger.Depth, size uint64) error {
	if g.lease.Entry().Actual >= x || im.room.ReserveImport(ctx, &g.lease.Space, g.lease.Entry(), size) {
		return nil
	}
	return pinset.NoSpace("the data needs %s, and too little is left of the disk space lent to pinfold", pinset.FormatSize(size)).
		WithHint("%s", im.room.RefusedAddHint())
}

// pinAs records in the ledger that the node holds a CID. If pin is true, it pins the
// CID first. size is 0 if it is unknown.
func (im *Importer) pinAs(ctx context.Context, g *inspection, x ledger.Depth, size uint64, pin bool) error {
	e := &g.entry
	if e.Desired < x {
		e.Handoff = x
	}
	if e.External == ledger.Nothing {
		defer im.rc.account.Release(&g.lease.Space)
		if err := im.reserve(ctx, g, x, size); err != nil {
			return err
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
			if err := im.rc.node.Pin(call, g.cid, *e, pinset.PinOptions{Mode: x.Mode(), Name: e.Name, ReplaceExternal: g.node.depth > ledger.Nothing && !im.rc.prefix.Matches(g.node.name)}); err != nil {
				return err
			}
		}
		if g.incomplete.depth > ledger.Nothing { // this peer uses another cluster as its IPFS node, and that cluster has too few copies yet
			e.Expected = max(e.Expected, size)
			e.SetState(pinset.StatusQueued, time.Now())
			return g.lease.Write(ctx, *e)
		}
		e.Actual = x
		e.Size = max(e.Size, size)
	}

	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	return g.lease.Write(ctx, *e)
}
