package overview

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// An item that no member has ever had completely takes the state of its worst remnant. If that is
// safe, the item is partial, which is no alarm.

// inspectRemnants fills in it.remnants.
func (sv *Surveyor) inspectRemnants(ctx context.Context, it *incomplete, offline map[peer.ID]time.Time) error {
	if it.Remnant == nil {
		return nil
	}
	all, err := sv.status.RemnantsOf(ctx, it.Pins)
	if err != nil {
		return err
	}

	for _, s := range all {
		s.Remnant = nil
		s.Had = s.Copies == 0
		kept, err := sv.withCircumstances(ctx, s, offline)
		if err != nil {
			return err
		}
		it.remnants = append(it.remnants, kept)
	}
	return nil
}

// splitItem returns the state of a split pin. One with gaps takes the state of the parts that exist.
func (it *incomplete) splitItem(now circumstances, all memberFetches) Item {
	if it.Remnant == nil || it.Remnant.CID != "" {
		return newSplitItem(it.Summary, it.size, now, all)
	}

	out := newSplitItem(it.Existing(), max(it.Remnant.Size, 1), now, all)
	out.Copies, out.Online = 0, 0
	if it.Had && out.State != ItemLost && len(it.Split.RefusersOfGaps()) == 0 { // the gaps are losses
		out.State, out.Missing = ItemFailed, []MissingCopy{{Cause: CauseNoProvider, Reason: pinset.ReasonNotFound}}
	}
	if out.State != ItemSafe {
		return out
	}

	// As without parts, the rest may exist if nobody has space to search for it.
	out.State = ItemPartial
	for _, id := range it.Split.RefusersOfGaps() {
		out.State = ItemShort
		out.Missing = append(out.Missing, MissingCopy{Cause: CauseFull, Reason: it.Split.WhyRefusesGap(id), Peer: id, Name: now.name(id)})
	}
	return out
}

// withRemnants adds an item's remnants to its own state.
func (it *incomplete) withRemnants(out Item, now circumstances, all memberFetches) Item {
	out.Remnant = it.Remnant
	var worst Item
	for _, r := range it.remnants {
		kept := r.item(now, all)
		if r.CID.String() == it.Remnant.CID {
			out.Keepers = kept.Holders
		}
		if slices.Index(ItemStates(), kept.State) > slices.Index(ItemStates(), worst.State) {
			worst = kept
		}
	}

	hasOwnState := it.Had || it.Split != nil && it.size > 0
	isRefused := out.State == ItemShort && out.Missing[0].Cause == CauseFull
	if len(it.remnants) == 0 || hasOwnState || isRefused && worst.State == ItemSafe {
		return out
	}

	out.State, out.Size, out.Missing = worst.State, max(it.Remnant.Size, 1), worst.Missing
	if worst.State == ItemSafe {
		out.State = ItemPartial
	}
	return out
}

// hasRemnants reports whether the pinset may have a remnant of a CID. Only the first call of a scan reads it.
func (sv *Surveyor) hasRemnants(ctx context.Context, s *scan, k cid.Cid) bool {
	if s.parents == nil {
		s.parents = map[cid.Cid]bool{}
		for p, err := range sv.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.RemnantPins}) {
			if err != nil {
				s.parents = nil
				return true
			}
			if p.IsRemnant() {
				s.parents[p.ParentCID()] = true
			}
		}
	}
	return s.parents[pinset.V1(k)]
}

// checkPartial counts the partial items. What exists of them has its copies, so this is no warning.
func checkPartial(s *snapshot) []health.Finding {
	if s == nil || s.partial == 0 {
		return nil
	}
	return []health.Finding{{
		Code: "partial", Severity: health.Info, Title: PartlyFound.Of(s.partial),
		Detail: "what exists has its copies; the members keep searching for the rest",
		Todo:   pinset.Advise("to see which: %s", PartlyFound.show()),
	}}
}
