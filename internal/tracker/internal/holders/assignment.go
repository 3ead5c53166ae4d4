package holders

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// Assignment says what this peer should hold of a CID, according to all its pins.
type Assignment struct {
	Depth    ledger.Depth
	Handoff  ledger.Depth // part of the DAG that this peer should hold as a handoff replica, because other members are offline or full
	Unserved ledger.Depth // part of the DAG that a holder cannot serve; an excess replica of it is reported, but nothing is fetched
	Pinned   ledger.Depth // part of the DAG that the deepest pin asks for, whoever should hold it
	Required bool         // the copy counts towards the pin's minimum number of copies
	Excess   bool         // the copy is assigned, but the holders that are ranked before this peer make enough copies
	Rank     int          // this peer's position in the list of holders, starting at 0, or -1 if it is not in the list
	V0       bool         // the pin uses CID version 0
	Name     string       // name of pinfold's pin on the node, including the prefix
	Size     uint64       // size of the DAG in bytes, 0 if unknown
	Owner    string       // owner of the CID's most urgent pin in the pinset
	Priority pinset.Priority
	Named    bool // whether a pin names this peer as a holder
	Mirrored bool // whether this peer has asked for the copy as a mirror
}

// NeverHad reports whether the size of a whole DAG is unknown, so that probably no member has ever had
// it. That only guides the fetch. What users are told comes from pinset.EverHad.
func (w Assignment) NeverHad() bool {
	return w.Size == 0 && max(w.Depth, w.Handoff) == ledger.WholeDAG
}

// Read returns the pins of a CID, and what they assign to this peer.
func (h *Holders) Read(ctx context.Context, view *allocation.View, c cid.Cid) (pins []pinset.Pin, w Assignment, err error) {
	var size uint64
	if pins, err = h.cfg.State.PinsOf(ctx, c); len(pins) > 0 && err == nil {
		size, err = h.cfg.State.Size(ctx, c)
	}
	if err != nil {
		return nil, w, err
	}
	return pins, h.AssignmentOf(ctx, view, pins, size), nil
}

// AssignmentOf returns which part of a DAG this peer should hold. The size is in bytes,
// or 0 if the pins contain it.
func (h *Holders) AssignmentOf(ctx context.Context, view *allocation.View, pins []pinset.Pin, size uint64) Assignment {
	w := Assignment{Rank: -1}
	if len(pins) == 0 {
		w.Name = h.cfg.Prefix.PinName("")
		return w
	}

	w.Pinned = ledger.PinnedDepth(pins)
	needed := false
	for _, p := range pins {
		it := allocation.ItemOf(p, size)
		if !view.Holds(h.cfg.Self, it) {
			if h.holdsHandoff(ctx, view, it, p) {
				w.Handoff = max(w.Handoff, ledger.DepthOf(p.Mode))
				w.Size = max(w.Size, it.Size)
			}
			if h.hasUnableHolder(view, it) {
				w.Unserved = max(w.Unserved, ledger.DepthOf(p.Mode))
			}
			continue
		}

		at := view.Allocate(it)
		rank := slices.Index(at.Holders, h.cfg.Self)
		if w.Rank < 0 || rank < w.Rank {
			w.Rank = rank
		}

		w.Named = w.Named || slices.Contains(p.Include, h.cfg.Self)
		w.Mirrored = w.Mirrored || view.Mirrors(h.cfg.Self, it)
		needed = needed || rank < at.Required || w.Named || h.takesOver(ctx, p, at, rank)
		w.Required = w.Required || rank < at.Required
		if w.Depth == ledger.Nothing || p.Priority.Before(w.Priority) {
			w.Owner = p.Owner
			w.Priority = p.Priority
		}
		if x := ledger.DepthOf(p.Mode); x > w.Depth {
			w.Depth = x
			w.V0 = p.CID.Version() == 0
			w.Name = h.cfg.Prefix.PinName(p.Name)
		}
		if w.Depth == ledger.WholeDAG {
			w.Size = max(w.Size, it.Size)
		}
	}

	if w.Depth == ledger.Nothing {
		w.Name = h.cfg.Prefix.PinName(pins[0].Name)
		w.V0 = pins[0].CID.Version() == 0
		w.Owner = pins[0].Owner
		w.Priority = pins[0].Priority
	}
	if w.Handoff <= w.Depth {
		w.Handoff = ledger.Nothing
	}

	w.Excess = w.Depth > ledger.Nothing && !needed && w.Handoff == ledger.Nothing
	return w
}

// takesOver reports whether a pin needs this peer's copy for its minimum, although this peer is
// ranked after the required holders. That is so if some of these refuse it, or their copies do not count.
func (h *Holders) takesOver(ctx context.Context, p pinset.Pin, at allocation.Placement, rank int) bool {
	_, uncounted, _ := h.cfg.Absence.Away()
	return len(h.ableHolders(ctx, p, at.Holders[:rank], uncounted)) < at.Required
}

// ableHolders returns those of some holders that neither refuse a pin nor are gone.
func (h *Holders) ableHolders(ctx context.Context, p pinset.Pin, holders []peer.ID, gone map[peer.ID]bool) []peer.ID {
	refusing := h.cfg.Coverage.Declined(p.CID)
	return slices.DeleteFunc(slices.Clone(holders), func(id peer.ID) bool {
		return gone[id] || slices.Contains(refusing, id) && h.cfg.Coverage.Refuses(ctx, p, id)
	})
}

// holdsHandoff reports whether this peer should hold a handoff replica, because other
// members are offline or refuse to hold the pin.
func (h *Holders) holdsHandoff(ctx context.Context, view *allocation.View, it allocation.Item, p pinset.Pin) bool {
	away, uncounted, _ := h.cfg.Absence.Away()
	away = withRecent(away, h.cfg.Absence.Asleep(), p.Created.Add(newPinTime))
	away = withRecent(away, h.cfg.Absence.Unable(), p.Created.Add(outageReportTime))
	full := h.cfg.Coverage.Declined(p.CID) // members that refuse to hold the pin; usually there are none
	if len(away)+len(full) == 0 || away[h.cfg.Self] {
		return false
	}

	// First assume that no offline member holds the pin. If this peer does not need a
	// handoff replica even then, the pin needs no closer look.
	if len(full) == 0 && !slices.Contains(view.TemporaryHolders(it, away), h.cfg.Self) {
		return false
	}

	at := view.Allocate(it)
	holders := at.Holders
	missing := make(map[peer.ID]bool, len(away)+len(full))
	maps.Copy(missing, away)
	for _, id := range holders {
		if away[id] && !uncounted[id] && h.cfg.Coverage.CoveredEarlier(ctx, p, id) {
			delete(missing, id)
		}
	}

	for _, id := range full {
		if slices.Contains(holders, id) && h.cfg.Coverage.Refuses(ctx, p, id) {
			missing[id] = true
		}
	}

	if len(missing) == 0 {
		return false
	}
	for _, id := range full {
		if id != h.cfg.Self && !slices.Contains(holders, id) {
			missing[id] = true
		}
	}
	return slices.Contains(view.TemporaryHolders(it, missing), h.cfg.Self)
}

// newPinTime is how long before a member's last message a pin can have been made, and still be new to it.
const newPinTime = 10 * time.Minute

// outageReportTime is how long a member can take to report that its IPFS node or its disk has failed.
const outageReportTime = 2 * time.Minute

// withRecent returns away, plus the members that have dropped out so recently that they are not in
// it yet. It adds only those that did so by the given time, and so may have missed a pin. So new pins get
// handoff replicas at once, while older ones wait for the member to return.
func withRecent(away map[peer.ID]bool, recent map[peer.ID]time.Time, by time.Time) map[peer.ID]bool {
	all := away
	for id, since := range recent {
		if since.After(by) {
			continue
		}
		if len(all) == len(away) { // away must not change
			all = map[peer.ID]bool{}
			maps.Copy(all, away)
		}
		all[id] = true
	}
	return all
}

// hasUnableHolder reports whether a member that should hold the CID is offline, or cannot serve its copies.
func (h *Holders) hasUnableHolder(view *allocation.View, it allocation.Item) bool {
	away, _, _ := h.cfg.Absence.Away()
	for _, members := range []iter.Seq[peer.ID]{maps.Keys(h.cfg.Absence.Unable()), maps.Keys(h.cfg.Absence.Asleep()), maps.Keys(away)} {
		for id := range members {
			if view.Holds(id, it) {
				return true
			}
		}
	}
	return false
}

// Of returns the members that should hold some pins. A member can occur more than once.
func Of(view *allocation.View, pins []pinset.Pin) []peer.ID {
	var out []peer.ID
	for _, p := range pins {
		out = append(out, view.Allocate(allocation.ItemOf(p, 0)).Holders...)
	}
	return out
}

// IsReported reports whether another member that is online reports a copy of a CID. If not, it
// also returns the number of holders that are online.
func (h *Holders) IsReported(ctx context.Context, k cid.Cid) (reported bool, holders int) {
	pins, err := h.cfg.State.PinsOf(ctx, k)
	if err != nil {
		return false, 0 // the next search finds the copy
	}

	away, _, _ := h.cfg.Absence.Away()
	all := Of(h.cfg.Views.View(), pins)
	slices.Sort(all)
	for _, id := range slices.Compact(all) { // several pins can have the same holder
		if away[id] {
			continue
		}
		holders++
		isCovered := func(p pinset.Pin) bool { return h.cfg.Coverage.Covered(ctx, p, id) }
		if id != h.cfg.Self && slices.ContainsFunc(pins, isCovered) {
			return true, 0
		}
	}
	return false, holders
}

// Lacking returns for each CID how many members report that they lack it. It reads nothing from disk.
func (h *Holders) Lacking(cids []cid.Cid) []int { return h.cfg.Coverage.Lacking(cids) }

// Searched returns for each CID whether a member that is online has searched everywhere in vain.
func (h *Holders) Searched(cids []cid.Cid) []bool {
	away, _, _ := h.cfg.Absence.Away()
	return h.cfg.Coverage.Searched(cids, away)
}

// Record notes the assignment in the ledger entry of a CID with the given number of pins.
func (w Assignment) Record(e *ledger.Entry, pinCount int) {
	e.Desired = w.Depth
	e.Seen = e.Seen || pinCount > 0
	e.Handoff = max(e.Handoff, w.Handoff)
	if max(w.Depth, w.Handoff) > ledger.Nothing {
		e.Apply(retention.Wanted{})
	}
	if w.Depth >= max(e.Held(), e.Handoff) { // this peer holds no more than what is assigned to it
		e.Handoff = ledger.Nothing
		e.Apply(retention.Needed{})
	}
}

// Plan returns the entry with the assignment, and queues it if data is missing. It makes an entry only if
// this peer should hold something.
func (w Assignment) Plan(now time.Time, e ledger.Entry, pinCount int) ledger.Entry {
	if !e.Exists() {
		if w.Depth == ledger.Nothing && w.Handoff == ledger.Nothing {
			return e
		}
		e = ledger.Entry{Name: w.Name, V0: w.V0, Expected: w.Size, Claimed: w.Size, Partial: e.Partial, Garbage: e.HasGarbage()}
		e.SetState(pinset.StatusQueued, now)
	}

	w.Record(&e, pinCount)
	if pinCount == 0 {
		e.Apply(retention.LastPinGone{})
	}
	if e.State == pinset.StatusPinned && e.Held() < e.Desired { // a direct pin has become recursive
		e.SetState(pinset.StatusQueued, now)
	}
	if e.Unpinning() && e.Held() == ledger.Nothing && e.Desired > ledger.Nothing { // the CID is assigned again after a cancelled fetch
		e.SetState(pinset.StatusQueued, now)
	}
	return e
}
