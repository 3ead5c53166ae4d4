package retention

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/deletion"
)

func pinnedOn(days time.Duration) Pinned { return Pinned{At: on(days), Options: 1, Policy: 1} }

// row is a state, and its answer to one question.
type row[T comparable] struct {
	name  string
	state Retention
	want  T
}

func ask[T comparable](t *testing.T, question string, answer func(Retention) T, rows []row[T]) {
	t.Helper()
	for _, r := range rows {
		if got := answer(r.state); got != r.want {
			t.Errorf("%s: %s = %v, want %v", r.name, question, got, r.want)
		}
	}
}

func timeLeftAt(now Clocks) func(Retention) time.Duration {
	return func(r Retention) time.Duration { return r.TimeLeft(now.Wall, periodsAt(now)) }
}

var (
	newPolicy = Pinned{At: on(2), Options: 1, Policy: 2}
	rescued   = Pinned{At: on(0), Options: 1, Policy: 1, IsRescued: true}
)

func TestCutToOneHolderGoesThroughTheTrash(t *testing.T) {
	now := on(3)
	samePolicy := Pinned{At: now, Options: 1, Policy: 2}
	assigned := Pinned{At: now, Options: 1, Policy: 2, IsAssigned: true}
	wait := func(r Retention) time.Duration { return deletion.Decide(r.Excess(now.Wall, periodsAt(now), 1)).Wait }

	ask(t, "Wait", wait, []row[time.Duration]{
		{"a new policy", after(pinned, newPolicy), 6 * day},
		{"the same policy again does not restart the time", after(pinned, newPolicy, samePolicy), 6 * day},
		{"the first pin is no change", after(newPolicy), 0},
		{"a request leaves keep", after(pinned, newPolicy, Cut{}, Requested{}, samePolicy), 2 * day},
		{"consent lasts as long as the cut", after(pinned, newPolicy, Cut{}, Accepted{}, samePolicy), 0},
		{"another change ends consent", after(pinned, newPolicy, Cut{}, Accepted{}, pinnedOn(3)), 7 * day},
		{"an assignment ends consent", after(pinned, newPolicy, Cut{}, Accepted{}, assigned), 6 * day},
		{"undoing the cut ends consent", after(pinned, newPolicy, Cut{}, Accepted{}, Wanted{}), 6 * day},
		{"consent to a removal is none to a cut", after(pinned, newPolicy, Removed{now}, Accepted{}, samePolicy), 6 * day},
	})
	ask(t, "TimeLeft", timeLeftAt(on(1)), []row[time.Duration]{
		{"a copy that has only moved does not wait for keep", after(pinned, Cut{}), 0},
	})
	ask(t, "InTrash", Retention.InTrash, []row[bool]{
		{"pinned", after(pinned), false},
		{"removed", after(pinned, removed), true},
		{"cut", after(pinned, newPolicy, Cut{}), true},
	})
}

func TestPinThatReturnsEndsConsent(t *testing.T) {
	ask(t, "IsAccepted", Retention.IsAccepted, []row[bool]{
		{"a pin that uses the trash", after(pinned, Accepted{}, pinned), false},
		{"the pin of an unlisted copy", after(pinned, StateLost{}, Accepted{}, Listed{}), false},
		{"the pin of a damaged copy", after(pinned, removed, Damaged{}, Accepted{}, Listed{}), false},
		{"a pin that may be in a lost delta", after(pinned, removed, Accepted{}, StateLost{}), false},
		{"an unlisted copy that still has no pin", after(pinned, StateLost{}, Accepted{}, StateLost{}), true},
	})
}

// A peer that has lost its state lacks pins that nobody has removed.
func TestMissingPinIsNotARemovedPin(t *testing.T) {
	ask(t, "WasRemoved", Retention.WasRemoved, []row[bool]{
		{"pinned", after(pinned), false},
		{"removed", after(pinned, removed), true},
		{"never pinned", after(removed), false},
		{"unlisted", after(pinned, StateLost{}, removed), false},
	})
	ask(t, "HasVanished", Retention.HasVanished, []row[bool]{
		{"the pin is back", after(pinned, Vanished{}, Listed{}), false},
		{"the split pin has vanished", after(pinned, SplitPinVanished{}), true},
		{"only the part's own pin is there", after(pinned, SplitPinVanished{}, Damaged{}, Listed{}), true},
		{"the part was removed before", after(pinned, removed, SplitPinVanished{}), false},
	})
	ask(t, "IsPinnedWith", func(r Retention) bool { return r.IsPinnedWith(1, 1) }, []row[bool]{
		{"pinned", after(pinned), true},
		{"removed", after(pinned, removed), false},
		{"unlisted", after(pinned, StateLost{}), false},
		{"another policy", after(pinned, newPolicy), false},
		{"other options", after(Pinned{At: on(0), Options: 2, Policy: 1}), false},
	})
}

func TestTrashIsFreshOnlyOnItsFirstDay(t *testing.T) {
	ownPolicy := newPolicy
	ownPolicy.HasOneAdder = true
	ask(t, "IsFresh", Retention.IsFresh, []row[bool]{
		{"not in the trash", after(pinned), false},
		{"removed at once by a peer that has run for days", after(pinnedOn(5), own, Removed{on(5)}), true},
		{"the peer was off for a day", after(pinned, own, Removed{Clocks{Wall: on(1).Wall}}), false},
		{"a new holder of an old pin", after(Pinned{At: on(0), Options: 1, Policy: 1, IsOld: true}, own, removed), false},
		{"cut on its first day", after(pinnedOn(2), ownPolicy, Cut{}), true},
		{"cut later", after(pinned, ownPolicy, Cut{}), false},
	})
	ask(t, "CouldBecomeFresh", func(r Retention) bool { return r.CouldBecomeFresh(5 * day) }, []row[bool]{
		{"no pin yet", Retention{}, true},
		{"a crash can lose some of the first day", after(pinnedOn(4)), true},
		{"two days old", after(pinnedOn(3)), false},
		{"fresh already", after(pinned, own, removed), true},
		{"confirmed to a member", after(pinnedOn(5), Protected{}), false},
	})
}

func TestRemnantIsAsFreshAsItsItem(t *testing.T) {
	now := on(5)
	young := after(pinnedOn(5))
	remnant := func(e ItemChecked) Retention { return after(pinnedOn(5), e, own, Removed{now}) }
	orphan := func(e ItemChecked) Retention { return after(e, ItemChecked{At: now}, Orphaned{now}, own, Removed{now}) }

	ask(t, "IsFresh", Retention.IsFresh, []row[bool]{
		{"a young item", remnant(ItemChecked{At: now, Item: young}), true},
		{"an old item", remnant(ItemChecked{At: now, Item: after(pinned)}), false},
		{"an item with an old pin", remnant(ItemChecked{At: now, Item: young, IsOld: true}), false},
		{"an item that others rely on", remnant(ItemChecked{At: now, Item: young.After(Protected{})}), false},
		{"an item that is still pinned", remnant(ItemChecked{At: now, Item: young, IsPinned: true}), false},
		{"only the remnant's pin shows the age", remnant(ItemChecked{At: now}), true},
		{"only the item's pin has shown the age", orphan(ItemChecked{At: now, IsPinned: true}), true},
		{"nothing shows the age", orphan(ItemChecked{At: now}), false},
	})
	ask(t, "IsRescued", Retention.IsRescued, []row[bool]{
		{"an upload", remnant(ItemChecked{At: now, Item: young}), false},
		{"the item was a rescue", remnant(ItemChecked{At: now, Item: after(rescued)}), true},
		{"the item's pin is a rescue", remnant(ItemChecked{At: now, IsRescued: true}), true},
	})
}

func TestRemovalOfAnItemRestartsTheTimeOfItsRemnant(t *testing.T) {
	stays := ItemChecked{At: on(1), IsPinned: true}
	gone := ItemChecked{At: on(2)}
	ask(t, "TimeLeft", timeLeftAt(on(3)), []row[time.Duration]{
		{"the item stays", after(pinned, removed, stays, stays), 4 * day},
		{"the item is removed", after(pinned, removed, stays, gone), 6 * day},
		{"only once", after(pinned, removed, stays, gone, ItemChecked{At: on(3)}), 6 * day},
		{"the remnant's own pin goes later", after(pinned, stays, gone, Removed{on(3)}), 7 * day},
	})
}

func TestRescueGivesWayAfterAnHour(t *testing.T) {
	later := func(d time.Duration) Clocks { return Clocks{on(0).Wall.Add(d), d} }
	mistake := after(rescued, pinned, own, Removed{later(time.Hour)})
	now := later(2 * time.Hour)

	ask(t, "GivesWay", Retention.GivesWay, []row[bool]{
		{"an upload", after(pinned, own, removed), true},
		{"an old upload", after(pinned, own, Removed{on(1)}), false},
		{"a rescue within its hour", mistake.After(Removed{later(119 * time.Minute)}), false},
		{"a rescue after its hour", mistake.After(Removed{now}), true},
	})
	ask(t, "IsDue", func(r Retention) bool { return r.IsDue(now.Wall, periodsAt(now)) }, []row[bool]{
		{"the hour runs", after(rescued, own, Removed{now}), false},
		{"the hour has just ended", mistake, true},
		{"a worker has seen its end", mistake.After(Removed{now}), false},
	})
}

func TestGracePeriodRunsWhileNobodyNeedsTheCopy(t *testing.T) {
	const never = -1
	end := func(r Retention) time.Duration {
		if at, ok := r.GraceEnd(day); ok {
			return at.Sub(on(0).Wall)
		}
		return never
	}

	covered := Covered{on(1).Wall}
	ask(t, "GraceEnd", end, []row[time.Duration]{
		{"it begins once", after(covered, Covered{on(2).Wall}), 2 * day},
		{"the clock was ahead", after(Covered{on(99).Wall}, covered), 2 * day},
		{"the copy is needed again", after(covered, Needed{}), never},
	})
}
