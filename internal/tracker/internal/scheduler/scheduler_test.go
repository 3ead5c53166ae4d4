package scheduler

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var testCID = ipfsclienttest.CID

func newScheduler(t *testing.T) *Scheduler {
	p := partstest.New(t, 1<<30)
	s := New(Config{Holders: p.Holders, Node: p.Node, Account: p.Account, Unsynced: new(unsynced.Copies), Fetches: 1, RecheckInterval: time.Minute, Log: p.Log})
	s.BeginEvaluation(p.Holders.View().Digest(), nil)
	s.EndEvaluation(nil)
	s.NoteResync()
	return s
}

var queued = ledger.Entry{Desired: ledger.WholeDAG, State: pinset.StatusQueued}

func acquire(t *testing.T, s *Scheduler, k cid.Cid) *Lease {
	t.Helper()
	l, err := s.Acquire(t.Context(), k)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func enqueue(t *testing.T, s *Scheduler, k cid.Cid, e ledger.Entry) {
	t.Helper()
	if err := s.Enqueue(t.Context(), []Plan{{Update: Update{acquire(t, s, k), e}}}, true); err != nil {
		t.Fatal(err)
	}
}

func TestSecondLeaseBeginsInTheInstantThatTheFirstEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(t)
		k := testCID(1)
		began := time.Now()
		first := acquire(t, s, k)
		go func() {
			time.Sleep(time.Microsecond)
			if err := first.Write(t.Context(), queued); err != nil {
				t.Error(err)
			}
			first.ReleaseForCheck()
		}()

		second := acquire(t, s, k)
		if waited := time.Since(began); waited != time.Microsecond || second.Entry() != queued {
			t.Errorf("after %v, the entry is %+v", waited, second.Entry())
		}
	})
}

func TestLeasedCIDGetsNoWorkerAndNoOtherLease(t *testing.T) {
	s := newScheduler(t)
	k := testCID(1)
	enqueue(t, s, k, queued)
	l := acquire(t, s, k)

	if started, _ := s.start(); len(started) > 0 {
		t.Error("a worker has started")
	}
	if got, err := s.TryAcquire(t.Context(), k, testCID(2)); err != nil || got[0] != nil || got[1] == nil {
		t.Errorf("TryAcquire = %v, %v; want only the second lease", got, err)
	}

	l.ReleaseToWait()
	if started, _ := s.start(); len(started) != 1 || !started[0].MayFetch() {
		t.Errorf("after the lease, %d fetches have started", len(started))
	}
}

func TestWithdrawnCopyIsRefusedAndNotConfirmed(t *testing.T) {
	s := newScheduler(t)
	k := testCID(1)
	busy := testCID(2)
	acquire(t, s, busy)
	leases, err := s.Withdraw(t.Context(), map[cid.Cid]bool{k: true, busy: true})
	switch {
	case err != nil:
		t.Fatal(err)
	case len(leases) != 1:
		t.Fatalf("leases = %+v, want one", leases)
	case !s.IsWithdrawn(k):
		t.Fatal("the idle CID is not withdrawn")
	case s.IsWithdrawn(busy):
		t.Fatal("the busy CID is withdrawn")
	}

	if refused := s.Report().Refused; !slices.Equal(refused, []cid.Cid{k}) {
		t.Errorf("the report refuses %v", refused)
	}

	leases[k].ReleaseForCheck()
	if s.IsWithdrawn(k) {
		t.Error("the copy is still withdrawn after its lease")
	}
}

func TestReservationEndsWithTheLease(t *testing.T) {
	s := newScheduler(t)
	free := s.account.Left()
	l := acquire(t, s, testCID(1))
	s.account.Reserve(&l.Space, 0, 1000)

	l.ReleaseAfterError()
	if left := s.account.Left(); left != free {
		t.Errorf("%d bytes are free, want %d", left, free)
	}
}

func isCached(s *Scheduler, k cid.Cid) bool { return s.queue.Find(k).Cached != nil }

// A reading is deleted if the size has changed, or if it is too old.
func TestCachedItemsAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(t)
		sized := testCID(1)
		other := testCID(2)
		enqueue(t, s, sized, queued)
		enqueue(t, s, other, queued)

		s.NoteEvaluated(pinset.Changes{Sized: []cid.Cid{sized}})
		s.dropCached()
		if isCached(s, sized) || !isCached(s, other) {
			t.Errorf("cached: %t with a new size, %t without", isCached(s, sized), isCached(s, other))
		}

		time.Sleep(cacheTime)
		s.dropCached()
		if isCached(s, other) {
			t.Error("an old reading is still cached")
		}
	})
}

// Copies that do not fit into the disk quota wait for long, so they are not cached.
func TestRefusedItemsAreNotCached(t *testing.T) {
	s := newScheduler(t)
	k := testCID(1)
	enqueue(t, s, k, Refuse(time.Now(), k, queued, pinset.ReasonLentSpace, "no space"))
	if n := s.Stats().Postponed; n != 1 || isCached(s, k) {
		t.Errorf("%d jobs are postponed; cached: %t", n, isCached(s, k))
	}
}

func TestSearchPausesGrowToAWeek(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for attempts, want := range map[uint64]time.Duration{0: time.Minute, 1: 4 * time.Minute, 3: 64 * time.Minute, 7: week, 1 << 63: week} {
		if got := searchPause(testCID(1), attempts, true); got < want*3/4 || got > min(want*5/4, week) {
			t.Errorf("after %d attempts: %v, want about %v", attempts, got, want)
		}
	}
}

// Without a plan, the report would not list the missing copy, and each fetch would be abandoned.
func TestJobThatGetsItsAssignmentBackNeedsAPlan(t *testing.T) {
	s := newScheduler(t)
	k := testCID(1)
	assigned := Reading{Assigned: holders.Assignment{Depth: ledger.WholeDAG}}
	enqueue(t, s, k, queued)
	if !s.UpdateWaiting(k, assigned) {
		t.Error("a job with the same assignment needs a plan")
	}

	l := acquire(t, s, k)
	s.NoteChange(k, Reading{})
	l.ReleaseAfterError()
	if s.UpdateWaiting(k, assigned) {
		t.Errorf("it needs no plan, and the report lists %v as missing", s.Report().Missing)
	}
}
