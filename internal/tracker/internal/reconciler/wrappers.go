package reconciler

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// On a node that has an owner, each new pin is that of a wrapper, and the plain pin, that of the CID itself, is the
// owner's. Elsewhere, pinfold makes plain pins, unless another pinfold has that one.
//
// A plain pin that pinfold has on a node with an owner is converted: the node pins the wrapper, the ledger records
// it, and then the plain pin goes. Each inspection finds both pins, so any worker continues after a crash.

// findOwnPin is like Node.FindPin. It first decides whether the inspected entry is Wrapped.
func (g *inspection) findOwnPin(ctx context.Context) (pinset.NodePin, error) {
	e := &g.entry
	e.V0 = g.pinnedCID().Version() == 0
	g.plain = nodePin{}

	asPlain := ledger.Entry{V0: e.V0}
	if !e.Wrapped {
		asPlain = *e
	}
	plain, plainErr := pinset.NodePin{}, errNotListed
	if !g.inStream || !g.rc.listing.Load().lacks(g.pinnedCID()) {
		plain, plainErr = g.rc.node.FindPin(ctx, g.cid, asPlain)
	}
	if isFailure(plainErr) || !e.Wrapped && !g.rc.node.HasOwner() && !g.prefix.IsForeign(plain.Name) {
		return plain, plainErr
	}

	e.Wrapped = true
	wrapped, err := g.rc.node.FindPin(ctx, g.cid, *e)
	if !isFailure(err) && g.prefix.Matches(plain.Name) && depthOf(plain, plainErr) > depthOf(wrapped, err) {
		e.Wrapped = false
		return plain, nil
	}

	if !plain.Incomplete {
		g.plain = nodePin{depthOf(plain, plainErr), plain.Name}
	}
	return wrapped, err
}

var errNotListed error = pinset.NotFound("the last listing has no such pin")

// isFailure reports whether the error of a lookup leaves open whether the pin exists.
func isFailure(err error) bool { return err != nil && pinset.KindOf(err) != pinset.KindNotFound }

// depthOf returns the depth of the result of a lookup.
func depthOf(p pinset.NodePin, err error) ledger.Depth {
	if err != nil {
		return ledger.Nothing
	}
	return ledger.DepthOf(p.Mode)
}

// wrap pins the wrapper of data that a plain pin holds, and inspects the CID again. If the node cannot
// do that, the facts say that the data must be fetched.
func (g *inspection) wrap(ctx context.Context, a action) error {
	a.entry.Wrapped = g.lease.Entry().Wrapped // a plain pin that is the copy goes on counting meanwhile
	if err := g.lease.Write(ctx, a.entry); err != nil {
		return err
	}

	a.entry.Wrapped = true
	err := g.rc.node.Pin(ctx, g.cid, a.entry, pinset.PinOptions{Mode: a.mode, Name: a.entry.Name, Stored: true})
	switch {
	case err == nil:
		g.rc.wrapped.Add(1)
		return g.inspect(ctx)
	case ctx.Err() != nil:
		return ctx.Err()
	case !g.rc.node.NoteWrite(err) && pinset.KindOf(err) == pinset.KindUnavailable:
		return g.rc.node.Failed(err)
	}

	g.rc.cfg.Log.Debug("cannot pin the data that the IPFS node should have", "cid", g.cid, "err", err)
	g.rc.account.Suspect(g.pinnedCID())
	g.entry = g.lease.Entry()
	g.plain = nodePin{}
	g.converts = false
	return nil
}

// finishConversion removes pinfold's plain pin if the ledger has recorded a wrapper in its place.
func (g *inspection) finishConversion(ctx context.Context) error {
	e := g.lease.Entry()
	if e.Wrapped && e.Actual == ledger.OneBlock && g.cid.Type() != cid.Raw {
		if err := g.unpinRawWrapper(ctx); err != nil {
			return err
		}
	}

	isListed := g.plain.name == e.Name || e.Retention.WasSeen() // otherwise the wrapper could go without the trash
	if !g.prefix.Matches(g.plain.name) || !isListed || !e.Wrapped || e.Actual < g.plain.depth {
		return nil
	}

	others, err := g.rc.sharers(ctx, g.cid, false)
	if err != nil || len(others) > 0 {
		return err // a cluster that this peer has left relies on it
	}
	return g.unpinPlain(ctx)
}

// unpinRawWrapper removes the wrapper that a direct pin has in format 3, which is that of the block's raw CID.
func (g *inspection) unpinRawWrapper(ctx context.Context) error {
	raw, asRaw := pinset.BlockCID(g.cid), ledger.Entry{Wrapped: true}
	p, err := g.rc.node.FindPin(ctx, raw, asRaw)
	if err != nil || p.Name != g.lease.Entry().Name || p.Mode != pinset.Recursive {
		return nil // after an error, the search for unlisted pins finds it
	}
	if isCopy, err := g.rc.isInLedger(ctx, raw, p.Name, true); isCopy || err != nil {
		return err
	}
	return g.rc.node.Unpin(ctx, raw, asRaw, pinset.Recursive, garbage())
}

// unpinPlain removes the plain pin that the inspection has found beside the wrapper, unless it has changed since.
func (g *inspection) unpinPlain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	if err := g.rc.account.Flush(ctx); err != nil {
		return err
	}

	asPlain := ledger.Entry{V0: g.entry.V0}
	p, err := g.rc.node.FindPin(ctx, g.cid, asPlain)
	if err == nil && (nodePin{depthOf(p, err), p.Name}) == g.plain {
		err = g.rc.node.Unpin(ctx, g.cid, asPlain, p.Mode, garbage())
	}
	if isFailure(err) {
		return g.rc.node.Failed(err)
	}
	return nil
}

// Convert gives a wrapper to each copy that a plain pin holds on a node with an owner. It takes one at
// a time, so that the node stays free for other work.
func (rc *Reconciler) Convert(ctx context.Context) error {
	if !rc.node.HasOwner() || rc.account.Totals().Plain == 0 {
		return nil
	}

	for it, err := range rc.account.All(ctx) {
		if err == nil && it.Entry.Held() > ledger.Nothing && !it.Entry.Wrapped {
			err = rc.TryReconcile(ctx, it.CID, Cause{converts: true})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// headStart is how long a request waits for the wrapper of the owner's data. Kubo collects no garbage
// while it pins, so larger data is safe by then, too.
const headStart = 2 * time.Second

// Hold makes a copy of data that the node's owner has pinned.
// See the tracker's method of this name.
func (im *Importer) Hold(ctx context.Context, c cid.Cid) {
	rc := im.rc
	if !rc.node.HasOwner() {
		return
	}
	if rc.node.IsOffline() {
		rc.offer(pinset.V1(c))
		return
	}

	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	if _, err := rc.node.PinOf(ctx, c); err == nil || isFailure(err) {
		select {
		case <-rc.offer(pinset.V1(c)):
		case <-ctx.Done():
		}
	}
}

// offer has a worker look for the owner's pin of a CID, also if this peer is no holder. The channel closes after that.
func (rc *Reconciler) offer(k cid.Cid) <-chan struct{} {
	taken, _ := rc.offers.LoadOrStore(k, make(chan struct{}))
	rc.scheduler.CheckUnassigned(k)
	return taken.(chan struct{})
}
