package crdtstate_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

func TestCompactionWaitsForTheFeatureLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 1)
		cfg := c.Config(0)
		cfg.Compact = true
		s := c.OpenWith(cfg)
		c.Commit(s, opsOf(c.Element(0))...)

		if err := s.Compact(); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("Compact = %v, want a conflict", err)
		}
		s.PretendChanges(1e6)
		time.Sleep(time.Minute)
		if n := len(s.CompactionRecords()); n > 0 {
			t.Errorf("the peer has signed %d records", n)
		}
		if !valueOf(s.Info()).Compacting.NeedsUpdate {
			t.Error("Info does not say why")
		}

		c.Commit(s, crdtstatetest.LevelOp())
		compactAmong(t, c, s)
	})
}

// Carol has the last changes of a dead steward. She joins again with Bob, who has missed them.
// The pins that only her history has must come along.
func TestGivingUpAHistoryDropsNoPin(t *testing.T) {
	c := crdtstatetest.New(t, 3)
	steward, bob := c.Founded(), c.Open(1)
	cfg := c.Config(2)
	cfg.Dir = t.TempDir()
	cfg.Store = "pebble"
	carol := c.OpenWith(cfg)
	for i, s := range []*crdtstate.State{bob, carol} {
		c.Pull(s, steward)
		c.Enter(s, i+1)
		c.Pull(steward, s)
	}

	pin := func(s *crdtstate.State, n int, name string) {
		p := crdtstatetest.Pin(n)
		p.Name = name
		c.Commit(s, crdtstatetest.PinOp(p))
	}
	unpin := func(s *crdtstate.State, n int) { c.Commit(s, crdtstatetest.UnpinOp(crdtstatetest.Pin(n))) }

	pin(steward, 0, "removed by the steward")
	pin(steward, 1, "removed by Bob")
	pin(steward, 2, "not renamed")
	c.Pull(bob, steward)
	unpin(bob, 1)

	unpin(steward, 0)
	pin(steward, 2, "renamed")
	pin(steward, 3, "missed")
	pin(steward, 4, "draft")
	unpin(steward, 4)
	const share = pinset.RecordPrefix + "share/aa"
	c.Commit(steward, pinset.Op{Key: share, Value: []byte{0xa0}})
	c.Pull(carol, steward)
	must(t, carol.Close())

	cfg.Earlier = []string{cfg.Dir}
	cfg.Dir = t.TempDir()
	cfg.PauseSigning = true
	carol = c.OpenWith(cfg)
	c.Pull(carol, bob)
	must(t, carol.ResumeSigning(t.Context(), bob.Summary().Heads))
	pin(carol, 5, "new")
	c.Pull(bob, carol)

	var got []string
	for n := range 6 {
		if p, err := bob.Pin(t.Context(), crdtstatetest.CID(n), ""); err == nil {
			got = append(got, p.Name)
		}
	}
	if want := []string{"removed by the steward", "not renamed", "missed", "new"}; !slices.Equal(got, want) {
		t.Errorf("pins = %q, want %q", got, want)
	}
	if len(valueOf(bob.LiveValues(share))) > 0 {
		t.Error("Carol has signed the steward's share")
	}
}

// Package history restores the pins that a Revoked entry has removed.
func TestLateRemovalCanBeUndoneAfterTwoCompactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 2, nil)
		defer c.end()
		steward, away := c.peers[0], c.peers[1]
		kept := crdtstatetest.PinOp(crdtstatetest.Pin(1))
		c.Commit(steward.state, kept)
		c.Commit(steward.state, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
		c.sync(steward, away)
		c.Commit(away.state, pinset.Op{Key: kept.Key})

		c.Commit(steward.state, crdtstatetest.UnpinOp(crdtstatetest.Pin(2)))
		giveRole(t, c.Cluster, steward.state, 1, identity.RoleObserver)
		c.remove(away)
		for range 2 {
			compactAmong(t, c.Cluster, steward.state)
		}

		c.sync(steward, away)
		c.member(away)
		c.sync(steward, away)

		var restorable []byte
		for e, err := range steward.state.History(t.Context(), pinset.LogPosition{}) {
			must(t, err)
			if e.Revoked && len(e.Removed) == 1 {
				restorable = e.Removed[0].Value
			}
		}
		if !slices.Equal(restorable, kept.Value) {
			t.Errorf("the late removal has the value %x, want %x", restorable, kept.Value)
		}
	})
}
