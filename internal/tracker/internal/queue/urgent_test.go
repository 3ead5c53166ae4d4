package queue

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"
)

func TestUrgentJobsNeedNoFreeSlot(t *testing.T) {
	q := New(Limits{Downloading: 16, Searching: 1})
	var last *Slot
	start := func(lane Lane) (started int) {
		for i := range 20 {
			j := q.GetOrAdd(cid.NewCidV1(cid.Raw, []byte{0, 2, byte(lane), byte(i)}))
			j.Lane = lane
			q.Schedule(j, time.Now(), time.Time{})
		}
		for s := q.Start(AllFetches); s != nil; s = q.Start(AllFetches) {
			last = s
			started++
		}
		return started
	}

	if bulk, urgent := start(Bulk), start(Urgent); bulk != 16 || urgent != maxOvertaking {
		t.Errorf("%d bulk and %d urgent jobs run, want 16 and %d", bulk, urgent, maxOvertaking)
	}

	q.Stalled(last)
	if q.Start(AllFetches) == nil {
		t.Error("an urgent job that only searches for its data holds up the next one")
	}
	q.Free(last)
	if q.Start(AllFetches) != nil {
		t.Error("that job has freed its slot twice")
	}
}
