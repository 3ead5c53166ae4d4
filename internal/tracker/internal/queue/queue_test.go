package queue

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func testCID(n int) cid.Cid {
	text := fmt.Sprint(n)
	return cid.NewCidV1(cid.Raw, append([]byte{0, byte(len(text))}, text...)) // the identity hash function
}

var start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

// After any sequence of operations, each job is in exactly one place, which matches its
// phase. No more jobs run than there are slots.
func TestQueueStaysConsistent(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	q := New(Limits{Downloading: 2, Searching: 2, Checking: 2})
	now := start
	running := map[*Slot]bool{}
	one := func() *Slot {
		for s := range running {
			return s
		}
		return nil
	}

	for step := range 50_000 {
		k := testCID(rng.IntN(40))
		s := one()
		switch n := rng.IntN(6); {
		case n < 2 && !q.IsBusy(k): // take a job and schedule it
			j := q.GetOrAdd(k)
			q.Take(j)
			j.Lane = Lane(rng.IntN(int(NumLanes)))
			j.Owner = fmt.Sprint(rng.IntN(4))
			j.Need = uint64(rng.IntN(100))
			j.Lacks = Resource(rng.IntN(3))
			q.Schedule(j, now, now.Add(time.Duration(rng.IntN(20)-10)*time.Second))
		case n == 2:
			if s := q.Start(Allowed(rng.IntN(3))); s != nil {
				running[s] = true
			}
		case n == 3 && s != nil: // remove a job
			delete(running, s)
			q.Free(s)
			q.Remove(s.Job)
		case n == 4 && s != nil:
			[]func(){func() { q.Progressed(s) }, func() { q.Stalled(s) }, func() { q.Fetched(s) }}[rng.IntN(3)]()
		case n == 5:
			now = now.Add(time.Duration(rng.IntN(3)) * time.Second)
			if next, some := q.WakeDue(now); some && !next.After(now) {
				t.Fatalf("step %d: due at %v, it is %v", step, next, now)
			}
			q.WakeWaiting(Resource(1+rng.IntN(2)), uint64(rng.IntN(300)), now)
		}
		checkQueue(t, q, running)
	}
}

func checkQueue(t *testing.T, q *Queue, running map[*Slot]bool) {
	t.Helper()
	count := map[phase]int{}
	for j := range q.All() {
		count[j.phase]++
		if j.phase == later && q.later[j.index] != j {
			t.Fatalf("%+v is not where it says", j)
		}
	}

	if count[ready] != q.Ready() || count[later] != q.Later() || count[busy] != len(running) {
		t.Fatalf("%d ready, %d later, %d running; the jobs say %v", q.Ready(), q.Later(), len(running), count)
	}
	var runs [classes]int
	for s := range running {
		runs[s.Class]++
	}

	switch {
	case runs != q.runs:
		t.Fatalf("runs = %v, want %v", runs, q.runs)
	case runs[Checking] > 2:
		t.Fatalf("runs[Checking] = %v, want at most 2", runs[Checking])
	case runs[Searching] > 2:
		t.Fatalf("runs[Searching] = %v, want at most 2", runs[Searching])
	case runs[Starting] > 2+min(q.urgent[Starting], 2):
		t.Fatalf("runs[Starting] = %v, want at most 2, and as many urgent ones", runs[Starting])
	}
}

func (q *Queue) add(party string, l Lane, n int) {
	for range n {
		j := q.GetOrAdd(testCID(len(q.jobs)))
		j.Owner = party
		j.Lane = l
		q.Schedule(j, start, time.Time{})
	}
}

// An owner with a hundred thousand jobs does not delay an owner with ten.
func TestOwnersTakeTurns(t *testing.T) {
	q := New(Limits{Downloading: 4})
	q.add("many", NewPin, 100_000)
	q.add("few", NewPin, 10)
	q.add("some", NewPin, 10)
	got := map[string]int{}
	for range 30 {
		s := q.Start(AllFetches)
		q.Progressed(s)
		q.Free(s)
		got[s.Job.Owner]++
	}

	if got["few"] != 10 || got["some"] != 10 {
		t.Errorf("of 30 turns %v", got)
	}
}

// An owner whose fetches take long gets no more slots than the others once slots become
// free.
func TestOwnersShareSlots(t *testing.T) {
	q := New(Limits{Downloading: 8})
	q.add("slow", NewPin, 100)
	q.add("quick", NewPin, 1000)
	slow := 0
	for range 900 {
		s := q.Start(AllFetches)
		if s == nil {
			t.Fatal("no slot")
		}
		q.Progressed(s)
		if s.Job.Owner == "slow" {
			slow++
		} else {
			q.Free(s)
		}
	}

	if slow > 1 { // the quick owner never has a running job when the next slot is assigned
		t.Errorf("the slow one has %d of 8 slots, and the other none", slow)
	}
}

func TestLanes(t *testing.T) {
	for _, tc := range []struct {
		p              pinset.Priority
		fresh, binding bool
		want           Lane
	}{
		{pinset.PriorityNormal, true, true, NewPin},
		{pinset.PriorityNormal, false, true, Repair},
		{pinset.PriorityNormal, true, false, Excess},
		{pinset.PriorityHigh, true, true, Urgent},
		{pinset.PriorityHigh, false, true, Urgent},
		{pinset.PriorityHigh, false, false, Excess},
		{pinset.PriorityBulk, true, true, Bulk},
		{pinset.PriorityBulk, false, true, Bulk},
	} {
		if got := LaneFor(tc.p, tc.fresh, tc.binding); got != tc.want {
			t.Errorf("LaneFor(%s, fresh %v, binding %v) = %s, want %s", tc.p, tc.fresh, tc.binding, got, tc.want)
		}
	}
}

// Jobs with high priority start first, and bulk jobs last. No lane with required copies
// starves: each gets some of a hundred slots.
func TestPrioritiesHaveTheirOrder(t *testing.T) {
	q := New(Limits{Downloading: 1})
	q.add("", Bulk, 1000)
	q.add("", NewPin, 1000)
	q.add("", Repair, 1000)
	q.add("", Excess, 1000)
	q.add("", Urgent, 3)
	var got [NumLanes]int
	for i := range 100 {
		s := q.Start(AllFetches)
		q.Progressed(s)
		q.Free(s)
		got[s.Job.Lane]++
		if i < 3 && s.Job.Lane != Urgent {
			t.Errorf("turn %d: %s", i, s.Job.Lane)
		}
	}

	switch {
	case got[NewPin] < 60:
		t.Errorf("turns of new pins = %v, want at least 60", got[NewPin])
	case got[Repair] < 15:
		t.Errorf("turns of repairs = %v, want at least 15", got[Repair])
	case got[Bulk] < 3:
		t.Errorf("turns of bulk = %v, want at least 3", got[Bulk])
	case got[Excess] != 0:
		t.Errorf("turns of excess = %v, want 0", got[Excess])
	}
}

// A fetch that receives no data makes room for others, as long as there are slots for
// searches.
func TestStalledFetchMakesRoom(t *testing.T) {
	q := New(Limits{Downloading: 1, Searching: 1})
	q.add("", NewPin, 3)
	first := q.Start(AllFetches)
	if q.Start(AllFetches) != nil {
		t.Error("two fetches run where one may")
	}
	if !q.Stalled(first) {
		t.Error("the first one may continue to search")
	}
	if second := q.Start(AllFetches); second == nil || q.Stalled(second) {
		t.Errorf("%+v: want it to start, and to stop when it stalls", second)
	}
}

// While the data of finished downloads is written to disk, the next downloads start.
func TestFinishedDownloadFreesItsSlot(t *testing.T) {
	q := New(Limits{Downloading: 1})
	q.add("", NewPin, finishing+2)
	var fetched []*Slot
	for s := q.Start(AllFetches); s != nil; s = q.Start(AllFetches) {
		q.Progressed(s)
		if q.Start(AllFetches) != nil {
			t.Fatal("two fetches run where one may")
		}
		q.Fetched(s)
		fetched = append(fetched, s)
	}

	if len(fetched) != finishing+1 || q.Runs(Finishing) != finishing || q.Runs(Downloading) != 1 {
		t.Errorf("%d fetches: %+v", len(fetched), q.runs)
	}
	for _, s := range fetched {
		q.Free(s)
	}

	if q.runs != [classes]int{} {
		t.Errorf("all has ended, and %+v runs", q.runs)
	}
}

// Only the allowed lanes get slots.
func TestAllowedLanes(t *testing.T) {
	for gate, want := range map[Allowed]int{NoFetches: 1, NoBulk: 9, AllFetches: int(NumLanes)} {
		q := New(Limits{Downloading: 100, Searching: 100, Checking: 100})
		for l := range NumLanes {
			q.add("", l, 1)
		}

		n := 0
		for s := q.Start(gate); s != nil; s = q.Start(gate) {
			n++
			q.Progressed(s)
			if gate == NoBulk && s.Job.Lane != Recheck && s.Job.Lane.CanWait() {
				t.Errorf("started from the lane %s", s.Job.Lane)
			}
		}

		if n != want {
			t.Errorf("gate %d: %d started, want %d", gate, n, want)
		}
	}
}

// When there is more space, as many postponed jobs start as fit into it, and the most
// urgent ones come first.
func TestWaitingJobsStartWhenThereIsSpace(t *testing.T) {
	q := New(Limits{Downloading: 1})
	for i, lane := range []Lane{Excess, Repair, Repair} {
		j := q.GetOrAdd(testCID(i))
		j.Lacks = Space
		j.Need = 10
		j.Lane = lane
		q.Schedule(j, start, start.Add(time.Hour))
	}
	for _, step := range []struct{ free, ready, extra int }{{0, 0, 0}, {25, 2, 0}, {25, 2, 0}, {10, 2, 0}, {11, 3, 1}} {
		q.WakeWaiting(Space, uint64(step.free), start)
		if q.Ready() != step.ready || q.ReadyIn(Excess) != step.extra {
			t.Errorf("%d bytes are free, %d jobs are ready, want %d", step.free, q.Ready(), step.ready)
		}
	}
}

func TestHoldersBeginWithDifferentSearches(t *testing.T) {
	q := New(Limits{Searching: 4})
	for i, rank := range []int{0, 2, 1, 0} {
		j := q.GetOrAdd(testCID(i))
		j.Rank = int8(rank)
		j.Lane = FirstSearchLane(rank, i == 0)
		q.Schedule(j, start, time.Time{})
	}

	for _, want := range []int{3, 2, 1, 0} {
		if j := q.Start(AllFetches).Job; j.CID != testCID(want) {
			t.Errorf("got the search with rank %d in the lane %q, want number %d", j.Rank, j.Lane, want)
		}
	}
}
