package tracker

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// The blocks of a fetch have no pin, and their source may be gone for good. So they get a remnant
// when the fetch stands still, when it ends, and before a garbage collection that pinfold starts. A
// running fetch pauses for that: its attempt ends, and the next one begins at once.

const (
	stillTime = 10 * time.Second // time without progress after which a fetch pauses
	keptShare = 4                // it does so only if its new bytes exceed 1/keptShare of its remnant, because each remnant reads all blocks
)

// pauseError ends an attempt that the next one continues at once.
type pauseError struct{}

func (pauseError) Error() string { return "the fetch goes on after pinning what has arrived" }
func (pauseError) Unwrap() error { return errStalled }

// IsPause tells the Connector that its sources have not failed.
func (pauseError) IsPause() bool { return true }

var errPaused error = pauseError{}

// unpinnedBlocks is what the tracker knows about the blocks of a running fetch. Tracker.mu guards it.
type unpinnedBlocks struct {
	mayKeep  bool        // the item can have a remnant
	neverHad bool        // see assignment.NeverHad
	pauseAt  uint64      // progress in bytes beyond which the fetch pauses if it stands still
	still    *time.Timer // pauses the fetch; nil until then
}

// mayHaveRemnant reports whether an item is of a kind for which this peer makes remnants.
func (t *Tracker) mayHaveRemnant(e ledger.Entry) bool {
	return t.cfg.PrepareRemnant != nil && e.Parent == "" && !e.Part && e.Placed == ledger.Nothing
}

// watchBlocks prepares the pauses of an attempt. The embedded node keeps the attempt's copied blocks
// until the caller calls end.
func (t *Tracker) watchBlocks(r *run, g *inspection, a *action) (end func()) {
	mayKeep := t.mayHaveRemnant(a.entry) && a.mode == pinset.Recursive && g.space.Cluster == "" && g.incomplete.extent == ledger.Nothing
	pauseAt := r.usedBefore + t.account.RemnantSize(g.cid)/keptShare

	t.mu.Lock()
	r.blocks = unpinnedBlocks{mayKeep: mayKeep, neverHad: g.assigned.NeverHad(), pauseAt: pauseAt}
	t.mu.Unlock()

	if t.cfg.KeepCopies == nil {
		return func() {}
	}
	return t.cfg.KeepCopies(g.cid)
}

// pauseWhenStill pauses a fetch, unless it makes progress within stillTime. t.mu must be held.
func (t *Tracker) pauseWhenStill(r *run) {
	b := &r.blocks
	switch {
	case r.cancel == nil || !b.mayKeep || !b.neverHad || r.progress.Bytes <= b.pauseAt:
	case b.still == nil:
		b.still = time.AfterFunc(stillTime, func() { t.cancelFetch(r, errPaused) })
	default:
		b.still.Reset(stillTime)
	}
}

// stop ends the wait of pauseWhenStill. Tracker.mu must be held.
func (b *unpinnedBlocks) stop() {
	if b.still != nil {
		b.still.Stop()
	}
}

// setComplete records that the node has all blocks of a fetch, which therefore needs no remnant.
func (t *Tracker) setComplete(r *run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r.blocks.mayKeep = false
	r.blocks.stop()
}

// hasRareBlocks reports whether a fetch has blocks that may exist nowhere else. Tracker.mu must be held.
func (r *run) hasRareBlocks() bool {
	standsStill := r.lost || !r.idleSince.IsZero()
	return r.blocks.mayKeep && r.progress.Bytes > 0 && (r.blocks.neverHad || standsStill)
}

// keepCancelled makes the remnant of a fetch that is no longer wanted. If its pin was removed, the
// remnant goes into the trash.
func (t *Tracker) keepCancelled(ctx context.Context, r *run, g *inspection, a *action) error {
	t.mu.Lock()
	isRare := r.hasRareBlocks()
	t.mu.Unlock()
	if !isRare {
		return nil
	}

	a.entry.Partial, a.entry.MaxPartial = max(a.entry.Partial, t.receivedBytes(ctx, r, g, errNotAssigned)), 0
	return t.keepWhatExists(ctx, r, g, a)
}

// KeepFetched pins what has arrived of the items that no member has, so that a garbage collection
// can follow. It leaves out items that this peer has refused.
func (t *Tracker) KeepFetched(ctx context.Context) error {
	if t.cfg.PrepareRemnant == nil {
		return nil
	}
	if err := t.pauseFetches(ctx); err != nil {
		return err
	}

	for _, k := range t.waitingItems(func(j *queue.Job) bool { return j.Missing() && !j.Refused }) {
		e, err := t.account.Get(ctx, k)
		if err == nil && e.UsedBytes() > 0 && t.mayHaveRemnant(e) {
			_, err = t.MakeRemnant(ctx, k)
		}
		if err != nil && !isBeyondHelp(err) {
			return pinset.Wrap(pinset.KindOf(err), err, "pin what has arrived of %s", k)
		}
	}
	return nil
}

// isBeyondHelp reports whether an error of MakeRemnant is no reason to put off a garbage collection.
func isBeyondHelp(err error) bool {
	switch pinset.KindOf(err) {
	case pinset.KindNotFound, pinset.KindConflict, pinset.KindRefused, pinset.KindInvalid:
		return true
	}
	return errors.Is(err, pinset.ErrPinnedByOwner) || errors.Is(err, pinset.ErrDiskFull)
}

// pauseFetches pauses the fetches that have rare blocks, and waits until they have made their remnants.
func (t *Tracker) pauseFetches(ctx context.Context) error {
	paused := map[cid.Cid]*run{}
	t.mu.Lock()
	for k, r := range t.runs {
		if r.hasRareBlocks() {
			paused[k] = r
		}
	}
	t.mu.Unlock()

	for len(paused) > 0 {
		t.mu.Lock()
		for k, r := range paused {
			if t.runs[k] != r || !r.blocks.mayKeep {
				delete(paused, k)
			} else if r.cancel != nil {
				r.cancel(errPaused)
			}
		}
		t.mu.Unlock()

		if err := wait.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}
