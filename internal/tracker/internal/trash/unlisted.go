package trash

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A pin that is missing is not a pin that was removed. The ledger records the heads of the state
// with each write. If the state has these deltas at the next start, only a signed change can have
// taken a pin out of it. Otherwise the state was lost or replaced by an older one, and the copies
// without a pin are unlisted. They stay until their pin returns, the lost deltas arrive, or the
// person at this computer deletes them.
//
// If the ledger is as old as the state, only the block folder can tell; see Config.Stale. Then the
// copies in the trash are unlisted, too, because their pins may have been restored in the meantime.
//
// A downloaded snapshot does not show who has removed a pin, or whether anybody has. So the copies
// whose pins vanish with it are unlisted, too. Only their pin or the person at this computer ends that.
// A part vanishes with its split pin. Its own pin goes later, when a member finds it unneeded.

const (
	retryDelay = 5 * time.Second

	// manifestWait is how long markVanishedParts waits for manifests. A newcomer reads them only
	// after it has begun to fetch parts.
	manifestWait = time.Minute
)

// NoteRescan says that any pin may have changed.
func (t *Trash) NoteRescan() { wait.Signal(t.rescanned) }

// noteVanished marks a copy without a pin, from the download of a snapshot until markVanished has
// seen all copies. Call it after reading the pins, and before any decision about the copy.
func (t *Trash) noteVanished(e *ledger.Entry, pins []pinset.Pin) {
	if !mayHaveVanished(e, pins) {
		return
	}
	id, isUnmarked := t.unmarkedDownload()
	// markVanished has compared all copies with the snapshot, and only waits for the manifests of parts. A
	// remnant that loses its pin now has not vanished. Members often replace a remnant by another one.
	if e.Parent != "" && id == t.comparedDownload.Load() {
		isUnmarked = false
	}
	if isUnmarked || e.Retention.HasVanished() {
		e.Apply(retention.Vanished{})
	}
}

// mayHaveVanished reports whether a copy has lost its pin, and this peer has not seen a removal.
func mayHaveVanished(e *ledger.Entry, pins []pinset.Pin) bool {
	hadPin := e.Retention.WasSeen() || e.Retention.IsUnlisted()
	return e.Exists() && hadPin && !e.Retention.WasRemoved() && IsRemoved(e, pins)
}

// unmarkedDownload returns the last download of a snapshot, unless markVanished has finished with it.
func (t *Trash) unmarkedDownload() (id string, ok bool) {
	id = t.cfg.State.LastDownload()
	return id, id != "" && id != t.markedDownload.Load()
}

// WatchDownloads calls markVanished after each download of a snapshot.
func (t *Trash) WatchDownloads(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	loop := wait.Loop{Wake: t.rescanned, Report: func(_ context.Context, err error) {
		if err != nil {
			t.cfg.Log.Debug("cannot look for pins that a snapshot lacks, will retry", "err", err)
		}
	}}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if err := t.markVanished(ctx); err != nil {
			return retryDelay, err
		}
		return wait.UntilWoken, nil
	})
}

// markVanished marks all copies whose pins have vanished with the last downloaded snapshot.
func (t *Trash) markVanished(ctx context.Context) error {
	id, ok := t.unmarkedDownload()
	if !ok {
		return nil
	}

	var vanished []cid.Cid
	err := ledger.Join(ctx, t.cfg.State.SizedPins(ctx, ""), t.account.All(ctx), func(k cid.Cid, pins []pinset.Pin, e ledger.Entry) error {
		if !e.Retention.HasVanished() && mayHaveVanished(&e, pins) {
			vanished = append(vanished, k)
		}
		return nil
	})
	if err != nil {
		return err
	}

	for _, k := range vanished {
		if _, err := t.edit(ctx, k, t.noteVanished); err != nil {
			return err
		}
	}

	t.comparedDownload.Store(id)
	if err := t.markVanishedParts(ctx); err != nil {
		return err
	}

	if err := t.cfg.History.PutMarkedDownload(ctx, id); err != nil {
		return err
	}
	t.markedDownload.Store(id)
	return nil
}

// markVanishedParts marks the copies of parts that no split pin lists. They become unlisted when
// they lose their own pins.
func (t *Trash) markVanishedParts(ctx context.Context) error {
	if t.cfg.Splits == nil {
		return nil
	}
	sets, err := t.awaitUnneededParts(ctx)
	if err != nil {
		return err
	}

	mark := func(e *ledger.Entry, pins []pinset.Pin) {
		e.Apply(retention.SplitPinVanished{})
		t.noteVanished(e, pins)
	}
	for _, parts := range sets {
		for _, part := range parts {
			if part.Replaced {
				continue
			}
			if _, err := t.edit(ctx, pinset.V1(part.CID), mark); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitUnneededParts returns the parts that no split pin lists. After manifestWait, the result also
// has those of which that is not known.
func (t *Trash) awaitUnneededParts(ctx context.Context) (map[string][]pinset.UnneededPart, error) {
	isUnknown := func(parts []pinset.UnneededPart) bool { return parts[0].Held }
	for end := time.Now().Add(manifestWait); ; {
		sets, err := t.cfg.Splits.UnneededParts(ctx)
		if err != nil || time.Now().After(end) || !slices.ContainsFunc(slices.Collect(maps.Values(sets)), isUnknown) {
			return sets, err
		}
		if err := wait.Sleep(ctx, retryDelay); err != nil {
			return nil, err
		}
	}
}

// FindUnlisted marks the copies without a pin if the state has lost deltas since the last run, or
// if the data directory is stale.
func (t *Trash) FindUnlisted(ctx context.Context) error {
	heads, err := t.cfg.History.RecordedHeads(ctx)
	if err != nil {
		return err
	}

	lost, err := t.unknownDeltas(ctx, heads)
	if err != nil {
		return err
	}
	if len(lost) == 0 && !t.cfg.Stale {
		return nil
	}

	var marked []ledger.Change
	err = ledger.Join(ctx, t.cfg.State.SizedPins(ctx, ""), t.account.All(ctx), func(k cid.Cid, pins []pinset.Pin, e ledger.Entry) error {
		if t.cfg.Stale && e.Exists() && !IsRemoved(&e, pins) && e.Retention.CouldBecomeFresh(t.uptime.now()) {
			c := ledger.Change{CID: k, Old: e, New: e}
			c.New.Apply(retention.Protected{}) // this peer may have confirmed the copy after the ledger was saved
			marked = append(marked, c)
		}

		knownRemoval := e.Retention.WasRemoved() && !t.cfg.Stale
		if !e.Exists() || !IsRemoved(&e, pins) || knownRemoval {
			return nil
		}
		c := ledger.Change{CID: k, Old: e, New: e}
		if t.cfg.Stale {
			c.New.Apply(retention.LedgerRestored{})
		} else {
			c.New.Apply(retention.StateLost{})
		}
		marked = append(marked, c)
		return nil
	})
	if err != nil {
		return err
	}
	return t.account.WriteLost(ctx, lost, marked)
}

func (t *Trash) unknownDeltas(ctx context.Context, deltas []cid.Cid) (unknown []cid.Cid, err error) {
	for _, c := range deltas {
		known, err := t.cfg.State.Known(ctx, c)
		if err != nil {
			return nil, err
		}
		if !known {
			unknown = append(unknown, c)
		}
	}
	return unknown, nil
}

// ForgetUnlisted ends the marks once other members have sent all deltas that the state had lost.
// A pin that is still missing was then removed, and its copy goes into the trash. That does not
// hold for a pin that has vanished with a snapshot, which can claim deltas that it leaves out.
func (t *Trash) ForgetUnlisted(ctx context.Context) error {
	lost, err := t.cfg.History.LostHeads(ctx)
	if err != nil || len(lost) == 0 {
		return err
	}
	if unknown, err := t.unknownDeltas(ctx, lost); err != nil || len(unknown) > 0 {
		return err
	}

	for it, err := range t.account.All(ctx) {
		if err == nil && it.Entry.Retention.IsUnlisted() {
			_, err = t.edit(ctx, it.CID, func(e *ledger.Entry, _ []pinset.Pin) { e.Apply(retention.StateRecovered{}) })
		}
		if err != nil {
			return err
		}
	}
	return t.cfg.History.ForgetLost(ctx)
}

// Unlisted returns the copies whose pins are missing from the pinset, although this peer has not
// seen their removal.
// See the tracker's method of this name.
func (t *Trash) Unlisted(ctx context.Context) (out []pinset.Unlisted, err error) {
	if !t.holders.HasPinset() || t.account.Totals().Unlisted.Copies == 0 {
		return nil, nil
	}
	for it, err := range t.account.All(ctx) {
		if err != nil {
			return nil, pinset.Wrap(pinset.KindUnavailable, err, "list the copies on this computer")
		}
		if e := it.Entry; e.IsUnlisted() {
			mode := max(e.Actual, e.Handoff)
			if mode == ledger.Nothing {
				mode = ledger.WholeDAG
			}
			out = append(out, pinset.Unlisted{CID: e.PinnedCID(it.CID), Mode: mode.Mode(), Name: t.cfg.Node.Prefix().ClusterName(e.Name), Size: e.UsedBytes()})
		}
	}
	return slices.Clip(out), nil
}

// DeleteUnlisted deletes copies that Unlisted has returned, and ignores other CIDs.
// See the tracker's method of this name.
func (t *Trash) DeleteUnlisted(ctx context.Context, cids []cid.Cid) (deleted pinset.Amount, err error) {
	for _, c := range cids {
		changed, err := t.edit(ctx, pinset.V1(c), func(e *ledger.Entry, pins []pinset.Pin) {
			if e.Retention.IsUnlisted() && IsRemoved(e, pins) {
				e.Apply(retention.Accepted{})
			}
		})
		if err != nil {
			return deleted, err
		}
		if changed.Retention.IsAccepted() {
			deleted.Add(changed.UsedBytes())
		}
	}
	return deleted, nil
}
