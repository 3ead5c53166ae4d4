package copies

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// InOneHousehold reports whether two or more members all share a household.
func InOneHousehold(view *allocation.View, ids []peer.ID) bool {
	return len(ids) > 1 && !slices.ContainsFunc(ids, func(id peer.ID) bool { return !view.SameHousehold(ids[0], id) })
}

// RestsOnOneHousehold reports whether the loss of one household with several members would lose a
// part or a stripe.
func RestsOnOneHousehold(view *allocation.View, parts []Part, raid pinset.Raid) bool {
	return view.HasSharedHousehold() && slices.ContainsFunc(unitsOf(parts), func(u unit) bool { return u.restsOnOneHousehold(view, raid) })
}

func (u unit) restsOnOneHousehold(view *allocation.View, raid pinset.Raid) bool {
	if n, _ := u.count(raid); n.Copies < 2 {
		return false // it rests on one member, which the count of copies shows
	}

	need := 1
	if u.isStripe() {
		need = shardsNeeded(len(u), raid)
	}
	isFatal := func(burnt Holder) bool {
		left := 0
		for _, p := range u {
			if slices.ContainsFunc(p.Holders, func(h Holder) bool { return !view.SameHousehold(burnt.Member, h.Member) }) {
				left++
			}
		}
		return left < need
	}
	return slices.ContainsFunc(u, func(p Part) bool { return slices.ContainsFunc(p.Holders, isFatal) })
}
