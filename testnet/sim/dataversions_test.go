//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

const asVersion = "&from=folder"

// nextVersion returns a split pin with the same name, whose last file differs.
func (w *world) nextVersion(f *file) *file {
	next := w.newFolder(f.splitPin.contents[:11]...)
	next.name = f.name
	return next
}

// withVersion is like withSplit for a split pin that can get more versions.
func withVersion(t *testing.T, how string, scenario func(w *world, first *file, a, b *computer)) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		f := w.newFolder()
		w.must(w.computers[0].addFolder(f, how+asVersion))
		w.expectSafe(f)
		scenario(w, f, w.computers[0], w.computers[1])
	})
}

// partPins returns the pins of all parts that a node has fetched, with the times of their creation.
func (c *computer) partPins() map[string]time.Time {
	pins := map[string]time.Time{}
	for _, f := range c.w.allFiles() {
		s, _ := c.api.Status(c.w.t.Context(), f.cid, false) // after an error, it has no pins
		for _, p := range s.Pins {
			if p.IsPart() {
				pins[p.Key()] = p.Created
			}
		}
	}
	return pins
}

func (c *computer) splitPin(f *file) pinset.Pin {
	p, _, err := c.api.PinOf(c.w.t.Context(), f.cid, "")
	c.w.must(err)
	return p
}

// expectPartsOf checks that the pinset has the parts of one version, and no others.
func (c *computer) expectPartsOf(f *file) {
	c.w.t.Helper()
	c.w.expectSafe(f)
	if got, want := len(c.partPins()), int(c.splitPin(f).Parts); got != want {
		c.w.t.Errorf("%s has %d pins of parts, want %d", c, got, want)
	}
}

func TestVersionsShareThePinsOfTheirParts(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for _, how := range []string{split, coded} {
		t.Run(how, func(t *testing.T) {
			withVersion(t, how, func(w *world, first *file, a, b *computer) {
				time.Sleep(time.Minute)
				before := a.partPins()
				second := w.nextVersion(first)
				w.must(a.addFolder(second, how+asVersion))
				w.must(a.pin(first, "merge=true&meta-note=old&"+how))
				w.expectSafe(second)
				added := a.partPins()
				maps.DeleteFunc(added, func(key string, created time.Time) bool { return before[key].Equal(created) })
				if all := int(a.splitPin(second).Parts); len(added) == 0 || len(added) >= all-1 {
					t.Errorf("the new version has written %d pins for its %d parts", len(added), all)
				}

				w.must(a.remove(first))
				time.Sleep(time.Minute)
				b.expectPartsOf(second)
			})
		})
	}
}

// The new version does not write the pins that it shares, so they cannot win against a removal.
func TestVersionIsAddedWhileTheOtherSideRemovesTheLast(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for name, absent := range map[string]string{"short split": "72h", "parts are removed": "12m"} {
		t.Run(name, func(t *testing.T) {
			withVersion(t, split, func(w *world, first *file, a, b *computer) {
				_, err := a.api.Call(w.t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{"absent": absent}))
				w.must(err)
				time.Sleep(5 * time.Second)
				c := w.computers[2]
				second := w.nextVersion(first)
				w.divide(a, b)
				w.must(c.remove(first))
				time.Sleep(11 * time.Minute) // a and b stand in for the others
				w.must(a.addFolder(second, split+asVersion))
				time.Sleep(3 * time.Minute)
				if left := len(c.partPins()); (left == 0) != (absent == "12m") {
					t.Errorf("the other side has %d pins of parts", left)
				}

				w.divide()
				time.Sleep(time.Minute)
				w.expectSafe(second)
				time.Sleep(11 * time.Minute)
				c.expectPartsOf(second)
			})
		})
	}
}

func TestVersionsWithOtherOptionsKeepTheirCopies(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withVersion(t, split, func(w *world, first *file, a, b *computer) {
		expectCopies := func(f *file, want int) {
			t.Helper()
			w.expectSafe(f)
			w.mu.Lock()
			defer w.mu.Unlock()
			if n := w.copiesOf(f, false); n < want {
				t.Errorf("a block has %d copies, want %d", n, want)
			}
		}

		second := w.nextVersion(first)
		three := map[string][]string{"merge": {"true"}, "replication-min": {"3"}, "replication-max": {"3"}}
		w.must(a.addFolder(second, split+asVersion))
		time.Sleep(5 * time.Second)
		_, err := b.api.PinWith(w.t.Context(), first.cid.String(), three)
		w.must(err)
		w.must(a.pin(second, "merge=true&meta-note=new"))
		time.Sleep(12 * time.Minute)
		expectCopies(first, 3)
		expectCopies(second, 2)
		w.must(b.remove(second))
		time.Sleep(time.Minute)
		expectCopies(first, 3)
		a.expectPartsOf(first)
	})
}

func TestRemovedVersionKeepsSharedPartsInTheTrash(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withVersion(t, split, func(w *world, first *file, a, b *computer) {
		second := w.nextVersion(first)
		w.must(a.addFolder(second, split+asVersion))
		time.Sleep(5 * time.Second)
		w.must(b.remove(first))
		time.Sleep(5 * time.Second)
		w.must(a.remove(second))
		time.Sleep(12 * time.Minute)
		if left := len(a.partPins()); left > 0 {
			t.Errorf("%d pins of parts are left", left)
		}
		a.restorePin(first)
		b.expectPartsOf(first)
	})
}

// Versions share parts, which must stay while one of them is in the trash.
func TestEmptyingOneVersionLeavesTheOtherInTheTrash(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withVersion(t, split, func(w *world, first *file, a, b *computer) {
		second := w.nextVersion(first)
		w.must(a.addFolder(second, split+asVersion))
		time.Sleep(5 * time.Second)
		w.must(b.remove(first))
		w.must(b.remove(second))
		time.Sleep(time.Minute)
		only := history.Query{CIDs: []cid.Cid{first.cid}}
		_, err := a.api.Call(w.t.Context(), history.EmptyTrash, history.EmptyQuery{Query: only})
		w.must(err)
		for _, c := range w.computers[1:] {
			_, err := c.api.Call(w.t.Context(), history.AcceptEmptying, api.None{})
			w.must(err)
		}

		time.Sleep(time.Minute)
		for r, err := range a.api.Stream(w.t.Context(), history.ListRemoved, history.Query{}) {
			w.must(err)
			if isComplete := r.InParts && !r.Partial; isComplete != (r.Pin.CID == second.cid) {
				t.Errorf("%s is complete: %t", r.Pin.CID, isComplete)
			}
		}
	})
}

// scattered returns a version of a split pin in which every fourth file differs.
func (w *world) scattered(f *file, offset int) *file {
	contents := slices.Clone(f.splitPin.contents)
	for i := offset; i < len(contents); i += 4 {
		contents[i] = append([]byte{byte(len(w.added))}, contents[i]...)
	}
	next := w.newFolder(contents...)
	next.name = f.name
	return next
}

// holdersOf returns who has each block of a split pin.
func (w *world) holdersOf(f *file) map[string]string {
	holders := map[string]string{}
	for _, c := range w.computers {
		held := c.held()
		for hash := range f.blocks {
			if slices.ContainsFunc(held, func(part *file) bool { return part.blocks[hash] > 0 }) {
				holders[hash] += c.String()
			}
		}
	}
	return holders
}

func TestBlocksStayWhenTwoMembersCutAtOnce(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts")
	withVersion(t, split, func(w *world, first *file, a, b *computer) {
		time.Sleep(time.Minute)
		before := w.holdersOf(first)
		added := w.scattered(first, 0)
		pinned := w.scattered(first, 1)
		source := w.ipfs.Node()
		pinned.putOn(w, source)

		a.addWith(added, func() {
			w.must(b.pin(pinned, "pin-update="+first.cid.String()))
			w.expectSafe(pinned)
		})
		source.Stop()
		w.expectSafe(added)
		if !maps.Equal(w.holdersOf(first), before) {
			t.Error("old blocks have got further holders")
		}

		w.must(a.remove(first))
		time.Sleep(11 * time.Minute)
		w.expectSafe(added)
		w.expectSafe(pinned)
	})
}

// addWith adds a version, and calls meanwhile when most of its files have been read.
func (c *computer) addWith(f *file, meanwhile func()) {
	c.w.must(c.addUntil(c.w.t.Context(), c.api, f, split+asVersion, meanwhile))
}

// The first add relies on holders who then vanish, so it must end. The second one brings their blocks.
func TestVersionIsAddedWhileTheLastIsLost(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts")
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a := w.computers[0]
		first := w.newFolder()
		notOnA := fmt.Sprintf("&user-allocations=%s,%s", w.computers[1].id, w.computers[2].id) // A cannot lose what it holds itself
		w.must(a.addFolder(first, split+asVersion+notOnA))
		w.expectSafe(first)

		next := w.scattered(first, 0)
		loseAll := func() {
			time.Sleep(10 * time.Second)
			for _, c := range w.computers[1:] {
				c.shutDown()
			}
			w.divide(a)
		}

		var failed error
		ctx, cancel := context.WithTimeout(w.t.Context(), 9*time.Minute)
		defer cancel()
		for _, err := range a.api.Add(ctx, next.folder(loseAll), options("cid-version=1&"+split+asVersion)) {
			failed = err
		}
		if failed == nil || !strings.Contains(failed.Error(), "last version") {
			w.t.Fatalf("the add has ended with %v", failed)
		}

		w.divide(a, w.computers[1])
		w.computers[1].start()
		time.Sleep(15 * time.Minute)
		w.must(a.addFolder(next, split+asVersion))
	})
}
