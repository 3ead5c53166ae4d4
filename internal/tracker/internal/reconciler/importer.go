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
	if err = im.rc.pinLocalData(ctx, dag.CID, func(g *inspection) error { return im.protect(ctx, g, dag) }); err != nil {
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
	g.inStream = !e.Exists() && im.rc.node.HasOwner() && im.rc.groups.SuitsImport(g.lease, dag.Size, im.rc.imports())
	if err := errors.Join(g.inspectNode(ctx), g.checkFormerClusters(ctx)); err != nil {
		return err
	}

	ours := g.node.name == dag.Name || g.lease.Entry().Actual > ledger.Nothing && g.node.name == g.lease.Entry().Name
	switch {
	case g.node.depth == ledger.WholeDAG && ours:
		e.Name = g.node.name // a worker could have mistaken the new pin for an external one, so correct the entry
		e.External = ledger.Nothing
	case g.node.depth == ledger.WholeDAG:
		recordExternalPin(e, g.node)
	case e.Actual == ledger.Nothing:
		e.Name = dag.Name
		e.External = ledger.Nothing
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

	isNew := max(e.Held(), g.ownersDepth()) < ledger.WholeDAG
	if dag.PlacementKey != 0 && isNew {
		e.PlacementKey = uint64(dag.PlacementKey)
		im.rc.account.NoteOverlap(&g.lease.Space, im.rc.account.MeasureOverlap(ctx, g.cid, e, dag.Size))
	}

	err := im.pinAs(ctx, g, ledger.WholeDAG, dag.Size, g.node.depth < ledger.WholeDAG && g.incomplete.depth < ledger.WholeDAG)
	if err == nil && e.Actual == ledger.WholeDAG && g.pinnedCID() != dag.CID {
		return g.unpinOtherVersion(ctx, dag.Name)
	}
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

// unpinOtherVersion removes the pin that an import has made if the copy has the other version of its CID.
func (g *inspection) unpinOtherVersion(ctx context.Context, name string) error {
	spare := ledger.Entry{V0: !g.entry.V0, Wrapped: g.rc.node.HasOwner()}
	others, err := g.rc.sharers(ctx, g.cid, spare.Wrapped)
	if p, _ := g.rc.node.FindPin(ctx, g.cid, spare); p.Name != name || len(others) > 0 || err != nil { // after an error, it has no name
		return err
	}
	return g.rc.node.Unpin(ctx, g.cid, spare, pinset.Recursive, garbage())
}

// Adopt turns a pin that the node's owner made into a pin by pinfold.
// See the tracker's method of this name.
func (im *Importer) Adopt(ctx context.Context, c cid.Cid) error {
	err := im.rc.pinLocalData(ctx, c, func(g *inspection) error {
		if err := errors.Join(g.readPins(ctx), g.inspectNode(ctx)); err != nil {
			return err
		}
		if g.pinnedCID() != c {
			return pinset.Errorf(pinset.KindConflict, "pinfold keeps this data as %s, and your pin has the other form of that CID", g.pinnedCID()).
				WithHint("once this computer has its copy, remove your pin: %s", pinset.DoOtherProgram.With("ipfs", "pin", "rm", c))
		}
		x := g.adoptable()
		if x == ledger.Nothing {
			return nil
		}

		size, err := g.measureStored(ctx, x)
		if pinset.KindOf(err) == pinset.KindNotFound {
			return pinset.Errorf(pinset.KindConflict, "the IPFS node does not have all blocks of the data").WithHint("list the missing blocks: ipfs pin verify")
		}
		if err != nil {
			return err
		}
		return im.adopt(ctx, g, x, size)
	})
	if pinset.KindOf(err) == pinset.KindRefused { // nothing has arrived that a garbage collection could free
		return pinset.NoSpace("adopt %s: %w", c, err).WithHint("your pin stays. Lend more disk space: %s", pinset.DoConfigSetGive.With("SIZE"))
	}
	return pinset.Wrap(pinset.KindOf(err), err, "adopt %s", c)
}

// adoptable returns the depth of the CID's own pin, unless a pinfold has made that.
func (g *inspection) adoptable() ledger.Depth {
	if g.entry.Wrapped || g.prefix.Matches(g.node.name) {
		return g.ownersDepth()
	}
	return g.node.depth
}

// measureStored returns the size of a part of the DAG. The error is KindNotFound if the node lacks a block.
func (g *inspection) measureStored(ctx context.Context, x ledger.Depth) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	size, err := g.rc.node.DAGSize(ctx, g.pinnedCID(), x.Mode())
	return size.Bytes, err
}

// adopt makes the data of the adoptable pin an ordinary copy. If the entry is Wrapped, the wrapper replaces that pin.
// Otherwise only the ledger changes. A copy that is not assigned to this peer stays until the holders confirm theirs.
func (im *Importer) adopt(ctx context.Context, g *inspection, x ledger.Depth, size uint64) error {
	e := &g.entry
	if e.Actual == ledger.Nothing {
		e.Name = g.assigned.Name
	}
	e.External = ledger.Nothing
	e.Beside = false
	e.Apply(retention.Protected{})          // the data is older than its pin
	g.assigned.Record(e, 1)                 // the pinset has had a pin, even if it was just removed
	im.rc.trash.NotePins(e, g.view, g.pins) // so that a removal goes through the trash from now on

	owners := g.plain
	g.plain = nodePin{}
	if err := im.pinAs(ctx, g, max(x, e.Actual), size, e.Wrapped && g.node.depth < x); err != nil || !e.Wrapped {
		return err
	}
	g.plain = owners
	return g.unpinPlain(ctx)
}

// reserve reserves the lent space that a new pin of size bytes needs, until the lease ends.
func (im *Importer) reserve(ctx context.Context, g *inspection, x ledger.Depth, size uint64) error {
	old := g.lease.Entry()
	if old.Actual >= x && !old.Beside || g.ownersDepth() >= x || im.room.ReserveImport(ctx, &g.lease.Space, old, size) {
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
			e.Wrapped = e.Wrapped || im.rc.node.HasOwner()
			asked := *e
			asked.SetState(pinset.StatusQueued, time.Now())
			asked.TrafficWait = false
			if err := g.lease.Write(ctx, asked); err != nil {
				return err
			}

			call, cancel := context.WithTimeout(ctx, node.WalkTimeout)
			defer cancel()
			if err := im.rc.node.Pin(call, g.cid, *e, pinset.PinOptions{Mode: x.Mode(), Name: e.Name}); err != nil {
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
		g.recordOwnersPin(x)
	}

	clearFailure(e)
	e.SetState(pinset.StatusPinned, time.Now())
	return g.lease.Write(ctx, *e)
}
