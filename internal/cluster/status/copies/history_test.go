package copies

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func sealed(t *testing.T, c *identitytest.Cluster, author int, s StatusReport) []byte {
	t.Helper()
	raw, err := s.Seal(c.Keys[author], c.Founding.ID())
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// The chain continues after a restart and after the store was lost.
func TestStatusReportsFormAChain(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 2)
	st := store()
	b := open(t, c, 0, st, 0, 1)
	var before []byte
	say := func() {
		t.Helper()
		raw, err := b.Sign(ctx, StatusReport{Vector: pinset.Vector{}, PrevHash: []byte("not the caller's to say")})
		if err != nil {
			t.Fatal(err)
		}

		s, err := OpenStatusReport(c.Founding.ID(), raw)
		if err != nil {
			t.Fatal(err)
		}
		switch hash := HashOf(before); {
		case before == nil && s.PrevHash != nil:
			t.Errorf("seq %d: PrevHash = %x, want none", s.Seq, s.PrevHash)
		case before != nil && !bytes.Equal(s.PrevHash, hash[:]):
			t.Errorf("seq %d: PrevHash = %x, want %x", s.Seq, s.PrevHash, hash)
		}

		before = raw
	}

	say()
	say()
	b = open(t, c, 0, st, 0, 1)
	say()
	b = open(t, c, 0, store(), 0, 1)
	if _, err := b.Accept(ctx, before); err != nil {
		t.Fatal(err)
	}

	say()
	if rows := must(b.Earlier(ctx, c.ID(0))); len(rows) != 1 || rows[0].Seq != 4 || !bytes.Equal(rows[0].Raw, before) {
		t.Errorf("earlier reports = %+v, want only report 4, unchanged", rows)
	}
}

// Receiving an old status report again is not a contradiction.
func TestHistoryKeepsContradictingStatusReports(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 2)
	st := store()
	b := open(t, c, 0, st, 0, 1)
	at := identitytest.Start()
	honest := sealed(t, c, 1, StatusReport{Seq: 1, At: at, Vector: pinset.Vector{}})
	newer := sealed(t, c, 1, StatusReport{Seq: 2, At: at, Vector: pinset.Vector{}})
	for _, raw := range [][]byte{honest, newer, honest, newer, honest} {
		if _, err := b.Accept(ctx, raw); err != nil {
			t.Fatal(err)
		}
	}

	if forks := b.Forks(c.ID(1)); len(forks) != 0 || len(must(b.Earlier(ctx, c.ID(1)))) != 2 {
		t.Errorf("replays: forks %v", forks)
	}
	lie := sealed(t, c, 1, StatusReport{Seq: 1, At: at, Items: 5, Vector: pinset.Vector{}})
	for range 2 {
		if fresh, err := b.Accept(ctx, lie); fresh || err != nil {
			t.Errorf("fresh %v, %v", fresh, err)
		}
	}

	for _, h := range []*Store{b, open(t, c, 0, st, 0, 1)} {
		if got := h.Forks(c.ID(1)); !slices.Equal(got, []uint64{1}) {
			t.Errorf("forks %v", got)
		}
		if kept := must(h.Earlier(ctx, c.ID(1))); !bytes.Equal(kept[0].Raw, honest) {
			t.Errorf("the first is kept as %+v", kept[0])
		}
	}

	stranger := sealed(t, c, 1, StatusReport{Seq: 1, At: at, Items: 6, Vector: pinset.Vector{}})
	if alone := open(t, c, 0, store(), 0); must(alone.Accept(ctx, stranger)) || len(must(alone.Earlier(ctx, c.ID(1)))) != 0 {
		t.Error("a stranger's report is kept")
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// After many status reports, the history still has the first one and the latest ones.
func TestHistoryIsThinnedOut(t *testing.T) {
	st := store()
	h := must(openHistory(t.Context(), st))
	id := identitytest.Key(t, 1).ID()
	const last = 1000
	for seq := uint64(1); seq <= last; seq++ {
		if err := h.add(t.Context(), id, seq, []byte("report")); err != nil {
			t.Fatal(err)
		}
	}

	seqs := must(openHistory(t.Context(), st)).seqs[id]
	switch n := len(seqs); {
	case n > maxKept:
		t.Errorf("reports left = %v, want at most %v", n, maxKept)
	case n < maxKept/2:
		t.Errorf("reports left = %v, want at least %v", n, maxKept/2)
	case seqs[0] != 1:
		t.Errorf("oldest report = %v, want 1", seqs[0])
	case seqs[n-maxKept/4] != last+1-maxKept/4:
		t.Errorf("reports left = %d, want all of the newest %d", seqs, maxKept/4)
	case !slices.Equal(seqs, h.seqs[id]):
		t.Errorf("reports after reopening = %v, want %v", seqs, h.seqs[id])
	}
}
