package plan

import (
	"cmp"
	"context"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Versions share most of their blocks, but only their holders know how many. So an item counts with
// its largest version, and the sums are a minimum. It is as safe as its worst version.

// counter adds the items of a pinset to a Comparison.
type counter struct {
	*Comparison
	splitPins map[string]*splitPin // by the owner of the parts
	extra     map[extraKey][]pinset.Pin
	below     []ShortPin
	lists     map[string]*itemSum // by the owner of the rows
}

// itemSum is what a change does to an item, or to all rows of a list.
type itemSum struct {
	move
	isUnsized bool
}

// extraKey is the same for the pins that a rule has made for the versions of an item.
type extraKey struct {
	rule  string
	place pinset.PlacementKey
}

// addAll adds all items to a comparison. It returns the first ones that lack copies after the change.
func (pl *Planner) addAll(ctx context.Context, c *Comparison) ([]ShortPin, error) {
	n := counter{Comparison: c, splitPins: map[string]*splitPin{}, extra: map[extraKey][]pinset.Pin{}, lists: map[string]*itemSum{}}
	hasDerived := false
	pins := func(yield func(pinset.Pin, error) bool) {
		for p, err := range pl.state.SizedPins(ctx, "") {
			if err == nil && p.IsDerived() && !hasDerived {
				n.addDerived(p)
			}
			if !yield(p, err) {
				return
			}
		}
		hasDerived = true // Items reads all pins once before it yields an item
	}

	people := pinset.Counter{}
	for item, err := range pinset.Items(pins) {
		if err != nil {
			return nil, err
		}
		if people.IsNew(item) {
			c.Totals.Pins++
		}

		pins := append(item.Versions, item.Unfinished...)
		if len(pins) == 1 && pins[0].IsAlias() { // its target counts
			continue
		}
		c.Totals.Older += uint64(len(pins) - 1) // only one of them counts
		n.addItem(pins)
	}

	for _, versions := range n.extra {
		n.addItem(versions)
	}
	for _, list := range n.lists {
		n.count(*list)
	}
	return n.below, nil
}

func (n *counter) addDerived(p pinset.Pin) {
	if p.IsPart() {
		n.splitOf(p.Owner).addPart(p, n.move(p))
		return
	}
	if p.IsRemnant() || p.Type().Purpose == pinset.PurposeFolder { // it takes space, but is no item
		n.move(p)
		return
	}
	key := extraKey{p.Owner, allocation.PlacementKeyOf(p)}
	n.extra[key] = append(n.extra[key], p)
}

func (n *counter) splitOf(owner string) *splitPin {
	if n.splitPins[owner] == nil {
		n.splitPins[owner] = &splitPin{}
	}
	return n.splitPins[owner]
}

// addItem counts some versions as one item.
func (n *counter) addItem(versions []pinset.Pin) {
	slices.SortStableFunc(versions, func(a, b pinset.Pin) int { return cmp.Compare(b.Size, a.Size) })

	var worst move
	var short pinset.Pin
	hasCopies := false // whether a whole version counts for the members' disks
	for _, p := range versions {
		var m move
		switch {
		case p.Split:
			m = n.judgeSplit(*n.splitOf(p.OwnerOfParts()), p)
		case hasCopies:
			m, _ = n.judge(p)
		default:
			m = n.move(p)
			hasCopies = true
		}

		m.isLost = n.lost[p.CID]
		if m.is.Short > worst.is.Short {
			short = p
		}
		worst = worst.worst(m)
	}

	size := allocation.ItemOf(versions[0], 0).Size
	n.Totals.Bytes += size
	if versions[0].Type().Purpose == pinset.PurposeList {
		owner := versions[0].Owner
		list := cmp.Or(n.lists[owner], &itemSum{move: worst})
		n.lists[owner] = &itemSum{list.worst(worst), list.isUnsized || size == 0}
	} else {
		n.count(itemSum{worst, size == 0})
	}

	if worst.is.Short > 0 && len(n.below) < maxBelow {
		n.below = append(n.below, ShortPin{CID: short.CID.String(), Name: short.Title(), Short: worst.is.Short, Reason: worst.is.Reason})
	}
}
