package volunteer

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/pinset"
)

// dropDelay is the time after which a pin expires that makes room.
const dropDelay = time.Minute

// plan decides which pins a volunteer has after a pass. It hands out the space in this order:
//
//  1. the list, and the former pins that are held or wait for a successor;
//  2. manifests and index parts, as far as they fit into a tenth together with the list;
//  3. as much for units as they take now;
//  4. the other former pins, the newest first;
//  5. further units;
//  6. what has arrived of units that no longer fit.
type plan struct {
	*inventory
	template pinset.Pin
	now      time.Time

	space uint64 // all that the volunteer lends
	free  uint64 // what is not handed out yet
	tenth uint64 // what is left for the list, manifests and index parts

	next  map[string]pinset.Pin    // the pins that stay, by keyOf
	items map[string]pinset.ItemID // their items in the archive

	// bases are the newest versions of new units. The others wait for them, because versions that are
	// fetched at the same time each need their full size.
	bases []cid.Cid

	updates []cid.Cid // new versions in units that have a base

	early []earlyLoss // those of earlier passes that still count
}

func newPlan(inv *inventory, template pinset.Pin, space uint64, now time.Time) *plan {
	return &plan{
		inventory: inv, template: template, now: now, space: space, free: space, tenth: space / 10,
		next: map[string]pinset.Pin{}, items: map[string]pinset.ItemID{},
	}
}

// pinOf returns a pin that does not expire, and has no notes.
func (p *plan) pinOf(k cid.Cid, mode pinset.Mode, name string, size uint64) pinset.Pin {
	pin, exists := p.pins[keyOf(k)]
	if !exists {
		pin = p.template
		pin.CID, pin.Mode = k, mode
	}

	pin.Mode = min(pin.Mode, mode) // a recursive pin cannot become direct
	pin.Name = cleanName(name)
	pin.Size = cmp.Or(size, pin.Size)
	pin.ExpireAt = time.Time{}
	pin.Notes = nil
	return pin
}

func cleanName(name string) string {
	name = ask.Clean(name)
	return strings.ToValidUTF8(name[:min(len(name), pinset.MaxName)], "")
}

// keepList keeps the list, and the root blocks by which others find it from any of its names.
func (p *plan) keepList(root cid.Cid, way []listname.List) {
	archive := cleanName(p.list.Export.Name)
	keep := func(k cid.Cid, mode pinset.Mode, size uint64, notes pinset.Notes) {
		pin := p.pinOf(k, mode, "list of "+archive, size)
		pin.Item = pinset.ItemIDFor(pin.Owner)
		pin.Place = pinset.Place(pin.Item)
		pin.Notes = &notes
		if k == root { // the current list is the newest version
			pin.Number = uint64(max(0, p.list.Export.At.Unix()))
		}
		p.next[keyOf(k)] = pin
		p.free = less(p.free, pin.Size+pinOverhead)
		p.tenth = less(p.tenth, pin.Size+pinOverhead)
	}

	notes := pinset.Notes{List: true, Archive: archive, Items: uint64(p.total)}
	if p.list.Size <= p.tenth {
		keep(root, pinset.Recursive, p.list.Size, notes)
	} else {
		keep(root, pinset.Direct, 0, notes)
	}
	for _, l := range way {
		if l.Root != root {
			keep(l.Root, pinset.Direct, 0, pinset.Notes{List: true})
		}
	}
}

// judgeLosses applies the rule for all sources to the former pins. Those that left the list together are
// judged together, whenever their successors arrive.
func (p *plan) judgeLosses(pass follow.Pass, early []earlyLoss) {
	since := map[pinset.Place]time.Time{} // an item is as old as its oldest version
	for _, pin := range p.pins {
		if first, isKnown := since[pin.Place]; !isKnown || pin.Created.Before(first) {
			since[pin.Place] = pin.Created
		}
	}

	var kept []follow.Amount
	var coming follow.Amount // without items, because the volunteer may have no room for them
	for _, u := range p.units {
		if u.pinned {
			kept = append(kept, follow.Amount{Since: since[u.place], Items: 1, Bytes: u.bytes})
		} else if u.allowed {
			coming.Bytes += u.size
		}
	}

	var left []follow.Departure
	for _, e := range early {
		if !pass.Accepts && pass.Now.Unix() < e.Ends {
			standIn := &pinset.Pin{Notes: &pinset.Notes{Ends: e.Ends}}
			left = append(left, follow.Departure{Pin: standIn, Amount: follow.Amount{Since: e.Since, Items: e.Items, Bytes: e.Bytes}})
			p.early = append(p.early, e)
		}
	}
	for i := range p.former {
		f := &p.former[i]
		d := follow.Departure{Pin: &f.Pin, Amount: follow.Amount{Since: since[f.Place], Bytes: f.bytes}}
		switch {
		case f.waits && !isHeld(f.Pin):
			f.ExpireAt = time.Time{}
			continue
		case f.unit >= 0: // of what a later version has replaced, only the difference in size is gone
			d.Bytes = min(f.bytes, less(f.Size, p.list.Units[f.unit].Size))
			d.Changed = f.bytes - d.Bytes
		case f.Noted().Manifest == "":
			d.Items = 1
		}
		left, f.lost = append(left, d), d.Amount
	}

	pass.Settle(kept, coming, left)
	p.former = slices.DeleteFunc(p.former, func(f formerPin) bool { return isDropped(f.Pin) })
}

// gaveWay returns the next value of memory.GaveWay. Call it after keepUnits.
func (p *plan) gaveWay() []earlyLoss {
	all := slices.Clone(p.early)
	for _, f := range p.former {
		if _, stays := p.next[keyOf(f.CID)]; stays || f.Noted().Compared || f.lost.Items+f.lost.Bytes == 0 {
			continue
		}

		i := slices.IndexFunc(all, func(e earlyLoss) bool { return e.Ends == f.Noted().Ends })
		if i < 0 {
			i, all = len(all), append(all, earlyLoss{Ends: f.Noted().Ends, Since: f.lost.Since})
		}
		all[i].Items += f.lost.Items
		all[i].Bytes += f.lost.Bytes
	}
	return all
}

// nextEnd returns when the first former pin may go, or zero.
func (p *plan) nextEnd() (first time.Time) {
	for _, f := range p.former {
		if end := f.Until(); !end.IsZero() && (first.IsZero() || end.Before(first)) {
			first = end
		}
	}
	return first
}

// offer sets aside the space that no answer of the publisher can take, and returns the rest with
// the units.
func (p *plan) offer(self peer.ID) offer {
	var expiring uint64
	for _, f := range p.former {
		if f.mayGiveWay() {
			expiring += f.cost
			continue
		}
		p.keepFormer(f)
		if f.waits && f.unit >= 0 { // the successor will share its blocks
			p.units[f.unit].size = less(p.units[f.unit].size, f.cost)
		}
	}

	p.prefer(self, func(e exportdag.Entry) bool { return e.IsManifest })
	p.prefer(self, func(e exportdag.Entry) bool { return e.IsIndex })

	o := offer{self: self, units: make([]candidate, len(p.units))}
	var taken uint64
	for i, u := range p.units {
		o.units[i] = u.candidate
		if u.pinned {
			taken += u.size
		}
	}

	growth := p.space / 100 // so that not each new version displaces a unit
	o.space = max(min(taken, p.free), less(p.free, expiring+growth))
	return o
}

// prefer pays for some units out of the tenth. They then need no space, so every choice includes them.
func (p *plan) prefer(self peer.ID, wanted func(exportdag.Entry) bool) {
	var units []*ownUnit
	for i := range p.units {
		if slices.ContainsFunc(p.units[i].entries, wanted) {
			units = append(units, &p.units[i])
		}
	}
	order := orderOf(self)
	slices.SortFunc(units, func(a, b *ownUnit) int { return cmp.Compare(order.rank(a.place), order.rank(b.place)) })

	for _, u := range units {
		if u.size <= min(p.tenth, p.free) {
			p.tenth -= u.size
			p.free -= u.size
			u.size = 0
		}
	}
}

// keepUnits keeps the chosen units, and then the expiring pins that still fit.
func (p *plan) keepUnits(chosen bitset) {
	for i := range chosen.all() {
		u := p.units[i]
		p.free = less(p.free, u.size)
		for _, e := range u.entries {
			_, exists := p.pins[keyOf(e.CID)]
			if !exists && u.hasBase && e.CID.Type() == cid.DagProtobuf {
				p.updates = append(p.updates, e.CID)
			}
			if newest := u.entries[0]; exists || u.hasBase || e.Number == newest.Number {
				p.keepEntry(e, u.place)
			} else {
				p.bases = append(p.bases, newest.CID)
			}
		}
	}

	// A pin's cost holds only as long as the newer ones of its unit stay.
	isCut := map[pinset.Place]bool{}
	for _, f := range p.former {
		if !f.mayGiveWay() {
			continue
		}
		isDisplaced := f.unit >= 0 && !chosen.has(f.unit)
		isCut[f.Place] = isCut[f.Place] || isDisplaced || f.cost > p.free
		if !isCut[f.Place] {
			p.keepFormer(f)
		}
	}

	p.keepOutgrown(chosen)
}

// keepOutgrown keeps what has arrived of the units that were not chosen, while nothing else needs
// the space. Otherwise a new version that is too large would delete the good ones.
func (p *plan) keepOutgrown(chosen bitset) {
	for i, u := range p.units {
		if chosen.has(i) || u.presentCost > p.free {
			continue
		}
		p.free -= u.presentCost
		for _, e := range u.present {
			p.keepEntry(e, u.place)
		}
	}
}

// dropsUnits reports whether a choice leaves no room for a unit that the volunteer has.
func (p *plan) dropsUnits(chosen bitset) bool {
	free := p.free
	for i := range chosen.all() {
		free = less(free, p.units[i].size)
	}

	for i, u := range p.units {
		if !u.pinned || chosen.has(i) {
			continue
		}
		if len(u.present) == 0 || u.presentCost > free {
			return true
		}
		free -= u.presentCost
	}
	return false
}

func (p *plan) keepEntry(e exportdag.Entry, place pinset.Place) {
	key := keyOf(e.CID)
	if other, exists := p.next[key]; exists && other.Mode <= e.Mode {
		return
	}

	// Many versions share a part, so its pin keeps what the first of them has said.
	if e.Manifest != "" {
		old := p.pins[key]
		e.Name = "part of " + cmp.Or(e.Name, e.Item.String())
		if old.Noted().Manifest != "" {
			e.Manifest, e.Number = old.Noted().Manifest, old.Number
		}
	}

	pin := p.pinOf(e.CID, e.Mode, e.Name, e.Size)
	pin.Place = place
	pin.Item = pinset.ItemID(place)
	pin.Number = e.Number
	p.next[key] = pin.WithNotes(func(n *pinset.Notes) { n.Manifest = e.Manifest })
	p.items[key] = e.Item
}

func (p *plan) keepFormer(f formerPin) {
	key := keyOf(f.CID)
	p.next[key] = f.Pin
	p.items[key] = f.item
	p.free = less(p.free, f.cost)
}

// changes returns the pins to store. Those that the plan does not keep expire soon.
func (p *plan) changes() (changed []pinset.Pin) {
	for key, pin := range p.pins {
		if _, stays := p.next[key]; !stays && !isDropped(pin) {
			pin.ExpireAt = p.now.Add(dropDelay)
			changed = append(changed, pin.WithNotes(func(n *pinset.Notes) { n.Held, n.Ends, n.Compared = "", 0, false }))
		}
	}
	for key, pin := range p.next {
		if !reflect.DeepEqual(pin, p.pins[key]) {
			changed = append(changed, pin)
		}
	}
	return changed
}

// kept returns the next value of refusals.Kept.
func (p *plan) kept() map[string]keptPin {
	kept := map[string]keptPin{}
	for key, item := range p.items {
		if item != 0 {
			kept[key] = keptPin{Item: item, Expires: !p.next[key].ExpireAt.IsZero()}
		}
	}
	return kept
}

// isSettled reports whether the plan changes nothing, and waits for no data.
func (p *plan) isSettled() bool {
	return len(p.changes()) == 0 && !slices.ContainsFunc(p.units, func(u ownUnit) bool { return u.isFetching })
}
