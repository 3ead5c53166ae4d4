package crdtstate_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

// A member was removed, wrote changes, and becomes a member again one epoch later.
// Meanwhile, the next compaction has to wait for another member. Other members build on
// the changes, which cannot be copied to the next epoch. One of these members is removed
// before that epoch begins. All changes are kept.
func TestRejectedBlocksAreSignedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 4, nil)
		defer c.end()
		a, gone, holds, back := c.peers[0], c.peers[1], c.peers[2], c.peers[3]
		pins := func(n int) (op, no pinset.Op) {
			return crdtstatetest.PinOp(crdtstatetest.Pin(n)), crdtstatetest.UnpinOp(crdtstatetest.Pin(n))
		}
		zero, noZero := pins(0)
		one, noOne := pins(1)
		two, _ := pins(2)
		three, _ := pins(3)
		c.Commit(a.state, zero)
		c.meet(1, 0)
		c.remove(back)
		c.Commit(back.state, two) // builds on a block that will soon have no current entries
		c.Commit(a.state, noZero)
		c.Commit(a.state, one)
		c.peers = []*testPeer{a, gone, holds}
		a.state.Compact()
		c.meet(4, 6*time.Second)
		if a.state.Epoch() != 1 {
			t.Fatal("no epoch")
		}

		gone.state.Compact()
		for proposed := 0; proposed < 2; { // sync without peer a, so that it proposes last
			c.sync(gone, holds)
			info, err := gone.state.Info()
			if err != nil {
				t.Fatal(err)
			}
			if info.Next != nil {
				proposed = len(info.Next.Proposed)
			}
		}

		c.stop(holds)
		for range 3 {
			c.sync(a, gone)
			time.Sleep(6 * time.Second)
		}

		info := valueOf(a.state.Info())
		if info.Epoch != 1 || info.Next == nil {
			t.Fatalf("Epoch = %d and Next = %v, want a compaction that waits in epoch 1", info.Epoch, info.Next)
		}
		if next := info.Next; len(next.Acknowledged) != 2 || len(next.Waiting) != 1 {
			t.Fatalf("Acknowledged = %v and Waiting = %v, want two members and one", next.Acknowledged, next.Waiting)
		}

		c.sync(a, back)
		if !c.member(back) {
			t.Fatal("it is not back")
		}

		c.sync(a, back)
		c.sync(a, gone)
		c.Commit(gone.state, three)
		share := pinset.RecordKind[any](pinset.ShareKind).Key("link") // would become a link of the peer that signs it again
		c.Commit(gone.state, pinset.Op{Key: share, Value: []byte{0xa0}})
		c.Commit(gone.state, noOne)
		c.sync(a, gone)
		if n := a.state.Summary().Count; n != 2 {
			t.Fatalf("%d pins before the second epoch", n)
		}

		c.stop(gone)
		c.remove(gone)
		c.remove(holds)
		time.Sleep(6 * time.Second)
		synctest.Wait()
		c.peers = []*testPeer{a, back}
		c.meet(6, 6*time.Second)
		for _, p := range c.peers {
			if n := p.state.Summary().Count; p.state.Epoch() != 2 || n != 2 {
				t.Errorf("peer %d: epoch %d, %d pins", p.n, p.state.Epoch(), n)
			}
			if author, _, err := p.state.Origin(t.Context(), share); err == nil {
				t.Errorf("peer %d: %s has signed the link of a removed member", p.n, author)
			}
			for _, n := range []int{2, 3} {
				if len(liveNames(t, p.state, crdtstatetest.Pin(n).Key())) == 0 {
					t.Errorf("peer %d: pin %d is lost", p.n, n)
				}
			}
		}

		agree(t, a.state, back.state)
		c.peers = []*testPeer{a, gone, holds, back}
	})
}

// Changes that must be signed again do not replace newer ones.
func TestOldChangesAreSignedAgainFirst(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	for n := range 3 {
		c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(n)))
	}

	if err := s.KeepRejected(logOf(t, s)[1:]...); err != nil {
		t.Fatal(err)
	}
	p := crdtstatetest.Pin(2)
	p.Name = "new"
	for n := 2; n < 6; n++ { // several commits, so that everything was signed again
		c.Commit(s, crdtstatetest.PinOp(p))
		if values, _, err := s.KeyStates(); err != nil || !bytes.Equal(values[p.Key()], crdtstatetest.PinOp(p).Value) {
			t.Fatalf("the newer name of pin %d is lost: %v", n, err)
		}
		p = crdtstatetest.Pin(n + 1)
	}
}

// A member that returns signs many small changes again as a few large ones.
func TestSmallChangesAreSignedAgainTogether(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	const pins = 30
	for n := range pins {
		c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(n)))
	}

	if err := s.KeepRejected(logOf(t, s)[1:]...); err != nil {
		t.Fatal(err)
	}
	before := s.Summary().Blocks
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(pins)))
	if got := s.Summary(); got.Blocks != before+2 || got.Count != pins+1 {
		t.Errorf("%d new deltas, %d pins", got.Blocks-before, got.Count)
	}
}
