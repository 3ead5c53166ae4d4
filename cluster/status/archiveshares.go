package status

import (
	"context"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// onlineCopies returns the copies of a part or a stripe on the members who are online.
func onlineCopies(group []partCopies, raid pinset.Raid) int {
	if group[0].pin.Shard == 0 {
		return len(slices.Compact(slices.Sorted(slices.Values(group[0].online))))
	}
	group = slices.Clone(group)
	for i := range group {
		group[i].holders = group[i].online
	}
	copies, _ := stripeCopies(group, raid)
	return copies
}

// soleHolders returns the members without which the blocks of some part would be lost.
func soleHolders(all []partCopies, raid pinset.Raid) map[peer.ID]bool {
	sole, stripes := map[peer.ID]bool{}, map[pinset.Place][]partCopies{}
	check := func(group []partCopies, needed int) {
		for _, c := range group {
			for _, id := range slices.Concat(c.members, c.awaited) {
				isOther, left := func(other peer.ID) bool { return other != id }, 0
				for _, o := range group {
					if slices.ContainsFunc(o.members, isOther) {
						left++
					}
				}
				if left < needed && !slices.ContainsFunc(c.members, isOther) {
					sole[id] = true
				}
			}
		}
	}
	for i, c := range all {
		if c.pin.Shard > 0 {
			stripes[c.pin.Place] = append(stripes[c.pin.Place], c)
		} else {
			check(all[i:i+1], 1)
		}
	}
	for _, shards := range stripes {
		check(shards, max(raid.Data(), len(shards)-raid.Parity()))
	}
	return sole
}

// withOwnParts is like withParts for a status that has only this peer's Holding.
func (rp *Reporter) withOwnParts(ctx context.Context, s pinset.Summary) (pinset.Summary, error) {
	own := s.Holdings
	s, err := rp.withParts(ctx, s)
	if s.Archive == nil {
		return s, err
	}
	if s.Holdings = slices.DeleteFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer != rp.self }); len(s.Holdings) == 0 {
		s.Holdings = own
	}
	return s, err
}
