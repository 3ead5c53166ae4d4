package crdtstate_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

// A member's directory exists twice, and both copies sign the same numbers. A vector never
// covers a change of the copy that it has not seen, in whatever order the changes arrive.
func TestVectorCoversOnlySeenChanges(t *testing.T) {
	c := crdtstatetest.New(t, 3)
	s := c.All()
	a, b, other := s[0], s[1], s[2]
	pin := func(s *crdtstate.State, n int) uint64 {
		return c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(n))).Seq
	}
	want := func(what string, s *crdtstate.State, v pinset.Vector, seq uint64) {
		t.Helper()
		if got := s.KnownUpTo(v, c.ID(1)); got != seq {
			t.Errorf("%s: known up to %d, want %d", what, got, seq)
		}
	}

	common := pin(b, 0)
	twin := c.Open(1)
	c.Pull(twin, b)
	before := b.Vector()
	pin(b, 1)
	last := pin(b, 2)
	c.Pull(a, b)
	c.Pull(other, b)
	old := a.Vector()
	want("a peer with the same changes", other, old, last)
	want("an older vector", other, before, common)

	pin(twin, 3)
	want("the copy, which lacks the changes", twin, old, 0)
	want("the original, which lacks the copy's change", b, twin.Vector(), 0)
	c.Pull(other, twin)
	want("a peer that got the copy's change last", other, old, common)
	c.Pull(twin, b)
	want("a peer that got the copy's change first", twin, old, 0)
	want("the same changes in another order", twin, other.Vector(), last)

	both := other.Vector()
	pin(twin, 4)
	want("a vector from after the fork", twin, both, last)
}

// The report of an offline member stays valid when the others compact the history.
func TestVectorOutlastsCompaction(t *testing.T) { synctest.Test(t, vectorOutlastsCompaction) }

func vectorOutlastsCompaction(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	seq := c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(0))).Seq
	old := s.Vector()
	for epoch := range uint64(3) {
		last := c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(int(epoch)+1))).Seq
		if got := s.KnownUpTo(old, c.ID(0)); got != seq {
			t.Fatalf("epoch %d: known up to %d, want %d", epoch, got, seq)
		}
		now := s.Vector()
		if err := s.Compact(); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(time.Minute); s.Epoch() == epoch && time.Now().Before(deadline); {
			time.Sleep(time.Second)
		}
		if got := s.KnownUpTo(now, c.ID(0)); s.Epoch() != epoch+1 || got != last {
			t.Fatalf("epoch %d: known up to %d, want %d", s.Epoch(), got, last)
		}
	}
}
