package history

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
)

// This file gives the tests in package history_test access to unexported names.

const (
	MergeIdle    = mergeIdle
	MaxContested = maxContested
	MaxMerges    = maxMerges
)

func (h *History) ReadLog(ctx context.Context) error { return h.readLog(ctx) }

// RecordOnce does what Run does in one round.
func (h *History) RecordOnce(ctx context.Context, retention time.Duration) error {
	now := h.cfg.Clock.Now()
	return errors.Join(h.merges.finish(ctx, now.Add(-mergeIdle)), h.readLog(ctx), h.removed.prune(ctx, now.Add(-retention)))
}

func (h *History) StoreRemovalsIn(store ds.Datastore) { h.removed.store = store }

// ForgetProgress makes a member read the whole log again.
func (h *History) ForgetProgress() { h.progress = progress{Joined: true} }

// FillWithOldest pretends that the oldest removal is so large that the given number of pins in
// the other removals reach the limit. It then prunes, and returns the number of pins left.
func (h *History) FillWithOldest(ctx context.Context, others int) (int, error) {
	h.removed.count += maxRemovedPins - others
	h.removed.index[0].pins += maxRemovedPins - others
	err := h.removed.prune(ctx, time.Time{})
	return h.removed.count, err
}

func (h *History) SetFirstHeads(heads map[peer.ID][]cid.Cid) {
	h.firstHeads = func() map[peer.ID][]cid.Cid { return heads }
}

func (h *History) UndoLateChanges(ctx context.Context) error { return h.undoLateChanges(ctx) }

// ReopenLateChanges forgets what is only in memory, as a restart does.
func (h *History) ReopenLateChanges(ctx context.Context) (err error) {
	h.late, err = openLateChanges(ctx, h.cfg.Store)
	return err
}
