package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// Parts knows the parts of removed split pins; see package split.
type Parts interface {
	// Listed reads the list of the parts from a member that still has it.
	Listed(ctx context.Context, parent pinset.Pin) ([]parts.Listing, error)
	// RemoveParts removes the parts that are still in the pinset.
	RemoveParts(ctx context.Context, parent pinset.Pin) error
}

func cidsOf(listed []parts.Listing) (items ask.Items) {
	items.CIDs = make([]cid.Cid, len(listed))
	for i, l := range listed {
		items.CIDs[i] = l.CID
	}
	return items
}

// findParts is findData for a removed split pin of which no member has a whole copy.
func (h *History) findParts(ctx context.Context, r *Removed) {
	if r.Pin.Manifest == "" || len(r.Holders) > 0 || !r.WasRemoved() {
		return
	}
	listed, err := h.cfg.Parts.Listed(ctx, r.Pin)
	if err != nil {
		r.Unknown = true
		return
	}

	latest := h.cfg.Clock.Now().Add(h.trashTime()).Unix() // for a part that is still pinned, and may be removed now
	until := map[cid.Cid]int64{}
	inTrash := map[peer.ID]bool{}
	loose := map[cid.Cid]bool{} // parts that a member has only as garbage
	for group := range slices.Chunk(listed, ask.BatchStatuses) {
		answers := h.members.AskAnswering(ctx, trashRequest, cidsOf(group))
		answers[h.self], _ = h.answerTrash(ctx, h.self, cidsOf(group)) // after an error, this peer counts as having none
		for id, found := range answers {
			for i, t := range found[:min(len(found), len(group))] {
				if t.Garbage && until[group[i].CID] == 0 {
					loose[group[i].CID] = true
				}
				if t.Until > 0 {
					k := group[i].CID
					until[k] = max(until[k], min(t.Until, latest))
					inTrash[id] = inTrash[id] || t.Until != pinset.NotInTrash
					r.Fresh = r.Fresh || t.Fresh
				}
			}
		}
	}

	listed = slices.DeleteFunc(listed, func(l parts.Listing) bool {
		return until[l.CID] == 0 && h.wasNeverFound(ctx, l.Pin(r.Pin))
	})
	end := completeUntil(listed, r.Pin.Raid, until)
	if r.InParts, r.Partial = true, end == 0; !r.Partial {
		r.DataUntil = time.Unix(min(end, r.RestorableUntil.Unix()), 0).UTC()
	}

	for k := range loose {
		until[k] = max(until[k], 1)
	}
	r.Garbage = 0
	if r.Partial && completeUntil(listed, r.Pin.Raid, until) > 0 {
		r.Garbage = 1
	}

	for _, id := range h.members.IDs() {
		if trashed, has := inTrash[id]; trashed || has && !r.Partial { // parts that another pin shares are not in the trash
			r.Holders = append(r.Holders, id)
		}
	}
}

// completeUntil returns until when all data of a split pin exists or can be rebuilt, given until
// when each part exists. The result is 0 if some data is gone.
func completeUntil(listed []parts.Listing, raid pinset.Raid, until map[cid.Cid]int64) int64 {
	var ends []int64
	stripes := map[pinset.PlacementKey][]int64{}
	for _, l := range listed {
		if l.Shard == 0 {
			ends = append(ends, until[l.CID])
		} else {
			stripes[l.PlacementKey] = append(stripes[l.PlacementKey], until[l.CID])
		}
	}

	for _, shards := range stripes {
		slices.Sort(shards)
		ends = append(ends, shards[min(raid.Parity(), len(shards)-1)])
	}
	return slices.Min(ends) // the manifest is always a part
}

// discardParts removes the parts of the removed split pins that a filter selects, or of all if it
// is nil. It returns the requests that delete their data, except that of other removed versions.
func (h *History) discardParts(ctx context.Context, f *RemovedFilter) (out []emptyTrashRequest, err error) {
	selected, err := h.removedSplitPins(ctx, *cmp.Or(f, &RemovedFilter{}))
	if err != nil || len(selected) == 0 {
		return nil, err
	}

	kept, err := h.partsOfOtherVersions(ctx, selected)
	if err != nil {
		return nil, err
	}

	for _, r := range selected {
		listed, _ := h.cfg.Parts.Listed(ctx, r.Pin) // without the list, the parts stay in the trash until all of it is emptied
		if r.WasRemoved() {
			if err := h.cfg.Parts.RemoveParts(ctx, r.Pin); err != nil {
				return nil, err
			}
		}
		listed = slices.DeleteFunc(slices.Clone(listed), func(l parts.Listing) bool { return kept[l.CID] })
		for group := range slices.Chunk(listed, ask.BatchStatuses) {
			out = append(out, emptyTrashRequest{Items: cidsOf(group), splitPin: r.Pin.Key()})
		}
	}
	return out, nil
}

func (h *History) removedSplitPins(ctx context.Context, f RemovedFilter) (found []Removed, err error) {
	for r, err := range h.Removed(ctx, f) {
		if err != nil {
			return nil, err
		}
		r.Pin = h.dataPin(ctx, r.Pin)
		if r.Pin.IsSplit() {
			found = append(found, r)
		}
	}
	return found, nil
}

// partsOfOtherVersions returns the parts of the removed split pins that are not selected, but have
// the place or the name of a selected one.
func (h *History) partsOfOtherVersions(ctx context.Context, selected []Removed) (map[cid.Cid]bool, error) {
	all, err := h.removedSplitPins(ctx, RemovedFilter{})
	if err != nil {
		return nil, err
	}

	found := map[cid.Cid]bool{}
	for _, other := range all {
		isSame := func(r Removed) bool { return r.Pin.CID == other.Pin.CID }
		isRelated := func(r Removed) bool {
			return r.Pin.Name == other.Pin.Name || allocation.PlacementKeyOf(r.Pin) == allocation.PlacementKeyOf(other.Pin)
		}
		if slices.ContainsFunc(selected, isSame) || !slices.ContainsFunc(selected, isRelated) {
			continue
		}
		listed, _ := h.cfg.Parts.Listed(ctx, other.Pin) // without the list, this version cannot be restored
		for _, l := range listed {
			found[l.CID] = true
		}
	}
	return found, nil
}
