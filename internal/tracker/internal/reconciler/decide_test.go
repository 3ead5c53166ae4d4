package reconciler

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var testNow = time.UnixMilli(1_700_000_000_000)

var testCID = ipfsclienttest.CID

const testMark = "abcdefghijklmnop"

const ourName = "pinfold:" + testMark + " x"

func TestDecide(t *testing.T) {
	whole := holders.Assignment{Depth: ledger.WholeDAG, Required: true, Name: ourName, Size: 10}
	roomy := quota.Space{Lent: 100}
	placed := ledger.Entry{Name: ourName, Desired: ledger.WholeDAG, Actual: ledger.WholeDAG, State: pinset.StatusPinned, Size: 10, Seen: true}
	queued := ledger.Entry{Name: ourName, Desired: ledger.WholeDAG, State: pinset.StatusQueued, Seen: true}
	long := testNow.Add(-time.Hour)
	for _, tc := range []struct {
		name  string
		f     facts
		verb  verb
		state pinset.Status
	}{
		{"nothing wanted, nothing known", facts{}, actForget, 0},
		{"wanted, not there", facts{assigned: whole, pinCount: 1, entry: queued, space: roomy}, actFetch, pinset.StatusQueued},
		{"wanted, there", facts{assigned: whole, pinCount: 1, entry: queued, node: nodePin{ledger.WholeDAG, ourName}}, actNothing, pinset.StatusPinned},
		{"wanted, only the root there, ours", facts{assigned: whole, pinCount: 1, entry: queued, node: nodePin{ledger.OneBlock, ourName}, space: roomy}, actFetch, pinset.StatusQueued},
		{"wanted, an external pin is there", facts{assigned: whole, pinCount: 1, entry: queued, node: nodePin{ledger.WholeDAG, "mine"}}, actNothing, pinset.StatusPinned},
		{"wanted, the owner has the root", facts{assigned: whole, pinCount: 1, entry: queued, plain: nodePin{ledger.OneBlock, "mine"}, space: roomy}, actFetch, pinset.StatusQueued},
		{"wanted, the owner has it, and no space", facts{assigned: whole, pinCount: 1, entry: queued, plain: nodePin{ledger.WholeDAG, "mine"}}, actWrap, pinset.StatusQueued},
		{"wanted, gone", facts{assigned: whole, pinCount: 1, entry: placed, space: roomy}, actFetch, pinset.StatusUnexpected},
		{"wanted, gone, no room now", facts{assigned: whole, pinCount: 1, entry: placed}, actRefuse, pinset.StatusRefused},
		{"wanted, blocks gone", facts{assigned: whole, pinCount: 1, entry: placed, node: nodePin{ledger.WholeDAG, ourName}, broken: true, space: roomy}, actFetch, pinset.StatusQueued},
		{"wanted, too large", facts{assigned: whole, pinCount: 1, entry: queued, space: quota.Space{Lent: 9}}, actRefuse, pinset.StatusRefused},
		{"wanted, found too large", facts{assigned: whole, pinCount: 1, entry: ledger.Entry{Name: ourName, Size: 10, State: pinset.StatusQueued},
			node: nodePin{ledger.WholeDAG, ourName}, fetched: true, space: quota.Space{Lent: 9}}, actUnpin, pinset.StatusRefused},
		{"in place of others, found too large", facts{assigned: holders.Assignment{Handoff: ledger.WholeDAG}, pinCount: 1, entry: ledger.Entry{Name: ourName, Handoff: ledger.WholeDAG, Size: 10, State: pinset.StatusQueued},
			node: nodePin{ledger.WholeDAG, ourName}, fetched: true, space: quota.Space{Lent: 9}}, actUnpin, pinset.StatusRefused},
		{"held before the limit fell", facts{assigned: whole, pinCount: 1, entry: placed, node: nodePin{ledger.WholeDAG, ourName}, space: quota.Space{Lent: 9}}, actNothing, pinset.StatusPinned},
		{"unpinned", facts{entry: placed, node: nodePin{ledger.WholeDAG, ourName}}, actUnpin, pinset.StatusUnpinQueued},
		{"unpinned, already gone", facts{entry: placed}, actForget, 0},
		{"unpinned, the owner has it", facts{entry: placed, node: nodePin{ledger.WholeDAG, "mine"}}, actForget, 0},
		{"unpinned, another cluster claims it", facts{entry: placed, node: nodePin{ledger.WholeDAG, ourName}, heldElsewhere: true}, actForget, 0},
		{"unpinned, marked with a name the ledger has not", facts{entry: placed, node: nodePin{ledger.WholeDAG, ourName + "y"}}, actForget, 0},
		{"unpinned, name of another daemon", facts{entry: ledger.Entry{Name: "pinfold:ponmlkjihgfedcba x", Actual: ledger.WholeDAG, State: pinset.StatusPinned},
			node: nodePin{ledger.WholeDAG, "pinfold:ponmlkjihgfedcba x"}}, actForget, 0},
		{"unpinned, incomplete", facts{entry: queued, incomplete: nodePin{ledger.WholeDAG, ourName}}, actUnpin, pinset.StatusUnpinQueued},
		{"unpinned, the owner's pin is incomplete", facts{entry: queued, incomplete: nodePin{ledger.WholeDAG, "mine"}}, actForget, 0},
		{"wanted, incomplete", facts{assigned: whole, pinCount: 1, entry: placed, incomplete: nodePin{ledger.WholeDAG, ourName}, space: roomy}, actFetch, pinset.StatusQueued},
		{"moved, incomplete, not covered", facts{pinCount: 1, entry: queued, incomplete: nodePin{ledger.WholeDAG, ourName}, space: roomy}, actFetch, pinset.StatusQueued},
		{"moved, incomplete, covered", facts{pinCount: 1, entry: queued, incomplete: nodePin{ledger.WholeDAG, ourName}, covered: true}, actUnpin, pinset.StatusUnpinQueued},
		{"moved, not covered", facts{pinCount: 1, entry: placed, node: nodePin{ledger.WholeDAG, ourName}}, actKeep, pinset.StatusPinned},
		{"moved, just covered", facts{pinCount: 1, entry: placed, node: nodePin{ledger.WholeDAG, ourName}, covered: true, grace: time.Minute}, actKeep, pinset.StatusPinned},
		{"moved, covered for long", facts{pinCount: 1, entry: with(placed, func(e *ledger.Entry) { e.Apply(retention.Covered{At: long}) }), node: nodePin{ledger.WholeDAG, ourName},
			covered: true, grace: time.Minute}, actUnpin, pinset.StatusUnpinQueued},
		{"moved, cover lost", facts{pinCount: 1, entry: with(placed, func(e *ledger.Entry) { e.Apply(retention.Covered{At: long}) }), node: nodePin{ledger.WholeDAG, ourName},
			grace: time.Minute}, actKeep, pinset.StatusPinned},
		{"moved, not covered, gone from the node", facts{pinCount: 1, entry: placed, space: roomy}, actFetch, pinset.StatusUnexpected},
		{"moved, never fetched", facts{pinCount: 1, entry: queued}, actForget, 0},
		{"disk at its reserve", facts{assigned: whole, pinCount: 1, entry: queued, space: quota.Space{Lent: 100, Known: true, Free: 50, Reserve: 45}}, actRefuse, pinset.StatusRefused},
		{"disk not known", facts{assigned: whole, pinCount: 1, entry: queued, space: quota.Space{Lent: 100, Reserve: 45}}, actFetch, pinset.StatusQueued},
	} {
		tc.f.prefix = testMark
		tc.f.cid = pinset.V1(testCID(1))
		if tc.f.pinCount > 0 {
			tc.f.pinned = ledger.WholeDAG
		}
		a := decide(testNow, tc.f)
		if a.verb != tc.verb || a.verb != actForget && a.entry.State != tc.state {
			t.Errorf("%s: %s, %s; want %s, %s", tc.name, a.verb, a.entry.State, tc.verb, tc.state)
		}
	}
}

func with(e ledger.Entry, f func(*ledger.Entry)) ledger.Entry { f(&e); return e }

// naive returns what to do about an item. It is a simple implementation of the rules for
// decide.
func naive(now time.Time, f facts) verb {
	e := f.entry
	e.Handoff = max(e.Handoff, f.assigned.Handoff)
	marked := f.node.depth > ledger.Nothing && strings.HasPrefix(f.node.name, "pinfold:"+testMark+" ")
	mine := marked && (f.node.name == e.Name || f.sharedPin)
	foreign := f.node.depth > ledger.Nothing && !mine
	had := max(e.Actual, e.External, e.Handoff)
	if mine {
		had = max(had, f.node.depth)
	}

	since := time.UnixMilli(e.Retention.Stored().Covered)
	if e.Retention.Stored().Covered == 0 || f.assigned.Depth >= max(e.Actual, e.External, e.Handoff) {
		since = now
	}

	graceOver := !now.Before(since.Add(f.grace))
	obliged := had > f.assigned.Depth
	if f.pinCount == 0 {
		awaitsPin := e.Handoff > ledger.Nothing && !e.Seen && !graceOver
		obliged = obliged && awaitsPin
	} else {
		relieved := f.covered && (graceOver || f.node.depth == ledger.Nothing)
		obliged = obliged && !relieved
	}
	unpinning := e.State == pinset.StatusUnpinQueued || e.State == pinset.StatusUnpinError
	if unpinning && !mine && f.assigned.Handoff == ledger.Nothing {
		obliged = false
	}

	goal := f.assigned.Depth
	if obliged {
		goal = had
	}

	need := max(e.Expected, f.assigned.Size)
	if e.Actual > f.node.depth || e.Actual > ledger.Nothing && (!mine || f.broken) {
		need = max(need, e.Size)
	}

	asked := max(need, 1)
	fits := f.space.Used <= f.space.Lent && asked <= f.space.Lent-f.space.Used
	if f.space.Known {
		fits = fits && f.space.Free >= f.space.Reserve && need <= f.space.Free-f.space.Reserve
	}

	removable := mine && e.Exists() && !f.heldElsewhere
	tooShallow := f.node.depth < goal && (f.assigned.Depth == ledger.Nothing || f.node.depth < f.assigned.Depth)
	needsFetch := !mine || f.node.depth < goal || f.broken

	deepened := f.fetched && e.Actual < goal
	largerThanExpected := e.Actual == ledger.Nothing && e.Partial+e.MaxPartial > 0 && e.Size > max(e.Expected, f.assigned.Size)
	arrived := f.fetched || largerThanExpected
	mustFit := deepened || arrived && !obliged
	overQuota := f.space.Used > f.space.Lent || e.Size > f.space.Lent-f.space.Used

	switch {
	case goal == ledger.Nothing && removable:
		return actUnpin
	case goal == ledger.Nothing:
		return actForget
	case f.node.depth < goal && f.plain.depth >= goal:
		return actWrap
	case foreign && !tooShallow && f.assigned.Depth == ledger.Nothing:
		return actKeep
	case foreign && !tooShallow:
		return actNothing
	case needsFetch && fits:
		return actFetch
	case needsFetch:
		return actRefuse
	case mustFit && !f.sharedPin && overQuota && f.plain.depth < f.node.depth:
		return actUnpin
	case obliged:
		return actKeep
	case f.node.depth > goal && !f.heldElsewhere && !f.sharedPin:
		return actUnpin
	}
	return actNothing
}

func randomFacts(rng *rand.Rand) facts {
	flip := func() bool { return rng.IntN(2) == 0 }
	some := func(of ...uint64) uint64 { return of[rng.IntN(len(of))] }
	f := facts{cid: pinset.V1(testCID(1)), prefix: testMark, grace: time.Minute, pinCount: rng.IntN(3),
		covered: flip(), broken: rng.IntN(8) == 0, fetched: flip(),
		space: quota.Space{Lent: some(0, 9, 10, 100), Used: some(0, 5, 95, 200), Free: some(0, 50, 100), Reserve: some(0, 60), Known: flip()}}
	if f.pinCount > 0 {
		f.assigned = holders.Assignment{Depth: ledger.Depth(rng.IntN(3)), Required: flip(), Name: ourName, Size: some(0, 10)}
		f.pinned = ledger.WholeDAG
		if rng.IntN(4) == 0 {
			f.assigned.Handoff = ledger.Depth(rng.IntN(3))
		}
	}
	if rng.IntN(6) > 0 {
		states := []pinset.Status{pinset.StatusPinned, pinset.StatusQueued, pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusRefused,
			pinset.StatusUnpinQueued, pinset.StatusUnpinError, pinset.StatusUnexpected}
		f.entry = ledger.Entry{State: states[rng.IntN(len(states))], Name: ourName, Seen: flip(), Handoff: ledger.Depth(rng.IntN(3)),
			Size: some(0, 10, 50), Expected: some(0, 10),
			Retention: retention.Load(retention.Stored{Covered: int64(some(0, uint64(testNow.Add(-time.Hour).UnixMilli()), uint64(testNow.UnixMilli())))})}
		if flip() {
			f.entry.Actual = ledger.Depth(rng.IntN(3))
		} else {
			f.entry.External = ledger.Depth(rng.IntN(3))
			f.entry.ExternalName = "mine"
		}
	}
	if f.node.depth = ledger.Depth(rng.IntN(3)); f.node.depth > ledger.Nothing {
		f.node.name = []string{ourName, ourName, "mine", "", ourName + "y"}[rng.IntN(5)]
		f.heldElsewhere = rng.IntN(4) == 0
		f.sharedPin = f.heldElsewhere && flip()
	}
	if flip() {
		f.plain = nodePin{ledger.Depth(rng.IntN(3)), "mine"}
	}
	return f
}

func TestDecideAgreesWithItsNaiveTwin(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	seen := map[verb]int{}
	for range 500_000 {
		f := randomFacts(rng)
		a := decide(testNow, f)
		want := naive(testNow, f)
		seen[a.verb]++
		if a.verb != want {
			t.Fatalf("%+v:\ngot %s, want %s", f, a.verb, want)
		}
		safe(t, f, a)
	}

	for v := actNothing; v <= actRefuse; v++ {
		if seen[v] < 1000 {
			t.Errorf("%s came only %d times", v, seen[v])
		}
	}
}

// safe checks that an action does nothing that must never happen.
func safe(t *testing.T, f facts, a action) {
	t.Helper()
	exact := f.node.name == f.entry.Name && strings.HasPrefix(f.node.name, "pinfold:"+testMark+" ")
	switch a.verb {
	case actUnpin:
		if !a.why.Allowed() {
			t.Fatalf("%+v:\nunpins without a reason", f)
		}
		if !exact && !f.sharedPin {
			t.Fatalf("%+v:\nunpins what ledger and node do not both call ours", f)
		}
		if f.node.depth <= f.assigned.Depth && !f.fetched && f.entry.Actual > ledger.Nothing {
			t.Fatalf("%+v:\nunpins what is wanted", f)
		}
	case actFetch:
		if f.node.depth > ledger.Nothing && !exact && !f.sharedPin && !a.entry.Wrapped {
			t.Fatalf("%+v:\npins over somebody else's pin", f)
		}
		if !f.prefix.Matches(a.entry.Name) {
			t.Fatalf("%+v:\npins without our mark", f)
		}
	case actNothing, actKeep:
		if a.entry.Handoff > a.entry.Held() {
			t.Fatalf("%+v:\nrests, and wants more: %+v", f, a.entry)
		}
		if a.entry.State != pinset.StatusPinned || a.entry.Held() < f.assigned.Depth || a.entry.Held() != f.node.depth {
			t.Fatalf("%+v:\nsays held: %+v", f, a.entry)
		}
	}
}

// If a direct pin becomes recursive, it is not shown as pinned until the rest of the data
// is there.
func TestLargerAssignmentIsQueued(t *testing.T) {
	held := ledger.Entry{Desired: ledger.OneBlock, Actual: ledger.OneBlock, State: pinset.StatusPinned, Seen: true, Size: 1}
	if e := (holders.Assignment{Depth: ledger.OneBlock}).Plan(time.Now(), held, 1); e != held {
		t.Errorf("the same assignment: %+v", e)
	}
	if e := (holders.Assignment{Depth: ledger.WholeDAG}).Plan(time.Now(), held, 1); e.State != pinset.StatusQueued {
		t.Errorf("a larger assignment: %s", e.State)
	}
}

// A damaged copy can have blocks that no other member has.
func TestDamagedCopyGoesIntoTheTrash(t *testing.T) {
	const week = 7 * 24 * time.Hour
	e := ledger.Entry{Name: ourName, State: pinset.StatusQueued, Seen: true, Retention: retention.Load(retention.Stored{FirstSeen: 1}), Partial: 10}
	f := facts{cid: pinset.V1(testCID(1)), prefix: testMark, entry: e, incomplete: nodePin{ledger.WholeDAG, ourName}, periods: retention.Periods{Keep: week}}
	a := decide(testNow, f)
	if a.verb != actKeep || !a.entry.InTrash() || a.entry.Held() != ledger.Nothing {
		t.Errorf("action %s, entry %+v; want it kept in the trash, holding nothing", a.verb, a.entry)
	}
	f.entry = a.entry
	f.periods.Uptime = week
	if a := decide(testNow, f); a.verb != actUnpin || a.why.Reason != deletion.GivenUp {
		t.Errorf("after a week: %s, %s", a.verb, a.why.Reason)
	}
}

// The ledger entry of a cancelled fetch does not affect a new pin of the same CID.
func TestPinAgainAfterCancelledFetch(t *testing.T) {
	now := time.Now()
	old := ledger.Entry{Name: "late", Seen: true, State: pinset.StatusQueued, Expected: 1e9, Error: "limit reached", TrafficWait: true, Retry: now.Add(time.Hour).UnixMilli()}
	kept := decide(now, facts{entry: old, latePinDeadline: now.Add(time.Second)}).entry
	got := (holders.Assignment{Depth: ledger.OneBlock}).Plan(now, kept, 1)
	provisional := retention.Retention{}.After(retention.Provisional{})
	if want := (ledger.Entry{Name: "late", Seen: true, State: pinset.StatusQueued, Since: now.UnixMilli(), Desired: ledger.OneBlock, Retention: provisional}); got != want {
		t.Errorf("entry %+v, want %+v", got, want)
	}
}

// If the clock was years ahead and is then corrected, the grace period starts again from
// the correct time.
func TestGraceAfterClockWasSetBack(t *testing.T) {
	name := ledger.PinPrefix(testMark).PinName("x")
	f := facts{
		cid: pinset.V1(testCID(1)), pinCount: 1, covered: true, grace: time.Hour, prefix: ledger.PinPrefix(testMark), node: nodePin{ledger.WholeDAG, name},
		entry: ledger.Entry{Name: name, State: pinset.StatusPinned, Actual: ledger.WholeDAG, Seen: true, Retention: retention.Load(retention.Stored{Covered: testNow.AddDate(20, 0, 0).UnixMilli()})},
	}
	if a := decide(testNow, f); a.verb != actKeep || !a.at.Equal(testNow.Add(f.grace)) {
		t.Errorf("%s until %s, want it kept until %s", a.verb, a.at, testNow.Add(f.grace))
	}
}
