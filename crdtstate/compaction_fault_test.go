package crdtstate_test

import (
	"errors"
	"fmt"
	"math/rand"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// Each step of a compaction that writes to disk fails once before the write and once
// after it. Then the process crashes and restarts. No acknowledged change is lost, and
// the next epoch begins.
func TestCompactionThroughFaults(t *testing.T) {
	tiertest.Second(t, "repeats a compaction for each fault")
	for _, point := range []string{"save", "begin", "clean"} {
		for _, when := range []string{"before", "after"} {
			for nth := 1; nth <= 3; nth++ {
				if nth > 1 && point != "save" {
					continue
				}
				t.Run(fmt.Sprintf("%s %s %d", when, point, nth), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { epochFault(t, when+" "+point, nth) })
				})
			}
		}
	}
}

var errFault = errors.New("the disk fails")

// The disk reports an error although it has made the next epoch current. The peer
// continues in the new epoch, and can begin the next one without a restart.
func TestEpochBeginsDespiteError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFaultStory(t, "after begin", 1)
		for i := range 40 {
			if i%20 == 0 {
				s.play("alice: compact")
			}
			s.round()
			s.play("tick")
		}
		s.end(t, 2)
	})
}

func epochFault(t *testing.T, point string, nth int) {
	s := newFaultStory(t, point, nth)
	s.play("alice: compact")
	restarted := false
	for range 30 {
		s.round()
		if s.failed.Load() && !restarted {
			s.writeAt("bob") // the process continues to write for a moment before it crashes
			s.play("bob: crash\nbob: reopen")
			restarted = true
		}
		s.play("tick")
	}
	s.end(t, 1)
}

// faultStory is a story in which Bob's disk fails once. It has no file, because two loops then race to repair the state.
type faultStory struct {
	*story
	rng    *rand.Rand
	writes int
	failed atomic.Bool
}

// newFaultStory lets the disk fail when it reaches a point for the n-th time.
func newFaultStory(t *testing.T, point string, nth int) *faultStory {
	s := &faultStory{story: newStory(t), rng: rand.New(rand.NewSource(1))}
	s.play("cluster alice bob carol")

	var hits atomic.Int64
	s.computer("bob").fault = func(at string) error {
		if at == point && hits.Add(1) == int64(nth) {
			s.failed.Store(true)
			return errFault
		}
		return nil
	}
	return s
}

func (s *faultStory) writeAt(who string) {
	s.writes++
	s.play(randomWrite(s.rng, who, s.writes))
}

// round lets each member write, and each pair meet once.
func (s *faultStory) round() {
	for _, c := range s.computers {
		s.writeAt(c.name)
	}
	for _, pair := range [][2]string{{"alice", "bob"}, {"carol", "bob"}, {"alice", "carol"}} {
		s.play(fmt.Sprintf("deliver %s to=%s\ndeliver %[2]s to=%[1]s", pair[0], pair[1]))
	}
}

func (s *faultStory) end(t *testing.T, wantEpochs uint64) {
	t.Helper()
	if !s.failed.Load() {
		t.Error("the disk never failed")
	}

	s.play("sync\nverify")
	if s.failure != "" {
		t.Fatalf("the story fails: %s", s.failure)
	}
	if got := s.computer("bob").epoch; got < wantEpochs {
		t.Errorf("%d epochs began, want at least %d", got, wantEpochs)
	}
}
