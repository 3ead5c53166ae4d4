package crdtstate_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
)

// A member's directory goes back in time unnoticed, and the member signs a sequence number
// again. The others compact the history before they see this change. The new pin stays, and
// what they have removed or changed in the meantime does not come back.
func TestPinAfterRollbackOutlastsCompactions(t *testing.T) {
	for _, tc := range []struct {
		name      string
		epochs    uint64
		viaWriter bool // another member has received the pin, and its author never returns
	}{{"one compaction", 1, false}, {"two compactions", 2, false}, {"the author is gone", 1, true}} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gathered(t, 3, nil)
				all := c.peers
				defer func() { c.peers = all; c.end() }()
				a, b, writer := all[0], all[1], all[2]
				pin := func(p *testPeer, n int, name string) {
					pin := crdtstatetest.Pin(n)
					pin.Name = name
					c.Commit(p.state, crdtstatetest.PinOp(pin))
				}

				pin(b, 0, "removed")
				pin(b, 1, "kept")
				pin(b, 2, "old name")
				c.meet(1, 0)
				old := &testPeer{n: b.n, disk: &crdtstate.MemoryDisk{}}
				c.start(old)
				all = append(all, old)
				c.Pull(old.state, b.state)
				pin(b, 3, "before the rollback")
				c.meet(1, 0)
				pin(old, 4, "after the rollback")
				back := old
				if tc.viaWriter {
					c.Pull(writer.state, old.state)
					back = writer
				}

				c.remove(b)
				c.remove(writer)
				c.Commit(a.state, crdtstatetest.UnpinOp(crdtstatetest.Pin(0)))
				pin(a, 2, "new name")
				c.peers = []*testPeer{a}
				for epoch := range tc.epochs {
					pin(a, 5, "filler")
					a.state.Compact()
					c.meet(3, 6*time.Second)
					if a.state.Epoch() != epoch+1 {
						t.Fatal("no compaction")
					}
				}

				c.peers = []*testPeer{a, back}
				c.meet(1, time.Second)
				if !c.member(back) {
					t.Fatal("it is not back")
				}

				c.meet(3, 6*time.Second)
				agree(t, a.state, back.state)
				for n, want := range [][]string{nil, {"kept"}, {"new name"}, {"before the rollback"}, {"after the rollback"}} {
					if got := c.seen(a.state, crdtstatetest.Pin(n).Key()); !slices.Equal(got, want) {
						t.Errorf("pin %d has the names %q, want %q", n, got, want)
					}
				}
			})
		})
	}
}
