package fetch_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// The first holder publishes a size at once, the second one a little later.
func TestSizesArePublishedOnce(t *testing.T) {
	for _, tc := range []struct {
		name  string
		found func(r *rig)
		after time.Duration // by then it is there
		want  uint64
		ops   int
	}{
		{"by the first", func(r *rig) {
			r.Peers[0].PublishSize(memberstest.CID(1), 100, 0)
			r.Peers[1].PublishSize(memberstest.CID(1), 100, 1)
		}, time.Minute, 100, 1},
		{"by the second", func(r *rig) { r.Peers[1].PublishSize(memberstest.CID(1), 100, 1) }, time.Minute, 100, 1},
		{"by no rank at all", func(r *rig) { r.Peers[1].PublishSize(memberstest.CID(1), 100, -1) }, time.Minute, 100, 1},
		{"the greater one", func(r *rig) {
			r.Peers[0].PublishSize(memberstest.CID(1), 100, 0)
			r.Peers[1].PublishSize(memberstest.CID(1), 200, 1)
		}, 2 * time.Hour, 200, 2},
		{"not the smaller one", func(r *rig) {
			r.Peers[0].PublishSize(memberstest.CID(1), 100, 0)
			r.Peers[1].PublishSize(memberstest.CID(1), 50, 1)
		}, 2 * time.Hour, 100, 1},
		{"in place of one that is far too large", func(r *rig) {
			memberstest.Value(r.Shared.Write(r.IDs.ID(2), r.Peers[2].State.SizeOp(memberstest.CID(1), 1e15)))
			r.Peers[0].PublishSize(memberstest.CID(1), 100, 0)
		}, time.Minute, 100, 2},
		{"not if the pin has the size already", func(r *rig) { r.Peers[0].PublishSize(memberstest.CID(2), 5, 0) }, 2 * time.Hour, 0, 0},
		{"not of an unpinned CID", func(r *rig) { r.Peers[0].PublishSize(memberstest.CID(3), 5, 0) }, 2 * time.Hour, 0, 0},
		{"not by who has left", func(r *rig) {
			r.Depart(1)
			r.Peers[1].PublishSize(memberstest.CID(1), 5, 0)
		}, 2 * time.Hour, 0, 0},
		{"after a full disk", func(r *rig) {
			r.Shared.Fail = fmt.Errorf("disk full")
			time.AfterFunc(time.Minute/2, func() {
				r.Shared.Mu.Lock()
				r.Shared.Fail = nil
				r.Shared.Mu.Unlock()
			})
			r.Peers[0].PublishSize(memberstest.CID(1), 100, 0)
		}, 3 * time.Minute, 100, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				r.Peers[0].WritePin(pinset.Pin{CID: memberstest.CID(1)})
				r.Peers[0].WritePin(pinset.Pin{CID: memberstest.CID(2), Size: 5})
				stop := r.Run(t, 0, 1)
				tc.found(r)
				time.Sleep(tc.after)
				size := uint64(0)
				for n := 1; n < 4; n++ {
					size = max(size, memberstest.Value(r.Peers[2].State.Size(t.Context(), memberstest.CID(n))))
				}

				if ops := r.SizeOps(); size != tc.want || ops != tc.ops {
					t.Errorf("size %d in %d writes, want %d in %d", size, ops, tc.want, tc.ops)
				}
				stop()
			})
		})
	}
}

func TestSizesAreGrouped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 1)
		for n := range 1200 {
			memberstest.Value(r.Shared.Write(r.IDs.ID(0), memberstest.PinOpOf(pinset.Pin{CID: memberstest.CID(n)})))
		}

		before := r.CommitsNow()
		for n := range 1200 {
			r.Peers[0].PublishSize(memberstest.CID(n), 7, 0)
		}

		stop := r.Run(t, 0)
		time.Sleep(fetch.SizeInterval - time.Second)
		if n := r.CommitsNow() - before; n != 0 {
			t.Errorf("%d deltas at once", n)
		}

		time.Sleep(2 * time.Second) // full deltas do not wait for each other
		if n := r.CommitsNow() - before; n != 3 || r.SizeOps() != 1200 {
			t.Errorf("%d deltas, %d sizes", n, r.SizeOps())
		}
		stop()
	})
}
