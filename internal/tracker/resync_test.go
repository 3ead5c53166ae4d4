package tracker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// scanCounter counts how often the whole ledger is read.
type scanCounter struct {
	ds.Batching
	scans atomic.Int64
}

func (c *scanCounter) Query(ctx context.Context, q query.Query) (query.Results, error) {
	if strings.HasPrefix(q.Prefix, "/tracker/items") {
		c.scans.Add(1)
	}
	return c.Batching.Query(ctx, q)
}

func TestResyncDoesNotReadALedgerThatMatches(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		store := &scanCounter{Batching: mapStore()}
		r.store = store
		r.cfg.ResyncInterval = time.Minute
		r.start()
		defer r.stop()
		r.pinMany(3)
		r.sets.pin(pinAt(cid.NewCidV0(testCID(8).Hash()), "version 0"))
		r.ownerPins(testCID(9), pinset.Recursive, "not in the cluster")
		r.account.NoteUnpinned(2 << 20) // as the lists of groups do
		settle(time.Second)

		store.scans.Store(0)
		settle(2 * resyncValidity)
		if n := store.scans.Load(); n != 0 {
			t.Errorf("read the ledger %d times", n)
		}
		if r.UnlistedPinsAreDue() {
			t.Error("the search for unlisted pins is due")
		}
	})
}

func TestResyncFindsALostPinAlthoughTheCountIsRight(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.ResyncInterval = time.Minute
		r.start()
		defer r.stop()
		r.pinMany(2)
		settle(time.Second)

		if err := r.node.Unpin(t.Context(), testCID(1), pinset.Recursive); err != nil {
			t.Fatal(err)
		}
		r.ownerPins(testCID(9), pinset.Recursive, r.PinName("x"))
		settle(time.Minute)
		r.wantPinned(testCID(1), "recursive "+r.PinName("x"))
	})
}

func TestResyncFindsALostWrapper(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t)
		r.cfg.ResyncInterval = time.Minute
		r.start()
		defer r.stop()
		c := testCID(1)
		r.ownerPins(c, pinset.Recursive, ledger.PinPrefix("another-pinfold-").PinName("x"))
		r.sets.pin(pinAt(c, "x"))
		settle(time.Second)

		wrapper := ledger.PinPrefix(testMark).Wrapper(c, ledger.WholeDAG)
		if err := r.node.Unpin(t.Context(), wrapper, pinset.Recursive); err != nil {
			t.Fatal(err)
		}
		settle(time.Minute)
		r.wantPinned(wrapper, "recursive "+r.PinName("x"))
	})
}

func TestUnlistedPinsAreDueWithAnOlderLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		r.pinMany(1)
		settle(time.Minute)
		backup := r.store.(*disk).crash()
		r.pinMany(2)
		settle(time.Minute)
		r.stop()
		r.sets.unpin(testCID(1), "")

		for name, store := range map[string]*disk{"restored": backup, "lost": newDisk()} {
			r.store = store
			r.start()
			settle(time.Second)
			if !r.UnlistedPinsAreDue() {
				t.Errorf("the search is not due with a %s ledger", name)
			}
			if found, err := r.UnlistedPins(t.Context()); len(found) == 0 {
				t.Errorf("no unlisted pin with a %s ledger, error %v", name, err)
			}
			r.stop()
		}
	})
}

func TestUnlistedPinsAreDueWithoutARecentResync(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		settle(resyncValidity + time.Second)
		if !r.UnlistedPinsAreDue() {
			t.Error("the search is not due")
		}
	})
}

func TestCIDsIncludeEachKindOfCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t, self, "other").start()
		defer r.stop()
		hash := testCID(1).Hash()
		for _, c := range []cid.Cid{cid.NewCidV0(hash), cid.NewCidV1(cid.Raw, hash), cid.NewCidV1(cid.DagCBOR, hash)} {
			r.sets.pin(pinAt(c, "x", self))
		}
		r.sets.pin(pinAt(testCID(2), "x", "other"))
		settle(time.Second)

		count := 0
		for c, err := range r.CIDs(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			r.wantStatus(c, pinset.StatusPinned)
			count++
		}
		if count != 3 {
			t.Errorf("%d CIDs, want 3", count)
		}
	})
}
