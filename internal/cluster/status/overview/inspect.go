package overview

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// scan quickly finds the items that certainly have all their copies.
type scan struct {
	view    *allocation.View
	reports *copies.Snapshot
	self    peer.ID
	except  map[peer.ID]bool // members whose copies only inspect can count
	now     judge.Circumstances
	holders []copies.Holder // reused for each item

	parents map[cid.Cid]bool  // see hasRemnants
	folders map[cid.Cid]worst // see aliasCopies
}

func (ag *Aggregator) newScan(ctx context.Context, now judge.Circumstances) *scan {
	_, uncounted, _ := ag.members.Away()
	except := map[peer.ID]bool{}
	maps.Copy(except, uncounted)
	for _, g := range ag.members.Totals().Shared.Groups { // members that share an IPFS node have only one copy, but the quick check would count several
		for _, id := range g.Members {
			except[id] = true
		}
	}
	return &scan{view: ag.reports.View(), reports: ag.reports.Snapshot(ctx, except), self: ag.self, except: except, now: now, folders: map[cid.Cid]worst{}}
}

// copies counts the copies of a CID, and returns its holders. It returns the zero value if only the slower inspect can
// count them.
func (s *scan) copies(ctx context.Context, pins []pinset.Pin) (worst, []peer.ID) {
	if len(pins) != 1 || pins[0].Split || pinset.AddressPins.Includes(&pins[0]) {
		return worst{}, nil
	}
	placed := s.view.Allocate(allocation.ItemOf(pins[0], 0))
	holders := placed.Holders
	if placed.Short > 0 || !s.reports.AllHold(ctx, &pins[0], holders) {
		return worst{}, nil
	}
	s.holders = s.holders[:0]
	for _, id := range holders {
		_, isOffline := s.now.Offline[id]
		s.holders = append(s.holders, copies.Holder{Member: id, Offline: isOffline})
	}

	n := copies.CountWhole(s.holders)
	return worst{exists: n.Online > 0, count: n, members: placed.Required}, holders
}

// inspect returns the copies and the size of a CID, or nil if the CID is not pinned.
func (ag *Aggregator) inspect(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	s, err := ag.status.ReportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return ag.status.Facts(ctx, s, offline)
}

// inspectQuickly is like inspect, but does not read the state again. It returns nil for the
// items that only inspect can count.
func (ag *Aggregator) inspectQuickly(ctx context.Context, s *scan, pins []pinset.Pin) *judge.Facts {
	p := &pins[0]
	isPlain := len(pins) == 1 && !p.Split && !p.IsPlaceholder() && p.Size < pinset.LargeDAG
	if !isPlain || p.Address != "" || len(ag.reports.Declined(p.CID)) > 0 || len(ag.reports.Temporary(p.CID)) > 0 {
		return nil
	}

	a := copies.Assign(s.view, pins, p.Size)
	holdings := make([]pinset.Holding, 0, len(a.Holders))
	for _, id := range a.Holders {
		if s.except[id] {
			return nil
		}

		l := pinset.Local{CID: p.CID, Mode: a.Mode, Status: s.reports.Status(ctx, p, id)}
		if l.Status != pinset.StatusPinned {
			l.Reason = ag.reports.Why(p.CID, id)
		}
		if l.Status == pinset.StatusWaiting {
			l.NoNetwork = ag.reports.LackedNetwork(p.CID, id)
			l.Error = copies.ErrorOf(l.Reason)
		}
		holdings = append(holdings, pinset.Holding{
			Peer: id, Name: s.now.Name(id), Assigned: true, Required: slices.Contains(a.Required, id),
			Local: l,
		})
	}

	it := &judge.Facts{Summary: a.Summary(p.CID, holdings), Size: p.Size}
	if it.Copies == 0 {
		isAbsentHolder := func(id peer.ID) bool {
			_, isOffline := s.now.Offline[id]
			return isOffline && ag.reports.CoveredEarlier(ctx, *p, id)
		}
		had, err := pinset.EverHad(ctx, ag.state, p.CID, pins...)
		if err != nil || had && len(s.now.Offline) > 0 || slices.ContainsFunc(a.Holders, isAbsentHolder) || ag.hasRemnants(ctx, s, p.CID) {
			return nil
		}
		it.Had = had
	}
	if it.Short > 0 && len(s.now.Offline) > 0 {
		it.Spares = ag.status.Spares(it.Summary, it.Size, s.now.Offline)
	}
	return it
}

// hasRemnants reports whether the pinset may have a remnant of a CID. Only the first call of a scan reads it.
func (ag *Aggregator) hasRemnants(ctx context.Context, s *scan, k cid.Cid) bool {
	if s.parents == nil {
		s.parents = map[cid.Cid]bool{}
		for p, err := range ag.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.RemnantPins}) {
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

// aliasCopies is scan.copies for an alias.
func (ag *Aggregator) aliasCopies(ctx context.Context, s *scan, alias pinset.Pin) (all worst) {
	r, err := pinset.ResolutionOf(ctx, ag.state, alias.CID)
	if err != nil || r.Target == "" || s.view.HasSharedHousehold() {
		return worst{}
	}
	count := func(k cid.Cid) worst {
		pins, err := ag.state.PinsOf(ctx, k)
		if err != nil || len(pins) != 1 || pins[0].Replication != alias.Replication || alias.Size >= pinset.LargeDAG {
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
