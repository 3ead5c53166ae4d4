package crdtstate_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// flooder is a member that signs more valid deltas than the limits allow.
type flooder struct {
	t    *testing.T
	c    *crdtstatetest.Cluster
	i    int
	seq  uint64
	root cid.Cid // ancestor of all deltas that the flooder signs
	high uint64
}

func newFlooder(t *testing.T, c *crdtstatetest.Cluster, i int, s *crdtstate.State) *flooder {
	sum := s.Summary()
	if len(sum.Heads) != 1 {
		t.Fatalf("%d heads", len(sum.Heads))
	}
	return &flooder{t: t, c: c, i: i, seq: s.Vector()[c.ID(i)].Seq, root: sum.Heads[0], high: sum.Height}
}

// delta signs one more delta with approximately the given size. height is the height of
// the highest parent.
func (f *flooder) delta(size int, height uint64, parents ...cid.Cid) *blocklog.Block {
	f.t.Helper()
	f.seq++
	p := crdtstatetest.Pin(int(f.seq))
	p.Metadata = map[string]string{"x": strings.Repeat("x", size)}
	op := crdtstatetest.PinOp(p)
	b, err := blocklog.Sign(string(f.c.Founding.ID()), f.c.Keys[f.i].Private(), blocklog.Envelope{Author: f.c.ID(f.i), Seq: f.seq},
		&pb.Delta{Priority: height + 1, Elements: []*pb.Element{{Key: op.Key, Value: op.Value}}}, parents)
	if err != nil {
		f.t.Fatal(err)
	}
	return b
}

// chain signs n deltas, each with the previous one as its parent.
func (f *flooder) chain(n, size int) (out []*blocklog.Block) {
	at := f.root
	height := f.high
	for range n {
		b := f.delta(size, height, at)
		at = b.CID
		height++
		out = append(out, b)
	}
	return out
}

// fan signs n deltas that all have the same parent.
func (f *flooder) fan(n int) (out []*blocklog.Block) {
	for range n {
		out = append(out, f.delta(10, f.high, f.root))
	}
	return out
}

func rawsOf(blocks []*blocklog.Block) (raws [][]byte, cids []cid.Cid) {
	for _, b := range blocks {
		raws = append(raws, b.Raw)
		cids = append(cids, b.CID)
	}
	return raws, cids
}

func named(s *crdtstate.State, code, who string) bool {
	return slices.ContainsFunc(s.Health(), func(e health.Finding) bool {
		isComplete := e.Advice != "" && !e.Since.IsZero()
		return e.Code == code && strings.Contains(e.Title, who) && isComplete
	})
}

// If a member has sent too many bytes, its deltas are delayed. Deltas of other members
// are not delayed, and neither are the deltas on which other members have built.
func TestByteLimit(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 3)
		s := c.All()
		s[0].SetLimits(100_000, 100_000)
		f := newFlooder(t, c, 2, s[0])
		chain := f.chain(60, 4000)
		raws, cids := rawsOf(chain)
		heads := cids[len(cids)-1:]
		before := s[0].Summary().Blocks
		n, err := receiveHeads(s[0], heads, raws...)
		if !errors.Is(err, crdtstate.ErrOverQuota) || errors.Is(err, crdtstate.ErrRefused) {
			t.Fatalf("error = %v, want ErrOverQuota without ErrRefused", err)
		}
		if n < 15 || n > 30 {
			t.Fatalf("admitted %d blocks, want 15 to 30", n)
		}
		if !named(s[0], "state-rate-limit", c.ID(2).String()) {
			t.Errorf("health: %v", s[0].Health())
		}

		// Another member builds on a delayed delta. Its own delta and the delayed ones are
		// admitted together.
		if _, err := receiveHeads(s[1], cids[n+5:n+6], raws[:n+6]...); err != nil {
			t.Fatal(err)
		}

		r := c.Commit(s[1], crdtstatetest.PinOp(crdtstatetest.Pin(100_000)))
		c.Pull(s[0], s[1])
		if ok, _ := s[0].Known(context.Background(), r.Head); !ok {
			t.Error("a delta on which another member has built was not admitted")
		}

		agree(t, s[0], s[1])
		for minutes := 0; ; minutes++ { // in the end, all deltas are admitted
			if _, err = receiveHeads(s[0], heads, raws...); err == nil {
				break
			}
			if !errors.Is(err, crdtstate.ErrOverQuota) || minutes > 30 {
				t.Fatalf("after %d minutes: %v", minutes, err)
			}
			time.Sleep(time.Minute)
		}

		if got, want := s[0].Summary().Blocks, before+uint64(len(chain))+1; got != want {
			t.Errorf("%d blocks, want %d", got, want)
		}
		check(t, s[0])
		for _, st := range s {
			if err := st.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// Receive stops a long delivery of delayed deltas before it uses much memory.
func TestDelayedDeliveryEnds(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	s := c.All()
	f := newFlooder(t, c, 1, s[0])
	s[0].SetLimits(1, 1)
	at := f.root
	height := f.high
	yielded := 0
	_, err := s[0].Receive(context.Background(), []cid.Cid{f.root}, func() ([]byte, error) {
		b := f.delta(15_000, height, at)
		at = b.CID
		height++
		yielded += len(b.Raw)
		if yielded > 64<<20 {
			return nil, errCut // otherwise, a failing test would never end
		}
		return bytes.Clone(b.Raw), nil
	})
	if !errors.Is(err, crdtstate.ErrOverQuota) || yielded > 32<<20 {
		t.Errorf("%d bytes were accepted: %v", yielded, err)
	}
}

// There are more heads than a delta can have parents. After two more deltas, there is
// only one head.
func TestMoreHeadsThanParents(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	c := crdtstatetest.New(t, 2)
	s := c.All()
	s[0].SetLimits(math.MaxInt32, 1)
	raws, heads := rawsOf(newFlooder(t, c, 1, s[0]).fan(blocklog.MaxParents + 100))
	if _, err := receiveHeads(s[0], heads, raws...); err != nil {
		t.Fatal(err)
	}

	for i := range 2 {
		c.Commit(s[0], crdtstatetest.PinOp(crdtstatetest.Pin(200_000+i)))
	}
	if n := len(s[0].Summary().Heads); n != 1 {
		t.Errorf("%d heads", n)
	}
	check(t, s[0])
}

// A member sends different deltas to each of the other members. They build on these
// deltas, and their own deltas are not delayed.
func TestFloodedMembersAreNotDelayed(t *testing.T) {
	c := crdtstatetest.New(t, 4)
	s := c.All()
	f := newFlooder(t, c, 3, s[0])
	for _, x := range s[:3] {
		x.SetLimits(100_000, 1)
		raws, cids := rawsOf(f.chain(60, 4000))
		if _, err := receiveHeads(x, cids[len(cids)-1:], raws...); !errors.Is(err, crdtstate.ErrOverQuota) {
			t.Fatal(err)
		}
	}

	for i := range 12 {
		from := s[i%3]
		r := c.Commit(from, crdtstatetest.PinOp(crdtstatetest.Pin(100_000+i)))
		for _, to := range s[:3] {
			if to == from {
				continue
			}
			if _, err := crdtstatetest.Deliver(t.Context(), to, from); err != nil {
				t.Errorf("delta %d: %v", i, err)
			}
			if ok, _ := to.Known(t.Context(), r.Head); !ok {
				t.Fatalf("honest delta %d waits", i)
			}
		}
	}
	agree(t, s[:3]...)
}
