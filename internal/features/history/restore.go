package history

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/pinset"
)

// Restore is Bring for the result of ToRestore.
func (h *History) Restore(ctx context.Context, f RemovedFilter) iter.Seq2[Restored, error] {
	removed, err := h.ToRestore(ctx, f)
	if err != nil {
		return api.Failed[Restored](err)
	}
	return h.Bring(ctx, removed)
}

// ToRestore returns the removed pins that a filter selects for a restore. A pin that has expired as announced returns
// without its expiry, and only if the filter names it. A version with a withdrawn file needs its CID there.
func (h *History) ToRestore(ctx context.Context, f RemovedFilter) (removed []Removed, err error) {
	hasCIDs := len(f.CIDs)+len(f.Keys) > 0
	for r, err := range h.Removed(ctx, f) {
		if err != nil {
			return nil, err
		}
		if !hasCIDs && (r.Pin.Expired(r.At) && f.Name == "" || h.WasWithdrawn(ctx, r.Pin)) {
			continue
		}
		if r.Pin.Expired(h.cfg.Clock.Now()) {
			r.Pin.ExpireAt = time.Time{}
		}
		removed = append(removed, r)
	}
	return removed, nil
}

// Bring adds removed pins again, with the same options, and gives changed pins their old holders back. It yields
// each pin once it is on this peer's disk.
func (h *History) Bring(ctx context.Context, removed []Removed) iter.Seq2[Restored, error] {
	return func(yield func(Restored, error) bool) {
		for group := range slices.Chunk(removed, ask.BatchStatuses) {
			restored, err := h.restoreGroup(ctx, group)
			if err != nil {
				yield(Restored{}, err)
				return
			}
			for _, r := range restored {
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

// WasWithdrawn reports whether a version has gone because it has a file that was taken out of its item.
func (h *History) WasWithdrawn(ctx context.Context, p pinset.Pin) bool {
	if p.ReplacedBy() == "" {
		return false
	}
	all, _ := h.cfg.Items.Withdrawals(ctx, item.Caller) // after an error, restoring fails too
	if id := p.Withdrawal(); id != "" {
		return slices.ContainsFunc(all, func(w pinset.Withdrawal) bool { return w.ID == id })
	}
	it, _ := pinset.FindItem(ctx, h.state, p.ItemKey())
	return slices.ContainsFunc(all.Of(it.Key).Unrecorded(it.Versions), func(v pinset.Pin) bool { return len(v.Withdrawn()) > 0 })
}

// restoreGroup restores some pins together, and says for each one whether its data is there.
func (h *History) restoreGroup(ctx context.Context, group []Removed) (out []Restored, err error) {
	h.findAllData(ctx, group) // afterwards, the members would no longer say what is in their trash
	withdrawn, err := h.cfg.Items.Withdrawals(ctx, item.Caller)
	if err != nil {
		return nil, err
	}

	var gone, cut []pinset.Pin
	byKey := map[string]*Removed{}
	leftOut := map[string][]string{}
	for i, r := range group {
		if !r.WasRemoved() {
			cut = append(cut, r.Pin)
			continue
		}

		p := r.Pin
		if ofItem := withdrawn.For(p); len(ofItem) > 0 {
			var paths []string
			var done func()
			if p, paths, done, err = h.cfg.ForRestore(ctx, ofItem, p, r.IsStored()); err != nil {
				return nil, err
			}
			defer done()
			leftOut[p.Key()] = append(leftOut[p.Key()], paths...)
		}
		if byKey[p.Key()] == nil { // versions can have become equal
			byKey[p.Key()], gone = &group[i], append(gone, p)
		}
	}

	restored, err := h.pins.Repin(ctx, gone)
	if err != nil {
		return nil, err
	}

	for _, p := range gone { // a replacement that is pinned already is all that such a version can become
		if len(leftOut[p.Key()]) > 0 && (pinset.Item{Versions: restored}).Index(p) < 0 {
			restored = append(restored, p)
		}
	}
	for _, p := range restored {
		r := byKey[p.Key()].restored(p)
		if r.Missing && h.wasNeverFound(ctx, p) {
			r.Warning = "no member has ever had all of the data; the members keep searching"
			r.Missing = false
		}
		r.Warning = cmp.Or(pinset.NameLeftOut(slices.Compact(leftOut[p.Key()])), r.Warning)
		out = append(out, r)
	}
	err = h.pins.ChangePins(ctx, cut, func(i int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		old := cut[i]
		p.Replication = old.Replication
		p.Include = old.Include
		p.Tags = old.Tags
		p.ExpireAt = old.ExpireAt
		if exists {
			out = append(out, Restored{Pin: api.Pin{Pin: p}})
		}
		return p, exists
	})
	return out, err
}

// wasNeverFound reports whether a pin is a lookup, or a hole or an address in a list that no member has ever had.
func (h *History) wasNeverFound(ctx context.Context, p pinset.Pin) bool {
	mayBeDead := p.Type().Purpose == pinset.PurposeList || p.IsHole() || p.IsAlias()
	if !mayBeDead {
		return false
	}
	p = h.dataPin(ctx, p)
	had, err := pinset.EverHad(ctx, h.state, p.CID, p)
	return err == nil && !had
}
