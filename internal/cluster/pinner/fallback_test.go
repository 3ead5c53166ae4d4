package pinner

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

func deadNode(context.Context) error {
	return pinset.Errorf(pinset.KindUnavailable, "connection refused")
}

func hangingNode(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestWaitTriesTheFallbackBeforeAndRequiresItAfter(t *testing.T) {
	alias := heldBy(has, has)
	alias.Path = &pinset.PathStatus{Pins: []pinset.Summary{{CID: first}, {CID: second}}}

	for _, tc := range []struct {
		name   string
		node   func(context.Context) error
		isCopy bool
		status pinset.Summary
		want   string
		calls  []string
	}{
		{"the owner's pin gets its fallback", nil, true, heldBy(has, has), ok, []string{"add", "wait", "require"}},
		{"a dead node can still wait for others", deadNode, false, heldBy(has, has), ok, []string{"add", "wait", "require"}},
		{"a dead node fails if the owner's pin is its copy", deadNode, true, heldBy(has, has), unavailable, []string{"add", "wait", "require"}},
		{"a hanging node keeps to the time limit", hangingNode, true, heldBy(has, has), timeout, []string{"add", "wait", "require"}},
		{"a failed wait requires none", nil, true, heldBy(full, full), refused, []string{"add", "wait"}},
		{"a path requires one for its target and its folder", nil, true, alias, ok, []string{"add", "wait", "require", "require"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.status.summaries = []pinset.Summary{tc.status}
				r.tracker.node = tc.node
				r.tracker.isCopy = tc.isCopy

				err := r.Wait(t.Context(), awaited, Goal{Quorum: Strict, Limit: time.Minute}, func(Progress) error {
					r.tracker.record("wait")
					return nil
				})
				if outcome(err) != tc.want {
					t.Errorf("outcome = %s (%v), want %s", outcome(err), err, tc.want)
				}
				if calls := r.tracker.recorded(); !slices.Equal(calls, tc.calls) {
					t.Errorf("calls = %q, want %q", calls, tc.calls)
				}
			})
		})
	}
}

func TestRequestThatWaitsForNoCopyIsAnsweredWhileTheNodeHangs(t *testing.T) {
	for quorum, want := range map[Quorum][]string{None: nil, Later: {"add"}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.tracker.node = hangingNode
			r.run(t)

			for range 2 { // the second request comes while the first fallback hangs
				if err := r.Wait(t.Context(), awaited, Goal{Quorum: quorum}, nil); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			if calls := r.tracker.recorded(); !slices.Equal(calls, want) {
				t.Errorf("quorum %d: calls = %q, want %q", quorum, calls, want)
			}
		})
	}
}

func TestLaterRetriesUntilTheFallbackExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		repaired := time.Now().Add(retryPause + time.Second)
		r.tracker.node = func(ctx context.Context) error {
			if time.Now().Before(repaired) {
				return deadNode(ctx)
			}
			return nil
		}
		r.run(t)

		if err := r.Wait(t.Context(), awaited, Goal{Quorum: Later}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if calls := r.tracker.recorded(); len(calls) != 3 {
			t.Errorf("calls = %q, want two that fail and one that succeeds", calls)
		}
	})
}

func TestCheckIsDoneOnlyOnceTheFallbackExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.tracker.isCopy = true
		r.tracker.node = func(ctx context.Context) error { return wait.Sleep(ctx, time.Minute) }
		check := func(when string, done bool, calls ...string) {
			t.Helper()
			synctest.Wait()
			if at, err := r.Check(t.Context(), awaited.Pin, heldBy(has, has)); err != nil || at.Done != done {
				t.Errorf("%s: done = %t (%v), want %t", when, at.Done, err, done)
			}
			if got := r.tracker.recorded(); !slices.Equal(got, calls) {
				t.Errorf("%s: calls = %q, want %q", when, got, calls)
			}
		}

		check("before the queue runs", false) // so Check itself asks the node nothing
		r.run(t)
		check("while the node pins the fallback", false, "add")
		time.Sleep(time.Minute)
		check("after the node has pinned it", true, "add")
	})
}

func TestCheckNeedsNoFallbackUnlessTheMinimumRestsOnTheOwnersPin(t *testing.T) {
	r := newRig(t)
	for _, tc := range []struct {
		name   string
		isCopy bool
		status pinset.Summary
	}{
		{"the owner has no pin", false, heldBy(has, has)},
		{"the other members have the minimum", true, heldBy(has, has, has)},
	} {
		r.tracker.isCopy = tc.isCopy
		if at, err := r.Check(t.Context(), awaited.Pin, tc.status); err != nil || !at.Done {
			t.Errorf("%s: done = %t (%v), want true", tc.name, at.Done, err)
		}
	}
}

func TestCheckTrustsNeitherAnOldLedgerNorAnOrderedFallback(t *testing.T) {
	for name, isInLedger := range map[string]bool{"the owner has just pinned it": false, "the peer has crashed while it pinned the fallback": true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.tracker.isCopy = isInLedger
			r.tracker.hasFallback = isInLedger
			if !isInLedger {
				r.fallbacks.add(first)
			}
			s := heldBy(has, has)
			s.Holdings[0].Peer = r.cfg.Self

			if at, err := r.Check(t.Context(), awaited.Pin, s); err != nil || at.Done {
				t.Errorf("%s: done = %t (%v) before the node has answered", name, at.Done, err)
			}
			r.run(t)
			synctest.Wait()
			if at, err := r.Check(t.Context(), awaited.Pin, s); err != nil || !at.Done {
				t.Errorf("%s: done = %t (%v) after the node has answered", name, at.Done, err)
			}
		})
	}
}

func TestHangingNodeDoesNotFailAWaitForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.status.summaries = []pinset.Summary{heldBy(has, has)}
		r.tracker.node = hangingNode

		began := time.Now()
		if err := r.Wait(t.Context(), awaited, Goal{Quorum: Strict, Limit: time.Minute}, nil); err != nil || time.Since(began) > headStart {
			t.Errorf("error = %v after %s, want none after %s", err, time.Since(began), headStart)
		}
	})
}
