package tracker

import (
	"context"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// lateNode creates the pin one second after the request is cancelled.
type lateNode struct{ Node }

func (n lateNode) Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error {
	<-ctx.Done()
	time.AfterFunc(time.Second, func() {
		_ = n.Node.Pin(context.Background(), c, pinset.PinOptions{Mode: opts.Mode, Name: opts.Name})
	})
	return context.Cause(ctx)
}

// startLateFetch returns a tracker that is fetching c from a lateNode.
func startLateFetch(t *testing.T, c cid.Cid) *rig {
	r := newRig(t, self, other)
	r.deps = func(d *Deps) { d.Node = lateNode{d.Node} }
	r.start().sets.pin(pinAt(c, "late", self, other))
	settle(100 * time.Millisecond)
	r.wantStatus(c, pinset.StatusPinning)
	return r
}

func TestCancelledFetchLeavesNoPin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := testCID(1)
		r := startLateFetch(t, c)
		defer r.stop()
		r.sets.unpin(c, "")
		r.AwaitUnpins(t.Context()) // as garbage collection does
		r.wantStatus(c, pinset.StatusUnpinned)
		settle(time.Minute)
		r.wantPinned(c, "")
	})
}

// A cancelled fetch can create a pin during Leave. Leave removes the pin if another member
// has a copy. Otherwise Leave keeps the pin and reports it.
func TestLeaveFindsPinOfCancelledFetch(t *testing.T) {
	for name, covered := range map[string]bool{"other copy": true, "only copy": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := testCID(1)
				r := startLateFetch(t, c)
				r.stop()
				r.sets.coveredEarlier = map[cid.Cid]bool{c: covered}
				r.ConsentToLeave(true)
				w, err := r.Leave(t.Context(), true)
				settle(time.Minute)
				if kept := r.pinned(c) != ""; err != nil || kept == covered || kept != (w.Needed.Copies == 1) {
					t.Errorf("pin on the node: %q; Leave returned %+v, %v", r.pinned(c), w, err)
				}
			})
		})
	}
}
