package split

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// A part that this peer is to hold goes from memory to its IPFS node. Only if the node does not take it
// soon is it written to the spool's disk, which can be the SD card of a small board.

const (
	maxInMemory = 8 << 20          // the next part is cut only while fewer bytes than this wait in memory
	memoryTime  = 30 * time.Second // how long a part stays in memory
	diskTime    = 10 * time.Minute // how long all parts go to the disk, after the node has not taken one from memory
)

// ownParts limits the parts of one handover that wait in memory.
type ownParts struct {
	room   *semaphore.Weighted
	failed atomic.Pointer[time.Time] // when one has last had to go to the disk
}

// staysHere reports whether a unit is one part that this peer's node will probably take at once.
func (h *handover) staysHere(parent pinset.Pin, unit []parts.Part) bool {
	if at := h.own.failed.Load(); at != nil && time.Since(*at) < diskTime {
		return false
	}
	p := unit[0].Pin(parent)
	return len(unit) == 1 && slices.Contains(h.cfg.Pins.Allocate(p), h.cfg.Self)
}

// arrivesSoon waits for a part in memory, and returns false if it must go to the disk.
func (h *handover) arrivesSoon(ctx context.Context, k cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, memoryTime)
	defer cancel()
	declines := func(m pinset.Holding) bool {
		return m.Peer == h.cfg.Self && (m.Reason.IsHeldBack() || m.Status == pinset.StatusRefused || m.Status == pinset.StatusPinError)
	}

	for s, err := range h.cfg.Status.Watch(ctx, k) {
		if err != nil || len(s.Pins) == 0 || slices.ContainsFunc(s.Holdings, declines) {
			break
		}
		if h.hasArrived(s.Arrived()) {
			return true
		}
	}
	h.own.failed.Store(new(time.Now()))
	return false
}

// putOwn is the end of put for a part that stays here. pin writes the part's pin.
func (h *handover) putOwn(ctx context.Context, g *errgroup.Group, unit []parts.Part, pin func() error) error {
	listed := []parts.Listing{unit[0].Listing}
	weight := min(int64(unit[0].Size), maxInMemory)
	if err := h.own.room.Acquire(ctx, weight); err != nil {
		return err
	}
	drop := h.spool.lend(unit)
	free := sync.OnceFunc(func() {
		drop()
		h.own.room.Release(weight)
	})
	if err := pin(); err != nil {
		free()
		return err
	}

	g.Go(func() error {
		defer free()
		defer h.watchBase(ctx, listed[0].CID, unit[0].Base)()
		h.remindHolders(ctx, listed)
		if h.arrivesSoon(ctx, listed[0].CID) {
			h.countArrived(ctx, listed)
			return nil
		}

		remove, err := h.spool.put(ctx, unit)
		if err != nil {
			return err
		}
		defer remove()
		unit = nil // lets the garbage collector free the blocks, because the wait can take days
		free()
		return h.await(ctx, listed, 0)
	})

	// Cutting the next part takes memory, too. So wait here while the parts in memory take all the room, as a single
	// large one does.
	if err := h.own.room.Acquire(ctx, 1); err != nil {
		return err
	}
	h.own.room.Release(1)
	return nil
}
