package tracker

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

func (t *Tracker) readAssignment(ctx context.Context, view *allocation.View, c cid.Cid) (pins []pinset.Pin, w assignment, err error) {
	var size uint64
	if pins, err = t.deps.State.PinsOf(ctx, c); len(pins) > 0 && err == nil {
		size, err = t.deps.State.Size(ctx, c)
	}
	if err != nil {
		return nil, w, err
	}
	return pins, t.assignmentOf(ctx, view, pins, size), nil
}

// assignmentOf returns which part of a DAG this peer should hold. The size is in bytes,
// or 0 if the pins contain it.
func (t *Tracker) assignmentOf(ctx context.Context, view *allocation.View, pins []pinset.Pin, size uint64) assignment {
	w := assignment{rank: -1}
	if len(pins) == 0 {
		w.name = t.prefix.PinName("")
		return w
	}

	needed := false
	for _, p := range pins {
		it := allocation.ItemOf(p, size)
		if !view.Holds(t.cfg.Self, it) {
			if t.holdsTemporarily(ctx, view, it, p) {
				w.temporary = max(w.temporary, ledger.ExtentOf(p.Mode))
				w.size = max(w.size, it.Size)
			}
			if t.hasUnableHolder(view, it) {
				w.standIn = max(w.standIn, ledger.ExtentOf(p.Mode))
			}
			continue
		}

		at := view.Allocate(it)
		rank := slices.Index(at.Holders, t.cfg.Self)
		if w.rank < 0 || rank < w.rank {
			w.rank = rank
		}

		needed = needed || rank < at.Required || slices.Contains(p.Include, t.cfg.Self) || t.takesOver(ctx, p, at, rank)
		w.required = w.required || rank < at.Required
		if w.extent == nothing || p.Priority.Before(w.priority) {
			w.owner, w.priority = p.Owner, p.Priority
		}
		if x := ledger.ExtentOf(p.Mode); x > w.extent {
			w.extent, w.v0, w.name = x, p.CID.Version() == 0, t.prefix.PinName(p.Name)
		}
		if w.extent == wholeDAG {
			w.size = max(w.size, it.Size)
		}
	}

	if w.extent == nothing {
		w.name, w.v0 = t.prefix.PinName(pins[0].Name), pins[0].CID.Version() == 0
		w.owner, w.priority = pins[0].Owner, pins[0].Priority
	}
	if w.temporary <= w.extent {
		w.temporary = nothing
	}

	w.spare = w.extent > nothing && !needed && w.temporary == nothing
	return w
}

// takesOver reports whether a pin needs this peer's copy for its minimum, although this peer is
// ranked after the required holders. That is so if some of these refuse it, or are absent.
func (t *Tracker) takesOver(ctx context.Context, p pinset.Pin, at allocation.Placement, rank int) bool {
	return len(t.ableHolders(ctx, p, at.Holders[:rank])) < at.Required
}

// ableHolders returns those of some holders that neither refuse a pin nor are absent.
func (t *Tracker) ableHolders(ctx context.Context, p pinset.Pin, holders []peer.ID) []peer.ID {
	_, absent, _ := t.deps.Absence.Away()
	refusing := t.deps.Coverage.Declined(p.CID)
	return slices.DeleteFunc(slices.Clone(holders), func(id peer.ID) bool {
		return absent[id] || slices.Contains(refusing, id) && t.deps.Coverage.Refuses(ctx, p, id)
	})
}
