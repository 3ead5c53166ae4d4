package overview

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// scan quickly finds the items that certainly have all their copies.
type scan struct {
	view    *allocation.View
	reports *copies.LastKnown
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
	return &scan{view: ag.reports.View(), reports: ag.reports.LastKnown(ctx), self: ag.self, except: except, now: now, folders: map[cid.Cid]worst{}}
}

// plainPin is a CID with one whole pin, and what the reports say about it.
type plainPin struct {
	copies.Assignment
	proofs copies.Proofs
}

// read returns false for the CIDs that only the slower inspect can count.
func (s *scan) read(ctx context.Context, pins []pinset.Pin) (p plainPin, isPlain bool) {
	if len(pins) != 1 || pins[0].Split || pinset.AddressPins.Includes(&pins[0]) {
		return p, false
	}

	p.Assignment = copies.Assign(s.view, pins, 0) // the pin has its size
	p.proofs = s.reports.Proofs(ctx, p.Assignment)
	if len(s.except) == 0 {
		return p, true
	}
	hasException := slices.ContainsFunc(p.Holders, func(id peer.ID) bool { return s.except[id] }) ||
		slices.ContainsFunc(p.proofs.Copies, func(c copies.Proof) bool { return s.except[c.Member] })
	return p, !hasException
}

// complete counts the copies of a CID whose holders all have it. Otherwise it returns the zero value.
func (s *scan) complete(p plainPin) (worst, catalog.Found) {
	lacksCopy := func(id peer.ID) bool {
		_, hasCopy := p.proofs.Of(id)
		return !hasCopy
	}
	if p.Needed > len(p.Required) || slices.ContainsFunc(p.Holders, lacksCopy) {
		return worst{}, catalog.Found{}
	}

	found := catalog.Found{Have: p.Holders, Behind: p.proofs.Behind}
	s.holders = s.holders[:0]
	for _, c := range p.proofs.Copies {
		_, isOffline := s.now.Offline[c.Member]
		s.holders = append(s.holders, copies.Holder{Member: c.Member, Offline: isOffline})
		if !p.Includes(c.Member) {
			found.Have = append(found.Have, c.Member)
		}
	}

	n := copies.CountWhole(s.holders)
	return worst{exists: n.Online > 0, count: n, members: len(p.Required)}, found
}

// inspect returns the copies and the size of a CID, or nil if the CID is not pinned.
func (ag *Aggregator) inspect(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	s, err := ag.lastKnown.Copies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return ag.lastKnown.Facts(ctx, s, offline)
}

// inspectQuickly is like inspect, but does not read the state again. It returns nil for the
// items that only inspect can count.
func (ag *Aggregator) inspectQuickly(ctx context.Context, s *scan, plain plainPin) *judge.Facts {
	a := plain.Assignment
	p := &a.Pins[0]
	if p.IsPlaceholder() || p.Address != "" || len(ag.reports.Declined(p.CID)) > 0 {
		return nil
	}

	holdings := make([]pinset.Holding, 0, len(a.Holders)+1)
	add := func(id peer.ID, l pinset.Local) {
		l.CID = p.CID
		l.Mode = a.Mode
		holdings = append(holdings, pinset.Holding{Local: l, Peer: id, Name: s.now.Name(id), Assigned: a.Includes(id), Required: slices.Contains(a.Required, id)})
	}
	for _, id := range a.Holders {
		if _, hasCopy := plain.proofs.Of(id); hasCopy {
			add(id, pinset.Local{Status: pinset.StatusPinned})
		} else {
			add(id, ag.reports.Missing(p.CID, id))
		}
	}
	for _, c := range plain.proofs.Copies {
		if !a.Includes(c.Member) {
			add(c.Member, pinset.Local{Status: pinset.StatusPinned, Temporary: true})
		}
	}

	it := &judge.Facts{Summary: a.Summary(p.CID, holdings), Size: p.Size}
	it.Behind = plain.proofs.Behind
	if it.Copies == 0 {
		isAbsentHolder := func(id peer.ID) bool {
			_, isOffline := s.now.Offline[id]
			return isOffline && ag.reports.CoveredEarlier(ctx, *p, id)
		}
		had, err := pinset.EverHad(ctx, ag.state, p.CID, a.Pins...)
		mayBeElsewhere := had && len(s.now.Offline)+len(s.except) > 0
		if err != nil || mayBeElsewhere || slices.ContainsFunc(a.Holders, isAbsentHolder) || ag.hasRemnants(ctx, s, p.CID) {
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

// aliasCopies is scan.complete for an alias.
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
		plain, isPlain := s.read(ctx, pins)
		if !isPlain {
			return worst{}
		}
		w, _ := s.complete(plain)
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
