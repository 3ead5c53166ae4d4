package copies

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func full(c *identitytest.Cluster) StatusReport {
	return StatusReport{
		Author: c.ID(1), Seq: 7, At: identitytest.Start(), View: [32]byte{1, 2, 3},
		Vector: pinset.Vector{c.ID(0): {Seq: 12}, c.ID(1): {Seq: 3}, c.ID(2): {Seq: 1 << 40}},
		Items:  1200, Bytes: 6e11, Missing: 2, Except: NewExceptions(NotFound.Because(1<<8, pinset.ReasonNotFound), Waiting.Entry(1<<63)),
		CompleteSince: identitytest.Start().Add(-time.Hour), Count: 4000, Digest: bytes.Repeat([]byte{4}, 32),
	}
}

var equal = cmp.AllowUnexported(Exceptions{}, StatusReport{})

func TestStatusReportEncodingIsStable(t *testing.T) {
	c := identitytest.New(t, 3)
	for name, s := range map[string]StatusReport{
		"full":     full(c),
		"chained":  {Author: c.ID(1), Seq: 2, At: identitytest.Start(), Vector: pinset.Vector{}, Refused: 3, PrevHash: bytes.Repeat([]byte{5}, 32)},
		"tight":    {Author: c.ID(1), Seq: 3, At: identitytest.Start(), Vector: pinset.Vector{}, Except: NewExceptions(RefusedTemporary.Because(1<<8, pinset.ReasonDiskAway))},
		"large":    {Author: c.ID(1), Seq: 5, At: identitytest.Start(), Vector: pinset.Vector{}, Except: Exceptions{digest: [32]byte{6}, size: 20_000}, base: [32]byte{7}, diff: EncodeEntries([]uint64{8})},
		"standing": {Author: c.ID(1), Seq: 4, At: identitytest.Start(), Vector: pinset.Vector{}, Except: NewExceptions(HeldTemporary.Entry(1<<8), HeldTemporary.Entry(2<<8))},
		"empty":    {Author: c.ID(1), Seq: 1, At: identitytest.Start(), Vector: pinset.Vector{}},
	} {
		raw, err := s.Seal(c.Keys[1], c.Founding.ID())
		if err != nil {
			t.Fatalf("%s: seal: %v", name, err)
		}

		got, err := OpenStatusReport(c.Founding.ID(), raw)
		if err != nil {
			t.Fatalf("%s: open: %v", name, err)
		}
		if diff := cmp.Diff(&s, got, equal); diff != "" {
			t.Errorf("%s: report (-want +got):\n%s", name, diff)
		}

		path := filepath.Join("testdata", name)
		if *update {
			if err := os.WriteFile(path, []byte(hex.EncodeToString(raw)+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		want, err := os.ReadFile(path)
		if err != nil || string(want) != hex.EncodeToString(raw)+"\n" {
			t.Errorf("%s: got %x, want %s (%v)", name, raw, want, err)
		}
	}
}

func TestInvalidStatusReportsAreRefused(t *testing.T) {
	c := identitytest.New(t, 3)
	digest := bytes.Repeat([]byte{1}, 32)
	good := statusReportRecord{StatusReport: StatusReport{Seq: 1}, View: make([]byte, 32)}
	for name, change := range map[string]func(*statusReportRecord){
		"nothing wrong":         func(*statusReportRecord) {},
		"no seq":                func(r *statusReportRecord) { r.Seq = 0 },
		"short view":            func(r *statusReportRecord) { r.View = r.View[1:] },
		"short digest":          func(r *statusReportRecord) { r.Digest = []byte{1} },
		"a time after 9999":     func(r *statusReportRecord) { r.At = maxUnix + 1 },
		"an author twice":       func(r *statusReportRecord) { r.Vector = []vectorEntry{{[]byte("a"), 1, 0}, {[]byte("a"), 2, 0}} },
		"authors unsorted":      func(r *statusReportRecord) { r.Vector = []vectorEntry{{[]byte("b"), 1, 0}, {[]byte("a"), 2, 0}} },
		"a first one after one": func(r *statusReportRecord) { r.PrevHash = make([]byte, 32) },
		"a short hash":          func(r *statusReportRecord) { r.Seq, r.PrevHash = 2, []byte{1} },
		"a size without a set":  func(r *statusReportRecord) { r.Size = 1000 },
		"a set without a size":  func(r *statusReportRecord) { r.Set = digest },
		"a short base":          func(r *statusReportRecord) { r.Set, r.Size, r.Base = digest, 1000, []byte{1} },
		"a small set left out":  func(r *statusReportRecord) { r.Set, r.Size = digest, 1 },
		"another small set":     func(r *statusReportRecord) { r.Set, r.Size, r.Diff = digest, 1, make([]byte, 8) },
		"difference cut":        func(r *statusReportRecord) { r.Set, r.Size, r.Diff = digest, 1000, make([]byte, 9) },
		"difference too long":   func(r *statusReportRecord) { r.Set, r.Size, r.Diff = digest, 1000, waiting(0, maxDifference+1).Bytes() },
		"difference unsorted":   func(r *statusReportRecord) { r.Set, r.Size, r.Diff = digest, 1000, EncodeEntries([]uint64{16, 8}) },
	} {
		r := good
		change(&r)
		payload, err := cbor.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}

		raw, err := identity.Seal(c.Keys[1], statusReportKind, c.Founding.ID(), payload)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := OpenStatusReport(c.Founding.ID(), raw); (err == nil) != (name == "nothing wrong") {
			t.Errorf("%s: error = %v, want one exactly if something is wrong", name, err)
		}
	}

	s := full(c)
	raw, _ := s.Seal(c.Keys[1], c.Founding.ID())
	if _, err := OpenStatusReport("another", raw); !errors.Is(err, identity.ErrForged) {
		t.Errorf("another cluster's: %v", err)
	}
}

func TestStatusReportOfNewerVersion(t *testing.T) {
	c := identitytest.New(t, 3)
	payload, _ := cbor.Marshal(map[string]any{
		"seq": uint64(1), "at": uint64(0), "view": make([]byte, 32), "vector": []any{}, "items": uint64(5), "bytes": uint64(6), "challenge": []byte{1},
	})
	raw, err := identity.Seal(c.Keys[1], statusReportKind, c.Founding.ID(), payload)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := OpenStatusReport(c.Founding.ID(), raw); err != nil || s.Items != 5 {
		t.Errorf("report = %+v, %v; want 5 items", s, err)
	}
}

func store() ds.Datastore { return dssync.MutexWrap(ds.NewMapDatastore()) }

func open(t *testing.T, c *identitytest.Cluster, i int, s ds.Datastore, members ...int) *Store {
	t.Helper()
	b, err := OpenStore(context.Background(), s, c.Keys[i], c.Founding.ID(), func(id peer.ID) bool {
		return slices.ContainsFunc(members, func(j int) bool { return c.ID(j) == id })
	}, func() uint64 { return 0 })
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestStoreKeepsLatestStatusReports(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 4)
	st := store()
	b := open(t, c, 0, st, 0, 1, 2)
	say := func(author int, seq uint64) []byte {
		s := StatusReport{Seq: seq, Vector: pinset.Vector{}}
		raw, err := s.Seal(c.Keys[author], c.Founding.ID())
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}

	for _, tc := range []struct {
		name  string
		raw   []byte
		fresh bool
		want  uint64 // seq of member 1 afterwards
	}{
		{"the first", say(1, 3), true, 3},
		{"the same again", say(1, 3), false, 3},
		{"an older one", say(1, 2), false, 3},
		{"a newer one", say(1, 9), true, 9},
		{"a stranger's is passed over", say(3, 1), false, 9},
		{"another member's", say(2, 1), true, 9},
	} {
		fresh, err := b.Accept(ctx, tc.raw)
		if err != nil || fresh != tc.fresh || b.Seqs()[c.ID(1)] != tc.want {
			t.Errorf("%s: fresh %v, seqs %v, %v", tc.name, fresh, b.Seqs(), err)
		}
	}

	forged := say(1, 99)
	forged[len(forged)-1] ^= 1
	if _, err := b.Accept(ctx, forged); !errors.Is(err, identity.ErrForged) {
		t.Errorf("forged: %v", err)
	}

	again := open(t, c, 0, st, 0, 1, 2)
	if diff := cmp.Diff(b.Seqs(), again.Seqs()); diff != "" {
		t.Errorf("opened again: %s", diff)
	}
	if !bytes.Equal(again.LatestRaw(c.ID(1)), say(1, 9)) || again.Latest(c.ID(2)) == nil {
		t.Error("opened again: other reports")
	}

	removed := open(t, c, 0, st, 0, 1)
	if removed.Latest(c.ID(2)) != nil || len(removed.Seqs()) != 1 {
		t.Error("a removed member's word still counts")
	}
}

func TestStatusReportNumberRisesAfterRestartAndLoss(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 2)
	st := store()
	b := open(t, c, 0, st, 0, 1)
	var last []byte
	for want := uint64(1); want < 4; want++ {
		raw, err := b.Sign(ctx, StatusReport{Vector: pinset.Vector{}})
		if err != nil || b.Seqs()[c.ID(0)] != want {
			t.Fatalf("seq %d, want %d: %v", b.Seqs()[c.ID(0)], want, err)
		}
		last = raw
		b = open(t, c, 0, st, 0, 1) // restart
	}

	lost := open(t, c, 0, store(), 0, 1)
	if fresh, err := lost.Accept(ctx, last); fresh || err != nil {
		t.Errorf("own report from others: fresh %v, %v", fresh, err)
	}
	if !lost.IsBehind() {
		t.Error("it does not know that it is behind")
	}
	if _, err := lost.Sign(ctx, StatusReport{Vector: pinset.Vector{}}); err != nil || lost.Seqs()[c.ID(0)] != 4 || lost.IsBehind() {
		t.Errorf("after the loss: seq %v, %v", lost.Seqs(), err)
	}
}

// If a status report cannot be saved, the next one gets the same sequence number.
func TestSignFailsIfDiskFails(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 1)
	st := &failing{Datastore: store()}
	b := open(t, c, 0, st, 0)
	for _, fail := range []string{"put", "sync"} {
		st.fail = fail
		if raw, err := b.Sign(ctx, StatusReport{Vector: pinset.Vector{}}); err == nil || raw != nil {
			t.Errorf("%s: said %x", fail, raw)
		}
		if b.Latest(c.ID(0)) != nil {
			t.Errorf("%s: it counts", fail)
		}
	}

	st.fail = ""
	if _, err := b.Sign(ctx, StatusReport{Vector: pinset.Vector{}}); err != nil || b.Seqs()[c.ID(0)] != 1 {
		t.Errorf("afterwards: %v %v", b.Seqs(), err)
	}
}

type failing struct {
	ds.Datastore
	fail string
}

func (f *failing) Put(ctx context.Context, k ds.Key, v []byte) error {
	if f.fail == "put" {
		return fmt.Errorf("disk full")
	}
	return f.Datastore.Put(ctx, k, v)
}

func (f *failing) Sync(ctx context.Context, k ds.Key) error {
	if f.fail == "sync" {
		return fmt.Errorf("disk full")
	}
	return f.Datastore.Sync(ctx, k)
}

func FuzzOpenStatusReport(f *testing.F) {
	c := identitytest.New(f, 3)
	s := full(c)
	raw, err := s.Seal(c.Keys[1], c.Founding.ID())
	if err != nil {
		f.Fatal(err)
	}

	_, payload, err := identity.Unseal(statusReportKind, c.Founding.ID(), raw)
	if err != nil {
		f.Fatal(err)
	}

	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		raw, err := identity.Seal(c.Keys[1], statusReportKind, c.Founding.ID(), payload)
		if err != nil {
			t.Skip()
		}

		s, err := OpenStatusReport(c.Founding.ID(), raw)
		if err != nil {
			return
		}

		again, err := s.Seal(c.Keys[1], c.Founding.ID())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := OpenStatusReport(c.Founding.ID(), again); err != nil || !cmp.Equal(s, got, equal) {
			t.Fatalf("report %x does not survive a round trip, error %v", payload, err)
		}
	})
}

// A restored peer can reach the number of a report that it has lost.
func TestReusedReportNumberIsNoticed(t *testing.T) {
	ctx := context.Background()
	c := identitytest.New(t, 1)
	first, restored := open(t, c, 0, store(), 0), open(t, c, 0, store(), 0)
	lost, err := first.Sign(ctx, StatusReport{Items: 5})
	own, err2 := restored.Sign(ctx, StatusReport{})
	if err != nil || err2 != nil {
		t.Fatalf("sign: %v; sign after the restore: %v", err, err2)
	}
	if _, err := restored.Accept(ctx, own); err != nil || restored.IsBehind() {
		t.Errorf("its own report makes it behind: %v", err)
	}
	if _, err := restored.Accept(ctx, lost); err != nil || !restored.IsBehind() {
		t.Errorf("it does not know that others have another report: %v", err)
	}
	if _, err := restored.Sign(ctx, StatusReport{}); err != nil || restored.IsBehind() || restored.Seqs()[c.ID(0)] != 2 {
		t.Errorf("after a new report: %v, %v", restored.Seqs(), err)
	}
}

// A report that names unknown changes cannot be checked, so the one before it counts for a while.
func TestReportWaitsForItsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := identitytest.New(t, 2)
		b := open(t, c, 0, store(), 0, 1)
		step := func(seq uint64, ahead bool, want uint64) {
			t.Helper()
			if _, err := b.Accept(t.Context(), sealed(t, c, 1, StatusReport{Seq: seq})); err != nil {
				t.Fatal(err)
			}
			if got := b.counted(c.ID(1), func(*StatusReport) bool { return ahead }).Seq; got != want {
				t.Errorf("after report %d, report %d counts, want %d", seq, got, want)
			}
		}

		step(1, false, 1)
		step(2, true, 1)
		step(3, true, 1)
		step(3, false, 3)
		step(4, true, 3)
		time.Sleep(maxReportLead)
		step(4, true, 4)
	})
}
