package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func (w *world) expectHolders(f *file, want int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	holders := slices.DeleteFunc(slices.Clone(w.members), func(m *member) bool { return !w.holds(m, f) })
	if len(holders) != want {
		w.fail("%d members have %s, want %d", len(holders), f.name, want)
	}
}

// A script adds and removes five times as much as the members lend.
func TestFreshTrashBlocksNobody(t *testing.T) {
	simulate(t, 0, []uint64{2 * mb, 2 * mb}, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		var last *file
		for round := range 40 {
			if last = a.add(250_000, 2, 2); last == nil {
				w.t.Fatalf("A refuses the file of round %d", round)
			}
			time.Sleep(5 * time.Second)
			w.expectHolders(last, 2)
			w.must(a.remove(last))
		}

		time.Sleep(time.Minute)
		w.expectHolders(last, 2) // nothing has needed its space yet

		// Like Kubo, the node cannot collect garbage during an add. So a file that needs more than the
		// margin can be refused once.
		if b.add(3*mb/2, 2, 2) != nil {
			return
		}
		time.Sleep(5 * time.Second)
		if b.add(3*mb/2, 2, 2) == nil {
			w.t.Error("B refuses a large file twice")
		}
	})
}

func TestFileThatAnotherMemberHasRemovedBlocksAnAdd(t *testing.T) {
	simulate(t, 0, []uint64{mb, mb}, func(w *world) {
		a, b := w.computers[0], w.computers[1]
		f := a.add(600_000, 2, 2)
		if f == nil {
			w.t.Fatal("A refuses the file")
		}
		time.Sleep(time.Minute)
		w.must(b.remove(f))

		for range 2 { // the second attempt comes after a garbage collection
			if b.add(600_000, 2, 2) != nil {
				w.t.Fatal("B takes a file that needs the space of the removed one")
			}
			time.Sleep(time.Minute)
		}
		w.expectHolders(f, 2)
	})
}

// A writer adds an old file again on other members, so that it is new to them. It then removes the
// pin, and fills their disks.
func TestOldDataNeverBecomesFreshTrash(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	simulate(t, 0, []uint64{mb, mb, mb, mb}, func(w *world) {
		a, b, c, d := w.computers[0], w.computers[1], w.computers[2], w.computers[3]
		f := a.add(600_000, 2, 2, a.member, b.member)
		if f == nil {
			w.t.Fatal("A refuses the file")
		}
		time.Sleep(time.Minute)
		w.must(c.remove(f))
		time.Sleep(time.Second)
		w.must(c.pin(f, "replication-min=2&replication-max=2&user-allocations="+c.id.String()+","+d.id.String()))
		time.Sleep(time.Minute)
		w.expectHolders(f, 2) // the old holders have asked the new ones, and deleted their copies

		w.must(c.remove(f))
		time.Sleep(time.Minute)
		if a.add(600_000, 2, 2, c.member, d.member) == nil {
			w.t.Fatal("A refuses the file that fills the disks")
		}
		time.Sleep(time.Minute)
		w.expectHolders(f, 2)
	})
}

// The shards of all rounds together are larger than what the members lend.
func TestFreshShardsGiveWay(t *testing.T) {
	tiertest.Second(t, "several peers split data into parts, and hours pass")
	simulate(t, 0, slices.Repeat([]uint64{mb}, 3), func(w *world) {
		a := w.computers[0]
		for range 9 {
			f := w.newFolder()
			w.must(a.addFolder(f, coded))
			w.expectSafe(f)
			w.must(a.remove(f))
			time.Sleep(12 * time.Minute) // until the pins of its parts are removed
		}
	})
}
