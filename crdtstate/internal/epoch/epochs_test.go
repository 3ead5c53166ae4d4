package epoch_test

import (
	"errors"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
)

func (b bench) raiseLevel() {
	e := identity.LevelChange(identity.ConvergeLevel)
	b.admit(b.sign(&pb.Delta{Elements: []*pb.Element{{Key: e.Key, Value: e.Value}}}))
}

// The late delta builds on one that the first compaction drops, and its number is used again, as after a restore.
// If the compaction forgot the dropped delta, pins would be lost, and a demoted admin would be an admin again.
func TestDeltaIsValidInEveryEpoch(t *testing.T) {
	b := newBench(t, storetest.NewMemory())
	b.raiseLevel()
	dropped := b.sign(&pb.Delta{})
	b.admit(dropped)
	late := b.sign(pinned(0, "late"))

	for n := 1; n <= 3; n++ {
		heads := []cid.Cid{b.admit(b.sign(pinned(n, "top")))}
		next := b.compact(heads)
		if err := next.Admit(dropped); !errors.Is(err, blocklog.ErrKnown) {
			t.Errorf("epoch %d: admit the dropped delta: %v, want ErrKnown", n, err)
		}
		if err := next.Admit(late); err != nil {
			t.Errorf("epoch %d: admit the late delta: %v", n, err)
		}
		b.old = b.compact(heads)
	}
}

// Members with an older version would not admit this delta, nor any that builds on it.
func TestForgottenDeltaStaysOutBelowTheLevel(t *testing.T) {
	b := newBench(t, storetest.NewMemory())
	forgotten := b.sign(&pb.Delta{})
	b.admit(forgotten)
	heads := []cid.Cid{b.admit(b.sign(pinned(1, "top")))}

	next := b.compact(heads, compaction.PrunedHeader{})
	if err := next.Admit(forgotten); !errors.Is(err, blocklog.ErrKnown) {
		t.Errorf("error = %v, want ErrKnown", err)
	}
}

func TestThousandsOfControlDeltasAreCompacted(t *testing.T) {
	tiertest.Second(t, "signs and checks 3,000 changes of a member")
	b := newBench(t, storetest.NewMemory())
	b.raiseLevel()
	record := b.Record(0)
	for range 3000 {
		record.Seq++
		b.admit(b.sign(&pb.Delta{Elements: []*pb.Element{{Key: identity.MemberKey(b.ID(0)), Value: b.Seal(0, record)}}}))
	}

	for n := range 2 {
		b.old = b.compact([]cid.Cid{b.admit(b.sign(pinned(n, "top")))})
	}

	a, err := b.old.Authority()
	if err != nil {
		t.Fatal(err)
	}
	if m, _ := a.Member(b.ID(0)); m.Seq != record.Seq {
		t.Errorf("the member's record has the number %d, want %d", m.Seq, record.Seq)
	}
}
