package rules

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// rig runs the rules, and with them a derived.Loop, on a fake state.
type rig struct {
	*memberstest.State
	t      *testing.T
	rules  *Rules
	scans  atomic.Int32
	broken atomic.Bool // whether commits fail
}

// withRule runs a test in virtual time, on a peer that has the rule "r".
func withRule(t *testing.T, rule Rule, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		p := memberstest.New(t, 1).Peers[0]
		r := &rig{State: p.State, t: t}
		r.rules = New(p.Members, Config{Clock: p.Monotonic, State: r, Feed: r.Subscribe(), Pins: r})
		rule.Min, rule.Max = 5, 5
		memberstest.Value(r.rules.SetRule(t.Context(), "r", rule))

		go func() { _ = r.rules.Run(t.Context()) }()
		r.expect("at the start", 0)
		r.scans.Store(0)
		test(t, r)
	})
}

func (r *rig) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	r.scans.Add(1)
	return r.State.SizedPins(ctx, after)
}

func (r *rig) Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error) {
	if r.broken.Load() || len(ops) > 500 {
		return pinset.ChangeID{}, errors.New("refused")
	}
	return r.State.Commit(ctx, ops...)
}

func (r *rig) ChangePins(ctx context.Context, pins []pinset.Pin, _ func(int, pinset.Pin, bool) (pinset.Pin, bool)) error {
	for _, p := range pins {
		if _, err := r.Commit(ctx, memberstest.PinOpOf(p)); err != nil {
			return err
		}
	}
	return nil
}

func (r *rig) pin(n int, owner string) {
	memberstest.Value(r.State.Commit(r.t.Context(), memberstest.PinOpOf(pinset.Pin{CID: memberstest.CID(n), Owner: owner})))
}

// expect waits for some rounds, and then checks the number of the rule's pins.
func (r *rig) expect(when string, want int) {
	r.t.Helper()
	time.Sleep(20 * time.Second)
	got := 0
	for _, err := range r.QueryPins(r.t.Context(), pinset.PinQuery{Owner: "rule:r", Owned: true}) {
		if err != nil {
			r.t.Fatal(err)
		}
		got++
	}
	if got != want {
		r.t.Fatalf("%s: the rule has %d pins, want %d", when, got, want)
	}
}

func TestPinsSizesAndReadsNeedNoScan(t *testing.T) {
	withRule(t, Rule{Larger: 10, Reads: 1}, func(t *testing.T, r *rig) {
		r.pin(1, "")
		r.pin(2, "")
		r.rules.NoteRead(memberstest.CID(1), "")
		r.expect("without sizes", 0)

		memberstest.Value(r.Commit(t.Context(), r.SizeOp(memberstest.CID(1), 20), r.SizeOp(memberstest.CID(2), 20)))
		r.rules.loop.Notify(pinset.Changes{Sized: []cid.Cid{memberstest.CID(1), memberstest.CID(2)}}) // the fake feed leaves out sizes
		r.expect("with sizes", 1)
		r.rules.NoteRead(memberstest.CID(2), "")
		r.expect("after a read", 2)
		memberstest.Value(r.Commit(t.Context(), pinset.Op{Key: pinset.Key(memberstest.CID(1), "")}))
		r.expect("after a removal", 1)

		if n := r.scans.Load(); n > 0 {
			t.Errorf("%d scans", n)
		}
	})
}

func TestFailedRoundIsReportedAndRetried(t *testing.T) {
	withRule(t, Rule{}, func(t *testing.T, r *rig) {
		r.broken.Store(true)
		r.pin(1, "")
		r.expect("while commits fail", 0)
		alarm := healthtest.Raised(t, "rules-failed", r.rules.Health())

		r.broken.Store(false)
		r.expect("during the backoff", 0)
		time.Sleep(time.Minute)
		r.expect("after the backoff", 1)
		alarm.Ended(r.rules.Health())
	})
}

func TestPinsOfRemovedRuleGoWithinAnHour(t *testing.T) {
	withRule(t, Rule{}, func(t *testing.T, r *rig) {
		if err := r.rules.RemoveRule(t.Context(), "r"); err != nil {
			t.Fatal(err)
		}
		r.expect("without the rule", 0)

		for n := range 501 { // more than fit into one commit
			r.pin(n, "rule:r")
		}
		for range 6 { // other changes must not postpone the scan
			time.Sleep(10 * time.Minute)
			r.pin(1000, "")
		}
		r.expect("after an hour", 0)
	})
}

func TestAddingARuleAgainChangesOnlyWhatIsNamed(t *testing.T) {
	withRule(t, Rule{Name: "news/*", Smaller: 1000}, func(t *testing.T, r *rig) {
		got := memberstest.Value(r.rules.SetRule(t.Context(), "r", Rule{Min: 6, Max: 6}))
		if want := (Rule{Name: "news/*", Smaller: 1000, Min: 6, Max: 6}); got.Rule != want || got.Was.Min != 5 {
			t.Errorf("got %+v, want %+v after 5 copies", got, want)
		}

		got = memberstest.Value(r.rules.SetRule(t.Context(), "r", Rule{Smaller: 2000}))
		if want := "named news/*, smaller than 1 kB: 6 copies → named news/*, smaller than 2 kB: 6 copies"; got.Change() != want {
			t.Errorf("got %q, want %q", got.Change(), want)
		}
	})
}
