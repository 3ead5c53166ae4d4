package volunteer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

const (
	blockSize = 1_000_000
	week      = 7 * 24 * time.Hour
)

// helper is a volunteer without a peer. Its pins arrive between two passes.
type helper struct {
	remnant.Node
	t      *testing.T
	now    time.Time
	space  uint64
	memory memory
	pins   map[string]pinset.Pin
	links  map[cid.Cid][]pinset.Link
	late   map[cid.Cid]bool // pins that do not arrive

	percent  uint64                         // the policy mass_removal
	isNeeded func(pinset.PlacementKey) bool // whether no other volunteer has a unit

	delay   follow.Delay // after the last pass
	surplus follow.Surplus
}

// newHelper returns a volunteer with room for some units of ten blocks.
func newHelper(t *testing.T, units uint64) *helper {
	return &helper{
		t: t, now: time.Unix(1e9, 0), space: (units*10 + 7) * blockSize,
		pins: map[string]pinset.Pin{}, links: map[cid.Cid][]pinset.Link{}, late: map[cid.Cid]bool{},
		percent: 20, isNeeded: func(pinset.PlacementKey) bool { return true },
	}
}

func (h *helper) LocalLinks(_ context.Context, k cid.Cid) ([]pinset.Link, uint64, error) {
	if links := h.links[k]; links != nil {
		return links, 0, nil
	}
	return nil, blockSize, nil
}

func (h *helper) local(_ context.Context, k cid.Cid) (pinset.Local, error) {
	if h.late[k] {
		return pinset.Local{Status: pinset.StatusWaiting}, nil
	}
	return pinset.Local{Status: pinset.StatusPinned}, nil
}

// list returns a list with the items from..to-1. Each has ten blocks, and in version n, n of them have changed.
func (h *helper) list(from, to int, versions ...int) *exportdag.List {
	l := &exportdag.List{}
	for i := from; i < to; i++ {
		var entries []exportdag.Entry
		for _, n := range versions {
			root := cid.NewCidV1(cid.DagProtobuf, memberstest.CID(100*i+n).Hash())
			h.links[root] = nil
			for b := range 10 {
				block := 100*i + 20 + b
				if b < n {
					block += 10
				}
				h.links[root] = append(h.links[root], pinset.Link{CID: memberstest.CID(block), Size: blockSize})
			}
			entries = append(entries, exportdag.Entry{CID: root, Size: 10 * blockSize, Item: pinset.ItemID(i + 1), Number: uint64(n), Name: fmt.Sprint("maps/", i)})
		}
		l.Units = append(l.Units, exportdag.Unit{PlacementKey: pinset.PlacementKey(i + 1), Size: 10 * blockSize})
		l.Entries = append(l.Entries, entries)
	}
	return l
}

type pinCount struct{ listed, ending, locked int }

// pass makes a pass, and checks the pins an hour later.
func (h *helper) pass(list *exportdag.List, force bool, want pinCount) {
	h.t.Helper()
	h.scan(list, force)
	if got := h.count(); got != want {
		h.t.Fatalf("pins: %+v, want %+v", got, want)
	}
}

// scan makes a pass in which the publisher calls all other units gaps. Then an hour passes.
func (h *helper) scan(list *exportdag.List, force bool) {
	h.t.Helper()
	pass := follow.Pass{Now: h.now, Corrected: h.now, Hold: week, Percent: h.percent, Renews: h.memory.Source.Renews, Accepts: force}
	inv, err := takeInventory(h.t.Context(), list, h.pins, &h.memory, &meter{node: h, local: h.local, added: map[[2]cid.Cid]uint64{}}, pass)
	if err != nil {
		h.t.Fatal(err)
	}

	p := newPlan(inv, pinset.Pin{}, h.space, h.now)
	p.judgeLosses(pass, &h.memory)
	o := p.offer("volunteer")
	answer := needs{first: newBitset(len(o.units)), gaps: newBitset(len(o.units))}
	for i, c := range o.units {
		if c.pinned && h.isNeeded(c.placementKey) {
			answer.first.add(i)
		}
		if h.isNeeded(c.placementKey) {
			answer.gaps.add(i)
		}
	}
	chosen := choose(o, answer)
	p.keepUnits(chosen)
	h.delay, h.memory.Delayed = p.delay(chosen, h.memory.Delayed)
	h.surplus = p.surplus(pass, h.memory.HighWaterMarks)

	h.memory.Refusals.Kept, h.memory.GaveWay = p.kept(), p.gaveWay()
	for _, pin := range p.changes() {
		h.pins[keyOf(pin.CID)] = pin
	}
	h.now = h.now.Add(time.Hour)
	maps.DeleteFunc(h.pins, func(_ string, p pinset.Pin) bool { return p.Expired(h.now) })
}

// says returns the findings about what stays beyond the list, as "severity code".
func (h *helper) says() string {
	var all []string
	for _, f := range h.surplus.Findings(follow.Acceptance{}, h.delay, h.now) {
		all = append(all, fmt.Sprint(f.Severity, " ", f.Code))
	}
	return strings.Join(all, ", ")
}

func (h *helper) count() (c pinCount) {
	for _, p := range h.pins {
		switch {
		case isLocked(p):
			c.locked++
		case p.Noted().Ends != 0:
			c.ending++
		default:
			c.listed++
		}
	}
	return c
}

func TestFullVolunteerKeepsWhatTheArchiveLoses(t *testing.T) {
	for name, tc := range map[string]struct {
		first  int
		force  bool
		unread bool
		want   pinCount
	}{
		"nothing":                    {want: pinCount{listed: 30}},
		"a few items":                {first: 5, want: pinCount{listed: 25, ending: 5}},
		"everything":                 {first: 30, want: pinCount{locked: 30}},
		"everything, with force":     {first: 30, force: true, want: pinCount{ending: 30}},
		"manifests that nobody sent": {first: 30, unread: true, want: pinCount{ending: 30}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHelper(t, 30)
			before := h.list(0, 30, 0)
			h.pass(before, false, pinCount{listed: 30})

			after := h.list(tc.first, 60, 0)
			if tc.unread {
				after.Unread = slices.Concat(before.Entries...)
			}
			h.pass(after, tc.force, tc.want)
			h.pass(after, false, tc.want)
			h.pass(before, false, pinCount{listed: 30})
		})
	}
}

// An archive that removes ten items an hour never loses much at once, but its volunteer would end with 1 of 60.
func TestSmallLossesOfAnArchiveAddUp(t *testing.T) {
	h := newHelper(t, 60)
	h.pass(h.list(0, 60, 0), false, pinCount{listed: 60})
	h.pass(h.list(10, 60, 0), false, pinCount{listed: 50, ending: 10})
	for _, lost := range []int{20, 30, 40, 50, 59} {
		h.pass(h.list(lost, 60, 0), false, pinCount{listed: 60 - lost, locked: lost})
	}

	h.now = h.now.AddDate(0, 1, 0)
	h.pass(h.list(59, 60, 0), false, pinCount{listed: 1, locked: 59})
	h.pass(h.list(59, 60, 0), true, pinCount{listed: 1, ending: 59})
	h.now = h.now.AddDate(0, 0, 7)
	h.pass(h.list(59, 60, 0), false, pinCount{listed: 1})
}

// A full volunteer gives the space of removed items to growing ones, which can hide its losses.
func TestLossesAddUpAlsoIfTheyHaveMadeRoom(t *testing.T) {
	h := newHelper(t, 61)
	h.pass(h.list(0, 60, 0), false, pinCount{listed: 60})
	h.space -= 10 * 10 * blockSize
	h.pass(h.list(10, 60, 0), false, pinCount{listed: 50, ending: 1})
	h.pass(h.list(18, 60, 0), false, pinCount{listed: 42, locked: 9})
}

// An archive of two items removes the one with all its data. A count of items alone would let that expire.
func TestFewItemsLoseNearlyAllBytes(t *testing.T) {
	for name, tc := range map[string]struct {
		to   int
		want pinCount
	}{
		"the large item is removed":  {2, pinCount{listed: 1, locked: 1}},
		"the large item is replaced": {3, pinCount{listed: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHelper(t, 10)
			list := func(from, to int) *exportdag.List { // item 1 is tiny
				l := h.list(from, to, 0)
				l.Units[1-from].Size = 60
				l.Entries[1-from][0].Size = 60
				return l
			}
			h.pass(list(0, 2), false, pinCount{listed: 2})
			h.scan(list(1, tc.to), false)
			h.now = h.now.Add(week)
			h.pass(list(1, tc.to), false, tc.want)
		})
	}
}

// Each night, a new version replaces a tenth of every item.
func TestChangingArchiveRaisesNoAlarm(t *testing.T) {
	h := newHelper(t, 200)
	h.pass(h.list(0, 30, 0), false, pinCount{listed: 30})
	for night := 1; night <= 10; night++ {
		h.now = h.now.Add(22 * time.Hour)
		h.pass(h.list(0, 30, night), false, pinCount{listed: 30, ending: 30 * min(night, 7)})
		h.pass(h.list(0, 30, night), false, pinCount{listed: 30, ending: 30 * min(night, 7)})
	}
}

func TestReplacedVersionsAreNoLossAndDisplaceNoUnit(t *testing.T) {
	h := newHelper(t, 30)
	h.pass(h.list(0, 30, 0), false, pinCount{listed: 30})
	h.pass(h.list(0, 60, 1), false, pinCount{listed: 30, ending: 30})
	h.pass(h.list(0, 60, 1), false, pinCount{listed: 30, ending: 6})
}

func TestOverwrittenItemsAreLockedAlsoIfTheyArriveOneByOne(t *testing.T) {
	h := newHelper(t, 100)
	h.pass(h.list(0, 30, 0), false, pinCount{listed: 30})
	overwritten := h.list(0, 30, 10)
	for _, entries := range overwritten.Entries {
		h.late[entries[0].CID] = true
	}
	h.pass(overwritten, false, pinCount{listed: 30, ending: 30})

	for i, entries := range overwritten.Entries {
		delete(h.late, entries[0].CID)
		want := pinCount{listed: 30, ending: 30}
		if i >= 7 {
			want.ending, want.locked = 29-i, i+1
		}
		h.pass(overwritten, false, want)
	}
}

func TestLargestVersionCountsUntilTheUnitIsMeasured(t *testing.T) {
	h := newHelper(t, 6)
	list := h.list(0, 6, 0, 3)
	h.pass(list, false, pinCount{listed: 6}) // the newest versions come first
	h.pass(list, false, pinCount{listed: 12})
	h.pass(list, false, pinCount{listed: 10})

	h.space += 10 * blockSize // enough for one version of the sixth unit, but not for both
	h.pass(list, false, pinCount{listed: 10})
}

func TestRemovingOnePartRefusesItsItem(t *testing.T) {
	h := newHelper(t, 30)
	withSplitItem := func(versions ...int) *exportdag.List {
		list := h.list(0, 5, versions...)
		for _, entries := range list.Entries[:3] {
			for i := range entries {
				entries[i].Item = 1
			}
		}
		return list
	}
	h.pass(withSplitItem(0), false, pinCount{listed: 5})

	key := keyOf(withSplitItem(0).Entries[1][0].CID)
	removed := h.pins[key]
	delete(h.pins, key)
	h.pass(withSplitItem(0), false, pinCount{listed: 2})
	h.pass(withSplitItem(0, 1), false, pinCount{listed: 4})

	h.pins[key] = removed // the person restores it
	h.pass(withSplitItem(0, 1), false, pinCount{listed: 8})
	h.pass(withSplitItem(0, 1), false, pinCount{listed: 10})
}

func TestOnlySelectsNamesAndCollections(t *testing.T) {
	h := newHelper(t, 30)
	list := h.list(0, 30, 0)
	list.Entries[5][0].Collection = "list:art"
	h.pass(list, false, pinCount{listed: 30})

	h.memory.Only = []string{"maps/2*", "list:art"}
	h.memory.IsReselected = true
	h.pass(list, false, pinCount{listed: 12})

	list.Entries[5][0].Collection = "list:renamed" // the user has not asked for that
	h.pass(list, false, pinCount{listed: 11, ending: 1})

	h.memory.Only = []string{"mpas/*"}
	if _, err := takeInventory(t.Context(), list, h.pins, &h.memory, nil, follow.Pass{Now: h.now}); err == nil {
		t.Error("a typing error would drop all items")
	}
}

func TestManifestsAndThenIndexPartsGetATenth(t *testing.T) {
	h := newHelper(t, 30)
	h.pass(h.list(0, 30, 0), false, pinCount{listed: 30})

	list := h.list(0, 60, 0)
	for _, entries := range list.Entries[30:] {
		entries[0].IsIndex = true
		entries[0].Name = "index"
	}
	list.Entries[45][0].IsManifest = true
	list.Entries[45][0].Name = "manifest"
	h.pass(list, false, pinCount{listed: 30})

	names := map[string]int{}
	for _, p := range h.pins {
		names[p.Name]++
	}
	if names["manifest"] != 1 || names["index"] != 2 {
		t.Errorf("pins: %v, want the manifest and two index parts", names)
	}
}

func TestVersionsThatAreTooLargeDeleteNothing(t *testing.T) {
	h := newHelper(t, 30)
	h.pass(h.list(0, 30, 0), false, pinCount{listed: 30})

	grown := h.list(0, 30, 0, 1)
	for i := range grown.Units {
		grown.Units[i].Size = 2 * h.space
		grown.Entries[i][1].Size = 2 * h.space
	}
	h.pass(grown, false, pinCount{listed: 30})
	h.pass(grown, false, pinCount{listed: 30})
}

func TestLostPinsAreNoRefusals(t *testing.T) {
	h := newHelper(t, 5)
	list := h.list(0, 5, 0)
	h.pass(list, false, pinCount{listed: 5})

	clear(h.pins)
	err := h.memory.Refusals.forgetVanished(h.pins, func(yield func(history.Removed, error) bool) {
		byHand := pinset.Pin{CID: list.Entries[0][0].CID}
		expired := pinset.Pin{CID: list.Entries[1][0].CID, ExpireAt: h.now}
		_ = yield(history.Removed{Pin: byHand}, nil) && yield(history.Removed{Pin: expired}, nil)
	})
	if err != nil {
		t.Fatal(err)
	}
	h.pass(list, false, pinCount{listed: 4})
}
