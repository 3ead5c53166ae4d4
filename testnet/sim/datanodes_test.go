//go:build secondtier

package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// expectExactCounts waits until no peer counts more or fewer copies than the nodes can serve.
func (w *world) expectExactCounts() {
	w.t.Helper()
	w.checkTruth()
	var wrong []string
	for end := time.Now().Add(settleTime); time.Now().Before(end); time.Sleep(20 * time.Second) {
		wrong = nil
		truth := w.trueCopies(w.stripes())
		for _, c := range w.computers {
			all, _ := c.claims()
			for _, said := range all {
				if has := truth[pinset.V1(said.pin.CID)]; said.where != "overview" && said.copies != has {
					wrong = append(wrong, fmt.Sprintf("the %s of %s gives %q %d copies, but it has %d", said.where, c, said.pin.Name, said.copies, has))
				}
			}
		}
		if len(wrong) == 0 {
			return
		}
	}
	w.t.Errorf("truth: %q", wrong)
}

func (w *world) fetchCount() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.computers {
		n += c.fetches
	}
	return n
}

func TestOthersStandInForANodeThatDoesNotWork(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for _, how := range nodeFaults {
		t.Run(string(how), func(t *testing.T) {
			simulate(t, 0, slices.Repeat([]uint64{4 * mb}, 3), func(w *world) {
				a, b := w.computers[0], w.computers[1]
				f := a.add(100_000, 2, 2, b.member)
				time.Sleep(time.Minute)
				fetched := w.fetchCount()

				comeBack := b.failNode(how)
				for range 5 {
					time.Sleep(9 * time.Second)
					if text := a.warning("member-disk-away"); text != "" {
						t.Errorf("a restart causes an alarm: %s", text)
					}
				}
				comeBack()
				time.Sleep(20 * time.Second)

				comeBack = b.failNode(how)
				time.Sleep(reportTime)
				w.expectExactCounts()
				a.awaitFinding("member-disk-away")
				if w.fetchCount() != fetched {
					t.Error("a member has fetched a copy too early")
				}

				time.Sleep(10 * time.Minute)
				if n := w.trueCopies(nil)[f.cid]; n != 2 {
					t.Errorf("the nodes that work have %d copies, want 2", n)
				}
				w.expectExactCounts()

				comeBack()
				w.expectExactCounts()
			})
		})
	}
}

// TestCountsAreTrueWhenNodesFail lets random nodes fail and return, under whole, split and coded pins.
// The copies of a stopped node must not count.
func TestCountsAreTrueWhenNodesFail(t *testing.T) {
	tiertest.Second(t, "it simulates four members with split pins")
	for seed := range tiertest.Seeds(*dataFrom, seeds(2)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, slices.Repeat([]uint64{4 * mb}, 4), func(w *world) {
				a := w.computers[0]
				a.add(100_000, 2, 2)
				a.add(100_000, 3, 3)
				w.must(a.addFolder(w.newFolder(), split))
				w.must(a.addFolder(w.newFolder(), coded))
				time.Sleep(20 * time.Second)

				var comeBacks []func()
				for _, i := range w.rand.Perm(len(w.computers))[:1+w.rand.IntN(3)] {
					comeBacks = append(comeBacks, w.computers[i].failNode(pick(w.rand, nodeFaults)))
					time.Sleep(pick(w.rand, []time.Duration{0, time.Minute}))
				}

				time.Sleep(reportTime)
				for _, comeBack := range comeBacks {
					w.checkTruth()
					comeBack()
				}
				w.expectExactCounts()
			})
		})
	}
}

func TestHandoverThatWaitsInVainIsAFinding(t *testing.T) {
	tiertest.Second(t, "it simulates more than half an hour")
	simulate(t, 0, slices.Repeat([]uint64{4 * mb}, 3), func(w *world) {
		a := w.computers[0]
		f := w.newFolder()
		comeBack := w.computers[1].failNode(nodeStops)
		ended := make(chan error)
		go func() {
			var failed error
			for _, err := range a.api.Add(w.t.Context(), f.folder(nil), options("cid-version=1&"+coded)) { // only shards wait for B
				failed = errors.Join(failed, err)
			}
			ended <- failed
		}()

		time.Sleep(32 * time.Minute)
		alarm := healthtest.Await(w.t, "split-stalled", a.problems)

		comeBack()
		w.must(<-ended)
		alarm.AwaitEnd(a.problems)
	})
}

func TestNewDataDoesNotWaitForANodeThatDoesNotWork(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for _, how := range nodeFaults {
		t.Run(string(how), func(t *testing.T) {
			simulate(t, 0, slices.Repeat([]uint64{4 * mb}, 3), func(w *world) {
				a, b, c := w.computers[0], w.computers[1], w.computers[2]
				comeBack := b.failNode(how)
				defer comeBack()

				f := a.add(1000, 2, 2, a.member, b.member)
				time.Sleep(reportTime)
				if !c.node.Holds(f.cid) {
					w.t.Error("C has made no temporary copy")
				}
			})
		})
	}
}

// A new pin would otherwise have one copy for ten minutes whenever a holder is off.
func TestNewDataDoesNotWaitForASleeper(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	simulate(t, 0, slices.Repeat([]uint64{4 * mb}, 4), func(w *world) {
		a, sleeper := w.computers[0], w.computers[3]
		for range 12 {
			a.add(1000, 2, 2)
		}
		time.Sleep(time.Hour)

		fetched := w.fetchCount()
		sleeper.shutDown()
		time.Sleep(2 * time.Minute)
		if n := w.fetchCount() - fetched; n > 0 {
			t.Errorf("%d copies of old data have moved", n)
		}

		var added []*file
		for range 12 {
			added = append(added, a.add(1000, 2, 2))
		}
		time.Sleep(30 * time.Second)
		for _, f := range added {
			if n := countFunc(w.computers[:3], func(c *computer) bool { return c.node.Holds(f.cid) }); n < 2 {
				t.Errorf("%s has %d copies", f.name, n)
			}
		}
		sleeper.start()
	})
}
