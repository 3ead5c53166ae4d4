package crdtstate_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// remove removes a member from the cluster. Another member signs the removal. Both are
// given by the numbers of their keys.
func remove(t *testing.T, c *crdtstatetest.Cluster, s *crdtstate.State, signer, gone int) {
	t.Helper()
	e := identity.Eviction(c.ID(gone), c.ID(signer))
	if gone == signer {
		var err error
		if e, err = s.Authority().Departure(c.ID(gone)); err != nil {
			t.Fatal(err)
		}
	}
	c.Commit(s, pinset.Op{Key: e.Key, Value: e.Value})
}

func logOf(t *testing.T, s *crdtstate.State) []*blocklog.Block {
	t.Helper()
	log, err := s.LogBlocks()
	if err != nil {
		t.Fatal(err)
	}
	return log
}

// Deltas of a removed member are only admitted if a current member has built on them. All
// peers agree in the end.
func TestRevocation(t *testing.T) {
	c := crdtstatetest.New(t, 4)
	s := c.All()
	founder, honest, apart, gone := s[0], s[1], s[2], s[3]

	// The member writes two deltas before it is removed. Another peer merges them without
	// knowing of the removal.
	c.Commit(gone, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	before := c.Commit(gone, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	remove(t, c, founder, 0, 3)
	c.Pull(honest, founder)

	n, err := crdtstatetest.Deliver(context.Background(), honest, gone)
	if n != 0 || !errors.Is(err, crdtstate.ErrRefused) {
		t.Fatalf("late head of the removed author: %d, %v", n, err)
	}

	check(t, honest)
	if len(honest.Health()) == 0 || !strings.Contains(honest.Health()[0].Title, c.ID(3).String()) {
		t.Errorf("health does not name the author: %+v", honest.Health())
	}

	c.Pull(apart, gone) // this peer does not know of the removal yet
	c.Commit(apart, crdtstatetest.PinOp(crdtstatetest.Pin(3)))
	c.Pull(honest, apart)
	if ok, err := honest.Known(context.Background(), before.Head); err != nil || !ok {
		t.Fatalf("an ancestor of a member's head: known %v, %v", ok, err)
	}

	c.Pull(founder, honest)
	c.Pull(apart, founder)
	c.Pull(founder, apart)
	c.Pull(honest, apart)
	for _, x := range []*crdtstate.State{founder, honest, apart} {
		check(t, x)
	}

	agree(t, founder, honest, apart)

	// The removed member signs deltas with an old parent, deltas on top of the current heads,
	// and a second first record. All of them are refused.
	for _, x := range []*crdtstate.State{founder, honest, apart} {
		for name, raw := range hostile(t, c, x) {
			was := x.Summary()
			n, err := receive(x, raw)
			if n != 0 || !errors.Is(err, crdtstate.ErrRefused) {
				t.Errorf("%s: admitted %d with the error %v, want 0 and ErrRefused", name, n, err)
			}

			good := forge(t, c, x, func(*forgery) {})
			n, err = receiveHeads(x, []cid.Cid{blocklog.CIDOf(good)}, raw, good)
			if n != 1 || !errors.Is(err, crdtstate.ErrRefused) {
				t.Errorf("%s beside an honest head: %d, %v", name, n, err)
			}
			if ok, _ := x.Known(context.Background(), blocklog.CIDOf(raw)); ok {
				t.Errorf("%s: smuggled in", name)
			}
			if x.Summary().Blocks != was.Blocks+1 {
				t.Errorf("%s: %d blocks, were %d", name, x.Summary().Blocks, was.Blocks)
			}
			check(t, x)
		}
	}

	_, err = gone.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(9)))
	if err != nil {
		t.Fatal("the removed member continues alone until it knows:", err)
	}

	c.Pull(gone, honest)
	_, err = gone.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(10)))
	if pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("commit after it has met the other peer: %v", err)
	}
}

// hostile returns valid deltas that the removed member is no longer permitted to sign.
func hostile(t *testing.T, c *crdtstatetest.Cluster, x *crdtstate.State) map[string][]byte {
	log := logOf(t, x)
	below := func(i int) func(f *forgery) {
		return func(f *forgery) {
			f.key = c.Keys[3]
			f.parents = []cid.Cid{log[i].CID}
			f.delta.Priority = log[i].Delta.Priority + 1
			f.env.Seq = x.Vector()[c.ID(3)].Seq + 1
		}
	}

	mine := 0
	for i, b := range log {
		if b.Author == c.ID(3) && mine == 0 {
			mine = i
		}
	}

	return map[string][]byte{
		"on top of the present": forge(t, c, x, func(f *forgery) { f.key = c.Keys[3] }),
		"back-dated":            forge(t, c, x, below(mine)),
		"a second first record": forge(t, c, x, func(f *forgery) { below(0)(f); element(identity.MemberKey(c.ID(3)), string(c.Seal(3, c.Record(3))))(f) }),
		"a newer record, back-dated": forge(t, c, x, func(f *forgery) {
			below(mine)(f)
			r := c.Record(3)
			r.Seq = 9
			element(identity.MemberKey(c.ID(3)), string(c.Seal(3, r)))(f)
		}),
	}
}

// If a removed member has signed one of a peer's heads, the peer signs a delta on top of
// it at once, so that other peers accept the head. If signing is paused, the peer does
// this later.
func TestForeignHeadsAreCovered(t *testing.T) {
	for name, paused := range map[string]bool{"at once": false, "after a pause": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { foreignHeadsAreCovered(t, paused) })
		})
	}
}

func foreignHeadsAreCovered(t *testing.T, paused bool) {
	c := crdtstatetest.New(t, 3)
	s := c.All()
	if paused {
		cfg := c.Config(1)
		cfg.PauseSigning = true
		s[1] = c.OpenWith(cfg)
	}

	late := c.Commit(s[2], crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	c.Pull(s[1], s[2]) // now s[2] has signed the head of s[1]
	remove(t, c, s[0], 0, 2)
	c.Pull(s[1], s[0])
	if paused {
		synctest.Wait() // wait until s[1] has tried to sign
		if err := s[1].ResumeSigning(t.Context(), s[0].Summary().Heads); err != nil {
			t.Fatal(err)
		}
	}

	deadline := time.After(time.Minute)
	for covered := false; !covered; {
		select {
		case a := <-s[1].Announcements():
			b, err := blocklog.Decode(a.Block)
			if err != nil {
				t.Fatal(err)
			}
			covered = len(b.Parents) == 2 && len(b.Delta.Elements) == 0 && b.Author == c.ID(1)
		case <-deadline:
			t.Fatal("no delta on top of the head was announced")
		}
	}

	c.Pull(s[0], s[1])
	if ok, _ := s[0].Known(context.Background(), late.Head); !ok {
		t.Error("not all peers know the head")
	}

	check(t, s[0])
	agree(t, s[0], s[1])
}

// Deltas that need a newer version of pinfold are not admitted, but they are not reported
// as forged either.
func TestNewerFeatureLevel(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.Founded()
	r := nextRecord(c)
	r.Level = identity.OwnLevel + 1
	c.Commit(s, pinset.Op{Key: identityKey(c), Value: c.Seal(0, r)})
	level, err := identity.EncodeFormat(identity.OwnLevel + 1)
	if err != nil {
		t.Fatal(err)
	}

	c.Commit(s, pinset.Op{Key: identity.FormatKey, Value: level})
	x := c.Open(1)
	c.Pull(x, s)
	for name, spoil := range map[string]func(*forgery){
		"well-formed":      func(*forgery) {},
		"unknown key":      element("/n/new", "x"),
		"unknown envelope": flip(30),
	} {
		raw := forge(t, c, x, spoil)
		n, err := receive(x, raw)
		if n != 0 || !errors.Is(err, crdtstate.ErrNewerVersion) {
			t.Errorf("%s: %d, %v, want ErrNewerVersion", name, n, err)
		}
	}

	h := x.Health()
	if len(h) != 1 || h[0].Code != "state-version" || h[0].Advice != "update pinfold" {
		t.Errorf("health %+v", h)
	}
	if _, err := s.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(1))); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("own commit above the own level: %v", err)
	}
}

// A test cannot update its program. So it writes the same history twice: for a program that is one level
// behind, and for one that has caught up.
func TestProgramAtTheFeatureLevelIsNotTooOld(t *testing.T) {
	behindBy := func(levels uint64) []health.Finding {
		c := crdtstatetest.New(t, 1)
		s := c.Open(0)
		c.Commit(s, opsOf(c.Element(0))...)
		r := nextRecord(c)
		r.Level = identity.OwnLevel + levels
		c.Commit(s, pinset.Op{Key: identityKey(c), Value: c.Seal(0, r)})
		level, err := identity.EncodeFormat(r.Level)
		if err != nil {
			t.Fatal(err)
		}
		c.Commit(s, pinset.Op{Key: identity.FormatKey, Value: level})
		return s.Health()
	}
	healthtest.Raised(t, "state-version", behindBy(1)).Ended(behindBy(0))
}

// When a member leaves, its last delta often arrives from two peers at the same time. The
// second copy is not reported as forged.
func TestLeavingDeltaArrivesTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 3)
		s := c.All()
		stays, leaves := s[0], s[2]
		remove(t, c, leaves, 2, 2)
		log := logOf(t, leaves)
		last := log[len(log)-1].Raw
		sent := 0
		_, err := stays.Receive(t.Context(), nil, func() ([]byte, error) {
			sent++
			if sent <= 64 { // Receive stages blocks in groups of 64
				return last, nil
			}
			synctest.Wait() // wait until the first copy is staged
			if n, err := receive(stays, last); n != 1 || err != nil {
				t.Errorf("the other delivery: %d, %v", n, err)
			}
			return nil, io.EOF
		})
		if err != nil || len(stays.Health()) > 0 {
			t.Errorf("error = %v and health = %+v, want neither", err, stays.Health())
		}
	})
}
