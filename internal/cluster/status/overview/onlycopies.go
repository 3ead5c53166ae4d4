package overview

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/stream"
	"github.com/pinfold/pinfold/pinset"
)

// itemsOnlyOn returns the hashes of the items that would be lost without some members.
func (ag *Aggregator) itemsOnlyOn(ctx context.Context, ids []peer.ID) (map[uint64]bool, error) {
	out := map[uint64]bool{}
	now := ag.status.CircumstancesNow()
	for pins, err := range stream.GroupByCID(ag.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		if areParts(pins) {
			continue
		}

		found, err := ag.inspectStrictly(ctx, pins[0].CID, now.Offline)
		if err == nil && found != nil && len(ids) > 1 {
			err = ag.status.AddEachPart(ctx, found.Summary)
		}
		if err != nil {
			return nil, err
		}

		wouldGo := func(f *judge.Facts) bool { return isOnlyOn(itemOf(pins, judge.Item(f, now, nil)), ids) }
		if found != nil && slices.ContainsFunc(append(found.PathPins, found), wouldGo) {
			out[hashOf(pins[0].CID)] = true
		}
	}
	return out, nil
}

// inspectStrictly is like inspect, but counts only the copies on which an eviction may rely.
func (ag *Aggregator) inspectStrictly(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*judge.Facts, error) {
	s, err := ag.status.ReportedCopies(ctx, k)
	if err != nil || len(s.Pins) == 0 {
		return nil, err
	}
	return ag.status.Facts(ctx, s, offline)
}

// isOnlyOn reports whether no other member has reported the item, and one of the given members
// has it or may have it without having reported it.
func isOnlyOn(it Item, ids []peer.ID) bool {
	if len(it.RemnantHolders) > 0 {
		return areAmong(it.RemnantHolders, ids)
	}
	if it.Split != nil {
		return isSplitOnlyOn(it, ids)
	}
	if len(it.Holders) > 0 {
		return areAmong(it.Holders, ids)
	}
	return slices.ContainsFunc(ids, it.mayBeOn)
}

// mayBeOn reports whether a member may have an item of which nobody has reported a copy. A holder may,
// unless it has said otherwise. The uploader always may, because the upload can be newer than its report.
func (it Item) mayBeOn(id peer.ID) bool {
	if it.Pin.Size > 0 && it.Pin.By.Overlaps(pinset.AddersOf(id)) {
		return true
	}

	denials := []judge.Cause{judge.CauseNoProvider, judge.CauseNoNetwork, judge.CauseFull}
	return slices.ContainsFunc(it.Missing, func(m judge.MissingCopy) bool { return m.Peer == id && !slices.Contains(denials, m.Cause) })
}

func areAmong(some, all []peer.ID) bool {
	return !slices.ContainsFunc(some, func(id peer.ID) bool { return !slices.Contains(all, id) })
}
