package ipfsnode

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// damage contains what the node has found out about damaged blocks since it started.
type damage struct {
	mu     sync.Mutex
	blocks int       // number of damaged or unreadable blocks that were found
	since  time.Time // time at which the first damaged block was found
}

// uncheckedKey is a key in stateBucket. It exists while the node still has to find the pins
// that have lost blocks. Its value is the time at which the last damaged block was found.
var uncheckedKey = []byte("unchecked")

// recordDamage counts a damaged block, and makes checkPins look for pins that have lost
// it.
func (n *Node) recordDamage(h multihash.Multihash) error {
	c := cid.NewCidV1(cid.Raw, h)
	n.cfg.Log.Warn("a block cannot be read, or its data does not match its hash", "cid", c)
	if n.cfg.BlockLost != nil {
		n.cfg.BlockLost(c)
	}
	n.damage.mu.Lock()
	defer n.damage.mu.Unlock()
	n.damage.blocks++
	if n.damage.blocks == 1 {
		n.damage.since = time.Now()
	}
	return n.checkPinsLater()
}

func (n *Node) checkPinsLater() error {
	return n.pins.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(uncheckedKey, fmt.Append(nil, time.Now())) })
}

func (n *Node) Verify(ctx context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		if err := n.verify(ctx, func(c cid.Cid) bool { return yield(c, nil) }); err != nil {
			yield(cid.Undef, err)
		}
	}
}

func (n *Node) verify(ctx context.Context, found func(cid.Cid) bool) error {
	damaged := 0
	for c, err := range n.store.Verify(ctx) {
		if err != nil {
			return err
		}
		damaged++
		if !found(c) {
			return nil
		}
	}

	if damaged == 0 {
		n.damage.mu.Lock()
		defer n.damage.mu.Unlock()
		n.damage.blocks = 0
		return nil
	}
	return n.checkPins(ctx)
}

// BlocksOutside yields the blocks on disk that are in none of the chosen pins, such as those of the
// MFS and of unlisted data. The order stays the same from call to call.
func (n *Node) BlocksOutside(ctx context.Context, chosen func(context.Context, cid.Cid) bool) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		inside := store.NewBlockSet()
		for pin, err := range n.pins.all(ctx) {
			if err != nil {
				yield(cid.Undef, err)
				return
			}
			if pin.mode == pinset.Recursive && chosen(ctx, pin.cid) {
				_, _ = n.mark(ctx, pin.cid, inside.Add, true) // the blocks that this misses count as outside
			}
		}

		for c, err := range n.store.All(ctx) {
			if err == nil && inside.Has(c.Hash()) {
				continue
			}
			if !yield(c, err) {
				return
			}
		}
	}
}

// checkPins marks pins that have lost blocks as incomplete, so that they are fetched again.
// It does nothing if no damaged blocks were found since the last check.
func (n *Node) checkPins(ctx context.Context) error {
	var since []byte
	err := n.pins.view(func(tx *bolt.Tx) error {
		since = bytes.Clone(tx.Bucket(stateBucket).Get(uncheckedKey))
		return nil
	})
	if err != nil || since == nil && !n.isLacking.Load() {
		return err
	}
	if n.store.CheckIndex() != nil { // the next call checks
		return nil
	}

	wasLacking := n.isLacking.Load()
	lost := false
	failed := false
	defer func() {
		if lost && n.cfg.Tracker != nil {
			n.cfg.Tracker.PinsLost()
		}
	}()

	for r, err := range n.pins.all(ctx) {
		if err == nil && !r.incomplete {
			switch _, sizeErr := n.DAGSize(ctx, r.cid, r.mode); {
			case sizeErr == nil:
			case pinset.KindOf(sizeErr) == pinset.KindNotFound:
				err = n.pins.markIncomplete(r.cid)
				lost = true
			default:
				failed = true
				err = ctx.Err()
			}
		}
		if err != nil {
			return fmt.Errorf("check pins: %w", err)
		}
	}

	if failed && n.store.ProbeDisk() != nil {
		return nil
	}
	if wasLacking {
		n.isLacking.Store(false)
	}
	return n.pins.change(func(tx *bolt.Tx) error {
		state := tx.Bucket(stateBucket)
		if wasLacking {
			if err := state.Delete(lackingKey); err != nil {
				return err
			}
		}
		if failed { // some pins could not be checked, so the next call checks all again
			return nil
		}
		if !bytes.Equal(state.Get(uncheckedKey), since) { // another damaged block was found in the meantime, perhaps in a pin that was already checked
			return nil
		}
		return state.Delete(uncheckedKey)
	})
}

// Health returns findings if the node has found damage on its disk.
func (n *Node) Health() []health.Finding {
	return slices.Concat(n.damageFindings(), n.blockageFindings(), n.rebuildFindings(), n.storeFindings(), n.packFindings())
}

func (n *Node) damageFindings() []health.Finding {
	n.damage.mu.Lock()
	defer n.damage.mu.Unlock()
	if n.damage.blocks == 0 {
		return nil
	}
	return []health.Finding{kindDamagedBlocks.Found(health.Args{"number": n.damage.blocks}).From(n.damage.since)}
}
