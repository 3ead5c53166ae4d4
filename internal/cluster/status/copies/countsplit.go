package copies

import (
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Part lists who has one part of a split pin.
type Part struct {
	Pin     pinset.Pin
	Needed  int // its minimum of copies
	Limit   int // number of copies beyond which they do not count, or 0
	Holders []Holder
	Awaited []peer.ID // members that should have the part, and may have it without having reported it

	NeverHad bool // no member has had the part yet, so it is not lost
}

// NewPart returns the Part for the pin of a part and its status at the members.
func NewPart(view *allocation.View, p pinset.Pin, holdings []pinset.Holding, offline map[peer.ID]time.Time) Part {
	it := allocation.ItemOf(p, 0)
	pins := []pinset.Pin{p}
	placed := view.Allocate(it)
	part := Part{Pin: p, Needed: max(1, placed.Required+placed.Short), Holders: HoldersOf(pins, holdings, offline)}

	// CountStripe credits a shard to its first holder, and a mirror can have all shards.
	isChosen := func(h Holder) bool { return slices.Contains(placed.Chosen(), h.Member) }
	if i := slices.IndexFunc(part.Holders, isChosen); i > 0 {
		part.Holders[0], part.Holders[i] = part.Holders[i], part.Holders[0]
	}

	if p.IsIndex() { // its further copies say nothing about how safe the data is
		part.Limit = max(0, view.CopiesOf(it).Max)
	}
	for _, h := range holdings {
		if h.Assigned && h.Status != pinset.StatusPinned && h.Status != pinset.StatusRefused {
			part.Awaited = append(part.Awaited, h.Peer)
		}
	}
	return part
}

// unit is what survives or is lost as a whole: one part, or the shards of a stripe.
type unit []Part

func unitsOf(parts []Part) (units []unit) {
	stripes := map[pinset.PlacementKey]int{}
	for _, p := range parts {
		if p.Pin.Shard == 0 {
			units = append(units, unit{p})
			continue
		}
		if _, known := stripes[p.Pin.PlacementKey]; !known {
			stripes[p.Pin.PlacementKey] = len(units)
			units = append(units, nil)
		}
		i := stripes[p.Pin.PlacementKey]
		units[i] = append(units[i], p)
	}
	return units
}

func (u unit) isStripe() bool { return u[0].Pin.Shard > 0 }

// count returns the copies that a unit has, and how many it needs.
func (u unit) count(raid pinset.Raid) (n Count, needed int) {
	if u.isStripe() {
		shards := make([][]Holder, len(u))
		for i, p := range u {
			shards[i] = p.Holders
		}
		return CountStripe(shards, raid), raid.Parity() + 1
	}
	n = CountWhole(u[0].Holders)
	if limit := u[0].Limit; limit > 0 {
		n = Count{min(n.Copies, limit), min(n.Online, limit)}
	}
	return n, u[0].Needed
}

// CountSplit returns the figures of a split pin, without the members' shares and whole copies.
// It has as many copies as its worst part or stripe, and none while parts are missing in the pinset.
func CountSplit(parent pinset.Pin, parts []Part) *pinset.SplitStatus {
	a := &pinset.SplitStatus{
		Raid: parent.Raid, Parts: len(parts), Complete: parent.Parts > 0 && len(parts) >= int(parent.Parts),
		Copies: pinset.MaxCopies, Online: pinset.MaxCopies, Thin: map[cid.Cid]int{}, ByCopies: []uint64{0},
	}
	for _, u := range unitsOf(parts) {
		n, needed := u.count(parent.Raid)
		a.Copies = min(a.Copies, n.Copies)
		a.Online = min(a.Online, n.Online)
		a.Short = max(a.Short, needed-n.Copies)
		for _, p := range u {
			addPart(a, p, n, needed)
		}
	}

	if !a.Complete {
		a.Copies = 0
		a.Online = 0
		a.Short = max(a.Short, 1)
	}
	return a
}

// addPart adds a part to the sums of a split pin. n and needed are those of the part's unit.
func addPart(a *pinset.SplitStatus, p Part, n Count, needed int) {
	own := CountWhole(p.Holders) // a data shard can be read even if its stripe cannot be rebuilt
	each := pinset.PartCopies{
		CID: p.Pin.CID, Size: p.Pin.Size, Shard: p.Pin.Shard, IsSubtree: p.Pin.IsHole(),
		Copies: max(n.Copies, own.Copies), Online: max(n.Online, own.Online), Want: needed,
	}
	for _, h := range p.Holders {
		each.Holders = append(each.Holders, h.Member)
	}

	a.Each = append(a.Each, each)
	for len(a.ByCopies) <= n.Copies {
		a.ByCopies = append(a.ByCopies, 0)
	}

	a.Bytes += p.Pin.Size
	a.ByCopies[n.Copies] += p.Pin.Size
	if isParity := int(p.Pin.Shard) > a.Raid.Data(); each.Online == 0 && !isParity && !p.NeverHad {
		a.Unreachable += p.Pin.Size
	}
	if own.Online == 0 || p.Pin.Shard == 0 && n.Copies < needed {
		a.Thin[p.Pin.CID] = n.Copies
	}
}

// LostParts returns the pins of the parts that are not kept, and cannot be rebuilt from those that are.
func LostParts(parts []Part, raid pinset.Raid, isKept func(pinset.Pin) bool) (lost []pinset.Pin) {
	for _, u := range unitsOf(parts) {
		var missing []pinset.Pin
		for _, p := range u {
			if !isKept(p.Pin) {
				missing = append(missing, p.Pin)
			}
		}
		if !u.isStripe() || len(u)-len(missing) < shardsNeeded(len(u), raid) {
			lost = append(lost, missing...)
		}
	}
	return lost
}
