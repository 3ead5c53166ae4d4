package crdtstate_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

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
		t.Fatalf("%v, health: %+v", err, holdout.Health())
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
	if err := holdout.AcceptStewards(identity.Line{c.ID(0), c.ID(2)}); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("accept a rival: %v", err)
	}
}

// Two members claim the role of a dead steward, and only one of them has its last pin.
func TestClaimOfAMemberConfirmsItsAncestorsWhileItWaits(t *testing.T) {
	for name, tt := range map[string]struct {
		isEvicted bool
		wantPins  int
	}{"a member": {false, 1}, "an evicted member": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			c := crdtstatetest.New(t, 3)
			s := c.All()
			founder, rival, receiver := s[0], s[1], s[2]
			c.Commit(founder, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
			c.Pull(rival, founder)
			claim(c, rival, 1)
			claim(c, receiver, 2)
			if tt.isEvicted {
				remove(t, c, receiver, 2, 1)
			}

			_, err := crdtstatetest.Deliver(t.Context(), receiver, rival)
			if errors.Is(err, crdtstate.ErrRefused) != tt.isEvicted {
				t.Errorf("deliver the rival's blocks: %v", err)
			}
			if got := int(receiver.Summary().Count); got != tt.wantPins {
				t.Errorf("%d pins, want %d", got, tt.wantPins)
			}
			if got := receiver.Authority().Steward(); got != c.ID(2) {
				t.Errorf("the peer obeys %s", got)
			}
		})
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
	falseLine := mallory.Stewards().Then(c.ID(2))
	must(t, victim.AcceptStewards(falseLine))
	c.Pull(victim, mallory)
	if victim.Authority().Obeys(falseLine, identity.CharterLine(entry)) {
		t.Error("the peer would take Bob's charter from a snapshot")
	}
	if err := victim.Authority().Check(c.ID(2), []identity.Element{trueCharter}); err == nil {
		t.Error("Bob's charter is valid in a block on top of Mallory's")
	}
}

// The old steward's key can sign a second handover, but who has obeyed the first one keeps to it.
func TestPeersFollowOneHandover(t *testing.T) {
	c := crdtstatetest.New(t, 4)
	s := c.All()
	thief := c.Open(0)
	c.Pull(thief, s[0])
	handOver := func(from, to *crdtstate.State, heir int) {
		c.Commit(from, opsOf(valueOf(from.Authority().NewCharter(from.Authority().SignedLine(), []peer.ID{c.ID(heir)}, c.ID(heir))))...)
		c.Pull(to, from)
		c.Commit(to, opsOf(valueOf(to.Authority().NewCharter(valueOf(to.Authority().NextTerm(c.Keys[heir])), []peer.ID{c.ID(0)}, "")))...)
	}

	handOver(s[0], s[1], 1)
	c.Pull(s[3], s[1])
	handOver(thief, s[2], 2)
	if _, err := crdtstatetest.Deliver(t.Context(), s[3], s[2]); !errors.Is(err, identity.ErrOtherSteward) {
		t.Errorf("the second handover: %v", err)
	}
	if want := (identity.Line{c.ID(0), c.ID(1)}); !slices.Equal(s[3].Stewards(), want) || s[3].Authority().IsAdmin(c.ID(2)) {
		t.Errorf("the peer obeys %v, want %v", s[3].Stewards(), want)
	}
}

// compactAmong lets some peers compact the history, and exchange nothing with the others.
func compactAmong(t *testing.T, c *crdtstatetest.Cluster, states ...*crdtstate.State) {
	t.Helper()
	want := states[0].Epoch() + 1
	states[0].Compact()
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

func TestSnapshotOfAnotherStewardWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 4)
		s := c.All()
		claim(c, s[1], 1)
		remove(t, c, s[1], 1, 3)
		if err := s[2].AcceptStewards(s[1].Stewards()); err != nil {
			t.Fatal(err)
		}
		compactAmong(t, c, s[1], s[2])
		if err := crdtstatetest.InstallSnapshot(t.Context(), s[0], s[1]); !errors.Is(err, identity.ErrOtherSteward) || s[0].Epoch() != 0 {
			t.Errorf("the steward gets a snapshot in which most members have replaced it: %v", err)
		}
	})
}

// A thief evicts a member, removes the pins, and compacts the history with the others.
func TestNewStewardTakesNoSnapshotOfTheThief(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 4)
		s := c.All()
		thief, claimer := s[0], s[1]
		c.Commit(thief, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
		c.Pull(claimer, thief)
		remove(t, c, thief, 0, 1)
		c.Commit(thief, crdtstatetest.UnpinOp(crdtstatetest.Pin(1)))
		compactAmong(t, c, thief, s[2], s[3])
		claim(c, claimer, 1)
		for range 2 {
			if err := crdtstatetest.InstallSnapshot(t.Context(), claimer, s[2]); !errors.Is(err, crdtstate.ErrNotAcknowledged) || claimer.Summary().Count != 1 {
				t.Errorf("%d pins: %v", claimer.Summary().Count, err)
			}
		}
	})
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
				t.Errorf("%s: %v", name, err)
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
		byMember, bySteward := forged(c, s, pinset.PinPrefix, c.Keys[1]), forged(c, s, pinset.PinPrefix, c.Keys[0])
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

// The new steward took no part in the compaction. A member passes its acknowledgement on, also
// after a restart.
func TestNewStewardAcknowledgesItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 4)
		founder := c.Founded()
		compactAmong(t, c, founder)
		claimer, cfg := c.Open(1), c.Config(2)
		member := c.OpenWith(cfg)
		must(t, crdtstatetest.InstallSnapshot(t.Context(), claimer, founder))
		must(t, crdtstatetest.InstallSnapshot(t.Context(), member, founder))
		c.Enter(claimer, 1)
		claim(c, claimer, 1)

		must(t, member.AcceptStewards(claimer.Stewards()))
		c.Pull(member, claimer)
		for _, raw := range claimer.CompactionRecords() {
			valueOf(member.AddCompactionRecord(t.Context(), raw))
		}
		synctest.Wait()
		must(t, member.Close())
		member = c.OpenWith(cfg)

		sleeper := c.Open(3)
		must(t, sleeper.AcceptStewards(claimer.Stewards()))
		if err := crdtstatetest.InstallSnapshot(t.Context(), sleeper, founder); !errors.Is(err, crdtstate.ErrNotAcknowledged) {
			t.Errorf("with the acknowledgement of the old steward: %v", err)
		}
		must(t, crdtstatetest.InstallSnapshot(t.Context(), sleeper, member))
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An admin sleeps through two compactions, with a demoted admin's changes in its log.
func TestChangesOfDemotedAdminAreNotSignedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 3)
		s := c.All()
		founder, sleeper, demoted := s[0], s[1], s[2]
		giveRole := func(i int, role identity.Role) {
			c.Commit(founder, opsOf(identitytest.RoleChange(t, founder.Authority(), c.ID(i), role)...)...)
		}
		giveRole(1, identity.RoleAdmin)
		giveRole(2, identity.RoleAdmin)
		c.Commit(founder, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
		c.Commit(founder, crdtstatetest.PinOp(crdtstatetest.Pin(2))) // the parent that the compactions forget
		c.Pull(demoted, founder)
		evil := identity.DefaultPolicy()
		evil.FillDays = 666
		c.Commit(demoted, pinset.Op{Key: identity.PolicyKey, Value: valueOf(evil.Encode())})
		c.Commit(demoted, crdtstatetest.UnpinOp(crdtstatetest.Pin(1)))
		c.Pull(sleeper, demoted)

		c.Commit(founder, crdtstatetest.UnpinOp(crdtstatetest.Pin(2)))
		giveRole(2, identity.RoleObserver)
		for _, i := range []int{1, 2} {
			c.Commit(founder, opsOf(valueOf(founder.Authority().LastingAbsence(c.ID(i), c.ID(0))))...)
		}

		compactAmong(t, c, founder)
		c.Commit(founder, crdtstatetest.PinOp(crdtstatetest.Pin(3)))
		compactAmong(t, c, founder)

		if err := crdtstatetest.InstallSnapshot(t.Context(), sleeper, founder); err != nil {
			t.Fatal(err)
		}
		r := c.Record(1)
		r.Seq, r.Incarnation = 2, 1
		c.Commit(sleeper, pinset.Op{Key: identity.MemberKey(r.Peer), Value: c.Seal(1, r)})
		synctest.Wait()
		c.Pull(founder, sleeper)
		if founder.Authority().Policy().FillDays == evil.FillDays || founder.Summary().Count != 2 {
			t.Errorf("%d pins, and the policy %+v", founder.Summary().Count, founder.Authority().Policy())
		}
	})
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
		if err != nil || len(e.Set) > 0 && e.Revoked || len(e.Removed) > 0 && !e.Revoked {
			t.Errorf("%+v, %v", e, err)
		}
	}
}

func TestUnsentPinsOfAnEarlierStateAreSignedAgain(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	founder := c.Founded()
	cfg := c.Config(1)
	cfg.Dir, cfg.Store = t.TempDir(), "pebble"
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
