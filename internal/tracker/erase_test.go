package tracker

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

type fakeEraser struct {
	dags, wanted []pinset.NodePin
	err          error
}

func (e *fakeEraser) Erase(_ context.Context, dags, wanted []pinset.NodePin) (uint64, error) {
	e.dags, e.wanted = dags, wanted
	return 7, e.err
}

func (e *fakeEraser) Erasable(context.Context, []pinset.NodePin, []pinset.NodePin) (uint64, error) {
	return 7, e.err
}

func TestEmptyingSparesCopiesThatAreNotCompleteYet(t *testing.T) {
	for want, err := range map[pinset.Erasure]error{pinset.Erased: nil, "": context.DeadlineExceeded} {
		t.Run(fmt.Sprint(err), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				eraser := &fakeEraser{err: err}
				r, removed := keepRig(t, func(r *rig) { r.cfg.Eraser = eraser })
				waiting := newPin(testCID(77))
				waiting.Size = 1 << 50
				waiting.Replication = pinset.Replication{Min: -1, Max: -1}
				r.sets.pin(waiting)
				r.sets.unpin(removed.CID, "")
				settle(time.Minute)

				if size, _ := r.TrashSize(t.Context()); size.Exact != (err == nil) {
					t.Errorf("after the error %v, the size is %+v", err, size)
				}
				if done := r.empty(pinset.OwnerDeletes); done.Erasure != want {
					t.Errorf("after the error %v, the erasure is %q, want %q", err, done.Erasure, want)
				}
				if !slices.Equal(eraser.dags, []pinset.NodePin{{CID: pinset.V1(removed.CID)}}) {
					t.Errorf("erased %v, want only the removed item", eraser.dags)
				}
				if !slices.Equal(eraser.wanted, []pinset.NodePin{{CID: pinset.V1(waiting.CID)}}) {
					t.Errorf("spared %v, want the copy that waits for space", eraser.wanted)
				}
			})
		})
	}
}
