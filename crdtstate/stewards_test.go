package crdtstate_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func opsOf(elems ...identity.Element) (ops []pinset.Op) {
	for _, e := range elems {
		ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return ops
}

// claim makes the i-th peer the steward of the next term in its own state, and evicts the old one.
func claim(c *crdtstatetest.Cluster, s *crdtstate.State, i int) {
	a := s.Authority()
	c.Commit(s, opsOf(valueOf(a.NewCharter(valueOf(a.NextTerm(c.Keys[i])), nil, "")), identity.Eviction(a.Steward(), c.ID(i)))...)
}

func TestClaimWaitsUntilItIsAccepted(t *testing.T) {
	c := crdtstatetest.New(t, 4)
	s := c.All()
	claimer, follower, holdout := s[1], s[2], s[3]
	c.Commit(claimer, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	claim(c, claimer, 1)
	c.Commit(claimer, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	line := claimer.Stewards()
	if err := follower.AcceptStewards(line); err != nil {
		t.Fatal(err)
	}

	c.Pull(follower, claimer)
	c.Commit(follower, crdtstatetest.PinOp(crdtstatetest.Pin(3)))

	_, err := crdtstatetest.Deliver(t.Context(), holdout, follower)
	if !errors.Is(err, identity.ErrOtherSteward) || errors.Is(err, crdtstate.ErrRefused) || len(holdout.Health()) > 0 {
		t.Fatalf("error = %v and health = %+v, want only ErrOtherSteward", err, holdout.Health())
	}
	if holdout.Authority().Steward() != c.ID(0) || holdout.Summary().Count != 1 {
		t.Fatalf("the peer has %d pins, and obeys %s", holdout.Summary().Count, holdout.Authority().Steward())
	}
	if would, ok := holdout.IfAccepted(line); !ok || !would.IsEvicted(c.ID(0)) {
		t.Error("the peer cannot show what the claim would change")
	}
	if err := holdout.AcceptStewards(line); err != nil {
		t.Fatal(err)
	}

	c.Pull(holdout, follower)
	agree(t, holdout, follower)
	if err := holdout.AcceptStewards(identity.Succession{c.ID(0), c.ID(2)}); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("accept a rival: %v", err)
	}
}

// Bob's charter follows Alice's. A peer has Mallory in her place, as a false invite can make it.
func TestTrueCharterDoesNotCountBehindFalsePredecessor(t *testing.T) {
	c := crdtstatetest.New(t, 5)
	s := c.All()
	alice, bob, mallory, victim := s[1], s[2], s[3], s[4]
	claim(c, alice, 1)
	must(t, bob.AcceptStewards(alice.Stewards()))
	c.Pull(bob, alice)
	a := bob.Authority()
	trueCharter := valueOf(a.NewCharter(valueOf(a.NextTerm(c.Keys[2])), nil, ""))
	entry := identity.Entry{Author: c.ID(2), Key: trueCharter.Key, Value: trueCharter.Value}

	claim(c, mallory, 3)
	falseSuccession := mallory.Stewards().Then(c.ID(2))
	must(t, victim.AcceptStewards(falseSuccession))
	c.Pull(victim, mallory)
	if victim.Authority().Obeys(falseSuccession, identity.CharterSuccession(entry)) {
		t.Error("the peer would take Bob's charter from a snapshot")
	}
	if err := victim.Authority().Check(c.ID(2), []identity.Element{trueCharter}); err == nil {
		t.Error("Bob's charter is valid in a block on top of Mallory's")
	}
}

// compactAmong lets some peers compact the history, and exchange nothing with the others.
func compactAmong(t *testing.T, c *crdtstatetest.Cluster, states ...*crdtstate.State) {
	t.Helper()
	want := states[0].Epoch() + 1
	if err := states[0].Compact(); err != nil {
		t.Fatal(err)
	}
	for range 6 {
		for _, to := range states {
			for _, from := range states {
				for _, raw := range from.CompactionRecords() {
					valueOf(to.AddCompactionRecord(t.Context(), raw))
				}
				c.Pull(to, from)
			}
		}
		time.Sleep(6 * time.Second)
	}

	if states[0].Epoch() != want {
		t.Fatalf("the compaction has not finished: %+v", valueOf(states[0].Info()))
	}
}

// forged returns a snapshot of the next epoch that lacks some keys, and that the given peers acknowledge.
func forged(c *crdtstatetest.Cluster, from *crdtstate.State, omit string, signers ...identity.Key) *crdtstatetest.Forgery {
	return valueOf(crdtstatetest.Forge(c.T.Context(), from, func(key string) bool { return strings.HasPrefix(key, omit) }, signers...))
}

func TestAllOtherMembersCannotSignASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 4)
		s := c.All()
		c.Commit(s[0], opsOf(identitytest.RoleChange(t, s[0].Authority(), c.ID(2), identity.RoleAdmin)...)...)
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(1)))
		compactAmong(t, c, s...)

		forgery := forged(c, s[2], pinset.PinPrefix, c.Keys[2], c.Keys[3])
		for name, victim := range map[string]*crdtstate.State{"the steward": s[0], "a member": s[1], "a member without a state": c.Open(1)} {
			if err := forgery.InstallAt(t.Context(), victim); !errors.Is(err, crdtstate.ErrNotAcknowledged) {
				t.Errorf("%s: error = %v, want ErrNotAcknowledged", name, err)
			}
			if _, pieces := victim.SnapshotProgress(); pieces > 0 {
				t.Errorf("%s keeps %d pieces", name, pieces)
			}
		}
	})
}

func TestSnapshotTakesNoRightAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 3)
		s := c.All()
		c.Commit(s[0], opsOf(identitytest.RoleChange(t, s[0].Authority(), c.ID(2), identity.RoleAdmin)...)...)
		c.Commit(s[0], pinset.Op{Key: identity.PolicyKey, Value: valueOf(identity.DefaultPolicy().Encode())})
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(1)))
		compactAmong(t, c, s...)

		victim := s[1]
		for _, omit := range []string{identity.MemberKey(c.ID(1)), identity.CharterPrefix, identity.PolicyKey} {
			if err := forged(c, s[0], omit, c.Keys[0]).InstallAt(t.Context(), victim); !errors.Is(err, identity.ErrLacksRights) {
				t.Errorf("without %s: %v", omit, err)
			}
		}
		if victim.Epoch() != 1 || victim.LastDownload() != "" {
			t.Fatalf("epoch %d, download %q", victim.Epoch(), victim.LastDownload())
		}

		if err := forged(c, s[0], pinset.PinPrefix, c.Keys[0]).InstallAt(t.Context(), victim); err != nil || victim.LastDownload() == "" {
			t.Errorf("without the pins: %v, download %q", err, victim.LastDownload())
		}
	})
}

func TestNewcomerTrustsItsInviteAndItsSteward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 3)
		s := c.Founded()
		compactAmong(t, c, s)
		byMember := forged(c, s, pinset.PinPrefix, c.Keys[1])
		bySteward := forged(c, s, pinset.PinPrefix, c.Keys[0])
		for name, tc := range map[string]struct {
			offered *crdtstatetest.Forgery
			named   []byte
			want    error
		}{
			"the invite names it":             {byMember, byMember.Hash, nil},
			"the steward has acknowledged it": {bySteward, nil, nil},
			"only another member has":         {byMember, nil, crdtstate.ErrNotAcknowledged},
		} {
			cfg := c.Config(2)
			cfg.Invite = &crdtstate.Invite{Snapshot: tc.named}
			if err := tc.offered.InstallAt(t.Context(), c.OpenWith(cfg)); !errors.Is(err, tc.want) {
				t.Errorf("%s: %v, want %v", name, err, tc.want)
			}
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestHistorySaysWhichChangesCameTooLate(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	c.Commit(s[1], crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	c.Pull(s[0], s[1])
	c.Commit(s[0], opsOf(identity.RoleChange(c.ID(1), identity.RoleObserver))...)
	c.Commit(s[1], crdtstatetest.UnpinOp(crdtstatetest.Pin(1)))
	c.Pull(s[0], s[1])
	for e, err := range s[0].History(t.Context(), pinset.LogPosition{}) {
		must(t, err)
		if len(e.Set) > 0 && e.Revoked {
			t.Errorf("the pin from before the demotion is Revoked: %+v", e)
		}
		if len(e.Removed) > 0 && !e.Revoked {
			t.Errorf("the removal after the demotion is not Revoked: %+v", e)
		}
	}
}

func TestUnsentPinsOfAnEarlierStateAreSignedAgain(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	founder := c.Founded()
	cfg := c.Config(1)
	cfg.Dir = t.TempDir()
	cfg.Store = "pebble"
	old := c.OpenWith(cfg)
	c.Pull(old, founder)
	c.Enter(old, 1)
	c.Commit(old, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	c.Pull(founder, old)
	c.Commit(founder, crdtstatetest.UnpinOp(crdtstatetest.Pin(1)))
	unsent := c.Commit(old, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}

	cfg.Dir, cfg.Earlier, cfg.PauseSigning = t.TempDir(), []string{cfg.Dir}, true
	again := c.OpenWith(cfg)
	c.Pull(again, founder)
	if err := again.ResumeSigning(t.Context(), founder.Summary().Heads); err != nil {
		t.Fatal(err)
	}

	next := c.Commit(again, crdtstatetest.PinOp(crdtstatetest.Pin(3)))
	c.Pull(founder, again)
	if _, err := founder.Pin(t.Context(), crdtstatetest.CID(2), ""); err != nil || founder.Summary().Count != 2 {
		t.Errorf("%d pins, want the unsent and the new one: %v", founder.Summary().Count, err)
	}
	if next.Seq <= unsent.Seq+1 {
		t.Errorf("a sequence number up to %d is used again", unsent.Seq)
	}
}
