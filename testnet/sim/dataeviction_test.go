package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// TestYesIsTrueWhileMembersDrain lets members drain, pause and sleep under whole, split and coded pins.
// After each step, it compares two answers of the admin with the disks: that an eviction loses
// nothing, and that everything is all right.
func TestYesIsTrueWhileMembersDrain(t *testing.T) {
	tiertest.Second(t, "each life takes seconds")
	for seed := range tiertest.Seeds(*dataFrom, seeds(tiertest.Pick[uint64](t, 2, 7))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			// A drain cannot end while members pause, or are full. A pause keeps the verdict busy anyway, so a life has only one of the two.
			mayPause := seed%2 == 1
			lent := []uint64{8 * mb, 8 * mb, mb}
			if mayPause {
				lent = slices.Repeat([]uint64{8 * mb}, 4)
			}

			simulate(t, seed, lent, func(w *world) {
				admin := w.computers[0]
				minimum := map[*file]int{}
				for i := range 12 {
					minimum[admin.add(250_000, 1+i%2, 1+i%2)] = 1 + i%2
				}
				for _, query := range []string{split, coded} {
					if mayPause {
						f := w.newFolder()
						w.must(admin.addFolder(f, query))
						minimum[f] = 2
					}
				}
				time.Sleep(30 * time.Minute) // the surplus copies go

				if mayPause {
					w.must(admin.api.Pause(w.t.Context(), 24*time.Hour))
				}

				drains := map[*member]bool{}
				for range 10 {
					w.drainPauseOrSleep(pick(w.rand, w.computers), drains, mayPause)
					time.Sleep(pick(w.rand, []time.Duration{time.Second, 20 * time.Second, 15 * time.Minute}))
					for _, leaver := range w.computers[1:] {
						admin.checkEviction(leaver)
					}
					admin.checkAllRight(minimum, drains)
				}

				for _, c := range w.computers {
					c.start()
					w.must(c.api.Resume(w.t.Context()))
					w.must(c.api.Do(w.t.Context(), rights.Undrain, rights.ByID{ID: c.id}))
				}
			})
		})
	}
}

func (w *world) drainPauseOrSleep(c *computer, drains map[*member]bool, mayPause bool) {
	ctx := w.t.Context()
	switch n := w.rand.IntN(10); {
	case c.api == nil:
		c.start()
	case n < 2 && drains[c.member]:
		w.note("%s stops draining", c)
		w.must(c.api.Do(ctx, rights.Undrain, rights.ByID{ID: c.id}))
		delete(drains, c.member)
	case n < 5:
		w.note("%s drains", c)
		w.must(c.api.Do(ctx, rights.Drain, rights.ByID{ID: c.id}))
		drains[c.member] = true
	case n < 7 && mayPause:
		w.note("%s pauses", c)
		w.must(c.api.Pause(ctx, 24*time.Hour))
	case n < 8 || c == w.computers[0]:
		w.note("%s resumes", c)
		w.must(c.api.Resume(ctx))
	default:
		c.shutDown()
	}
}

// checkEviction fails if the admin would evict a member without --force, and a block would be gone.
func (c *computer) checkEviction(leaver *computer) {
	plan, err := c.tries(rights.Change{Action: rights.Evict, Member: leaver.id, Guests: rights.KeepGuests, DryRun: true})
	c.w.must(err)
	if plan.Loss != "" {
		return
	}

	left := c.w.copiesWithout(map[*member]bool{leaver.member: true})
	for _, f := range c.w.added {
		if left[f.cid] == 0 {
			c.w.t.Errorf("eviction: nothing is said against evicting %s, who has the last copy of %s", leaver, f.name)
		}
	}
}

// checkAllRight fails if the verdict is an all-clear, and an item needs a member that drains.
func (c *computer) checkAllRight(minimum map[*file]int, drains map[*member]bool) {
	o, err := c.api.Get(c.w.t.Context(), overview.Get)
	c.w.must(err)
	c.w.note("the verdict is %s", o.Verdict)
	if o.Verdict != pinset.VerdictOK && o.Verdict != pinset.VerdictNoted {
		return
	}

	left := c.w.copiesWithout(drains)
	for f, want := range minimum {
		if left[f.cid] < want {
			c.w.t.Errorf("verdict: it is %s, but %s has %d of %d copies on members that do not drain", o.Verdict, f.name, left[f.cid], want)
		}
	}
}

// Bob's copies are surplus from the moment he drains, but they are still the only ones.
func TestEvictionWaitsForTheDrain(t *testing.T) {
	simulate(t, 1, []uint64{mb, mb}, func(w *world) {
		alice, bob := w.computers[0], w.computers[1]
		for range 6 {
			bob.add(20_000, 1, 1)
		}
		time.Sleep(30 * time.Minute)
		w.must(alice.api.Pause(w.t.Context(), time.Hour))
		w.must(bob.api.Do(w.t.Context(), rights.Drain, rights.ByID{ID: bob.id}))
		time.Sleep(time.Minute)

		alice.checkEviction(bob)
		err := alice.api.RemovePeer(w.t.Context(), bob.id)
		if pinset.KindOf(err) != pinset.KindRefused || !strings.Contains(pinset.HintOf(err), "peers evict --force") {
			w.t.Fatalf("DELETE /peers/ID: %v, with the hint %q", err, pinset.HintOf(err))
		}
		if want := alice.name + " has not confirmed a copy"; !strings.Contains(err.Error(), want) {
			w.t.Errorf("the refusal %q lacks %q", err, want)
		}

		w.must(alice.api.Resume(w.t.Context()))
		time.Sleep(time.Minute)
		plan, err := alice.tries(rights.Change{Action: rights.Evict, Member: bob.id, DryRun: true})
		if err != nil || plan.Loss != "" {
			w.t.Errorf("after the drain: %q, %v", plan.Loss, err)
		}
		w.must(bob.api.Do(w.t.Context(), rights.Undrain, rights.ByID{ID: bob.id}))
	})
}

func TestStuckDrainNeedsAttention(t *testing.T) {
	simulate(t, 1, []uint64{4 * mb, 4 * mb, mb}, func(w *world) {
		alice, bob, carol := w.computers[0], w.computers[1], w.computers[2]
		for range 10 {
			alice.add(250_000, 2, 2)
		}
		time.Sleep(30 * time.Minute)
		w.must(bob.api.Do(w.t.Context(), rights.Drain, rights.ByID{ID: bob.id}))

		for _, want := range []pinset.Verdict{pinset.VerdictBusy, pinset.VerdictAttention} {
			var o overview.Overview
			for range 8 {
				time.Sleep(time.Minute)
				var err error
				o, err = alice.api.Get(w.t.Context(), overview.Get)
				w.must(err)
			}
			if o.Verdict != want || o.State != pinset.StateSafe {
				w.t.Errorf("the verdict is %s and the state %s, want %s and safe", o.Verdict, o.State, want)
			}
			if len(o.Obstacles) != 1 || o.Obstacles[0].Peer != carol.id {
				w.t.Errorf("obstacles = %+v, want only %s", o.Obstacles, carol)
			}
		}
		w.must(bob.api.Do(w.t.Context(), rights.Undrain, rights.ByID{ID: bob.id}))
	})
}
