package allocation

import "github.com/libp2p/go-libp2p/core/peer"

// TemporaryHolders returns the members that should hold temporary copies of a pin while
// some of its holders are offline. These are the next online members in the pin's
// ranking, as many as the pin needs to reach its minimum number of copies.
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
	return out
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
