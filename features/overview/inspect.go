package overview

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

// incomplete is all that the reports say about a CID.
type incomplete struct {
	pinset.Summary
	size          uint64
	state         ItemState     // according to the reports alone
	isSought      bool          // see isSoughtRow
	spares        int           // number of members that make temporary copies of the item
	absentHolders []peer.ID     // members that have the item, but have been offline for so long that their copies no longer count
	remnants      []*incomplete // only if nobody has the item
	path          []*incomplete // only for a row; see pinset.PathStatus.Pins
}

// scan quickly finds the items that certainly have all their copies.
type scan struct {
	view    *allocation.View
	reports *copies.Snapshot
	offline map[peer.ID]time.Time
	except  map[peer.ID]bool // members whose copies only inspect can count
	now     circumstances
	holders []copies.Holder // reused for each item

	parents map[cid.Cid]bool  // see hasRemnants
	folders map[cid.Cid]worst // see rowCopies
}

func (sv *Surveyor) newScan(ctx context.Context, offline map[peer.ID]time.Time) *scan {
	_, absent, _ := sv.members.Away()
	except := map[peer.ID]bool{}
	maps.Copy(except, absent)
	for _, g := range sv.members.Totals().Shared.Groups { // members that share an IPFS node have only one copy, but the quick check would count several
		for _, id := range g.Members {
			except[id] = true
		}
	}
	s := &scan{view: sv.reports.View(), reports: sv.reports.Snapshot(ctx, except), except: except, folders: map[cid.Cid]worst{}}
	s.offline = offline
	s.now = sv.circumstances(s.offline)
	return s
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
		_, isOffline := s.offline[id]
		s.holders = append(s.holders, copies.Holder{Member: id, Offline: isOffline})
	}

	n := copies.CountWhole(s.holders)
	return worst{exists: n.Online > 0, count: n, members: placed.Required}, holders
}

// inspect returns the copies and the size of a CID, or nil if the CID is not pinned.
func (sv *Surveyor) inspect(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*incomplete, error) {
	s, err := sv.status.ReportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return sv.withCircumstances(ctx, s, offline)
}

// inspectQuickly is like inspect, but does not read the state again. It returns nil for the
// items that only inspect can count.
func (sv *Surveyor) inspectQuickly(ctx context.Context, s *scan, pins []pinset.Pin) *incomplete {
	p := &pins[0]
	isPlain := len(pins) == 1 && !p.Split && !p.IsPlaceholder() && p.Size < pinset.LargeDAG
	if !isPlain || p.Address != "" || len(sv.reports.Declined(p.CID)) > 0 || len(sv.reports.Temporary(p.CID)) > 0 {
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
			l.Reason = sv.reports.Why(p.CID, id)
		}
		if l.Status == pinset.StatusWaiting {
			l.NoNetwork = sv.reports.LackedNetwork(p.CID, id)
			l.Error = copies.ErrorOf(l.Reason)
		}
		holdings = append(holdings, pinset.Holding{
			Peer: id, Name: s.now.name(id), Assigned: true, Required: slices.Contains(a.Required, id),
			Local: l,
		})
	}

	it := &incomplete{Summary: a.Summary(p.CID, holdings), size: p.Size}
	if it.Copies == 0 {
		had, err := pinset.EverHad(ctx, sv.state, p.CID, pins...)
		if err != nil || sv.hasRemnants(ctx, s, p.CID) {
			return nil
		}
		it.Had = had
	}
	if it.Short > 0 && len(s.offline) > 0 {
		it.spares = sv.spares(it.Summary, it.size, s.offline)
	}
	return it
}
