package holders

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// Before this peer deletes a copy of a CID that is still pinned, two things must hold. The
// status reports of enough holders cover the CID, and these holders confirm their copies when
// they are asked. A report covers all pins at once, so a single mistake in it could otherwise
// cost any number of files.

// enoughCopies is how many other members must hold a pin before a removed peer deletes
// its copy, even if every member should hold the pin. Some members can be full or offline
// for ever.
const enoughCopies = 2

// Requirement says which members must hold a pin before this peer deletes its copy.
type Requirement struct {
	Pin   pinset.Pin
	Among []peer.ID // the members whose copies count, without this peer and guests
	Need  int       // how many of them must hold the pin

	isWitness     bool // see witnessFor and outsideEachHousehold; members with handoff replicas cannot stand in
	isLastOutside bool // see IsLastOutside
}

// IsLastOutside reports whether meeting some requirements can leave all copies in one household, because
// no other holder outside it is able to keep one.
func IsLastOutside(required []Requirement) bool {
	return slices.ContainsFunc(required, func(r Requirement) bool { return r.isLastOutside })
}

// LacksTrustedHolders reports whether too few holders remain without guests and newcomers.
func (r Requirement) LacksTrustedHolders() bool { return len(r.Among) < r.Need }

// Requirements returns what must hold before this peer deletes all of its copy beyond the part that it
// keeps. since is when it first saw a pin, in Unix milliseconds, or 0 if it never has. possible is
// false if the cluster has too few members for one of the pins.
func (h *Holders) Requirements(ctx context.Context, view *allocation.View, pins []pinset.Pin, keeps ledger.Depth, since int64) (required []Requirement, possible bool, err error) {
	var newcomers []pinset.Newcomer
	if since > 0 {
		newcomers = h.newcomersSince(firstPinned(since, pins))
	}
	return h.requirementsOf(ctx, view, pins, keeps, newcomers)
}

// RequirementsToLeave is like Requirements for a peer that leaves the cluster. It trusts newcomers.
func (h *Holders) RequirementsToLeave(ctx context.Context, view *allocation.View, pins []pinset.Pin) (required []Requirement, possible bool, err error) {
	return h.requirementsOf(ctx, view, pins, ledger.Nothing, nil)
}

// requirementsOf returns a requirement for each pin that needs more of the DAG than this peer keeps.
func (h *Holders) requirementsOf(ctx context.Context, view *allocation.View, pins []pinset.Pin, keeps ledger.Depth, newcomers []pinset.Newcomer) (out []Requirement, possible bool, err error) {
	for _, p := range pins {
		if ledger.DepthOf(p.Mode) <= keeps {
			continue
		}
		if p.Split {
			for _, n := range newcomers { // any of them can hold a part
				h.newcomers.Store(n.ID, true)
			}
			if len(newcomers) > 0 || h.cfg.Splits == nil || !h.cfg.Splits.ConfirmSplit(ctx, p) {
				return nil, false, nil
			}
			continue
		}

		size, err := h.cfg.State.Size(ctx, p.CID)
		if err != nil {
			return nil, false, err
		}

		it := allocation.ItemOf(p, size)
		at := view.Allocate(it)
		among := at.Holders
		need := at.Required
		short := at.Short > 0
		// For a shard, only the chosen holders count. A mirror can have the other shards of the stripe, too,
		// so its loss would cost several shards at once.
		if p.Shard > 0 {
			among = at.Chosen()
		}
		if !view.Has(h.cfg.Self) {
			short = false
			if view.Everywhere(it) {
				need = min(need, enoughCopies)
			}
		}

		if short {
			return nil, false, nil
		}
		others := slices.DeleteFunc(slices.Sorted(slices.Values(among)), func(id peer.ID) bool { return id == h.cfg.Self })
		r := h.withoutGuests(Requirement{Pin: p, Among: slices.Compact(others), Need: max(need, 1)})
		out = append(append(out, r), h.witnessFor(r, newcomers)...)

		for _, elsewhere := range outsideEachHousehold(view, h.cfg.Self, others, r.Need) {
			if len(h.ableHolders(ctx, p, elsewhere, h.cfg.Absence.Absent())) == 0 {
				out[len(out)-1].isLastOutside = true
			} else {
				out = append(out, h.withoutGuests(Requirement{Pin: p, Among: elsewhere, Need: 1, isWitness: true}))
			}
		}
	}
	return out, true, nil
}

// outsideEachHousehold finds the households whose holders alone could confirm enough copies, and
// returns for each the holders outside it. This peer may have the last copy outside such a household,
// so it waits for one of them.
func outsideEachHousehold(view *allocation.View, self peer.ID, holders []peer.ID, need int) (out [][]peer.ID) {
	for i, id := range holders {
		isThere := func(other peer.ID) bool { return view.SameHousehold(id, other) }
		if isThere(self) || slices.IndexFunc(holders, isThere) < i {
			continue
		}

		elsewhere := slices.DeleteFunc(slices.Clone(holders), isThere)
		if len(holders)-len(elsewhere) >= max(2, need) {
			out = append(out, elsewhere)
		}
	}
	return out
}

// AddHandoffs lets the members count that hold a CID in place of holders that have no space.
func (h *Holders) AddHandoffs(k cid.Cid, required []Requirement) {
	for _, id := range h.cfg.Coverage.Temporary(k) {
		if id == h.cfg.Self || h.isGuest(id) {
			continue
		}
		for i := range required {
			if r := &required[i]; !r.isWitness && !slices.Contains(r.Among, id) {
				r.Among = append(r.Among, id)
			}
		}
	}
}

// IsCovered reports whether the status reports of the other members meet the requirements.
func (h *Holders) IsCovered(ctx context.Context, required []Requirement) bool {
	return allMet(required, func(r *Requirement, id peer.ID) bool { return h.cfg.Coverage.Covered(ctx, r.Pin, id) })
}

// WasCoveredLast is like IsCovered for a peer that nobody answers. A member that had gone offline
// before the others fell silent can have lost its disk, so its report does not count.
func (h *Holders) WasCoveredLast(ctx context.Context, required []Requirement) bool {
	return allMet(required, func(r *Requirement, id peer.ID) bool {
		return h.cfg.Coverage.Covered(ctx, r.Pin, id) && h.cfg.Absence.WasOnlineLast(id)
	})
}

// AreOnline reports whether enough members are online to meet the requirements.
func (h *Holders) AreOnline(required []Requirement) bool {
	away, _, _ := h.cfg.Absence.Away()
	return allMet(required, func(_ *Requirement, id peer.ID) bool { return !away[id] })
}

// IsDeclined reports whether a member refuses to hold a CID.
func (h *Holders) IsDeclined(k cid.Cid) bool { return len(h.cfg.Coverage.Declined(k)) > 0 }

// IsClaimed reports whether this peer's own latest status report says that it holds one of the pins.
func (h *Holders) IsClaimed(ctx context.Context, pins []pinset.Pin) bool {
	return slices.ContainsFunc(pins, func(p pinset.Pin) bool { return h.cfg.Coverage.CoveredEarlier(ctx, p, h.cfg.Self) })
}

func allMet(required []Requirement, counts func(*Requirement, peer.ID) bool) bool {
	for i := range required {
		r := &required[i]
		have := 0
		for _, id := range r.Among {
			if counts(r, id) {
				have++
			}
		}
		if have < r.Need {
			return false
		}
	}
	return true
}

// CountPossible returns how many members keep all that is pinned of a DAG if all members in the requirements do.
func CountPossible(view *allocation.View, pins []pinset.Pin, required []Requirement) int {
	return count(view, pins, required, func(*Requirement, peer.ID) bool { return true })
}

// CountConfirmed is like CountPossible for the members whose confirmations count.
func (h *Holders) CountConfirmed(ctx context.Context, view *allocation.View, pins []pinset.Pin, required []Requirement, got Confirmations) int {
	return count(view, pins, required, func(r *Requirement, id peer.ID) bool { return h.Confirms(ctx, r, id, got) })
}

// count returns how many members keep all that is pinned of a DAG, if those count for
// which the function returns true.
func count(view *allocation.View, pins []pinset.Pin, required []Requirement, counts func(*Requirement, peer.ID) bool) int {
	holders := map[peer.ID]bool{}
	for i := range required {
		r := &required[i]
		if ledger.PinnedDepth([]pinset.Pin{r.Pin}) < ledger.PinnedDepth(pins) {
			continue
		}
		for _, id := range r.Among {
			if counts(r, id) {
				holders[id] = true
			}
		}
	}

	return max(len(holders), CountSplit(view, pins))
}

// CountSplit returns how many whole copies survive the same losses as the parts of the split pins
// among the given ones, or 0 if there are none.
func CountSplit(view *allocation.View, pins []pinset.Pin) (n int) {
	for _, p := range pins {
		if !p.Split {
			continue
		}
		copies := view.CopiesOf(allocation.ItemOf(p, 0)).Min
		if copies < 0 { // -1 asks for a copy on every member
			copies = len(view.Members())
		}
		n = max(n, copies)
	}
	return n
}

// Cover reads from the reports whether the others have what is required before a copy that is not assigned may go.
// lacksTrust is true if the copy has moved to guests or newcomers, who cannot cover it.
func (h *Holders) Cover(ctx context.Context, w Assignment, required []Requirement) (isCovered, lacksTrust bool) {
	if w.Handoff > ledger.Nothing { // a copy in place of others is never covered
		return false, false
	}
	return h.IsCovered(ctx, required), slices.ContainsFunc(required, Requirement.LacksTrustedHolders)
}
