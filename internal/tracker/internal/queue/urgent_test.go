package queue

import (
	"testing"
	"time"

	"github.com/ipfs/go-cid"
)

func TestUrgentJobsNeedNoFreeSlot(t *testing.T) {
	q := New(Limits{Downloading: 16})
	start := func(lane Lane) (started int) {
		for i := range 20 {
			j := q.GetOrAdd(cid.NewCidV1(cid.Raw, []byte{0, 2, byte(lane), byte(i)}))
			j.Lane = lane
			q.Schedule(j, time.Now(), time.Time{})
		}
		for q.Start(AllFetches) != nil {
			started++
		}
		return started
	}

	if bulk, urgent := start(Bulk), start(Urgent); bulk != 16 || urgent != maxOvertaking {
		t.Errorf("%d bulk and %d urgent jobs run, want 16 and %d", bulk, urgent, maxOvertaking)
	}
}
