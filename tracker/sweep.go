package tracker

import (
	"context"
	"errors"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
)

// sweepAlways compares the pins on the IPFS node with the ledger at regular times, and
// when the node is back online.
func (t *Tracker) sweepAlways(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	return wait.Loop{Wake: t.sweepNow}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		t.trash.SaveUptime(ctx, uptimeInterval)
		if !t.node.IsOffline() { // when the node is back, t.probe requests a sweep
			err := t.sweep(ctx)
			if err == nil {
				err = errors.Join(t.collectGarbage(ctx), t.holders.ForgetConfirmations(ctx, t.account.Get), t.trash.ForgetUnlisted(ctx))
			}
			if err != nil && !errors.Is(err, node.ErrOffline) {
				t.cfg.Log.Debug("cannot check the pins on the IPFS node, will retry", "err", err)
			}
		}
		return max(t.cfg.SweepInterval, 50*time.Since(began)), nil
	})
}

// sweep compares the node's pins with the ledger, and schedules a check of each pin that
// seems to be missing. It needs eight bytes of memory for each pin on the node.
func (t *Tracker) sweep(ctx context.Context) error {
	if err := t.node.CheckIdentity(ctx); err != nil {
		return err
	}
	t.account.RefreshDiskIfOld(ctx) // learn soon after the start whether the disk is full
	seed := maphash.MakeSeed()
	var listed []uint64
	var guards []pinset.NodePin
	for pin, err := range t.node.Pins(ctx) {
		if err != nil {
			return t.node.Failed(err)
		}
		listed = append(listed, maphash.Comparable(seed, pin))
		if _, _, ok := t.node.Guarded(pin); ok {
			guards = append(guards, pin)
		}
	}

	if t.node.DiskError() != nil { // the node still lists its pins, but none of them is a copy
		listed, guards = nil, nil
	}
	for _, guard := range guards {
		if err := t.clearGuard(ctx, guard); err != nil {
			t.cfg.Log.Debug("cannot clean up after an interrupted take-over, will retry", "pin", guard.Name, "err", err)
		}
	}

	slices.Sort(listed)
	var sample ledger.Item // random ledger entry of unpinned data; if this data is gone, the node has collected garbage
	candidates, periods := 0, t.trash.Periods()
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return err
		}
		e := it.Entry
		if e.HasGarbage() {
			candidates++
			if rand.IntN(candidates) == 0 {
				sample = it
			}
		}
		if e.InTrash() && e.Retention.TimeLeft(time.Now(), periods) == 0 {
			t.scheduler.CheckUnassigned(it.CID)
			continue
		}
		if e.Held() == ledger.Nothing {
			continue
		}

		pin := pinset.NodePin{Name: e.NodeName()}
		pin.CID, pin.Mode = t.node.PinTarget(it.CID, e, e.Held().Mode())
		switch _, found := slices.BinarySearch(listed, maphash.Comparable(seed, pin)); {
		case !found && (e.InTrash() || e.IsUnlisted()):
			t.scheduler.CheckUnassigned(it.CID)
		case !found:
			t.scheduler.Check(it.CID)
		case t.account.LacksBase(it.CID):
			if err := t.renewBase(ctx, it); err != nil {
				return err
			}
		}
	}

	if candidates > 0 && t.node.IdentityError() == nil {
		gone, err := t.node.IsGone(ctx, sample)
		if gone { // the node has collected garbage
			err = t.forgetCollected(ctx, time.UnixMilli(sample.Entry.Since))
		}
		if err != nil {
			return err
		}
	}

	t.scheduler.NoteResync()
	return nil
}
