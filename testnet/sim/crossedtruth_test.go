//go:build secondtier

package sim_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
)

// This file derives what the views must say from the disks, and from what the test did.

// sample is an item, a version or a row that the test has made.
type sample struct {
	name    string
	blocks  []blocks.Block // those that existed; none if no member ever had one
	minimum int            // of copies

	hasHoles  bool
	omitted   int       // the number of entries that the version of a folder lacks
	until     time.Time // zero unless the item will go
	isDropped bool      // its source no longer has it
	isOlder   bool      // it has a newer version
	isRow     bool      // it belongs to a list
}

// trouble is what the test has done to the members, and not yet undone.
type trouble struct {
	asleep     []*computer
	isLong     bool      // whether they have slept for over a day
	cannotSave *computer // its followed folder is incomplete, or its disk is full
	diskIsFull bool
}

// trueItem is a sample with the state that the disks give it.
type trueItem struct {
	sample
	state string
}

func (it trueItem) allows(state string) bool {
	isSuperseded := it.isOlder && it.state == "partly_found" // the newer version has the entries
	return state == it.state || isSuperseded && state == "safe"
}

// truth is what one member must say.
type truth struct {
	items        map[cid.Cid]trueItem // cid.Undef stands for the row with the wrong address
	wrongAddress string
	lists        int

	verdicts []string // any of these
	isAlone  bool     // the member hears no other one
	canWork  bool

	lacksSource bool // the computer with the followed folder is no member any more

	since                 time.Time // older notifications do not count
	mayNotify, mustNotify bool

	isSpaceShort bool // whether an event has left some member without room
}

// firstDate returns when the first item will go, without the older versions.
func (t truth) firstDate() (first time.Time) {
	for _, it := range t.items {
		goesSooner := !it.until.IsZero() && (first.IsZero() || it.until.Before(first))
		if !it.isOlder && goesSooner {
			first = it.until
		}
	}
	return first
}

// samples returns the items of the data, and those that events have added.
func (x *crossing) samples() map[cid.Cid]sample {
	all := map[cid.Cid]sample{}
	for k, s := range x.further {
		all[k] = *s
	}
	if x.wanted == nil {
		return all
	}

	for i, k := range x.data.Items {
		all[k] = sample{
			name: fmt.Sprint("item ", i+1), blocks: x.blocksOf(k), minimum: crossedCopies, until: x.until,
			hasHoles: x.lacks && k == x.data.Root,
			isOlder:  x.data.Way.Name == "followed" && k == x.data.Root,
			isRow:    x.data.Way.Name == "list",
		}
	}
	return all
}

func (x *crossing) truthFor(c *computer) truth {
	t := truth{
		items: map[cid.Cid]trueItem{}, wrongAddress: x.wrongAddress, since: x.calmSince,
		isAlone: len(x.living) == 1, canWork: c != x.cannotSave || !x.diskIsFull,
	}

	online := placementOn(x.living)
	all := placementOn(slices.Concat(x.living, x.asleep))
	states := tally{}
	isDropped := false
	for k, s := range x.samples() {
		state := x.stateOf(s, online, all)
		t.items[k] = trueItem{s, state}
		if s.isRow {
			t.lists = 1
		}
		if !s.isOlder || state != "partly_found" {
			states[state]++
		}
		isDropped = isDropped || s.isDropped
	}

	mustAct := c == x.cannotSave
	isPending := x.cannotSave != nil && c == x.steward() // its owner has a day to mend it
	isInDanger := states["lost"] > 0 || states["no_copy_online"] > 0 && x.isLong
	isAuthorGone := x.data.Way.Name == "followed" && x.wanted != nil && !slices.Contains(slices.Concat(x.living, x.asleep), x.author)
	mayBeHoliday := time.Since(x.authorDied) < 14*24*time.Hour
	t.lacksSource = isAuthorGone && !mayBeHoliday
	hasNote := isDropped || x.cannotSave != nil || len(x.asleep) > 0 || isAuthorGone
	t.verdicts = verdictsFor(states, isInDanger, mustAct || t.lacksSource, isPending, hasNote)
	t.isSpaceShort = x.isSpaceShort
	t.mustNotify = mustAct || isInDanger
	hasLesserTrouble := states["short_of_copies"] > 0 || x.isAlarming || t.lacksSource
	t.mayNotify = t.mustNotify || hasLesserTrouble
	return t
}

// stateOf returns the state of a sample once the members have done what they can.
func (x *crossing) stateOf(s sample, online, all placement) string {
	isShort := all.copies(s.blocks) < s.minimum
	switch {
	case len(s.blocks) == 0:
		return "not_found"
	case all.copies(s.blocks) == 0:
		return "lost"
	case online.copies(s.blocks) == 0:
		return "no_copy_online"
	case isShort && len(x.asleep) > 0:
		return "waiting"
	case isShort && x.diskIsFull:
		return "short_of_copies"
	case isShort:
		return "not on enough disks" // no view has this state, because the members can make the copies
	case s.hasHoles || s.omitted > 0:
		return "partly_found"
	case online.members == 1:
		return "unknown"
	}
	return "safe"
}

func verdictsFor(states tally, isInDanger, mustAct, isPending, hasNote bool) []string {
	switch {
	case isInDanger:
		return []string{"danger"}
	case states["short_of_copies"] > 0 || mustAct:
		return []string{"attention"}
	case cmp.Or(states["waiting"], states["unknown"], states["no_copy_online"]) > 0 || isPending:
		return []string{"busy"}
	case cmp.Or(states["partly_found"], states["not_found"]) > 0 || hasNote:
		return []string{"noted"}
	}
	return []string{"ok", "noted"} // the members can look like one household
}
