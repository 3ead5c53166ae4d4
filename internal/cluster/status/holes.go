package status

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/pinset"
)

// A part that no member has ever had counts like any such data: by its remnants, or not at all if the
// holders have found nothing of it. A part that once had a copy always counts, so its loss is an alarm.

// piece is a pin that keeps blocks of a split pin: a part, or a remnant of one.
type piece struct {
	pinset.Summary
	pin      pinset.Pin // with its measured size
	declared uint64     // 0 if the size is measured; otherwise the size that the manifest declares, but at least 1
	had      bool       // whether a member has it, or has ever had it
}

// keptParts is what exists of the parts of a split pin.
type keptParts struct {
	parts  int // number of the parts that have pins
	pieces []piece
	gaps   []pinset.PartGap
}

// keptOf looks up some parts. declared is the result of manifests.unreadOf.
func (rp *Reporter) keptOf(ctx context.Context, parent pinset.Pin, cids []cid.Cid, declared map[cid.Cid]uint64) (kept keptParts, err error) {
	owner := parent.OwnerOfParts()
	for _, k := range cids {
		s, err := rp.reportedCopies(ctx, k)
		if err != nil {
			return kept, err
		}
		i := slices.IndexFunc(s.Pins, func(p pinset.Pin) bool { return p.Owner == owner })
		if i < 0 {
			continue // the part was removed a moment ago
		}

		p := piece{Summary: s, pin: s.Pins[i]}
		if p.pin.Size == 0 {
			if p.pin.Size, err = rp.state.Size(ctx, k); err != nil {
				return kept, err
			}
		}
		if p.pin.Size == 0 {
			p.declared = max(declared[k], 1)
		}

		p.had = s.Copies > 0
		if !p.had {
			if p.had, err = pinset.EverHad(ctx, rp.state, k, p.pin); err != nil {
				return kept, err
			}
		}

		kept.parts++
		if p.had {
			kept.pieces = append(kept.pieces, p)
			continue
		}
		remnants, err := rp.RemnantsOf(ctx, []pinset.Pin{p.pin})
		if err != nil {
			return kept, err
		}
		kept.addIncomplete(p, remnants)
	}
	return kept, nil
}

// addIncomplete adds a part that no member has ever had.
func (k *keptParts) addIncomplete(p piece, remnants []pinset.Summary) {
	gap := pinset.PartGap{CID: p.CID}
	isSearching := slices.ContainsFunc(p.Holdings, func(h pinset.Holding) bool { return h.Status == pinset.StatusWaiting })
	for _, h := range p.Holdings {
		if h.Status == pinset.StatusRefused && !isSearching {
			gap.Refusers = append(gap.Refusers, h.Peer)
			gap.Reasons = append(gap.Reasons, h.Reason)
		}
	}

	// A refusal must not hide what an earlier search has found. For a hole, that search was the splitter's.
	wasSearched := isSearching || len(remnants) > 0 || p.pin.IsHole() && len(gap.Refusers) > 0
	if !wasSearched {
		k.pieces = append(k.pieces, p)
		return
	}

	slices.SortFunc(remnants, func(a, b pinset.Summary) int { return cmp.Compare(a.Remnant.Size, b.Remnant.Size) })
	for _, r := range remnants {
		if i := slices.IndexFunc(r.Pins, p.pin.IsParentOf); i >= 0 {
			k.pieces = append(k.pieces, piece{Summary: r, pin: r.Pins[i], had: true})
			gap.Remnant = r.CID
		}
	}
	k.gaps = append(k.gaps, gap)
}

// hasLostParts reports whether a finished split pin without gaps lacks parts that the members have had.
func hasLostParts(a *pinset.SplitStatus) bool {
	return a != nil && a.Complete && a.Gaps == 0 && a.Unreachable > 0
}

// existingParts describes the parts of a finished split pin with gaps. For others, it returns nil.
func existingParts(a *pinset.SplitStatus) *pinset.Remnant {
	if a == nil || a.Gaps == 0 || !a.Complete {
		return nil
	}

	r := &pinset.Remnant{Copies: a.Copies, Online: a.Online, Short: a.Short}
	for _, p := range a.Each {
		if isParity := int(p.Shard) > a.Raid.Data(); p.Copies > 0 && !isParity {
			r.Size += p.Size
		}
	}
	return r
}

// HolesOf returns the holes in the manifest of a split pin, also those that have turned up since.
func (rp *Reporter) HolesOf(ctx context.Context, parent pinset.Pin) (holes []cid.Cid) {
	for k, declared := range rp.manifests.unreadOf(ctx, parent) {
		if declared == 0 {
			holes = append(holes, k)
		}
	}
	return holes
}

// LacksOnlyHoles reports whether a split pin has gaps, and members who are online have all the rest.
func (rp *Reporter) LacksOnlyHoles(ctx context.Context, parent pinset.Pin) bool {
	if len(rp.manifests.unreadOf(ctx, parent)) == 0 {
		return false
	}
	a, err := rp.SplitOf(ctx, parent)
	return err == nil && a.Gaps > 0 && a.Online > 0
}

// MissingBlocks returns the first block of each subtree that is missing in some DAGs.
func (rp *Reporter) MissingBlocks(ctx context.Context, gaps []pinset.PartGap) (missing []cid.Cid, err error) {
	for _, gap := range gaps {
		holes := []cid.Cid{gap.CID}
		if gap.Remnant.Defined() {
			if holes, err = remnant.Holes(ctx, rp.block, gap.Remnant, gap.CID); err != nil {
				return nil, err
			}
		}
		missing = append(missing, holes...)
	}
	return missing, nil
}

func (rp *Reporter) block(ctx context.Context, k cid.Cid) ([]byte, error) {
	return rp.manifests.block(ctx, cid.Undef, k)
}

// Replaces reports whether an item no longer needs the pins that have held its data before. That is
// so if all that exists of it has its copies, and the old pins have no block that it lacks. The copies
// of guests do not count. Where it cannot know, it returns false.
func (rp *Reporter) Replaces(ctx context.Context, item cid.Cid, old []cid.Cid) bool {
	s, err := rp.reportedData(ctx, item)
	if err != nil {
		return false
	}

	var gaps []pinset.PartGap
	switch {
	case s.Remnant == nil:
	case s.Remnant.CID == "": // a split pin with gaps, whose existing parts take the place of a remnant
		gaps = s.Split.Lacking
		s = s.Existing()
	default:
		kept, _ := cid.Decode(s.Remnant.CID) // RemnantsOf has written it
		gaps = []pinset.PartGap{{CID: item, Remnant: kept}}
		if s, err = rp.reportedCopies(ctx, kept); err != nil || slices.Contains(old, kept) {
			return false
		}
	}
	if !s.Stored() || rp.members.RestsOnGuests(s) {
		return false
	}
	if len(gaps) == 0 {
		return true
	}

	missing, err := rp.MissingBlocks(ctx, gaps)
	if err != nil {
		return false
	}
	connected := rp.members.Connected()
	isOutOfReach := func(k cid.Cid) bool { return !rp.isWithin(ctx, k, connected) }
	return !slices.ContainsFunc(old, isOutOfReach) && rp.nobodyHas(ctx, missing, connected)
}

// isWithin reports whether it is enough to ask this peer and the given members for the blocks of a
// CID: one of them has a whole copy, or they include all its holders.
func (rp *Reporter) isWithin(ctx context.Context, k cid.Cid, ids map[peer.ID]bool) bool {
	s, err := rp.reportedCopies(ctx, k)
	reachesAll := err == nil
	for _, h := range s.Holdings {
		isThere := (h.Peer == rp.self || ids[h.Peer]) && !rp.members.DiskAway(h.Peer)
		if isThere && h.Status == pinset.StatusPinned {
			return true
		}
		reachesAll = reachesAll && isThere
	}
	return reachesAll
}

// parallelQuestions is the number of blocks about which nobodyHas asks at the same time.
const parallelQuestions = 4

// nobodyHas reports whether this peer and each of the given members say that they lack all of some blocks.
func (rp *Reporter) nobodyHas(ctx context.Context, blocks []cid.Cid, ids map[peer.ID]bool) bool {
	mayExist := errors.New("a member may have the block")
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelQuestions)
	for _, k := range blocks {
		g.Go(func() error {
			if _, err := rp.block(ctx, k); err == nil || ctx.Err() != nil {
				return mayExist
			}
			answers := rp.members.AskConnected(ctx, uplink.HasRequest, ask.Item{CID: k})
			for id := range ids {
				if has, answered := answers[id]; has || !answered {
					return mayExist
				}
			}
			return nil
		})
	}
	return g.Wait() == nil
}
