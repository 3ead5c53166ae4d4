package allocation

import (
	"math"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// SaltFor returns the salt with which the fewest copies of a pin have to be made, if some members have
// it already. If the pin has more holders than these members, it prefers a salt that ranks them first.
func (v *View) SaltFor(it Item, have []peer.ID) uint8 {
	lacking := func(holders []peer.ID) (n int) {
		for _, id := range holders {
			if !slices.Contains(have, id) {
				n++
			}
		}
		return n
	}

	var best uint8
	least := [2]int{math.MaxInt}
	for salt := range math.MaxUint8 + 1 {
		it.Salt = uint8(salt)
		holders := v.Allocate(it).Holders
		first := holders[:min(len(holders), len(have))]

		cost := [2]int{lacking(holders), lacking(first)}
		if cost[1] == 0 && cost[0] <= least[0] {
			return it.Salt
		}
		if slices.Compare(cost[:], least[:]) < 0 {
			best = it.Salt
			least = cost
		}
	}
	return best
}
