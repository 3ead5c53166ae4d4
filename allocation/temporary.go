package allocation

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// TemporaryHolders returns the members that should hold temporary copies of a pin while
// some of its holders are offline. These are the next online members in
// RankedWithReserve, as many as the pin needs to reach its minimum number of copies.
func (v *View) TemporaryHolders(it Item, away map[peer.ID]bool) []peer.ID {
	if len(away) == 0 || it.Split {
		return nil
	}
	q := v.query(&it)
	if q.every {
		return nil // all suitable members already hold the pin
	}
	if q.shards > 0 {
		return v.temporaryForShard(&q, &it, away)
	}

	missing := q.min - v.countReachable(q.include, away)
	p := v.plan(&q)
	copies := q.copies()
	var out []peer.ID
	done := 0
	for k := 2*copies + 2; missing > 0 && done < len(p.members); k *= 2 {
		line := p.order(it.key(), k)
		for ; done < len(line) && missing > 0; done++ {
			if id := v.members[line[done]].ID; !away[id] {
				missing--
				if done >= copies {
					out = append(out, id)
				}
			}
		}
	}
	if missing <= 0 {
		return out
	}

	online := slices.DeleteFunc(v.ids(p.reserveOrder(it.key())), func(id peer.ID) bool { return away[id] })
	return append(out, online[:min(missing, len(online))]...)
}

// RankedWithReserve is like Ranked, but ends with the members that the draw leaves out because they share a household or
// region with a member that the user chose. A copy there is better than none, so they take temporary ones.
func (v *View) RankedWithReserve(it Item) []peer.ID {
	q := v.query(&it)
	return append(v.Ranked(it), v.ids(v.plan(&q).reserveOrder(it.key()))...)
}

func (p *plan) reserveOrder(item uint64) []int32 {
	if p.reserve == nil {
		return nil
	}
	return p.reserve.order(item, len(p.reserve.members))
}

func (v *View) countReachable(members []int32, away map[peer.ID]bool) int {
	n := 0
	for _, i := range members {
		if !away[v.members[i].ID] {
			n++
		}
	}
	return n
}
