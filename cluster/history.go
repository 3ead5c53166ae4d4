package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/cluster/internal/events"
	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// history contains what the current pinset does not show: removed pins, which users can
// restore, and merges of changes that arrived after members had been disconnected.
//
// Each peer makes its own history from the log of changes. Changes have no timestamps, so
// the recorded times are those at which this peer received them.
type history struct {
	wake    chan struct{}
	removed *removedPins
	merges  *mergeLog

	reading  sync.Mutex // held while the log is read; guards progress
	progress progress
}

type progress struct {
	Position pinset.LogPosition `cbor:"position"`
	Joined   bool               `cbor:"joined"`        // whether this peer was already a member at this position of the log; earlier changes are not recorded
	OwnPin   uint64             `cbor:"own,omitempty"` // sequence number of the last delta in which this peer added or changed a pin, or 0
}

func progressKey() ds.Key { return ds.NewKey("/history/progress") }

func openHistory(ctx context.Context, store ds.Datastore) (*history, error) {
	h := &history{wake: make(chan struct{}, 1), merges: &mergeLog{recentRemovals: map[string]recentRemoval{}}}
	raw, err := store.Get(ctx, progressKey())
	switch {
	case errors.Is(err, ds.ErrNotFound):
	case err != nil:
		return nil, fmt.Errorf("open history: %w", err)
	case cbor.Unmarshal(raw, &h.progress) != nil:
		h.progress = progress{} // the stored position is damaged, so read the whole log again
	}
	if h.removed, err = openRemovedPins(ctx, store); err != nil {
		return nil, fmt.Errorf("open history: %w", err)
	}
	if h.merges.finished, err = events.OpenJournal[pinset.Merge](ctx, store, "/merges", maxMerges); err != nil {
		return nil, fmt.Errorf("open history: %w", err)
	}
	signal(h.wake)
	return h, nil
}

const (
	pruneInterval = time.Hour
	saveInterval  = 256                    // number of log entries after which the progress is saved
	historyPause  = 100 * time.Millisecond // pause between two reads of the log
)

// recordHistory records new log entries until ctx ends, and returns the error of ctx.
func (c *Cluster) recordHistory(ctx context.Context) error {
	// A compaction deletes old log entries, so read them first. The error is ignored here,
	// because the loop below also reads the log and reports errors.
	c.state.BeforeCompaction(func(ctx context.Context) { _ = c.readLog(ctx) })
	defer c.state.BeforeCompaction(func(context.Context) {})
	h := c.history
	tick := time.NewTicker(mergeIdle)
	defer tick.Stop()
	var pruned time.Time
	for {
		select {
		case <-ctx.Done():
			_ = h.merges.finish(context.WithoutCancel(ctx), c.now()) // if the disk fails now, this merge is lost
			return ctx.Err()
		case <-h.wake:
		case <-tick.C:
		}
		err := h.merges.finish(ctx, c.now().Add(-mergeIdle))
		if err == nil {
			err = c.readLog(ctx)
		}
		if now := c.now(); err == nil && now.Sub(pruned) >= pruneInterval {
			err = h.removed.prune(ctx, now.Add(-c.state.Authority().Policy().Retention))
			pruned = now
		}
		if err != nil && ctx.Err() == nil {
			c.cfg.Log.Error("cannot record removed pins, so they cannot be restored; will retry", "err", err)
		}
		_ = sleep(ctx, historyPause) // let new log entries accumulate
	}
}

// readLog reads the new changes in the log, and stores removed pins, merges and events.
func (c *Cluster) readLog(ctx context.Context) error {
	h := c.history
	h.reading.Lock()
	defer h.reading.Unlock()
	unsaved := 0
	for e, err := range c.state.History(ctx, h.progress.Position) {
		if err != nil {
			return err
		}
		if e.Next.Epoch != h.progress.Position.Epoch {
			clear(h.merges.recentRemovals) // the log was compacted, so the positions are invalid
		}
		h.progress.Joined = h.progress.Joined || e.Author == c.self
		if e.Author == c.self && len(e.Set) > 0 {
			h.progress.OwnPin = max(h.progress.OwnPin, e.Seq)
		}
		if h.progress.Joined {
			if err := c.recordEntry(ctx, e); err != nil {
				return err
			}
		}
		h.progress.Position = e.Next
		if unsaved++; unsaved >= saveInterval {
			if err := c.saveProgress(ctx); err != nil {
				return err
			}
			unsaved = 0
		}
	}
	if unsaved == 0 {
		return nil
	}
	return c.saveProgress(ctx)
}

func (c *Cluster) recordEntry(ctx context.Context, e pinset.LogEntry) error {
	now := c.now()
	if err := c.history.removed.add(ctx, e, now); err != nil {
		return err
	}
	kept, err := c.findRepinned(ctx, e)
	if err != nil {
		return err
	}
	c.noteChange(ctx, e)
	if e.Author != c.self {
		c.history.merges.add(e, kept, now, c.presence.diverged(e.Author, now))
	}
	return nil
}

func (c *Cluster) saveProgress(ctx context.Context) error {
	raw, err := cbor.Marshal(c.history.progress)
	if err == nil {
		err = c.cfg.Store.Put(ctx, progressKey(), raw)
	}
	if err != nil {
		return fmt.Errorf("write history: %w", err)
	}
	return nil
}
