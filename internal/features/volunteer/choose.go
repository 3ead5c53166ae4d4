package volunteer

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/pinset"
)

// offer is what a volunteer has, and what it may take.
type offer struct {
	self  peer.ID
	space uint64      // bytes for all units, without those of the pins that must stay
	units []candidate // one for each row of the list's table of units, in that order
	share arrival     // limits which units can give way

	mustShrink bool // see plan.mustShrink
}

// candidate is a unit as one volunteer sees it.
type candidate struct {
	placementKey pinset.PlacementKey
	size         uint64 // bytes that the unit takes of offer.space
	allowed      bool   // whether the volunteer can and may keep it
	pinned       bool   // whether the volunteer has chosen it before
	arrived      bool   // whether the volunteer has its data
	present      uint64 // bytes of offer.space that the volunteer would lose with the unit
}

// arrival says how much of a volunteer's share has arrived. The zero value sets no limit.
//
// A volunteer gives up data only while most of its share is there. Otherwise an archive that dies, or
// that lists data which does not exist, would take everything and give nothing.
type arrival struct{ has, wants follow.Extent }

// mayGiveUp reports whether some data may go, and if so, counts it as replaced by data that is still to come.
func (a *arrival) mayGiveUp(data follow.Extent) bool {
	if !a.has.IsMostOf(a.wants) {
		return false
	}
	a.has.Subtract(data)
	return true
}

// choice is the result of choose. Both sets have positions in offer.units.
type choice struct {
	units    bitset // the units to keep and to fetch
	spared   bitset // further units, of which only what has arrived stays
	isLocked bool   // whether the volunteer would give up more if more of its share had arrived
}

// needs is what a check-in has told a volunteer. It is zero without an answer.
type needs struct {
	first   bitset // the units that the volunteer has claimed before any other volunteer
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

// choose returns the units that a volunteer keeps. Only a gap displaces data. It never displaces a unit
// that this volunteer was the first to claim, because all other volunteers may drop that one.
func choose(o offer, n needs) choice {
	ranked := o.ranked(n)
	none := newBitset(len(o.units))
	best := choice{units: o.fill(ranked, none), spared: none}

	// The units that this choice displaces go one by one, the least needed first.
	stays := newBitset(len(o.units))
	var present uint64
	for _, i := range ranked {
		present += o.units[i].present
	}
	for _, i := range slices.Backward(ranked) {
		c := o.units[i]
		switch {
		case c.present == 0:
		case best.units.has(i):
			stays.add(i)
		case o.share.mayGiveUp(follow.Extent{Files: 1, Bytes: c.present}), o.mustShrink && present > o.space:
			present -= c.present
		default:
			stays.add(i)
			best.isLocked = true
		}
	}
	if !best.isLocked {
		return best
	}

	best.units = o.fill(ranked, stays)
	best.spared = newBitset(len(o.units))
	for i := range stays.all() {
		if !best.units.has(i) {
			best.spared.add(i)
		}
	}
	return best
}

// ranked returns the allowed units in the order in which they get space.
func (o offer) ranked(n needs) []int {
	var classes [classCount][]int
	for i, c := range o.units {
		if c.allowed && (c.size <= o.space || c.present > 0) {
			class := n.classOf(i, c)
			classes[class] = append(classes[class], i)
		}
	}

	order := orderOf(o.self)
	for _, class := range classes {
		slices.SortFunc(class, func(i, j int) int {
			return cmp.Compare(order.rank(o.units[i].placementKey), order.rank(o.units[j].placementKey))
		})
	}
	return slices.Concat(classes[:]...)
}

// fill takes each unit that still fits. It first sets aside the space for what has arrived of those in stays.
func (o offer) fill(ranked []int, stays bitset) bitset {
	space := o.space
	for i := range stays.all() {
		space = less(space, o.units[i].present)
	}

	chosen := newBitset(len(o.units))
	for _, i := range ranked {
		needed := o.units[i].size
		if stays.has(i) {
			needed = less(needed, o.units[i].present)
		}
		if needed <= space {
			chosen.add(i)
			space -= needed
		}
	}
	return chosen
}

// randomOrder is a volunteer's own order of all placement keys. So volunteers take different units
// without talking to each other.
type randomOrder uint64

func orderOf(self peer.ID) randomOrder {
	sum := sha256.Sum256([]byte(self))
	return randomOrder(binary.BigEndian.Uint64(sum[:]))
}

// rank mixes the bits as SplitMix64 does. No two placement keys have the same rank.
func (o randomOrder) rank(p pinset.PlacementKey) uint64 {
	x := uint64(o) ^ uint64(p)
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (c choice) keeps(unit int) bool { return c.units.has(unit) || c.spared.has(unit) }
