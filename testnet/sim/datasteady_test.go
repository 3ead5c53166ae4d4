//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// checkSteady makes a change while all items are safe. From its beginning until the new copies have arrived,
// no view may give an item a worse state than unknown. The change must not stop a peer.
func (w *world) checkSteady(change func()) {
	ctx, stop := context.WithCancel(w.t.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()

	watcher.Go(func() {
		for pause := 2 * time.Millisecond; wait.Sleep(ctx, pause) == nil; pause = min(2*pause, 20*time.Second) {
			if wrong := w.worseThanUnknown(); len(wrong) > 0 {
				w.failAll("steady", wrong)
				return
			}
		}
	})
	change()
	time.Sleep(time.Minute)
}

// worseThanUnknown describes each view that calls an item neither safe nor unknown.
func (w *world) worseThanUnknown() (wrong []string) {
	for _, c := range w.online() {
		check := func(path, what, state string) {
			if state != "safe" && state != "unknown" {
				wrong = append(wrong, fmt.Sprintf("%s of %s calls %s %q", path, c, what, state))
			}
		}

		for _, v := range c.fileViews() {
			check(v.path, v.file.name, v.state.String())
		}
		check("/overview", "an item", view[shownOverview](c, "/overview").Counts.worst())
		_, metrics := c.get("/metrics")
		check("/metrics", "an item", gauge(metrics, "pinfold_cluster_items").worst())
	}
	return wrong
}

// harmlessChanges take no copy away. The first member is the admin, and it runs.
var harmlessChanges = []struct {
	name string
	make func(w *world)
}{
	{"join", func(w *world) { w.join(50 * mb) }},
	{"drain", func(w *world) {
		c := w.online()[1]
		w.must(w.computers[0].api.Do(w.t.Context(), rights.Drain, rights.ByID{ID: c.id}))
		w.note("%s drains", c)
	}},
	{"rename", func(w *world) { w.pinAll(fmt.Sprint("merge=true&name=n", w.rand.Uint32())) }},
	{"repeated pin", func(w *world) { w.pinAll("") }},
	{"further owner", func(w *world) { w.pinAll(fmt.Sprint("owner=o", w.rand.Uint32())) }},
	{"policy", func(w *world) { w.computers[0].does(policy("trash", fmt.Sprint(500+w.rand.IntN(10_000), "h"))) }},
}

// pinAll lets a random peer pin each file.
func (w *world) pinAll(query string) {
	c := pick(w.rand, w.online())
	for _, f := range w.added {
		w.must(c.pin(f, query))
	}
}

// addSafeFiles adds files with two copies each. All later fetches are slow, so that views can see them.
func (w *world) addSafeFiles(n int) {
	for range n {
		pick(w.rand, w.computers).add(1000, 2, 2)
	}
	time.Sleep(time.Minute)
	w.checkExact()

	slowDown := func(c *computer, _ *daemon.Options) {
		c.node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(20*time.Second), ipfsclienttest.OpPin)})
	}
	w.adjust = slowDown
	for _, c := range w.computers {
		slowDown(c, nil)
	}
}

func TestSafeItemsStaySafe(t *testing.T) {
	tiertest.Second(t, "the order of goroutines decides what the views see")
	for _, change := range harmlessChanges {
		for _, last := range []string{"online", "offline"} {
			t.Run(change.name+","+last, func(t *testing.T) {
				simulate(t, 0, slices.Repeat([]uint64{50 * mb}, 3), func(w *world) {
					w.addSafeFiles(6)
					if last == "offline" {
						w.computers[2].shutDown()
						time.Sleep(time.Minute)
					}

					w.checkSteady(func() { change.make(w) })
					w.checkExact()

					w.computers[0].shutDown()
					w.computers[0].start()
					w.checkExact()
				})
			})
		}
	}
}

// TestSafeItemsStaySafeThroughManyChanges makes each change once, in a random order. One member stops on the way.
func TestSafeItemsStaySafeThroughManyChanges(t *testing.T) {
	tiertest.Second(t, "it depends on chance")
	for seed := range tiertest.Seeds(*dataFrom, seeds(2)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, slices.Repeat([]uint64{50 * mb}, 4), func(w *world) {
				w.addSafeFiles(6)
				stopsAt := w.rand.IntN(len(harmlessChanges))
				for step, i := range w.rand.Perm(len(harmlessChanges)) {
					if step == stopsAt {
						pick(w.rand, w.computers[1:]).shutDown()
						time.Sleep(time.Minute)
					}
					w.checkSteady(func() { harmlessChanges[i].make(w) })
					w.checkExact()
				}
			})
		})
	}
}

// On each side of a partition, one member deletes the copies of removed pins, reports that, and stops. The other
// side changes some of these pins, so they survive. The old reports must not prove the deleted copies.
func TestCountsAreTrueAfterRemovalsOnBothSides(t *testing.T) {
	tiertest.Second(t, "it depends on chance")
	for seed := range tiertest.Seeds(*dataFrom, seeds(2)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, slices.Repeat([]uint64{50 * mb}, 4), func(w *world) {
				a, b, c, d := w.computers[0], w.computers[1], w.computers[2], w.computers[3]
				a.does(role(c, "admin"))
				for range 12 {
					a.add(1000, 2, 3)
				}
				time.Sleep(time.Minute)

				w.divide(c, d)
				for _, f := range w.added {
					for _, side := range [][]*computer{{a, b}, {c, d}} {
						pick(w.rand, side).changeOrRemove(f)
						time.Sleep(time.Second)
					}
				}
				w.emptyTrashAt(a)
				w.emptyTrashAt(c)
				time.Sleep(reportTime)
				b.shutDown()
				d.shutDown()

				w.divide()
				time.Sleep(reportTime)
				w.checkTruth()
				w.checkExact()

				// Now the earlier values are two changes away, and a restart empties the caches.
				for _, f := range w.added {
					w.must(a.pin(f, "merge=true&name=last"))
				}
				c.shutDown()
				c.start()
				time.Sleep(time.Minute)
				w.checkTruth()
				w.checkExact()
			})
		})
	}
}

// changeOrRemove renames a file, removes it, does both, or does nothing.
func (c *computer) changeOrRemove(f *file) {
	if c.w.rand.IntN(2) == 0 {
		c.w.must(c.pin(f, "merge=true&name=by"+c.name))
	}
	if c.w.rand.IntN(2) == 0 {
		c.w.must(c.remove(f))
	}
}
