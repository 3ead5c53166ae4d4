//go:build secondtier

package sim_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// The crossed test takes each kind of data (package kindtest) through each event (crossedevents_test.go),
// and judges all these cells with one oracle. It checks the disks (crossedoracle_test.go), derives from
// them what the members must say (crossedtruth_test.go), and asks every view (crossedviews_test.go).

var allCells = flag.Bool("crossed.all", false, "run all cells of TestEveryKindSurvivesEveryEvent; -run can select among them")

// cell is a kind of data with what happens to it. Only a search has more than one event.
type cell struct {
	kind   kindtest.Kind
	events []*event
}

func (c cell) String() string {
	name := c.kind.String()
	for _, e := range c.events {
		name += "," + e.name
	}
	return name
}

func (c cell) hasEvent(when moment) bool {
	return slices.ContainsFunc(c.events, func(e *event) bool { return e.when == when })
}

// cells returns each kind with each event that can happen to it.
func cells() (all []cell) {
	for _, k := range kindtest.All() {
		for i := range events {
			if e := &events[i]; e.suits(k) {
				all = append(all, cell{k, []*event{e}})
			}
		}
	}
	return all
}

// typeCells together have every type of pin.
var typeCells = []string{
	"added-split-complete,gc",
	"path-whole-holes,drains",
	"list-whole-complete,restore",
	"CAR-whole-complete,restart",
	"followed-coded-complete,evicted",
}

// tellingCells have found faults that other cells had missed. The second tier runs them.
var tellingCells = []string{
	"path-whole-complete,source-goes",
	"list-split-holes,turns-up",
}

func cellsNamed(names []string) []cell {
	return slices.DeleteFunc(cells(), func(c cell) bool { return !slices.Contains(names, c.String()) })
}

// values returns the way, the form, the completeness and the event of a cell.
func (c cell) values() []string { return append(c.kind.Values(), c.events[0].name) }

// covering returns the given cells, and then adds few others until each value occurs.
func covering(chosen []cell) []cell {
	covered := map[string]bool{}
	gain := func(c cell) int {
		return len(slices.DeleteFunc(c.values(), func(v string) bool { return covered[v] }))
	}
	cover := func(c cell) {
		for _, v := range c.values() {
			covered[v] = true
		}
	}
	for _, c := range chosen {
		cover(c)
	}

	// Without the shuffle, the first form would win nearly all ties.
	all := cells()
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for {
		best := slices.MaxFunc(all, func(a, b cell) int { return gain(a) - gain(b) })
		if gain(best) == 0 {
			return chosen
		}
		cover(best)
		chosen = append(chosen, best)
	}
}

// searched returns the cell for a seed. Even seeds go through all cells, and odd ones add further events.
func searched(seed uint64) cell {
	all := cells()
	if seed%2 == 0 {
		return all[seed/2%uint64(len(all))]
	}

	r := rand.New(rand.NewPCG(seed, 0))
	c := pick(r, all)
	for len(c.events) < 4 {
		e := &events[r.IntN(len(events))]
		if e.when == settled && e.suits(c.kind) && !slices.Contains(c.events, e) {
			c.events = append(c.events, e)
		}
	}
	return c
}

// Features fail in pairs. For example, a collection just after the pin of a path can take a folder on it that only
// the author has read. And a new cluster that imports a split pin gets no data if it asks only its own members for
// the manifest.
func TestEveryKindSurvivesEveryEvent(t *testing.T) {
	chosen := cellsNamed(typeCells)
	switch {
	case *allCells || tiertest.All(t) && !tiertest.Searching():
		chosen = cells()
	case tiertest.Searching():
		chosen = nil
		for seed := range tiertest.Seeds[uint64](0, 0) {
			chosen = append(chosen, searched(seed))
		}
	}

	var types seenTypes
	t.Cleanup(func() {
		if types.cells == len(chosen) && !tiertest.Searching() && !t.Failed() {
			types.expectAll(t)
		}
	})

	for _, c := range chosen {
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { types.add(c.run(t)) })
		})
	}
}

// This test adds few cells to typeCells, so that each event and each value of a kind occurs.
func TestEveryEventHappensOnce(t *testing.T) {
	first := cellsNamed(typeCells)
	for _, c := range covering(append(first, cellsNamed(tellingCells)...))[len(first):] {
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { c.run(t) })
		})
	}
}

// run hands the data in, lets the events happen, and removes the data. It returns the pins that it has seen.
func (c cell) run(t *testing.T) []pinset.Pin {
	x := newCrossing(t, c.kind)
	defer x.end()
	happen := func(when moment) {
		for _, e := range c.events {
			if e.when != when {
				continue
			}
			x.note("== %s", e.name)
			x.isAlarming = x.isAlarming || e.isAlarming
			e.happen(x)
			if when >= settled && x.wanted != nil {
				x.expectKept()
				x.expectViews()
			}
		}
	}

	happen(before)
	x.handIn()
	happen(arriving)
	x.expectKept()
	x.expectForm()
	x.endSource()
	if !c.hasEvent(settled) && !c.hasEvent(last) {
		x.expectViews()
	}
	happen(settled)
	x.notePins()

	x.endSpareCopies()
	x.collectEverywhere()
	x.expectKept()
	x.expectViews()
	x.notePins() // the pin of a rule comes after a random delay
	x.expectReadable()
	happen(last)
	x.expectQuota()

	x.removeAll()
	x.expectFree()
	return x.data.Pins
}

// seenTypes collects the types of the pins of all cells.
type seenTypes struct {
	mu    sync.Mutex
	cells int
	roles [pinset.NumPurposes]bool
	forms [pinset.NumForms]bool
}

func (s *seenTypes) add(pins []pinset.Pin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cells++
	for _, p := range pins {
		s.roles[p.Type().Purpose] = true
		s.forms[p.Type().Form] = true
	}
}

func (s *seenTypes) expectAll(t *testing.T) {
	for half, seen := range map[string][]bool{"role": s.roles[:], "form": s.forms[:]} {
		if i := slices.Index(seen, false); i >= 0 {
			t.Errorf("no kind has a pin with the %s number %d: add a way to package kindtest, or a cell to typeCells", half, i)
		}
	}
}

// await waits until a function has no complaint. The pauses grow, because each look costs real time.
func (x *crossing) await(limit time.Duration, complaint func() string) {
	x.t.Helper()
	end := time.Now().Add(limit)
	for pause := 2 * time.Second; ; pause = min(2*pause, time.Minute) {
		text := complaint()
		if text == "" {
			return
		}
		if time.Now().After(end) {
			x.t.Fatal(text, "\n", x.describe())
		}
		time.Sleep(pause)
	}
}

// describe returns what the steward says about all pins that a node has, for a test that has failed.
func (x *crossing) describe() (text string) {
	for s, err := range x.steward().api.StatusAll(x.t.Context(), nil, nil) {
		if err == nil && len(s.Pins) > 0 {
			text += fmt.Sprintf("%q of %q: %d copies, %d short, remnant %+v %s\n", s.Pins[0].Name, s.Pins[0].Owner, s.Copies, s.Short, s.Remnant, describe(s))
		}
	}
	for _, s := range x.nodePins() {
		for _, p := range s.Pins {
			text += fmt.Sprintf("  …%s of %.12q, %d bytes: %d copies %s\n", s.CID.String()[52:], p.Owner, p.Size, s.Copies, describe(s))
		}
	}

	for _, c := range x.living {
		_, findings, _ := c.api.Health(x.t.Context())
		text += fmt.Sprintf("%s keeps %d of %d bytes\n", c, readDisk(c).bytes(), c.lent)
		for _, f := range findings {
			text += fmt.Sprintf("  %s: %s\n", f.Code, f.Title)
		}
	}
	return text
}
