package overview

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/stream"
)

// itemsOnlyOn returns the hashes of the items that would be lost without a member.
func (sv *Surveyor) itemsOnlyOn(ctx context.Context, id peer.ID, s *survey) (map[uint64]bool, error) {
	out, now := map[uint64]bool{}, sv.circumstances(s.basis.offline)
	for pins, err := range stream.GroupByCID(sv.state.SizedPins(ctx, "")) {
		if err != nil {
			return nil, err
		}
		if areParts(pins) {
			continue
		}

		found, err := sv.inspect(ctx, pins[0].CID, s.basis.offline)
		if err != nil {
			return nil, err
		}
		if found != nil && isOnlyOn(found.item(now, nil), id) {
			out[hashOf(pins[0].CID)] = true
		}
	}
	return out, nil
}

// isOnlyOn reports whether no other member has reported the item, and the given member has
// it or may have it without having reported it.
func isOnlyOn(it Item, id peer.ID) bool {
	if it.Archive != nil {
		return isArchiveOnlyOn(it, id)
	}
	if len(it.Holders) > 0 {
		return len(it.Holders) == 1 && it.Holders[0] == id
	}
	return slices.ContainsFunc(it.Missing, func(m MissingCopy) bool {
		return m.Peer == id && slices.Contains([]Cause{CauseOffline, CauseDiskAway, CauseUnconfirmed}, m.Cause)
	})
}
