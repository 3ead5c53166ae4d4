package volunteer

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// offer is what a volunteer has, and what it may take.
type offer struct {
	self  peer.ID
	space uint64      // bytes for all units, without those of the pins that must stay
	units []candidate // one for each row of the list's table of units, in that order
}

// candidate is a unit as one volunteer sees it.
type candidate struct {
	place   pinset.Place
	size    uint64 // bytes that the unit takes of offer.space
	allowed bool   // whether the volunteer can and may keep it
	pinned  bool   // whether the volunteer has chosen it before
	arrived bool   // whether the volunteer has its data
}

// needs is what a check-in has told a volunteer. It is zero without an answer.
type needs struct {
	first   bitset // the units of which the volunteer is the first
	gaps    bitset // the units that no volunteer claims
	patient bool   // whether the publisher is so new that its gaps may be false
}

// The classes of units, in the order in which they get space.
const (
	classSpared = iota // it has arrived, and the volunteer is patient
	classFirst
	classGap
	classPinned
	classRest
	classCount
)

func (n needs) classOf(i int, c candidate) int {
	switch {
	case n.patient && c.pinned && c.arrived:
		return classSpared
	case n.first.has(i):
		return classFirst
	case n.gaps.has(i):
		return classGap
	case c.pinned:
		return classPinned
	}
	return classRest
}

// choose returns the units that a volunteer keeps, by their positions in o.units. Only a gap
// displaces data, and never a unit of which the volunteer is the first.
func choose(o offer, n needs) bitset {
	var classes [classCount][]int
	for i, c := range o.units {
		if c.allowed {
			class := n.classOf(i, c)
			classes[class] = append(classes[class], i)
		}
	}

	order := orderOf(o.self)
	chosen := newBitset(len(o.units))
	space := o.space
	for _, class := range classes {
		class = slices.DeleteFunc(class, func(i int) bool { return o.units[i].size > space })
		slices.SortFunc(class, func(i, j int) int { return cmp.Compare(order.rank(o.units[i].place), order.rank(o.units[j].place)) })
		for _, i := range class {
			if size := o.units[i].size; size <= space {
				chosen.add(i)
				space -= size
			}
		}
	}
	return chosen
}

// randomOrder is a volunteer's own order of all places. So volunteers take different units
// without talking to each other.
type randomOrder uint64

func orderOf(self peer.ID) randomOrder {
	sum := sha256.Sum256([]byte(self))
	return randomOrder(binary.BigEndian.Uint64(sum[:]))
}

// rank mixes the bits as SplitMix64 does. No two places have the same rank.
func (o randomOrder) rank(p pinset.Place) uint64 {
	x := uint64(o) ^ uint64(p)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
