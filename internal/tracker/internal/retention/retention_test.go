package retention

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/deletion"
)

const (
	day         = 24 * time.Hour
	trashPeriod = 7 * day
	keepPeriod  = 3 * day
)

// on returns the clocks of a peer that has run for some days without a break.
func on(days time.Duration) Clocks {
	return Clocks{time.Unix(1_800_000_000, 0).Add(days * day), days * day}
}

func periodsAt(now Clocks) Periods {
	return Periods{Trash: trashPeriod, Keep: keepPeriod, Uptime: now.Uptime}
}

func after(events ...Event) (r Retention) {
	for _, e := range events {
		r = r.After(e)
	}
	return r
}

var (
	pinned  = Pinned{At: on(0), Options: 1, Policy: 1}
	removed = Removed{on(0)}
	own     = Judged{IsOwn: true}
)

func TestEventsDecideAboutACopyWithoutPins(t *testing.T) {
	waits := func(days time.Duration) deletion.Verdict { return deletion.Verdict{Wait: days * day} }
	goes := func(why deletion.Reason) deletion.Verdict { return deletion.Verdict{Reason: why} }
	var stays deletion.Verdict

	for _, tc := range []struct {
		name  string
		state Retention
		now   Clocks
		want  deletion.Verdict
	}{
		{"the zero value keeps", Retention{}, on(99), waits(7)},
		{"a removal starts the time", after(pinned, removed), on(2), waits(5)},
		{"a second one does not restart it", after(pinned, removed, Removed{on(5)}), on(7), goes(deletion.GivenUp)},
		{"a pin that returns does", after(pinned, removed, pinned, Removed{on(5)}), on(7), waits(5)},
		{"a jump of the clock leaves keep", after(pinned, removed), Clocks{on(99).Wall, day}, waits(2)},
		{"a request leaves keep", after(pinned, removed, Requested{}), on(1), waits(2)},
		{"consent ends both periods", after(pinned, removed, Accepted{}), on(0), goes(deletion.OwnerSaysSo)},
		{"consent from before the removal is void", after(pinned, Accepted{}, removed), on(0), waits(7)},
		{"provisional data skips the trash", after(Provisional{}, removed), on(0), goes(deletion.NotACopy)},
		{"a pin makes it a copy", after(Provisional{}, pinned, removed), on(0), waits(7)},
		{"a copy never becomes provisional", after(pinned, Provisional{}, removed), on(0), waits(7)},
		{"nor does one in the trash", after(removed, Provisional{}), on(0), waits(7)},
		{"an orphaned remnant is a copy", after(Provisional{}, Orphaned{on(0)}, removed), on(0), waits(7)},
		{"its time begins when it is orphaned", after(removed, Orphaned{on(5)}), on(5), waits(7)},
		{"an unlisted copy stays", after(pinned, StateLost{}, removed, Requested{}), on(99), stays},
		{"an unlisted copy goes with consent", after(pinned, StateLost{}, Accepted{}), on(0), goes(deletion.OwnerSaysSo)},
		{"a recovered state shows the removal", after(pinned, StateLost{}, StateRecovered{}), on(99), waits(7)},
		{"a vanished copy stays all the same", after(pinned, Vanished{}, StateRecovered{}), on(99), stays},
		{"a backup voids removal and consent", after(pinned, removed, Accepted{}, LedgerRestored{}), on(99), stays},
	} {
		if got := deletion.Decide(tc.state.Removal(tc.now.Wall, periodsAt(tc.now))); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestOnlyFreshTrashGoesWhenSpaceIsNeeded(t *testing.T) {
	for _, tc := range []struct {
		name  string
		state Retention
		goes  bool
	}{
		{"removed on its first day", after(pinned, own, removed), true},
		{"removed by another member", after(pinned, Judged{}, removed), false},
		{"the ledger does not say who has removed it", after(pinned, removed), false},
		{"only an earlier removal was the adder's own", after(pinned, own, removed, pinned, removed), false},
		{"removed after a day", after(pinned, own, Removed{on(1)}), false},
		{"the clock was set back", after(pinned, own, Removed{Clocks{on(0).Wall, day}}), false},
		{"confirmed to a member", after(pinned, Protected{}, own, removed), false},
		{"the zero value", Retention{}, false},
		{"older than its pin", after(removed, pinned, own, removed), false},
	} {
		p := periodsAt(on(1))
		p.NeedsSpace = true
		if got := deletion.Decide(tc.state.Removal(on(1).Wall, p)); got.Allowed() != tc.goes {
			t.Errorf("%s: decision = %+v, want allowed: %t", tc.name, got, tc.goes)
		}
	}
}

func TestChangeThatLeavesOneHolderCountsAsARemoval(t *testing.T) {
	r := after(pinned, Pinned{At: on(2), Options: 3, Policy: 1})
	for holders, want := range map[int]deletion.Verdict{1: {Wait: 6 * day}, 2: {Reason: deletion.KeptByOthers}} {
		if got := deletion.Decide(r.Excess(on(3).Wall, periodsAt(on(3)), holders)); got != want {
			t.Errorf("with %d holders: got %+v, want %+v", holders, got, want)
		}
	}
}

func TestCutCopyIsFreshOnlyAfterTheAddersOwnChange(t *testing.T) {
	for _, hasOneAdder := range []bool{true, false} {
		r := after(pinned, Pinned{At: on(0), Options: 3, Policy: 1, HasOneAdder: hasOneAdder}, Cut{})
		if r.IsFresh() != hasOneAdder {
			t.Errorf("with one adder: %t, fresh: %t", hasOneAdder, r.IsFresh())
		}
	}
}

// Otherwise the part would not wait for a restored split pin.
func TestFirstPinMakesAPartOfACopyInTheTrash(t *testing.T) {
	part := pinned
	part.IsPart = true
	if !after(removed, part).IsPart() {
		t.Error("the copy is not a part")
	}
}

// The histories have all events except Provisional and Accepted, and no space is needed.
func TestNoHistoryDeletesBeforeThePeriodsAreOver(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	deletions := 0
	for range 300 {
		var r Retention
		var history []Event
		now := on(0)
		requested := false
		needed := now // the uptime at the last pin, and the earliest time that the clock has shown since

		for range 30 {
			now.Uptime += time.Duration(rng.IntN(2)) * day
			now.Wall = now.Wall.Add(time.Duration(rng.IntN(7)-2) * day)
			if now.Wall.Before(needed.Wall) {
				needed.Wall = now.Wall
			}

			events := []Event{
				Pinned{At: now, Options: 1 + rng.Uint32N(2), Policy: 1}, Removed{now}, Orphaned{now}, Covered{now.Wall},
				Listed{}, Protected{}, Requested{}, Inspected{}, Damaged{}, Cut{}, LastPinGone{}, Wanted{}, Needed{},
				StateLost{}, StateRecovered{}, LedgerRestored{}, Vanished{}, SplitPinVanished{},
			}
			e := events[rng.IntN(len(events))]
			r = r.After(e)
			history = append(history, e)
			switch e.(type) {
			case Pinned:
				needed = now
				requested = false
			case Requested:
				requested = true
			}

			if !deletion.Decide(r.Removal(now.Wall, periodsAt(now))).Allowed() {
				continue
			}
			deletions++
			trashIsOver := requested || now.Wall.Sub(needed.Wall) >= trashPeriod
			if !trashIsOver || now.Uptime-needed.Uptime < keepPeriod {
				t.Fatalf("the copy may go at %v, after %#v", now, history)
			}
		}
	}
	if deletions == 0 {
		t.Error("no history has led to a deletion")
	}
}
