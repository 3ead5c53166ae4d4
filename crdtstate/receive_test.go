package crdtstate_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

var errCut = errors.New("connection cut")

// The blocks that arrive before an interruption are kept. The delivery can then continue
// from another member.
func TestInterruptedDelivery(t *testing.T) {
	c := crdtstatetest.New(t, 3)
	s := c.All()
	split(t, c, s, rand.New(rand.NewSource(3)), 60)
	log := logOf(t, s[0])
	heads := s[0].Summary().Heads
	for cut := range log {
		x := c.Open(1)
		i := 0
		ctx, cancel := context.WithCancel(context.Background())
		n, err := x.Receive(ctx, heads, func() ([]byte, error) {
			if i == cut {
				cancel()
				return nil, errCut
			}
			i++
			return log[i-1].Raw, nil
		})
		if n != cut || !errors.Is(err, errCut) {
			t.Fatalf("cut after %d: admitted %d, %v", cut, n, err)
		}

		check(t, x)
		c.Pull(x, s[2])
		check(t, x)
		agree(t, s[2], x)
	}
}

// Invalid data, deltas with missing parents and deltas of non-members are refused.
func TestInvalidDeliveries(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	for i := range 5 {
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(i)))
	}

	log := logOf(t, s[0])
	other := crdtstatetest.New(t, 1)
	foreign := logOf(t, other.Founded())
	for _, tc := range []struct {
		name  string
		raws  [][]byte
		admit int
		want  error
	}{
		{"garbage", [][]byte{[]byte("garbage")}, 0, crdtstate.ErrRefused},
		{"empty block", [][]byte{{}}, 0, crdtstate.ErrRefused},
		{"too big", [][]byte{bytes.Repeat([]byte{1}, 2<<20)}, 0, crdtstate.ErrRefused},
		{"no ancestors", [][]byte{log[3].Raw}, 0, crdtstate.ErrIncomplete},
		{"gap", [][]byte{log[0].Raw, log[1].Raw, log[3].Raw}, 2, crdtstate.ErrIncomplete},
		{"newest first", [][]byte{log[2].Raw, log[1].Raw, log[0].Raw}, 0, crdtstate.ErrIncomplete},
		{"garbage after good ones", [][]byte{log[0].Raw, log[1].Raw, []byte("x")}, 2, crdtstate.ErrRefused},
		{"same block twice", [][]byte{log[0].Raw, log[0].Raw}, 1, nil},
		{"same founding, foreign root", [][]byte{log[0].Raw, spoiltRoot(t, c, foreign)}, 1, crdtstate.ErrRefused},
	} {
		x := c.Open(1)
		n, err := receive(x, tc.raws...)
		if n != tc.admit || !errors.Is(err, tc.want) {
			t.Errorf("%s: admitted %d, %v; want %d, %v", tc.name, n, err, tc.admit, tc.want)
		}
		check(t, x)
		c.Pull(x, s[0])
		agree(t, s[0], x)
	}
}

// Receive reads ahead, but stops soon after an invalid block, even if the sender never stops.
func TestReceiveStopsReadingAfterAnInvalidBlock(t *testing.T) {
	const tooMany = 10_000
	read := 0 // not locked, so that the race detector catches a late call of nextBlock
	_, err := crdtstatetest.New(t, 1).Founded().Receive(t.Context(), nil, func() ([]byte, error) {
		read++
		if read == tooMany {
			return nil, io.EOF
		}
		return []byte("garbage"), nil
	})
	if !errors.Is(err, crdtstate.ErrRefused) || errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want only ErrRefused", err)
	}
	if read == tooMany {
		t.Errorf("Receive has read all %d blocks", read)
	}
}

// spoiltRoot returns a valid first delta that was not signed by the founder.
func spoiltRoot(t *testing.T, c *crdtstatetest.Cluster, log []*blocklog.Block) []byte {
	b, err := blocklog.Sign(string(c.Founding.ID()), outsiderKey(t).Private(),
		blocklog.Envelope{Author: outsiderKey(t).ID(), Seq: 1}, log[0].Delta, nil)
	if err != nil {
		t.Fatal(err)
	}
	return b.Raw
}

// If a member uses a sequence number twice, both deltas are admitted, and Health reports
// the member.
func TestForksAreReported(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	one := forge(t, c, s[1], func(*forgery) {})
	two := forge(t, c, s[1], func(f *forgery) { f.delta.Elements = nil })
	for _, order := range [][][]byte{{one, two}, {two, one}} {
		x := c.Open(0)
		c.Pull(x, s[1])
		if n, err := receive(x, order...); n != 2 || err != nil {
			t.Fatalf("admitted %d, %v", n, err)
		}
		check(t, x)
		h := x.Health()
		if len(h) != 1 || h[0].Code != "state-fork" {
			t.Errorf("health %+v", h)
		}
	}
}

func TestForkAndForgeryAreReportedForADay(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 2)
		s := c.All()[1]
		one := forge(t, c, s, func(*forgery) {})
		two := forge(t, c, s, func(f *forgery) { f.delta.Elements = nil })
		if _, err := receive(s, one, two); err != nil {
			t.Fatal(err)
		}
		if _, err := receive(s, forge(t, c, s, element("/n/new", "x"))); !errors.Is(err, crdtstate.ErrRefused) {
			t.Fatalf("a forbidden change: %v", err)
		}
		fork := healthtest.Raised(t, "state-fork", s.Health())
		refused := healthtest.Raised(t, "state-refused", s.Health())

		time.Sleep(25 * time.Hour)
		fork.Ended(s.Health())
		refused.Ended(s.Health())
	})
}

// Send leaves out the deltas that the receiver already has, and sends parents before
// their children.
func TestSendOnlyMissingBlocks(t *testing.T) {
	ctx := context.Background()
	c := crdtstatetest.New(t, 3)
	s := c.All()
	for i := range 400 {
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(i)))
	}

	c.Pull(s[1], s[0])
	for i := range 30 {
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(1000+i)))
		c.Commit(s[1], crdtstatetest.PinOp(crdtstatetest.Pin(2000+i)))
	}

	haves, err := s[1].Haves(ctx)
	if err != nil {
		t.Fatal(err)
	}

	sent := 0
	seen := map[cid.Cid]bool{}
	err = s[0].Send(ctx, s[0].Summary().Heads, haves, func(raw []byte) error {
		b, err := blocklog.Decode(raw)
		if err != nil {
			return err
		}

		for _, p := range b.Parents {
			known, err := s[1].Known(ctx, p)
			if err != nil || !known && !seen[p] {
				t.Errorf("block %s before its parent %s: %v", b.CID, p, err)
			}
		}

		seen[b.CID] = true
		sent++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if sent < 30 || sent > 60 {
		t.Errorf("%d blocks sent, 30 are missing", sent)
	}
	if err := s[0].Send(ctx, []cid.Cid{crdtstatetest.CID(1)}, nil, nil); err == nil {
		t.Error("an unknown wanted block returns no error")
	}
	if err := s[0].Send(ctx, s[0].Summary().Heads, nil, func([]byte) error { return io.ErrClosedPipe }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the receiver's error: %v", err)
	}
}

// A delivery is interrupted after every delta, and then continues from another member. No
// delta is sent twice.
func TestInterruptedDeliverySendsNothingTwice(t *testing.T) {
	ctx := context.Background()
	c := crdtstatetest.New(t, 3)
	a := c.Founded()
	b := c.Open(1)
	c.Pull(b, a)
	c.Enter(b, 1)
	for n := range 20 { // always add two deltas with the same parents
		c.Commit(a, sixty(2*n))
		c.Commit(b, sixty(2*n+1))
		if n%3 == 2 {
			c.Pull(a, b)
			c.Pull(b, a)
		}
	}

	c.Pull(a, b)
	c.Pull(b, a)
	total := int(a.Summary().Blocks)
	for cut := range total {
		s := c.Open(2)
		var raws [][]byte
		heads := a.Summary().Heads
		if err := a.Send(ctx, heads, nil, func(raw []byte) error { raws = append(raws, raw); return nil }); err != nil {
			t.Fatal(err)
		}

		n, err := s.Receive(ctx, heads, func() ([]byte, error) {
			if len(raws) == total-cut {
				return nil, errCut
			}
			raw := raws[0]
			raws = raws[1:]
			return raw, nil
		})
		if n != cut || !errors.Is(err, errCut) {
			t.Fatalf("cut after %d deltas: %d are kept, %v", cut, n, err)
		}

		haves, err := s.Haves(ctx)
		if err != nil {
			t.Fatal(err)
		}

		sent := 0
		if err := b.Send(ctx, heads, haves, func([]byte) error { sent++; return nil }); err != nil || sent != total-cut {
			t.Errorf("cut after %d of %d deltas: the other sends %d, %v", cut, total, sent, err)
		}
		if n, err := crdtstatetest.Deliver(ctx, s, b); n != total-cut || err != nil {
			t.Fatalf("cut after %d of %d deltas: %d more, %v", cut, total, n, err)
		}
		agree(t, a, s)
	}
}
