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
//  1. the list, and the former pins that the rule for sources keeps;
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

	share      arrival     // what has arrived, less what this plan has given up
	mustShrink bool        // whether the volunteer lends less than it did, and less than it has
	isWaiting  bool        // whether data stays only because too little has arrived
	early      []earlyLoss // those of earlier passes that still count
	stored     uint64      // space that the data takes which has arrived
	reserved   uint64      // space of the former pins that stay beyond the ordinary time
}

func newPlan(inv *inventory, template pinset.Pin, space uint64, now time.Time) *plan {
	template.Created = now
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
		pin.CID = k
		pin.Mode = mode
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
		pin.PlacementKey = pinset.PlacementKey(pin.Item)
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

// judgeLosses applies the rule for all sources to the former pins, and updates the high-water marks in m. The marks
// measure the list, and the anomaly check measures the share.
func (p *plan) judgeLosses(pass follow.Pass, m *memory) {
	since := map[pinset.PlacementKey]time.Time{} // an item is as old as its oldest version
	scan := follow.Scan{Extent: p.extent, Until: pass.Now}
	for _, pin := range p.pins {
		if first, isKnown := since[pin.PlacementKey]; !isKnown || pin.Created.Before(first) {
			since[pin.PlacementKey] = pin.Created
		}
		if pin.Created.After(scan.Until) {
			scan.Until = pin.Created
		}
	}

	var kept []follow.Amount
	for _, u := range p.units {
		if u.pinned {
			kept = append(kept, follow.Amount{Since: since[u.placementKey], Extent: follow.Extent{Files: 1, Bytes: u.bytes}})
		}
	}

	var left []follow.Departure
	formerOf := map[*pinset.Pin]*formerPin{}
	for i := range slices.Backward(p.former) { // the oldest goes first
		f := &p.former[i]
		switch {
		case f.waits:
			f.Pin = pass.Postpone(f.Pin)
		case f.unit >= 0: // a later version of the same item adds nothing to this loss
			f.lost = follow.Amount{Since: f.Created, Extent: follow.Extent{Bytes: f.bytes}}
		case f.Noted().Manifest != "":
			f.lost = follow.Amount{Since: since[f.PlacementKey], Extent: follow.Extent{Bytes: f.bytes}}
		default:
			f.lost = follow.Amount{Since: since[f.PlacementKey], Extent: follow.Extent{Files: 1, Bytes: f.bytes}}
		}
		left = append(left, follow.Departure{Pin: &f.Pin, Amount: f.lost})
		formerOf[&f.Pin] = f
	}

	highWater := &m.HighWaterMarks
	if pass.Accepts {
		pass.Accept(highWater, left)
	} else {
		pass.CheckAnomalies(highWater, kept, slices.Concat(left, p.standIns(m.GaveWay, pass)))
	}
	pass.Rebuild(highWater, kept, left)
	highWater.Observe(scan, pass)
	highWater.NoteReturn(left)

	p.measureShare()
	p.mustShrink = (p.space < m.Space || m.Space == 0) && p.stored > p.space
	if !p.mustShrink {
		m.Space = p.space
	}

	pass.Keep(highWater, left, func(d follow.Departure) bool { return p.mayGiveUp(*formerOf[d.Pin]) })
	p.former = slices.DeleteFunc(p.former, func(f formerPin) bool { return isDropped(f.Pin) })
	for i := range p.former {
		f := &p.former[i]
		f.stays = f.waits || isLocked(f.Pin) || highWater.IsShort() && !f.isAccepted()
		if f.stays || pass.HasEnded(f.Pin) {
			p.reserved += f.cost
		}
	}
}

// standIns returns departures for the pins that have made room, and whose loss still counts.
func (p *plan) standIns(early []earlyLoss, pass follow.Pass) (left []follow.Departure) {
	for _, e := range early {
		if pass.Now.Unix() < e.Ends {
			standIn := &pinset.Pin{Notes: &pinset.Notes{Ends: e.Ends}}
			left = append(left, follow.Departure{Pin: standIn, Amount: follow.Amount{Since: e.Since, Extent: follow.Extent{Files: e.Items, Bytes: e.Bytes}}})
			p.early = append(p.early, e)
		}
	}
	return left
}

// measureShare sets p.share and p.stored. A unit counts as arrived while an earlier version of it is there.
func (p *plan) measureShare() {
	earlier := map[int]uint64{} // by the position of each unit that lacks a successor
	for _, f := range p.former {
		p.stored += f.data.Bytes
		if f.waits && f.unit >= 0 {
			earlier[f.unit] += f.data.Bytes
			continue
		}
		p.share.has.Add(f.data)
		p.share.wants.Add(f.data)
		if f.unit < 0 && !f.hasArrived { // other data may have made room for it
			p.share.wants.Add(follow.Extent{Files: 1, Bytes: f.bytes})
		}
	}

	for i, u := range p.units {
		_, lacksSuccessor := earlier[i]
		if !u.pinned && !lacksSuccessor {
			continue
		}
		p.stored += u.present
		has := follow.Extent{Bytes: u.present + earlier[i]}
		wants := follow.Extent{Files: 1, Bytes: has.Bytes}
		if has.Bytes > 0 {
			has.Files = 1
		}
		if u.isFetching || has.Bytes == 0 {
			wants.Bytes = max(wants.Bytes, less(u.size, uint64(len(u.entries))*pinOverhead))
		}
		p.share.has.Add(has)
		p.share.wants.Add(wants)
	}
}

// mayGiveUp reports whether a former pin may go now, by expiry or for room, and if so, counts that.
func (p *plan) mayGiveUp(f formerPin) bool {
	if f.waits {
		return false
	}
	isEmpty := !f.hasArrived && p.stored > 0 // if nothing seems to be there, the IPFS node may be down
	mayGo := isEmpty || f.isAccepted() || p.share.mayGiveUp(f.data)
	p.isWaiting = p.isWaiting || !mayGo
	return mayGo
}

// gaveWay returns the next value of memory.GaveWay. Call it after keepUnits.
func (p *plan) gaveWay() []earlyLoss {
	all := slices.Clone(p.early)
	for _, f := range p.former {
		if _, stays := p.next[keyOf(f.CID)]; stays || f.isAccepted() || f.lost.Extent == (follow.Extent{}) {
			continue
		}

		i := slices.IndexFunc(all, func(e earlyLoss) bool { return e.Ends == f.Noted().Ends })
		if i < 0 {
			i, all = len(all), append(all, earlyLoss{Ends: f.Noted().Ends, Since: f.lost.Since})
		}
		all[i].Items += f.lost.Files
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
	for i, f := range p.former {
		if !f.stays {
			continue
		}
		if f.cost > p.free && !isLocked(f.Pin) && p.mustShrink {
			p.former[i].stays = false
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
		o.units[i].present = min(u.present, u.size)
		if u.pinned {
			taken += u.size
		}
	}

	expiring := p.makeRoom(taken)
	growth := p.space / 100 // so that not each new version displaces a unit
	o.space = max(min(taken, p.free), less(p.free, expiring+growth))
	o.share = p.share
	o.mustShrink = p.mustShrink
	return o
}

// makeRoom lets former pins give way to the units that the volunteer has, the oldest first. It keeps those
// that may not, and returns the space of all others.
func (p *plan) makeRoom(taken uint64) (expiring uint64) {
	for _, f := range p.former {
		if !f.stays {
			expiring += f.cost
		}
	}

	missing := less(taken+expiring, p.free)
	for i, f := range slices.Backward(p.former) {
		switch {
		case f.stays || missing == 0:
		case p.mustShrink || p.mayGiveUp(f):
			p.former[i].givesWay = true
			missing = less(missing, f.cost)
		default:
			p.former[i].stays = true
			p.keepFormer(f)
			expiring -= f.cost
		}
	}
	return expiring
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
	slices.SortFunc(units, func(a, b *ownUnit) int { return cmp.Compare(order.rank(a.placementKey), order.rank(b.placementKey)) })

	for _, u := range units {
		if u.size <= min(p.tenth, p.free) {
			p.tenth -= u.size
			p.free -= u.size
			u.size = 0
		}
	}
}

// keepUnits keeps the chosen units, and then the expiring pins that still fit.
func (p *plan) keepUnits(c choice) {
	chosen := c.units
	p.isWaiting = p.isWaiting || c.isLocked
	for i := range c.spared.all() {
		p.keepStored(p.units[i])
	}
	for i := range chosen.all() {
		u := p.units[i]
		p.free = less(p.free, u.size)
		for _, e := range u.entries {
			_, exists := p.pins[keyOf(e.CID)]
			if !exists && u.hasBase && e.CID.Type() == cid.DagProtobuf {
				p.updates = append(p.updates, e.CID)
			}
			if newest := u.entries[0]; exists || u.hasBase || e.Number == newest.Number {
				p.keepEntry(e, u.placementKey)
			} else {
				p.bases = append(p.bases, newest.CID)
			}
		}
	}

	// A pin's cost holds only as long as the newer ones of its unit stay.
	isCut := map[pinset.PlacementKey]bool{}
	for _, f := range p.former {
		if f.stays {
			continue
		}
		isDisplaced := f.unit >= 0 && !c.keeps(f.unit)
		isCut[f.PlacementKey] = isCut[f.PlacementKey] || isDisplaced || f.givesWay && f.cost > p.free
		if !isCut[f.PlacementKey] {
			p.keepFormer(f)
		}
	}

	p.keepOutgrown(c)
}

// keepOutgrown keeps what has arrived of the units that were not chosen, while nothing else needs
// the space. Otherwise a new version that is too large would delete the good ones.
func (p *plan) keepOutgrown(c choice) {
	for i, u := range p.units {
		if !c.keeps(i) && u.present <= p.free {
			p.keepStored(u)
		}
	}
}

// keepStored keeps what has arrived of a unit.
func (p *plan) keepStored(u ownUnit) {
	p.free = less(p.free, u.present)
	for _, e := range u.stored {
		p.keepEntry(e, u.placementKey)
	}
}

// dropsUnits reports whether a choice leaves no room for a unit that the volunteer has.
func (p *plan) dropsUnits(c choice) bool {
	free := p.free
	for i := range c.units.all() {
		free = less(free, p.units[i].size)
	}

	for i, u := range p.units {
		if !u.pinned || c.units.has(i) {
			continue
		}
		if len(u.stored) == 0 || u.present > free {
			return true
		}
		free -= u.present
	}
	return false
}

// wholeShare stands for all units in memory.Delayed.
const wholeShare pinset.PlacementKey = 0

// delay describes the new data for which older data waits, or that lacks the space which older data takes.
// It also returns the next value of memory.Delayed. Call it after keepUnits.
func (p *plan) delay(c choice, before map[pinset.PlacementKey]time.Time) (d follow.Delay, delayed map[pinset.PlacementKey]time.Time) {
	lacksSuccessor := map[int]bool{}
	for _, f := range p.former {
		lacksSuccessor[f.unit] = lacksSuccessor[f.unit] || f.waits
	}

	delayed = map[pinset.PlacementKey]time.Time{}
	for i, u := range p.units {
		isChosen := c.units.has(i)
		wouldFit := !isChosen && u.size > p.free && u.size <= p.free+p.reserved
		key := wholeShare
		switch {
		case len(u.entries) == 0:
			continue
		case lacksSuccessor[i]:
			key = u.placementKey
		case p.isWaiting && u.isFetching:
		case wouldFit && !p.isWaiting:
		default:
			continue
		}

		delayed[key] = cmp.Or(before[key], p.now)
		if d.Count == 0 || delayed[key].Before(d.Since) {
			d.Since = delayed[key]
			d.LacksSpace = !isChosen
		}
		d.Add(cleanName(cmp.Or(u.entries[0].Name, u.entries[0].CID.String())))
	}
	return d, delayed
}

// surplus adds up the former pins that stay. Call it after keepUnits.
func (p *plan) surplus(pass follow.Pass, highWater follow.HighWaterMarks) follow.Surplus {
	s := follow.Surplus{Noun: "item", HighWaterMarks: highWater}
	for _, f := range p.former {
		if _, stays := p.next[keyOf(f.CID)]; stays {
			s.Add(f.Pin, f.bytes, f.waits || pass.IsOverdue(f.Pin))
		}
	}
	return s
}

func (p *plan) keepEntry(e exportdag.Entry, placementKey pinset.PlacementKey) {
	key := keyOf(e.CID)
	if other, exists := p.next[key]; exists && other.Mode <= e.Mode {
		return
	}

	// Many versions share a part, so its pin keeps what the first of them has said.
	if e.Manifest != "" {
		old := p.pins[key]
		e.Name = "part of " + cmp.Or(e.Name, e.Item.String())
		if old.Noted().Manifest != "" {
			e.Manifest = old.Noted().Manifest
			e.Number = old.Number
		}
	}

	pin := p.pinOf(e.CID, e.Mode, e.Name, e.Size)
	pin.PlacementKey = placementKey
	pin.Item = pinset.ItemID(placementKey)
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
			changed = append(changed, pin.WithNotes(func(n *pinset.Notes) { n.Locked, n.Ends, n.Compared = "", 0, false }))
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
