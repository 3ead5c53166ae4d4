package ipfsnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// GC deletes the blocks that neither a pin nor the mutable file system (MFS) needs, except
// unlisted data and those of running calls of Add and Pin. If it cannot read a pinned block that can have
// links, it deletes nothing. If such a block is lost, see gaps.go. GC does not look at known leaves.
// At its end, no file has any byte of a deleted block.
func (n *Node) GC(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for c, err := range n.collect(ctx, n.neededBlocks) {
			if !yield(c, err) || err != nil {
				return
			}
		}
		if err := n.eraseDead(ctx); err != nil {
			yield(cid.Undef, err)
		}
	}
}

// eraseDead removes all bytes of deleted blocks from the files.
func (n *Node) eraseDead(ctx context.Context) error {
	n.giveUpBadSectors(ctx)
	return n.store.Erase(ctx)
}

// collect deletes the blocks that are not in the set that needed returns.
func (n *Node) collect(ctx context.Context, needed func(context.Context) (*store.BlockSet, error)) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		if err := n.prepareDeletion(ctx); err != nil {
			yield(cid.Undef, err)
			return
		}
		n.store.Collect(ctx, needed)(yield)
	}
}

// RemoveBlocks deletes those of the given blocks that GC would delete. It returns one result
// for each block: nil if it was deleted, ipld.ErrNotFound, or the reason why it was kept. If
// err is not nil, nothing was deleted.
func (n *Node) RemoveBlocks(ctx context.Context, blocks []cid.Cid) (results []error, err error) {
	if err := n.prepareDeletion(ctx); err != nil {
		return nil, err
	}
	results, err = n.store.Remove(ctx, n.neededBlocks, blocks)
	for i, result := range results {
		if errors.Is(result, store.ErrNeeded) {
			results[i] = n.whyNeeded(ctx, blocks[i])
		}
	}
	return results, err
}

// whyNeeded says why a block was kept, in Kubo's words where Kubo has the same reason.
func (n *Node) whyNeeded(ctx context.Context, c cid.Cid) error {
	if pin, err := n.pins.get(c); err == nil && pin.mode == pinset.Direct {
		return errors.New("pinned: direct")
	} else if err == nil {
		return errors.New("pinned: recursive")
	}
	if pin, err := n.PinAbove(ctx, c, func(cid.Cid) bool { return true }); err == nil {
		return fmt.Errorf("pinned via %s", pin)
	}
	return errors.New("needed by a pin, by ipfs files, by data that pinfold unlisted shows, by a command that is still running, or perhaps by a damaged pin")
}

// neededBlocks returns the blocks that must stay. It fails if the node cannot be sure that all
// others are garbage.
func (n *Node) neededBlocks(ctx context.Context) (*store.BlockSet, error) {
	claim, why := n.claimOfUnpinned()
	if !deletion.Decide(deletion.Facts{Claim: claim}).Allowed() {
		return nil, fmt.Errorf("pinfold does not know which blocks are garbage, and keeps all: %w", why)
	}
	needed, gaps, err := n.listedBlocks(ctx, false, nil)
	if err != nil {
		return nil, err
	}
	return needed, n.keepOrphans(ctx, needed, gaps)
}

// claimOfUnpinned says what the blocks are that are neither pinned nor found. If they are unknown,
// it also returns why.
func (n *Node) claimOfUnpinned() (claim deletion.Claim, why error) {
	if err := n.CheckOwnerFile(); err != nil {
		return deletion.Unknown, err
	}
	if must, err := n.pins.mustSearch(); err != nil || must {
		return deletion.Unknown, cmp.Or(err, errors.New("the node is still looking for data that no pin lists"))
	}
	return deletion.Garbage, nil
}

// listedBlocks returns the blocks of the unlisted data, the pins and the MFS, and the gaps in the pins.
// It leaves out the pins whose CIDs, in version 1, are in without.
func (n *Node) listedBlocks(ctx context.Context, ignoreMissing bool, without dagwalk.Set) (*store.BlockSet, []gap, error) {
	needed := store.NewBlockSet()
	gaps, err := n.markPins(ctx, needed, pinsBucket, ignoreMissing, without)
	if err != nil {
		return nil, nil, fmt.Errorf("read pins: %w", err)
	}
	if _, err := n.markPins(ctx, needed, unlistedBucket, true, nil); err != nil {
		return nil, nil, fmt.Errorf("read unlisted data: %w", err)
	}
	if err := n.markMFS(ctx, needed); err != nil {
		return nil, nil, fmt.Errorf("read MFS: %w", err)
	}
	return needed, gaps, nil
}

func (n *Node) markPins(ctx context.Context, needed *store.BlockSet, bucket []byte, ignoreMissing bool, without dagwalk.Set) (all []gap, err error) {
	for pin, err := range n.pins.allIn(ctx, bucket) {
		if err != nil {
			return nil, err
		}
		if without.Has(pinset.V1(pin.cid)) {
			continue
		}
		pin.incomplete = pin.incomplete || ignoreMissing
		gaps, err := n.markPin(ctx, needed, pin)
		if err != nil {
			return nil, err
		}
		all = append(all, gaps...)
	}
	return all, nil
}

func (n *Node) markPin(ctx context.Context, needed *store.BlockSet, pin pinRecord) ([]gap, error) {
	if pin.mode == pinset.Direct {
		needed.Add(cid.NewCidV1(cid.Raw, pin.cid.Hash())) // add the root as a raw block, so that a recursive pin of the same root still marks the blocks below it
		return nil, nil
	}
	gaps, err := n.mark(ctx, pin.cid, needed.Add, pin.incomplete)
	if ipld.IsNotFound(err) {
		err = errors.Join(err, n.checkPinsLater()) // check the pins later, so that the missing block is fetched again
	}
	if err != nil {
		return nil, fmt.Errorf("pin %s: %w", pin.cid, err)
	}
	return gaps, nil
}

// localReads is the number of blocks that a walk reads from disk at the same time.
const localReads = 4

// mark passes the CIDs of all blocks of a DAG to the function add, which protects these
// blocks from garbage collection. If it ignores missing blocks, it returns the gaps.
func (n *Node) mark(ctx context.Context, root cid.Cid, add func(cid.Cid) (isNew bool), ignoreMissing bool) (gaps []gap, err error) {
	var mu sync.Mutex
	leaves := store.NewBlockSet()
	err = dagwalk.Walk(ctx, root, localReads, add, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		if leaves.Has(l.CID.Hash()) || n.store.IsLeaf(l.CID) {
			return nil, nil
		}
		links, _, err := n.localLinks(ctx, l.CID)
		if !ignoreMissing {
			return links, err
		}
		if ipld.IsNotFound(err) && !errors.Is(err, store.ErrUnreadable) {
			mu.Lock()
			defer mu.Unlock()
			gaps = append(gaps, gap{root: root, block: l.CID})
			return nil, nil
		}
		if len(links) > 0 {
			n.addLeaves(ctx, l.CID, leaves)
		}
		return links, err
	})
	return gaps, err
}

// autoGC describes the last automatic garbage collection.
type autoGC struct {
	mu            sync.Mutex // held while a garbage collection runs
	garbage, used uint64     // values of Node.garbage and store.Taken after the last garbage collection
}

// noteGarbage records that a failed operation has left unused blocks.
func (n *Node) noteGarbage(err *error) {
	if *err != nil {
		n.garbage.Add(1)
	}
}

// makeSpace runs a garbage collection if there is probably new garbage.
func (n *Node) makeSpace(ctx context.Context) {
	g := &n.autoGC
	g.mu.Lock()
	defer g.mu.Unlock()
	start := time.Now()
	garbage := n.garbage.Load()
	count := 0
	if garbage == g.garbage && n.store.Taken() <= g.used+n.cfg.StorageMax()/100 {
		return
	}

	var err error
	for _, err = range n.collect(ctx, n.neededBlocks) {
		if ctx.Err() != nil {
			return // the garbage is still there, so the next call must try again
		}
		if err != nil {
			break
		}
		count++
	}

	g.garbage = garbage
	g.used = n.store.Taken()
	n.noteCollection(ctx, err)
	n.cfg.Log.Debug("collected garbage", "blocks", count, "used", g.used, "dur", time.Since(start))
}

// makeSpaceForBlock is called when a block does not fit. If garbage collection is not enough
// for data that a user adds, it asks the daemon to unpin something.
func (n *Node) makeSpaceForBlock(ctx context.Context, isUpload bool) {
	n.makeSpace(ctx)
	if isUpload && n.cfg.Tracker != nil && n.isFull() {
		n.cfg.Tracker.MakeRoom(ctx)
		n.makeSpace(ctx)
	}
}

// isFull reports whether a large block would exceed StorageMax, or leave less than KeepFree.
func (n *Node) isFull() bool {
	return n.store.Taken()+n.store.Spare()+pinset.MaxSentBlock > n.cfg.StorageMax() || n.isDiskFull()
}

// isDiskFull is like isFull, but ignores StorageMax.
func (n *Node) isDiskFull() bool {
	free, err := n.store.Free()
	return err == nil && free < n.cfg.KeepFree+pinset.MaxSentBlock
}

// Keep returns a function that protects a block from garbage collection, also one that is stored
// later. The protection lasts until the caller calls end.
func (n *Node) Keep() (keep func(cid.Cid), end func()) {
	session := n.store.NewSession()
	return func(c cid.Cid) { session.Protect(c) }, session.End
}
