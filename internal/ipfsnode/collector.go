package ipfsnode

import (
	"context"
	"errors"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	garbageTime     = 24 * time.Hour   // time from an unpin to the collection, which spares younger blocks
	collectInterval = 10 * time.Second // time between two checks whether a collection is due
	collectDelay    = time.Minute      // time after a start or a failure in which only a full node collects
)

// unpinnedKey is a key in stateBucket. It exists while removed pins may have left garbage. Its value is
// the time from which garbageTime counts. The bucket's sequence counts the removed pins.
var unpinnedKey = []byte("unpinned")

func noteUnpin(tx *bolt.Tx) error {
	state := tx.Bucket(stateBucket)
	if _, err := state.NextSequence(); err != nil || state.Get(unpinnedKey) != nil {
		return err
	}
	return state.Put(unpinnedKey, time.Now().AppendFormat(nil, time.RFC3339))
}

// unpins returns the number of pins that were ever removed, and the time in unpinnedKey, or zero.
func (p *pins) unpins() (count uint64, since time.Time) {
	_ = p.view(func(tx *bolt.Tx) error { // fails without the key, and after Close
		state := tx.Bucket(stateBucket)
		count = state.Sequence()
		return since.UnmarshalText(state.Get(unpinnedKey))
	})
	return count, since
}

// collector decides when the node collects garbage in the background.
type collector struct {
	node      *Node
	notBefore time.Time // see collectDelay
	unpins    uint64    // number of removed pins at the last collection for Tracker.LacksRoom
}

func (n *Node) collectAlways(ctx context.Context) {
	c := collector{node: n, notBefore: time.Now().Add(collectDelay)}
	for wait.Sleep(ctx, collectInterval) == nil {
		if err := c.collectIfDue(ctx, time.Now()); err != nil && ctx.Err() == nil {
			n.noteCollection(ctx, err)
			c.notBefore = time.Now().Add(collectDelay)
		}
	}
}

// noteCollection logs the result of a garbage collection that nobody has asked for.
func (n *Node) noteCollection(ctx context.Context, err error) {
	n.collecting.Note(ctx, n.cfg.Log, "collect garbage", err)
}

// collectIfDue collects a day after an unpin. It also collects if room is lacking, because the caller
// then does not begin the write that would make space.
func (c *collector) collectIfDue(ctx context.Context, now time.Time) error {
	n := c.node
	if taken := n.store.Taken(); taken > n.cfg.StorageMax() || taken > 0 && n.isDiskFull() {
		n.makeSpace(ctx)
	}
	if err := n.store.Reclaim(ctx); err != nil && !store.IsDiskError(err) && !errors.Is(err, packs.ErrNotFreed) { // a health check reports those
		return err
	}

	unpins, since := n.pins.unpins()
	if since.IsZero() || now.Before(c.notBefore) {
		return nil
	}
	isUrgent := unpins != c.unpins && n.garbageHoldsDataBack()
	if !isUrgent && now.Sub(since).Abs() < garbageTime { // a time in the future comes from a wrong clock
		return nil
	}

	if n.cfg.Tracker != nil {
		if err := n.cfg.Tracker.BeforeGC(ctx); err != nil {
			return err
		}
	}
	if isUrgent {
		c.unpins = unpins
		n.makeSpace(ctx)
		return nil
	}
	return n.collectOld(ctx, now)
}

// garbageHoldsDataBack reports whether the caller lacks room, and garbage can be the reason: it counts
// as used space, or the disk has little left.
func (n *Node) garbageHoldsDataBack() bool {
	if n.cfg.Tracker == nil || !n.cfg.Tracker.LacksRoom() {
		return false
	}
	if n.cfg.Tracker.CountsGarbage() {
		return true
	}
	free, err := n.store.Free()
	return err == nil && free-min(free, n.cfg.KeepFree) < n.cfg.StorageMax()
}

// collectOld is like GC, but spares young blocks, which somebody may be about to pin. If garbage may
// be left, also after an error, the next collection is due a day later.
func (n *Node) collectOld(ctx context.Context, now time.Time) error {
	unpins, _ := n.pins.unpins()
	spared := false
	needed := func(ctx context.Context) (*store.BlockSet, error) {
		set, err := n.neededBlocks(ctx)
		if err == nil {
			spared, err = n.store.AddYoung(ctx, set, now, garbageTime)
		}
		return set, err
	}

	var failed error
	count := 0
	for _, failed = range n.collect(ctx, needed) {
		count++
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if failed == nil {
		n.noteCollection(ctx, nil)
		n.cfg.Log.Debug("collected garbage", "blocks", count, "used", n.store.Taken(), "dur", time.Since(now))
	}

	isClean := failed == nil && !spared && n.blockage.Load() == nil
	return errors.Join(failed, n.pins.change(func(tx *bolt.Tx) error {
		state := tx.Bucket(stateBucket)
		if isClean && state.Sequence() == unpins {
			return state.Delete(unpinnedKey)
		}
		return state.Put(unpinnedKey, now.AppendFormat(nil, time.RFC3339))
	}))
}
