package reconciler

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// LostNames remembers which pins were pinfold's before a move to another repository took their names.
// Such a pin counts as the owner's, and its entry goes with its item, so the ledger cannot remember that.
// A record here changes nothing on the node until the owner asks for a take-over.
//
// A pin also loses its name when the owner pins the same CID. That pin really is the owner's, and gets no
// record. The difference is that a move takes all names at once, while the node or pinfold is off. LostNames is safe for concurrent use.
type LostNames struct {
	node    *node.Node
	account *account.Account
	former  *ledger.Ledger // the entry that each pin had when it lost its name
	count   atomic.Int64   // number of these entries

	mu          sync.Mutex // held while the records change, and while Notice compares
	noMoveUntil time.Time  // until then, Notice relies on its last comparison
	checkedRun  time.Time  // the node's OnlineSince at the last check of noteIntactNames
	intactRun   time.Time  // equals checkedRun if that check found an older pin with its name, which rules out a move
}

// OpenLostNames returns the LostNames whose records are in the ledger former.
func OpenLostNames(ctx context.Context, n *node.Node, a *account.Account, former *ledger.Ledger) (*LostNames, error) {
	l := &LostNames{node: n, account: a, former: former}
	return l, l.recount(ctx)
}

func (l *LostNames) recount(ctx context.Context) error {
	var n int64
	for _, err := range l.former.CIDs(ctx) {
		if err != nil {
			return err
		}
		n++
	}
	l.count.Store(n)
	return nil
}

// Count returns the number of pins that All yields.
func (l *LostNames) Count() int { return int(l.count.Load()) }

// All yields the pins that have lost their names, each with its name in the cluster.
func (l *LostNames) All(ctx context.Context) iter.Seq2[pinset.NodePin, error] {
	return func(yield func(pinset.NodePin, error) bool) {
		for it, err := range l.former.All(ctx) {
			pin := plainPin(it)
			pin.Name = l.node.Prefix().ClusterName(pin.Name)
			if !yield(pin, err) || err != nil {
				return
			}
		}
	}
}

// find returns the former entry of exactly this pin, or a zero one.
func (l *LostNames) find(ctx context.Context, c cid.Cid, mode pinset.Mode) (ledger.Entry, error) {
	e, err := l.former.Get(ctx, pinset.V1(c))
	if err != nil || e.V0 != (c.Version() == 0) || e.Actual != ledger.DepthOf(mode) {
		return ledger.Entry{}, err
	}
	return e, nil
}

// hasPlainPin reports whether pinfold has pinned the CID of an entry itself, and no wrapper of it.
func hasPlainPin(e ledger.Entry) bool { return e.Actual > ledger.Nothing && !e.Wrapped }

func plainPin(it ledger.Replica) pinset.NodePin {
	return pinset.NodePin{CID: it.Entry.PinnedCID(it.CID), Mode: it.Entry.Actual.Mode(), Name: it.Entry.Name}
}

func withoutName(pin pinset.NodePin) pinset.NodePin {
	pin.Name = ""
	return pin
}

// Notice must be called before the ledger forgets that a pin without a name was pinfold's. If there was a
// move, it records all pins that have lost their names, and returns once that is on disk.
func (l *LostNames) Notice(ctx context.Context, k cid.Cid) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A node that takes no fallbacks is another cluster, or keeps no names. Neither has names of its own that
	// a move could take.
	if !l.node.TakesFallbacks() || time.Now().Before(l.noMoveUntil) {
		return nil
	}
	if e, err := l.former.Get(ctx, k); err != nil || e.Exists() {
		return err
	}

	// Until the owner has confirmed a new node, the ledger describes the old one.
	if err := l.node.CheckIdentity(ctx); err != nil {
		return err
	}
	if why := l.node.IdentityError(); why != nil {
		return fmt.Errorf("%w: %w", node.ErrOffline, why)
	}

	began := time.Now()
	listing, err := listPins(ctx, l.node)
	if err != nil {
		return err
	}
	moved, err := l.hasMoved(ctx, listing)
	switch {
	case err != nil:
		return err
	case moved:
		return l.record(ctx, listing)
	}

	// An owner who pins many of the cluster's files must not cause a comparison for each.
	l.noMoveUntil = time.Now().Add(max(time.Second, 50*time.Since(began)))
	return nil
}

// hasMoved reports whether all of pinfold's pins have lost their names at once.
func (l *LostNames) hasMoved(ctx context.Context, listing Listing) (bool, error) {
	// The node stops for a move. Pins that pinfold has made since it is back have names even then.
	back := l.node.OnlineSince()
	if back.Equal(l.intactRun) {
		return false, nil
	}

	var lost int
	for it, err := range l.account.All(ctx) {
		if err != nil {
			return false, err
		}
		if !hasPlainPin(it.Entry) {
			continue
		}

		isRecent := it.Entry.Since >= back.UnixMilli()
		switch pin := plainPin(it); {
		case listing.has(pin) && !isRecent:
			return false, nil
		case listing.has(withoutName(pin)) && isRecent: // it has lost its name while the node ran
			return false, nil
		case listing.has(withoutName(pin)):
			lost++
		}
	}
	// If pinfold has only one pin, the owner may as well have pinned that CID. It then takes a new node to
	// show a move.
	return lost > 1 || lost == 1 && l.node.IsNew(), nil
}

// record stores the entries of all pins that the node lists without their names. l.mu must be held.
func (l *LostNames) record(ctx context.Context, listing Listing) error {
	const perWrite = 1000

	var changes []ledger.Change
	for it, err := range l.account.All(ctx) {
		if err != nil {
			return err
		}
		if hasPlainPin(it.Entry) && listing.has(withoutName(plainPin(it))) {
			changes = append(changes, ledger.Change{CID: it.CID, New: it.Entry})
		}
		if len(changes) == perWrite {
			if err := l.former.Put(ctx, changes...); err != nil {
				return err
			}
			changes = nil
		}
	}

	if err := l.former.Put(ctx, changes...); err != nil {
		return err
	}
	return l.recount(ctx)
}

// Prune forgets the pins that are gone, or have a name again. A later pin without a name is the owner's.
// The listing must be of the right node.
func (l *LostNames) Prune(ctx context.Context, listing Listing) error {
	if err := l.noteIntactNames(ctx, listing); err != nil {
		return err
	}

	for it, err := range l.former.All(ctx) {
		if err != nil {
			return err
		}
		unnamed := withoutName(plainPin(it))
		if listing.has(unnamed) {
			continue
		}

		call, cancel := context.WithTimeout(ctx, node.RequestTimeout)
		now, err := asNodePin(l.node.PinOf(call, unnamed.CID)) // the record can be newer than the listing
		cancel()
		if err == nil && now != (nodePin{depth: it.Entry.Actual}) {
			err = l.forget(ctx, it.CID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// noteIntactNames remembers if a pin from before the node's last start still has its name. Whatever loses its
// name from then on is the owner's doing, even if that is every pin.
func (l *LostNames) noteIntactNames(ctx context.Context, listing Listing) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	back := l.node.OnlineSince()
	if back.Equal(l.checkedRun) { // later lists have no further pins from before the start
		return nil
	}

	for it, err := range l.account.All(ctx) {
		if err != nil {
			return err
		}
		if hasPlainPin(it.Entry) && it.Entry.Since < back.UnixMilli() && listing.has(plainPin(it)) {
			l.intactRun = back
			break
		}
	}
	l.checkedRun = back
	return nil
}

// forget deletes the record of a CIDv1, if it has one.
func (l *LostNames) forget(ctx context.Context, k cid.Cid) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, err := l.former.Get(ctx, k); err != nil || !e.Exists() {
		return err
	}
	if err := l.former.Put(ctx, ledger.Change{CID: k}); err != nil {
		return err
	}
	l.count.Add(-1)
	return nil
}
