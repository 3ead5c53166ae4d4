package volunteer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// pinOverhead is what a pin can take on the disk in addition to its size: the rest of its last
	// file system block, and a new directory of the block store. The disk quota counts both.
	pinOverhead = 8 << 10

	// minShared is the size from which the disk quota counts the common blocks of versions only once.
	minShared = 256 << 10

	// roomTime is the time that a new pin gets to find room, and to arrive before the other versions.
	roomTime = time.Hour
)

// inventory compares a volunteer's pins with a list.
type inventory struct {
	list   *exportdag.List
	pins   map[string]pinset.Pin // by keyOf
	total  int                   // number of CIDs in the list
	extent follow.Extent         // of the units that the settings select, as the list declares it
	units  []ownUnit             // one for each of list.Units
	former []formerPin
}

// ownUnit is a unit with the entries that this volunteer would keep of it.
type ownUnit struct {
	candidate
	entries    []exportdag.Entry
	bytes      uint64            // the data that the volunteer's pins of these entries stand for
	stored     []exportdag.Entry // the entries that have arrived
	isFetching bool
	hasBase    bool // whether a version has arrived, or has had its time
}

// formerPin is a pin that the list no longer has. Its note Ends says until when it can stay.
type formerPin struct {
	pinset.Pin
	usage
	item  pinset.ItemID
	unit  int  // position of its unit, or -1 if that has gone, too
	waits bool // whether it is too early to tell what the list has lost of it

	hasArrived bool
	data       follow.Extent // what the share has less without it
	stays      bool          // whether the rule for sources keeps it although its space is needed; judgeLosses sets it
	givesWay   bool          // whether the pin goes if it does not fit; makeRoom sets it
	lost       follow.Amount // what the anomaly check counts for it; likewise
}

// isAccepted reports whether a person has accepted the loss of the pin.
func (f formerPin) isAccepted() bool { return f.Noted().Compared }

// usage is what a pin adds to the newer ones of its unit.
type usage struct {
	bytes uint64
	cost  uint64 // in the disk quota
}

func isLocked(p pinset.Pin) bool { return p.Noted().Locked != "" }

// isDropped reports whether a pin is about to make room.
func isDropped(p pinset.Pin) bool { return !p.ExpireAt.IsZero() && p.Noted().Ends == 0 }

// takeInventory measures what the volunteer has of each unit. It updates the refusals and sizes in m.
// The error is KindNotFound if the list has nothing for this volunteer.
func takeInventory(ctx context.Context, list *exportdag.List, pins map[string]pinset.Pin, m *memory, sizes *meter, pass follow.Pass) (*inventory, error) {
	now := pass.Now
	inv := &inventory{list: list, pins: pins, units: make([]ownUnit, len(list.Units))}
	refused := m.Refusals.update(pins)
	listed, err := inv.selectEntries(m, refused, now)
	if err != nil {
		return nil, err
	}

	unread := map[pinset.ItemID]bool{}
	for _, e := range list.Unread {
		unread[e.Item] = true
	}
	former := map[pinset.PlacementKey][]formerPin{}
	for key, p := range pins {
		item := m.Refusals.Kept[key].Item

		// If the user has not changed the selection, the archive has moved the item out of it.
		isSelected, isListed := listed[key]
		if isSelected || isListed && m.IsReselected || p.Noted().List {
			continue
		}
		if !isDropped(p) && !refused[item] {
			former[p.PlacementKey] = append(former[p.PlacementKey], formerPin{Pin: pass.WithEnd(p), item: item, unit: -1, waits: unread[item]})
		}
	}

	extra := map[pinset.PlacementKey]uint64{}
	for i, row := range list.Units {
		u := &inv.units[i]
		u.placementKey = row.PlacementKey
		versions := &chain{meter: sizes}
		if err := u.measure(ctx, pins, versions, row.Size+m.Extra[row.PlacementKey], now); err != nil {
			return nil, err
		}
		if bytes := less(u.size, row.Size); bytes > 0 {
			extra[row.PlacementKey] = bytes
		}
		u.size += uint64(len(u.entries)) * pinOverhead

		hasSuccessor := versions.last.CID.Defined()
		for j := range former[row.PlacementKey] {
			former[row.PlacementKey][j].unit = i
		}
		if err := inv.addFormer(ctx, former[row.PlacementKey], versions, pass); err != nil {
			return nil, err
		}
		delete(former, row.PlacementKey)

		if !hasSuccessor && versions.last.CID.Defined() { // an earlier version stands for the unit
			u.pinned = true
			u.arrived = true
			u.bytes = cmp.Or(u.bytes, row.Size)
		}
		u.hasBase = u.hasBase || versions.last.CID.Defined()
		u.allowed = len(u.entries) > 0 || u.pinned
	}
	if m.IsReselected {
		m.HighWaterMarks.Reset()
	}
	m.Extra = extra
	m.IsReselected = false

	for _, gone := range former {
		if err := inv.addFormer(ctx, gone, &chain{meter: sizes}, pass); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(inv.former, newestFirst)
	return inv, nil
}

// selectEntries gives each unit its entries, the newest first. It returns the keys of all CIDs in the list,
// each with whether the settings select it.
func (inv *inventory) selectEntries(m *memory, refused map[pinset.ItemID]bool, now time.Time) (map[string]bool, error) {
	listed := map[string]bool{}
	for i, entries := range inv.list.Entries {
		best := map[string]exportdag.Entry{}
		selectsAny := false
		for _, e := range entries {
			if !e.ExpireAt.IsZero() && !now.Before(e.ExpireAt) {
				continue
			}
			key := keyOf(e.CID)
			isSelected := m.selects(e)
			listed[key] = listed[key] || isSelected
			if !isSelected {
				continue
			}
			selectsAny = true

			e.Size = cmp.Or(e.Size, inv.pins[key].Size) // a rebuilt archive needs this copy most
			if e.Size == 0 || refused[e.Item] || m.Refusals.Removed[key] != 0 {
				continue
			}
			if other, exists := best[key]; !exists || e.Mode < other.Mode {
				best[key] = e
			}
		}

		if selectsAny {
			inv.extent.Add(follow.Extent{Files: 1, Bytes: inv.list.Units[i].Size})
		}
		inv.units[i].entries = slices.SortedFunc(maps.Values(best), func(a, b exportdag.Entry) int {
			return cmp.Or(cmp.Compare(b.Number, a.Number), pinset.CompareCIDs(a.CID, b.CID))
		})
	}

	inv.total = len(listed)
	if inv.total == 0 {
		return nil, pinset.NotFound("the published list has no items that can be read")
	}
	if inv.extent.Files == 0 {
		return nil, errUnmatched(m.Only)
	}
	return listed, nil
}

// measure finds out what has arrived, and sets u.size without the overhead. Until all has arrived,
// that is at least the expected size.
func (u *ownUnit) measure(ctx context.Context, pins map[string]pinset.Pin, versions *chain, expected uint64, now time.Time) error {
	var apart uint64 // the size if the entries share nothing
	var small uint64
	complete := true
	for _, e := range u.entries {
		apart += e.Size
		if e.Size < minShared {
			small += e.Size
		}
		p, exists := pins[keyOf(e.CID)]
		if !exists || isDropped(p) {
			complete = false
			continue
		}
		u.pinned = true

		status, used, err := versions.add(ctx, p)
		if err != nil {
			return err
		}
		if status == pinset.StatusPinned {
			u.stored = append(u.stored, e)
			u.present += used.cost + pinOverhead
		}
		if status == pinset.StatusRefused && now.Sub(p.Created) > roomTime {
			used.cost = e.Size
		}
		u.hasBase = u.hasBase || now.Sub(p.Created) > roomTime
		u.size += used.cost
		u.bytes += used.bytes
		u.isFetching = u.isFetching || status != pinset.StatusPinned
	}

	// Versions that are new in this pass do not count, or a unit that changes often would never arrive.
	u.arrived = u.pinned && !u.isFetching
	if !complete || u.isFetching {
		u.size = max(u.size, small, min(expected, apart))
	}
	if u.pinned && u.bytes == 0 {
		u.bytes = u.size
	}
	return nil
}

// addFormer measures the former pins of one unit.
func (inv *inventory) addFormer(ctx context.Context, pins []formerPin, versions *chain, pass follow.Pass) error {
	hasListed := versions.last.CID.Defined() // whether a version from the list has arrived
	var newestEnd int64                      // of the former pins that have arrived
	slices.SortFunc(pins, newestFirst)
	for i, f := range pins {
		// Only its successor shows what a replaced pin has lost. Pins that have left together succeed nobody.
		if f.unit >= 0 {
			hasSuccessor := hasListed || f.Noted().Ends < newestEnd
			f.waits = !hasSuccessor && (f.waits || !pass.Accepts && !f.isAccepted())
		}

		status, used, err := versions.add(ctx, f.Pin)
		if err != nil {
			return err
		}
		f.hasArrived = status == pinset.StatusPinned
		if f.hasArrived {
			newestEnd = max(newestEnd, f.Noted().Ends)
		}
		f.data = follow.Extent{Bytes: used.bytes}
		if f.hasArrived && f.unit < 0 {
			f.data.Files = 1
		}
		if !f.hasArrived && f.unit < 0 && i == 0 { // it can still arrive from other volunteers
			used = usage{f.Size, f.Size}
		}

		f.usage = usage{used.bytes, used.cost + pinOverhead}
		inv.former = append(inv.former, f)
	}
	return nil
}

func newestFirst(a, b formerPin) int {
	return cmp.Or(cmp.Compare(b.Noted().Ends, a.Noted().Ends), pinset.CompareVersions(b.Pin, a.Pin))
}

// chain measures each version of a unit against the one before it. The sum is never too low.
type chain struct {
	*meter
	last pinset.Pin // the last one that has arrived
}

// add returns the status of a pin, and if it has arrived, what it adds.
func (c *chain) add(ctx context.Context, p pinset.Pin) (pinset.Status, usage, error) {
	defer stall.Progress(ctx)
	local, err := c.local(ctx, p.CID)
	if err != nil || local.Status != pinset.StatusPinned {
		return local.Status, usage{}, err
	}

	p.Size = cmp.Or(local.Size, p.Size)
	base := c.last
	c.last = p
	used := usage{p.Size, p.Size}
	if !base.CID.Defined() || max(p.Mode, base.Mode) == pinset.Direct {
		return local.Status, used, nil
	}

	used.bytes, err = c.addedTo(ctx, base.CID, p)
	if min(p.Size, base.Size) >= minShared {
		used.cost = used.bytes
	}
	return local.Status, used, err
}

// meter measures the data on this peer during one pass.
type meter struct {
	node  remnant.Node
	local func(ctx context.Context, k cid.Cid) (pinset.Local, error)

	earlier, added map[[2]cid.Cid]uint64 // results of addedTo in the last pass, and in this one
}

// addedTo returns the bytes that a pin has, and base lacks.
func (m *meter) addedTo(ctx context.Context, base cid.Cid, p pinset.Pin) (uint64, error) {
	pair := [2]cid.Cid{base, p.CID}
	if bytes, isKnown := m.earlier[pair]; isKnown {
		m.added[pair] = bytes
		return bytes, nil
	}

	bytes, err := dagwalk.Added(ctx, p.CID, base, m.node.LocalLinks)
	if err == nil && bytes > p.Size/2 { // perhaps only their shapes differ, as with a remnant
		var shared uint64
		shared, err = remnant.Shared(ctx, m.node, base, p.CID)
		bytes = less(p.Size, shared)
	}
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound { // one copy is damaged
		return p.Size, nil
	}
	if err != nil {
		return 0, fmt.Errorf("measure %s: %w", p.CID, err)
	}

	m.added[pair] = bytes
	return bytes, nil
}
