package repair

import (
	"context"
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"path"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxSuspects  = 1024             // maximum number of copies that wait for a check
	firstCheck   = 10 * time.Second // time from the start until the first block of each copy is checked
	checksPerAll = 30 * 24          // average number of hourly checks until a copy is read completely
)

// read returns a block of the node. It returns no data and no error if the node has the block,
// but cannot send it.
func (n *Node) read(ctx context.Context, k cid.Cid) ([]byte, error) {
	if data, ok := inlineData(k); ok {
		return data, nil
	}
	data, err := n.LocalBlock(ctx, k)
	if errors.Is(err, pinset.ErrBigBlock) {
		return nil, nil
	}
	if pinset.KindOf(err) == pinset.KindNotFound {
		_, err = n.DAGSize(ctx, k, pinset.Direct)
	}
	return data, err
}

// walk reads the blocks of a DAG on the node, and calls visit concurrently with the data of
// each one, or with the reason why it is lost. It follows the links in the data that visit
// returns.
func (n *Node) walk(ctx context.Context, root cid.Cid, mode pinset.Mode, visit func(ctx context.Context, k cid.Cid, data []byte, lost error) []byte) error {
	return ipfsclient.Walk(ctx, root, parallel, cid.NewSet().Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		data, err := n.read(ctx, l.CID)
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound && !errors.Is(err, pinset.ErrDamaged) {
			return nil, err
		}
		if data = visit(ctx, l.CID, data, err); data == nil || mode == pinset.Direct {
			return nil, nil
		}
		links, _ := ipfsclient.Links(l.CID, data) // the block is intact, although pinfold may not know its format
		return links, nil
	})
}

// check reads this peer's copy of a CID, or with mode Direct only its first block. It marks
// the copy if blocks are lost, and returns these.
func (n *Node) check(ctx context.Context, root cid.Cid, mode pinset.Mode) (lost []cid.Cid, err error) {
	l, err := n.cfg.Local(ctx, root)
	if err != nil || l.Status != pinset.StatusPinned && !n.isDamaged(root) {
		return nil, err
	}
	if l.Mode == pinset.Direct {
		mode = pinset.Direct
	}
	var mu sync.Mutex
	err = n.walk(ctx, root, mode, func(ctx context.Context, k cid.Cid, data []byte, why error) []byte {
		if why == nil {
			return data
		}
		if now, err := n.cfg.Local(ctx, root); err == nil && now.Status == pinset.StatusPinned { // the item can have been removed in the meantime
			n.mark(ctx, root, k)
		}
		mu.Lock()
		defer mu.Unlock()
		lost = append(lost, k)
		return nil
	})
	return lost, err
}

// Suspect makes Run check this peer's copy of a CID soon, if it has one. Call it when the
// node could not read a block that the copy should contain.
func (n *Node) Suspect(ctx context.Context, root cid.Cid) {
	if l, err := n.cfg.Local(ctx, root); err != nil || l.Status != pinset.StatusPinned {
		return
	}
	n.CheckSoon(root)
}

// CheckSoon is like Suspect, but never blocks.
func (n *Node) CheckSoon(root cid.Cid) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if root = pinset.V1(root); !n.queued[root] && len(n.queued) < maxSuspects {
		n.queued[root] = true
		n.suspects <- root
	}
}

// Verify implements ipfsclient.Storage. It also yields the blocks that are missing from this
// peer's copies, and starts the repair of all damaged copies.
func (n *Node) Verify(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		seen := map[string]bool{}
		found := func(k cid.Cid) bool {
			known := seen[string(k.Hash())]
			seen[string(k.Hash())] = true
			return known || yield(k, nil)
		}
		var failed error
		for k, err := range n.Node.Verify(ctx) {
			if failed = err; err == nil && !found(k) {
				return
			}
		}
		for p, err := range n.cfg.Pins(ctx, "") {
			var lost []cid.Cid
			if err == nil {
				lost, err = n.check(ctx, p.CID, pinset.Recursive)
			}
			for _, k := range lost {
				if !found(k) {
					return
				}
			}
			if failed == nil {
				failed = err
			}
			if ctx.Err() != nil || pinset.KindOf(err) == pinset.KindUnavailable {
				break
			}
		}
		if failed != nil {
			yield(cid.Undef, failed)
		}
	}
}

// Run checks copies until ctx ends: the suspects at once, the first block of each copy after
// the start, and all blocks about once a month.
func (n *Node) Run(ctx context.Context) error {
	defer n.tasks.Stop()
	n.tasks.Go(ctx, n.checkSlowly)
	for {
		select {
		case root := <-n.suspects:
			began := time.Now()
			if lost, err := n.check(ctx, root, pinset.Recursive); len(lost) == 0 {
				n.cfg.Log.Debug("found no damage in a copy", "cid", root, "err", err)
				_ = wait.Sleep(ctx, 4*time.Since(began)) // so that false alarms of a member cannot keep the disk busy
			}
			n.mu.Lock()
			delete(n.queued, root)
			n.mu.Unlock()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkSlowly uses the node for at most 5 % of the time.
func (n *Node) checkSlowly(ctx context.Context) {
	for pause, first := firstCheck, true; wait.Sleep(ctx, pause) == nil; pause, first = time.Hour, false {
		n.forgetRemoved(ctx)
		for after, more := "", true; more && ctx.Err() == nil; {
			var page []cid.Cid
			page, after, more = n.nextPins(ctx, after)
			began := time.Now()
			for _, root := range page {
				// Ignore errors, because the tracker reports a node that does not answer.
				if first {
					_, _ = n.check(ctx, root, pinset.Direct)
				} else if rand.IntN(checksPerAll) == 0 {
					_, _ = n.check(ctx, root, pinset.Recursive)
				}
			}
			_ = wait.Sleep(ctx, 20*time.Since(began))
		}
	}
}

// nextPins returns some pins after a key, so that the pinset is not held open during checks.
func (n *Node) nextPins(ctx context.Context, after string) (page []cid.Cid, last string, more bool) {
	for p, err := range n.cfg.Pins(ctx, after) {
		if err != nil {
			break
		}
		if page = append(page, p.CID); len(page) == 256 {
			return page, p.Key(), true
		}
	}
	return page, "", false
}

// forgetRemoved forgets the damaged copies whose pin somebody else has removed from the node.
func (n *Node) forgetRemoved(ctx context.Context) {
	n.mu.Lock()
	gone := maps.Clone(n.damaged)
	n.mu.Unlock()
	if len(gone) == 0 {
		return
	}
	for pin, err := range n.Node.Pins(ctx) {
		if err != nil {
			return
		}
		delete(gone, keyOf(pin.CID))
	}
	for key := range gone { // the node does not list the pins that it knows to be incomplete, but it reports those itself
		if h, err := multihash.FromB58String(path.Base(key)); err == nil {
			_ = n.unmark(ctx, cid.NewCidV1(cid.Raw, h)) // after an error, the next round tries again
		}
	}
}
