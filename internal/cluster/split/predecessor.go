package split

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// baseTime is how long a handover waits for the members who have the unchanged blocks of a part.
const baseTime = 3 * time.Minute

// predecessorOf returns the newest version in whose parts the blocks of a pin can stay, whoever has
// cut it. If the item has none, a pin with the same PartSet will do.
func predecessorOf(p pinset.Pin, splitPins []pinset.Pin) (_ pinset.Pin, found bool) {
	if p.Raid != 0 || p.Manifest != "" { // a pin with a manifest cuts only its holes, or has lost its parts
		return pinset.Pin{}, false
	}

	var ofItem, ofSet []pinset.Pin
	for _, other := range splitPins {
		switch {
		case other.Manifest == "" || other.Raid != 0 || other.Scale != p.Scale:
		case other.ItemKey() == p.ItemKey():
			ofItem = append(ofItem, other)
		case other.PartSet == p.PartSet:
			ofSet = append(ofSet, other)
		}
	}

	for _, versions := range [][]pinset.Pin{ofItem, ofSet} {
		if len(versions) > 0 {
			return slices.MaxFunc(versions, pinset.CompareVersions), true
		}
	}
	return pinset.Pin{}, false
}

// inherit lets the Cutter keep blocks in the parts of a version, as far as these can be read.
func (h *handover) inherit(ctx context.Context, last pinset.Pin) {
	listed, err := h.Listed(ctx, last)
	if err != nil {
		h.cfg.Log.Warn("cannot read the parts of the last version, so the new one may need more space", "cid", last.CID, "err", err)
		return
	}

	blocks := h.cfg.Fetcher.Blocks()
	earlier, fetched := h.partBlocks.renew(h.parent.PartSet)
	scratch := h.spool.newScratch()
	remember := func(k cid.Cid, block []byte) disk.Extent {
		stored := scratch.Put(block)
		fetched.Store(k, stored)
		return stored
	}

	read := func(l parts.Listing) (func() ([]byte, error), bool) {
		defer stall.Progress(ctx)
		inReach := h.isInReach(ctx, l.CID)
		if known, ok := earlier.Load(l.CID); ok {
			block, err := known.(disk.Extent).Load()
			if err == nil && (parts.Entry{CID: l.CID, Size: uint64(len(block))}).Matches(block) {
				return remember(l.CID, block).Load, inReach // the copy lets the earlier file go
			}
		}
		block, err := blocks.Local(ctx, l.CID)
		if err == nil {
			return scratch.Put(block).Load, inReach // the node can drop the block during the handover
		}

		if block, err = blocks.Get(ctx, cid.Undef, l.CID); err != nil {
			return nil, false
		}
		return remember(l.CID, block).Load, inReach
	}
	h.cutter.Inherit(ctx, parts.Predecessor{Listed: listed, Read: read, Progress: func() { stall.Progress(ctx) }})
}

// isInReach reports whether a connected member, or this peer, reports a part.
func (h *handover) isInReach(ctx context.Context, k cid.Cid) bool {
	s, _ := h.cfg.Status.ReportedCopies(ctx, k) // after an error, it has no holdings
	connected := h.members.Connected()
	return slices.ContainsFunc(s.Holdings, func(m pinset.Holding) bool {
		isThere := m.Peer == h.cfg.Self || connected[m.Peer]
		return isThere && m.Status == pinset.StatusPinned && !h.members.DiskAway(m.Peer)
	})
}

// watchBase ends the handover if neither a part nor its base has been in reach for baseTime.
//
// A new part takes its unchanged blocks from the part of the last version, its base. They are not in
// the spool, so the holders would wait in vain. The next handover brings them. The caller must call stop.
func (h *handover) watchBase(ctx context.Context, part, base cid.Cid) (stop func()) {
	if !base.Defined() {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for seen := time.Now(); wait.Sleep(ctx, baseTime/6) == nil; {
			if h.isInReach(ctx, base) || h.isInReach(ctx, part) {
				seen = time.Now()
			} else if time.Since(seen) >= baseTime && ctx.Err() == nil {
				h.fail(pinset.Errorf(pinset.KindUnavailable, "no member who is online still has a part of the last version").
					WithHint("try again; parts that have arrived are not sent again"))
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// partBlocks keeps those own blocks of the predecessors' parts that this peer's IPFS node lacks. Otherwise,
// a member without room for the index would fetch them all for each version.
type partBlocks struct {
	mu    sync.Mutex
	bySet map[string]*sync.Map // for each PartSet, maps the CID of each block to a disk.Extent
}

// renew returns the blocks of a PartSet, and the empty map that replaces them.
func (b *partBlocks) renew(set string) (earlier, next *sync.Map) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bySet == nil {
		b.bySet = map[string]*sync.Map{}
	}

	earlier = b.bySet[set]
	next = new(sync.Map)
	b.bySet[set] = next
	return cmp.Or(earlier, next), next
}

// keepOnly forgets the blocks of other pins.
func (b *partBlocks) keepOnly(splitPins []pinset.Pin) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.bySet, func(set string, _ *sync.Map) bool {
		return !slices.ContainsFunc(splitPins, func(p pinset.Pin) bool { return p.PartSet == set })
	})
}
