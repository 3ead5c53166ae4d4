//go:build secondtier

package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// TestMinimumIsKeptWhereverMembersLive switches members off in clusters with households and regions, and adds items
// with named holders. The draw avoids the homes of these, but a copy there is better than none.
func TestMinimumIsKeptWhereverMembersLive(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for seed := range tiertest.Seeds(*dataFrom, seeds(tiertest.Pick[uint64](t, 4, 40))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed)
				defer w.end()
				homes := w.settleHomes()

				online := w.leaveOnline(homes)
				var added []*file
				for range 6 {
					author := pick(w.rand, online)
					named := pick(w.rand, [][]*member{nil, {author.member}, {author.member}, {pick(w.rand, w.members)}})
					added = append(added, author.add(1000, minCopies, minCopies+w.rand.IntN(2), named...))
				}
				time.Sleep(reportTime)

				w.expectMinimum(added)
				isOneHome := !slices.ContainsFunc(online, func(c *computer) bool { return homes[c] != homes[online[0]] })
				isTold := slices.ContainsFunc(online[0].problems(), func(f health.Finding) bool { return f.Code == "one-household" })
				if isOneHome && !isTold {
					t.Error("all copies are in one household, and nobody is told")
				}

				w.settle()
				w.checkTruth()
				w.checkExact()
			})
		})
	}
}

// settleHomes starts five members. The first two share a household, and others may share one, or a region.
func (w *world) settleHomes() map[*computer]string {
	hasRegions := w.rand.IntN(2) == 0
	homes := map[*computer]string{}
	for _, home := range []int{0, 0, 1, 2, w.rand.IntN(4)} {
		w.settings = map[string]string{"household": fmt.Sprint("home", home)}
		if hasRegions {
			w.settings["region"] = fmt.Sprint("region", home/2)
		}
		homes[w.join(4*mb)] = w.settings["household"]
	}

	time.Sleep(5 * time.Second)
	return homes
}

// leaveOnline switches members off, and returns the others. In every other life, these are the first household.
func (w *world) leaveOnline(homes map[*computer]string) []*computer {
	online := slices.Clone(w.computers)
	if w.seed%2 == 0 {
		online = slices.DeleteFunc(online, func(c *computer) bool { return homes[c] != homes[w.computers[0]] })
	} else {
		w.rand.Shuffle(len(online), func(i, j int) { online[i], online[j] = online[j], online[i] })
		online = online[:minCopies+w.rand.IntN(2)]
	}

	for _, c := range w.computers {
		if !slices.Contains(online, c) {
			c.shutDown()
		}
	}
	time.Sleep(20 * time.Second)
	return online
}

func (w *world) expectMinimum(added []*file) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range added {
		if f == nil {
			w.fail("minimum: an add was refused")
		} else if n := countFunc(w.members, func(m *member) bool { return w.holds(m, f) }); n < minCopies {
			w.fail("minimum: %s has %d copies, although enough members are online and have room", f.name, n)
		}
	}
}
