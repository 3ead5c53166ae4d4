package tracker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// rounds is how many times a worker inspects an item before it gives up.
const rounds = 4

func (t *Tracker) advance(ctx context.Context, r *run) (outcome, error) {
	var stored ledger.Entry
	var err error
	if read, ok := r.slot.Cached.(*cachedItem); ok && t.isCurrent(read) {
		r.read, stored = read, read.entry
	} else if stored, err = t.account.Get(ctx, r.cid()); err != nil {
		return outcome{}, err
	}

	g, err := t.inspect(ctx, r, stored)
	for range rounds {
		if err != nil {
			return outcome{}, err
		}
		a := decide(g.now, g.facts)
		fetched := false
		if a.verb == actUnpin {
			err = t.unpin(ctx, r, g, &a)
		} else {
			fetched, err = t.perform(ctx, r, g, &a)
		}

		switch {
		case err != nil:
			return outcome{}, err
		case a.done():
			return outcome{entry: a.entry, assigned: g.assigned, at: a.at}, nil
		case fetched:
			g.setFetched(a)
			err = t.measure(ctx, r, g)
		default:
			g, err = t.inspect(ctx, r, g.stored)
		}
	}
	return outcome{}, pinset.Errorf(pinset.KindInternal, "another program seems to keep changing the pin of %s on the IPFS node", r.cid()).WithHint("stop other programs that add or remove pins on your IPFS node")
}

func (a *action) done() bool {
	switch a.verb {
	case actFetch, actUnpin:
		return a.ended
	}
	return true
}

// perform carries out an action other than unpinning. fetched is true if the node has
// confirmed a new pin.
func (t *Tracker) perform(ctx context.Context, r *run, g *inspection, a *action) (fetched bool, err error) {
	if a.verb == actFetch && (g.fetched || r.slot.Class == queue.Checking) {
		// Do not fetch now. Either a fetch has just succeeded, but the node still lacks blocks,
		// or this job only checks the item.
		if g.fetched {
			a.entry = fetchFailed(time.Now(), g.cid, a.entry, failure{err: errIncomplete})
		} else if r.suspect {
			a.entry.Retry = 0 // a user or a sweep has requested this check, so do not wait until the scheduled time of the next attempt
		}
		a.ended = true
		return false, t.write(ctx, g, a.entry)
	}
	if a.verb == actFetch && !t.claimFamily(r, a.entry.Family(g.cid)) {
		awaitFamily(time.Now(), a)
	}
	if err := t.write(ctx, g, a.entry); err != nil || a.verb != actFetch {
		return false, err
	}

	reserved := t.reserveSpace(r, a.entry, g.assigned.Size)
	now := time.Now()
	decision := t.account.Traffic.Reserve(now, &r.traffic, r.fetchRequest(a.entry, g.assigned))
	if !reserved || decision.Reason != "" { // since the inspection, other fetches have reserved the space or the traffic
		if !reserved {
			a.entry = refuse(now, &facts{cid: g.cid, entry: a.entry}, t.spaceAtRefusal(r, a.entry, a.entry.Need()).Reason(a.entry.Need())).entry
		} else {
			a.entry = waitForTraffic(now, g.cid, a.entry, decision)
		}
		a.ended = true
		return false, t.write(ctx, g, a.entry)
	}
	if a.entry.MaxPartial = r.maxPartial(a.entry, g.assigned.Size); a.entry.MaxPartial > 0 {
		if err := t.write(ctx, g, a.entry); err != nil {
			return false, err
		}
	}

	defer t.watchBlocks(r, g, a)()
	err = t.pin(ctx, r, g, a)
	a.entry.MaxPartial = g.stored.MaxPartial // during the fetch, recordMaxPartial can have written a higher value to the ledger
	switch {
	case err == nil:
		t.fetched.Add(1)
		return true, nil
	case errors.Is(err, errNotAssigned): // the worker inspects the item again
		return false, t.keepCancelled(ctx, r, g, a)
	case errors.Is(err, pinset.ErrPinnedByOwner):
		return false, nil
	case errors.Is(err, errNearQuota): // the worker tries again, and then checks the disk quota before each block
		a.entry.Expected, a.entry.Partial = max(a.entry.Expected, r.need), max(a.entry.Partial, t.receivedBytes(ctx, r, g, err))
		return false, t.write(ctx, g, a.entry)
	case ctx.Err() != nil, errors.Is(err, node.ErrOffline):
		a.entry.Partial, a.entry.MaxPartial = max(a.entry.Partial, t.receivedBytes(ctx, r, g, err)), 0
		return false, errors.Join(err, t.write(context.WithoutCancel(ctx), g, a.entry))
	}

	t.failed.Add(1)
	f := failure{err: err, received: t.receivedBytes(ctx, r, g, err), size: r.need, neverHad: g.assigned.NeverHad(), kept: t.account.RemnantSize(g.cid)}
	if errors.Is(err, errOverQuota) {
		f.space = t.spaceAtRefusal(r, a.entry, r.need)
	}

	isEndless := errors.Is(err, errOverQuota) && f.received > max(a.entry.Expected, r.need)
	a.entry = fetchFailed(time.Now(), g.cid, a.entry, f)
	if isEndless && a.entry.Growth == 0 {
		t.giveBack(&a.entry, f.space)
	}
	if errors.Is(err, errOverQuota) && g.space.Cluster != "" && g.incomplete.extent == ledger.Nothing {
		t.unpinOversized(ctx, g, a)
	}

	a.ended = true
	onlyHolesLackRoom := errors.Is(err, errOverQuota) && r.copied && !r.onlyNew && !isEndless
	if (errors.Is(err, errStalled) || onlyHolesLackRoom) && a.mode == pinset.Recursive {
		return false, t.keepWhatExists(ctx, r, g, a)
	}
	return false, t.write(ctx, g, a.entry)
}

// unpinOversized unpins an item that does not fit, so that the node stops fetching it.
func (t *Tracker) unpinOversized(ctx context.Context, g *inspection, a *action) {
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	if err := t.node.Unpin(call, g.cid, a.entry, a.mode, garbage()); err != nil {
		t.cfg.Log.Warn("the cluster that you use as your IPFS node keeps fetching data that exceeds the disk space you lend; unpin the data there", "cluster", g.space.Cluster, "cid", g.cid, "err", err)
		return
	}
	a.entry.Partial = 0
}

var errIncomplete = errors.New("the IPFS node reports the pin, but lacks some of its blocks")

func (t *Tracker) write(ctx context.Context, g *inspection, to ledger.Entry) error {
	if to == g.stored {
		return nil
	}
	durability := account.Synced
	if onlyRecordsFetch(g.stored, to) {
		durability = account.Buffered
	}
	if err := t.account.Write(ctx, durability, ledger.Change{CID: g.cid, Old: g.stored, New: to, Reservation: g.reservation}); err != nil {
		return err
	}

	g.stored = to
	return nil
}

// onlyRecordsFetch reports whether a change only records a successful fetch. Such a
// change need not be on disk immediately.
func onlyRecordsFetch(from, to ledger.Entry) bool {
	return to.State == pinset.StatusPinned && from.State != pinset.StatusPinned && !from.Unpinning() && from.Held() == ledger.Nothing &&
		from.Name == to.Name && from.V0 == to.V0 && from.Wrapped == to.Wrapped && from.Assigned == to.Assigned && to.External == ledger.Nothing && to.Temporary == ledger.Nothing
}

// pin lets the node pin an item. If that takes long, it connects the node to the members
// that hold the item.
func (t *Tracker) pin(ctx context.Context, r *run, g *inspection, a *action) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer t.connect(ctx, r, g)()
	defer cancel(nil)
	t.startFetch(r, cancel, g.assigned.Extent == ledger.Nothing)
	opts := pinset.PinOptions{
		Mode: a.mode, Name: a.entry.Name, Metadata: metadataOf(g.pins),
		Missing: func(reason string) { t.setMissing(r, reason) },
		Progress: func(p pinset.Progress) {
			if g.space.Cluster != "" { // the other cluster receives the data, and reports only its progress
				t.noteArrived(r, p.Bytes)
			}
			t.progress(r, p)
			t.recordReceived(ctx, r, g, p.Bytes)
		},
		Received: func(bytes uint64) { t.received(r, bytes) }, FetchedEarlier: a.entry.Partial,
		Fetched: func() { t.endFetch(r, true) },
	}

	t.limitFetch(ctx, r, g, &opts)
	err := t.fetchAndPin(ctx, r, g, a.entry, opts)
	t.endFetch(r, err == nil)
	if t.node.NoteWrite(err) {
		return err
	}

	var limited *trafficError
	if errors.As(context.Cause(ctx), &limited) {
		return limited
	}
	if err != nil && errors.Is(context.Cause(ctx), errPaused) {
		return errPaused
	}
	if errors.Is(context.Cause(ctx), errStalled) && !errors.Is(context.Cause(ctx), errPaused) {
		return t.stalled(r)
	}

	for _, ours := range []error{errOverQuota, errDiskReserve, errNotAssigned, errNearQuota} {
		if errors.Is(context.Cause(ctx), ours) {
			return ours
		}
	}

	if pinset.KindOf(err) == pinset.KindRefused && g.space.Cluster != "" {
		return reason{errRefused, err.Error()}
	}
	if pinset.KindOf(err) == pinset.KindRefused { // the disk quota had no space for another block
		return fmt.Errorf("%w: %w", errOverQuota, err)
	}
	if pinset.KindOf(err) == pinset.KindUnavailable {
		return t.node.Failed(err)
	}
	return err
}

// metadataOf returns the metadata for the pin of a CID on the IPFS node. If several users
// have pinned the CID, the metadata comes from the pin that expires last.
func metadataOf(pins []pinset.Pin) map[string]string {
	if len(pins) == 0 {
		return nil
	}
	last := pins[0]
	for _, p := range pins {
		if p.ExpireAt.IsZero() || !last.ExpireAt.IsZero() && p.ExpireAt.After(last.ExpireAt) {
			last = p
		}
	}
	return last.NodeMetadata()
}

// connectAfter is how long connect waits. Pinning data that is already on the node takes
// less time.
const connectAfter = 20 * time.Millisecond

// connect connects the IPFS node to members that hold the item, if the fetch takes longer
// than connectAfter. After the fetch, cancel ctx and call the returned function.
func (t *Tracker) connect(ctx context.Context, r *run, g *inspection) (end func()) {
	over := make(chan struct{})
	late := time.AfterFunc(connectAfter, func() {
		defer close(over)
		if t.isFetching(r) {
			t.deps.Connector.ConnectHolders(ctx, g.cid, holders.Of(g.view, g.pins))
		}
	})
	return func() {
		if !late.Stop() {
			<-over
		}
	}
}

// unpin removes pinfold's pin from the IPFS node. If the facts about the item are out of
// date, the pin stays until the next inspection.
func (t *Tracker) unpin(ctx context.Context, r *run, g *inspection, a *action) error {
	if err := t.write(ctx, g, a.entry); err != nil {
		return err
	}
	if time.Since(g.now) > answerTime { // the node or the disk was slow, so the facts can be out of date
		return nil
	}
	if g.fetched { // the node's owner can have fetched and pinned the same data at the same time
		if err := t.askNode(ctx, g); err != nil || !g.isOurs(g.node) {
			return err
		}
	}
	if held := ledger.ExtentOf(a.mode); ledger.PinnedExtent(g.pins) < held {
		if pins, err := t.holders.Pins(ctx, g.cid); err != nil || ledger.PinnedExtent(pins) >= held {
			return err // the removal was undone during the write
		}
	}

	t.setUnpinning(r)
	call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	err := t.node.Unpin(call, g.cid, a.entry, a.mode, a.why)
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if !t.node.NoteWrite(err) && pinset.KindOf(err) == pinset.KindUnavailable {
		return t.node.Failed(err)
	}

	a.entry = unpinFailed(time.Now(), g.cid, a.entry, err)
	a.ended = true
	return t.write(ctx, g, a.entry)
}
