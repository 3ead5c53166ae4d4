//go:build secondtier

package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// Some parts are only on the side that removes the split pin. They must stay, even if that side has
// not noticed the split yet.
func TestSplitPinIsRemovedAndPinnedInNetworkSplit(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for _, unnoticed := range []time.Duration{0, 2 * time.Minute} {
		t.Run(unnoticed.String(), func(t *testing.T) {
			withSplit(t, func(w *world, f *file, a, d *computer) {
				w.divide(d)
				time.Sleep(unnoticed)
				w.must(errors.Join(a.remove(f), d.pin(f, "merge=true")))
				time.Sleep(unnoticed*5 + time.Minute)
				a.expectParts()
				w.divide()
				time.Sleep(time.Minute)
				w.expectSafe(f)
				a.expectOnly(f)
			})
		})
	}
}

func TestWholePinIsSplitLater(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for _, how := range []string{split, coded} {
		t.Run(how, func(t *testing.T) { splitLater(t, how) })
	}
}

func splitLater(t *testing.T, how string) {
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a := w.computers[0]
		f := w.newFolder()
		w.must(a.addFolder(f, ""))
		time.Sleep(20 * time.Second)
		w.must(w.computers[1].pin(f, "merge=true&"+how))
		w.expectSafe(f)
		time.Sleep(3 * time.Minute)
		for _, c := range w.computers {
			if c.node.Holds(f.cid) {
				w.t.Errorf("%s still has a whole copy", c)
			}
		}
		a.expectOnly(f)
	})
}

// A member that has not heard of a split pin pins its CID whole, and wins. Nobody can take this pin,
// so the parts are all that is left.
func TestPartsStayForWholePinThatWins(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
		a := w.computers[0]
		d := w.computers[3]
		f := w.newFolder()
		w.must(a.addFolder(f, split))
		w.divide(d) // the last change is still on its way
		for i := range 5 {
			w.must(d.pin(f, fmt.Sprint("tags=nobody&name=", i)))
		}

		time.Sleep(time.Minute)
		w.divide()
		time.Sleep(12 * time.Minute)
		if p, _, err := a.api.PinOf(w.t.Context(), f.cid, ""); err != nil || p.Split {
			w.t.Fatalf("the whole pin has not won: %v", err)
		}

		a.expectParts()
		w.must(a.pin(f, "merge=true&tags="))
	})
}

// The second owner's pin has no copies yet when the first owner's pin is removed.
func TestPartsStayForAnotherOwner(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, f *file, a, b *computer) {
		w.must(b.pin(f, "owner=bob&tags=nobody"))
		time.Sleep(5 * time.Second)
		w.must(a.remove(f))
		time.Sleep(2 * time.Minute)
		a.expectParts()
		w.must(b.pin(f, "owner=bob&merge=true&tags=&"+split))
		w.expectSafe(f)
		time.Sleep(11 * time.Minute)
		a.expectOnly(f)
	})
}

func TestAddContinues(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	for name, fault := range map[string]func(*computer, *snapshot){
		"client ends": func(*computer, *snapshot) {},
		"peer stops":  func(c *computer, _ *snapshot) { c.shutDown() },
		"rollback":    func(c *computer, s *snapshot) { c.rollBack(s, false) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 0, slices.Repeat([]uint64{2 * mb}, 4), func(w *world) {
				a := w.computers[0]
				f := w.newFolder()
				before := a.snapshot()
				a.breakOff(f, split, func() { fault(a, before) })
				if len(w.allFiles()) < 2 {
					w.t.Error("no part has arrived")
				}

				a.start()
				time.Sleep(time.Minute)
				w.must(a.addFolder(f, split))
				w.expectSafe(f)
				a.expectOnly(f)
				parts := len(w.allFiles()) - 1
				want := 0
				fetches := 0
				for _, part := range w.allFiles()[1:] {
					if p, err := a.pinOf(w.t.Context(), a.api, part.cid); err == nil && p.IsIndex() {
						want += len(w.members)
					} else {
						want += 2
					}
				}

				w.mu.Lock()
				defer w.mu.Unlock()
				for _, c := range w.computers {
					fetches += c.fetches
				}

				if fetches > want && name == "client ends" { // otherwise, others stand in for the adder
					w.t.Errorf("%d fetches for two copies of %d parts", fetches, parts)
				}
			})
		})
	}
}

// The old version goes when the new one has its copies, and stays when it is restored.
func TestSplitPinIsUpdated(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, old *file, a, b *computer) {
		next := w.newFolder(old.splitPin.contents[:10]...)
		source := w.ipfs.Node()
		next.putOn(w, source)
		w.must(b.pin(next, "unpin=true&pin-update="+old.cid.String()))
		w.expectSafe(next)
		source.Stop()
		time.Sleep(time.Minute)
		w.expectSafe(next)
		a.expectOnly(next)

		b.restorePin(old)
		w.expectSafe(old)
		time.Sleep(time.Minute)
		a.expectOnly(old, next)
	})
}

// A pin that a user makes while `pin update` waits must stay.
func TestReplacedSplitPinIsPinnedAgain(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	withSplit(t, func(w *world, old *file, a, b *computer) {
		next := w.newFolder()
		next.putOn(w, w.ipfs.Node())
		w.must(b.pin(next, "unpin=true&pin-update="+old.cid.String()))
		w.must(b.pin(old, "merge=true"))
		time.Sleep(12 * time.Minute) // if the update has just ended, the new pin is whole, and the old parts stay for ten minutes
		a.expectOnly(old, next)
	})
}
