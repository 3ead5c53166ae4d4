package overview

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// The row of an address with a path has no holders. It has the worst state among its target and its folder pins.

// inspectPath fills in it.path for a row. It stays empty if some of the pins do not exist yet.
func (sv *Surveyor) inspectPath(ctx context.Context, it *incomplete, offline map[peer.ID]time.Time) error {
	if slices.ContainsFunc(it.Path.Pins, func(s pinset.Summary) bool { return len(s.Pins) == 0 }) {
		return nil
	}
	for _, s := range it.Path.Pins {
		pin, err := sv.withCircumstances(ctx, s, offline)
		if err != nil {
			return err
		}
		it.path = append(it.path, pin)
	}
	return nil
}

// rowItem returns the state of a row.
func (it *incomplete) rowItem(now circumstances, all memberFetches) Item {
	if it.Path.Wrong != "" {
		return Item{State: ItemFailed, Want: it.Short, Missing: []MissingCopy{{Cause: CauseNoProvider, Reason: pinset.ReasonWrongPath, Error: it.Path.Wrong}}}
	}
	if len(it.path) == 0 {
		return Item{State: ItemWaiting, Want: it.Short}
	}

	out := it.path[0].item(now, all)
	if out.Copies == 0 && out.Remnant == nil { // folders are of no use without their file
		return out
	}
	if out.State == ItemSafe && it.Short > 0 {
		out.State = ItemWaiting
	}

	for _, pin := range it.path[1:] {
		folder := pin.item(now, all)
		out.Copies, out.Online = min(out.Copies, folder.Copies), min(out.Online, folder.Online)
		if slices.Index(ItemStates(), folder.State) > slices.Index(ItemStates(), out.State) {
			out.State, out.Missing = folder.State, folder.Missing
		}
	}
	return out
}

// rowCopies is scan.copies for a row.
func (sv *Surveyor) rowCopies(ctx context.Context, s *scan, row pinset.Pin) (all worst) {
	r, err := pinset.ResolutionOf(ctx, sv.state, row.CID)
	if err != nil || r.Target == "" || s.view.HasSharedHousehold() {
		return worst{}
	}
	count := func(k cid.Cid) worst {
		pins, err := sv.state.PinsOf(ctx, k)
		if err != nil || len(pins) != 1 || pins[0].Replication != row.Replication || row.Size >= pinset.LargeDAG {
			return worst{}
		}
		w, _ := s.copies(ctx, pins)
		return w
	}

	all = count(r.TargetCID())
	for _, linked := range r.FolderCIDs() {
		folder, known := s.folders[linked]
		if !known {
			folder = count(pinset.BlockCID(linked))
			s.folders[linked] = folder
		}
		if !all.exists || !folder.exists {
			return worst{}
		}
		all.add(folder)
	}
	return all
}
