package pinner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

func TestQuorums(t *testing.T) {
	everywhere := heldBy(has, has, fetches)
	everywhere.Want = pinset.Replication{Min: pinset.Everywhere, Max: pinset.Everywhere}
	withStandIn := heldBy(has, offline)
	withStandIn.StandIns = []peer.ID{"dave"}
	safe := heldBy(has, has)
	safe.State = pinset.StateSafe
	partAwaited := heldBy(has, has)
	partAwaited.Split = &pinset.SplitStatus{Complete: true, Members: []pinset.SplitShare{{Awaited: true}}}

	for _, tc := range []struct {
		name       string
		goal       Goal
		status     pinset.Summary
		isRepeated bool
		isReached  bool
	}{
		{name: "None needs no copy", goal: Goal{}, status: heldBy(fetches, fetches), isReached: true},
		{name: "Count can be below the minimum", goal: Goal{Quorum: Count, Copies: 1}, status: heldBy(has, fetches), isReached: true},
		{name: "Count can be above the minimum", goal: Goal{Quorum: Count, Copies: 3}, status: heldBy(has, has, fetches)},

		{name: "Strict needs the minimum", goal: Goal{Quorum: Strict}, status: heldBy(has, fetches, fetches)},
		{name: "Strict needs no more than the minimum", goal: Goal{Quorum: Strict}, status: heldBy(has, has, fetches), isReached: true},
		{name: "Strict needs one copy if there is one holder", goal: Goal{Quorum: Strict}, status: heldBy(has), isReached: true},
		{name: "Strict needs every member for a pin that is everywhere", goal: Goal{Quorum: Strict}, status: everywhere},
		{name: "Strict does not wait for further copies of parts", goal: Goal{Quorum: Strict}, status: partAwaited, isReached: true},

		{name: "Safe needs the minimum", goal: Goal{Quorum: Safe}, status: safe, isReached: true},
		{name: "Safe trusts no copies whose state is unknown", goal: Goal{Quorum: Safe}, status: heldBy(has, has)},

		{name: "All needs more than the minimum", goal: Goal{Quorum: All}, status: heldBy(has, has, fetches)},
		{name: "All has every holder", goal: Goal{Quorum: All}, status: heldBy(has, has, has), isReached: true},
		{name: "All waits for every holder of a part", goal: Goal{Quorum: All}, status: partAwaited},

		{name: "Sloppy waits for a member that fetches", goal: Goal{Quorum: Sloppy}, status: heldBy(has, fetches)},
		{name: "Sloppy does without an offline member", goal: Goal{Quorum: Sloppy}, status: heldBy(has, offline), isReached: true},
		{name: "Sloppy does without a paused member", goal: Goal{Quorum: Sloppy}, status: heldBy(has, paused), isReached: true},
		{name: "Sloppy does without a full member", goal: Goal{Quorum: Sloppy}, status: heldBy(has, full), isReached: true},
		{name: "Sloppy does without a member whose node is down", goal: Goal{Quorum: Sloppy}, status: heldBy(has, nodeDown), isReached: true},
		{name: "Sloppy waits for a stand-in", goal: Goal{Quorum: Sloppy}, status: withStandIn},
		{name: "Sloppy does without a stand-in for a repeated pin", goal: Goal{Quorum: Sloppy}, status: withStandIn, isRepeated: true, isReached: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.status.summaries = []pinset.Summary{tc.status}
				want := timeout
				if tc.isReached {
					want = ok
				}

				tc.goal.Limit = time.Minute
				err := r.Wait(t.Context(), Result{Pin: awaited.Pin, Repeated: tc.isRepeated}, tc.goal, nil)
				if outcome(err) != want {
					t.Errorf("outcome = %s (%v), want %s", outcome(err), err, want)
				}
			})
		})
	}
}

func TestRepeatedPinNeedsNoCopyOnline(t *testing.T) {
	for isRepeated, want := range map[bool]string{true: ok, false: unavailable} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.status.summaries = []pinset.Summary{heldBy(offline, offline)}
			r.status.isKeptOffline = true

			err := r.Wait(t.Context(), Result{Pin: awaited.Pin, Repeated: isRepeated}, Goal{Quorum: Sloppy, Limit: time.Minute}, nil)
			if outcome(err) != want {
				t.Errorf("repeated = %t: outcome = %s (%v), want %s", isRepeated, outcome(err), err, want)
			}
		})
	}
}

// eagerSplitter is about to split every pin.
type eagerSplitter struct{ cluster.Splitter }

func (eagerSplitter) WillSplit(context.Context, pinset.Pin) bool { return true }

func TestWhyAWaitEnds(t *testing.T) {
	const limit = time.Minute
	const afterConnectTime = pinset.ConnectTime + time.Second

	removed := heldBy(fetches, fetches)
	removed.Pins = nil
	onlyOfBob := heldBy(has, has)
	onlyOfBob.Pins[0].Owner = "bob"
	wrongPath := heldBy()
	wrongPath.Path = &pinset.PathStatus{Wrong: `"5.png" does not exist`}
	wrongPath.Reason = wrongPath.Path.Wrong
	targetFetched := heldBy()
	targetFetched.Path = &pinset.PathStatus{Pins: []pinset.Summary{heldBy(fetches, fetches)}}
	targetRefused := heldBy()
	targetRefused.Path = &pinset.PathStatus{Pins: []pinset.Summary{heldBy(full, full)}}
	withStandIn := heldBy(full, full)
	withStandIn.StandIns = []peer.ID{"dave"}

	every := []Quorum{Sloppy, Count, Strict, All}
	sloppy := every[:1]
	others := every[1:]

	for _, tc := range []struct {
		name      string
		quorums   []Quorum
		status    pinset.Summary
		willSplit bool
		want      string
		after     time.Duration
		says      string
	}{
		{name: "the item was removed", quorums: every, status: removed, want: notFound, says: "removed"},
		{name: "the item was removed, and another owner still pins the CID", quorums: every, status: onlyOfBob, want: notFound, says: "removed"},
		{name: "the path is wrong", quorums: every, status: wrongPath, want: notFound, says: "5.png"},
		{name: "no member is assigned", quorums: every, status: heldBy(), want: refused, says: "no member has enough space"},
		{name: "all holders are full", quorums: every, status: heldBy(full, full), want: refused, says: "0 of 2 copies: ann: the disk is full; bob: the disk is full"},
		{name: "all holders of a path's target are full", quorums: every, status: targetRefused, want: refused, says: "no member has enough space"},

		{name: "a path's target is being fetched", quorums: every, status: targetFetched, want: timeout, after: limit},
		{name: "all holders are full, but there is a stand-in", quorums: every, status: withStandIn, want: timeout, after: limit},
		{name: "all holders are full, but the pin is about to be split", quorums: every, status: heldBy(full, full), willSplit: true, want: timeout, after: limit},
		{name: "one holder is full, and the other fetches", quorums: every, status: heldBy(full, fetches), want: timeout, after: limit, says: "pinned at 0 of 2 members"},
		{name: "one holder is full, and the other has a copy", quorums: others, status: heldBy(has, full), want: timeout, after: limit, says: "bob (the disk is full)"},

		{name: "a sloppy wait gives up on an offline member", quorums: sloppy, status: heldBy(full, offline), want: unavailable, after: afterConnectTime, says: "bob: offline"},
		{name: "a sloppy wait gives up on a paused member", quorums: sloppy, status: heldBy(full, paused), want: unavailable, after: afterConnectTime, says: "bob: paused"},
		{name: "other waits go on for an offline member", quorums: others, status: heldBy(full, offline), want: timeout, after: limit, says: "bob (offline)"},
		{name: "other waits go on for a paused member", quorums: others, status: heldBy(full, paused), want: timeout, after: limit, says: "bob (paused)"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.status.summaries = []pinset.Summary{tc.status}
				if tc.willSplit {
					r.peer.SetSplitter(eagerSplitter{})
				}

				for _, quorum := range tc.quorums {
					began := time.Now()
					err := r.Wait(t.Context(), awaited, Goal{Quorum: quorum, Copies: 2, Limit: limit}, nil)
					if outcome(err) != tc.want || !strings.Contains(fmt.Sprint(err), tc.says) {
						t.Errorf("quorum %d: outcome = %s (%v), want %s with %q", quorum, outcome(err), err, tc.want, tc.says)
					}
					if took := time.Since(began); took != tc.after {
						t.Errorf("quorum %d: the wait took %s, want %s", quorum, took, tc.after)
					}
				}
			})
		})
	}
}

func TestWaitReportsEachStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.status.summaries = []pinset.Summary{heldBy(offline, offline), heldBy(has, fetches), heldBy(has, has)}

		var got []string
		err := r.Wait(t.Context(), awaited, Goal{Quorum: Sloppy}, func(at Progress) error {
			got = append(got, fmt.Sprintf("%d of %d, done: %t", at.Status.Copies, at.Want, at.Done))
			return nil
		})
		if want := []string{"0 of 2, done: false", "1 of 2, done: false", "2 of 2, done: true"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("reports = %q (%v), want %q", got, err, want)
		}

		errQuota := errors.New("over the quota")
		if err := r.Wait(t.Context(), awaited, Goal{Quorum: Sloppy}, func(Progress) error { return errQuota }); !errors.Is(err, errQuota) {
			t.Errorf("error = %v, want that of the report", err)
		}
	})
}

func TestClientsDeadlineSaysWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.status.summaries = []pinset.Summary{heldBy(has, offline)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		err := r.Wait(ctx, awaited, Goal{Quorum: Strict}, nil)
		if want := "1 of 2 copies: bob: offline"; !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
			t.Errorf("error = %v, want the deadline with %q", err, want)
		}
	})
}

func TestWaitUntilMembersHaveSeenTheChange(t *testing.T) {
	for _, tc := range []struct {
		name       string
		seen       int
		isRemoved  bool
		want, says string
	}{
		{name: "enough members have seen it", seen: 2, want: ok},
		{name: "too few members have seen it", seen: 1, want: timeout, says: "seen by 1 of 2 members"},
		{name: "the item was removed", seen: 1, isRemoved: true, want: notFound, says: "removed"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				r.status.seen = tc.seen
				if !tc.isRemoved {
					r.peer.MustPin(awaited.Pin)
				}

				err := r.Wait(t.Context(), awaited, Goal{Seen: 2, Limit: time.Minute}, nil)
				if outcome(err) != tc.want || !strings.Contains(fmt.Sprint(err), tc.says) {
					t.Errorf("outcome = %s (%v), want %s with %q", outcome(err), err, tc.want, tc.says)
				}
			})
		})
	}
}

// A client of the Pinning Service API takes a failure for final.
func TestCheckFailsOnlyIfNoMemberTakesTheData(t *testing.T) {
	r := newRig(t)
	for _, tc := range []struct {
		name     string
		status   pinset.Summary
		standIns []peer.ID
		want     string
	}{
		{"no member is assigned", heldBy(), nil, refused},
		{"the only holder is full", heldBy(full), nil, refused},
		{"there is a stand-in", heldBy(full), []peer.ID{"dave"}, ok},
		{"the other holder is offline", heldBy(full, offline), nil, ok},
		{"the other holder has paused", heldBy(full, paused), nil, ok},
		{"the other holder fetches", heldBy(full, fetches), nil, ok},
	} {
		r.status.standIns = tc.standIns
		at := r.Describe(t.Context(), awaited.Pin, tc.status)
		if at.Done || outcome(at.Failure) != tc.want {
			t.Errorf("%s: done = %t and failure = %v, want false and %s", tc.name, at.Done, at.Failure, tc.want)
		}
	}
}
