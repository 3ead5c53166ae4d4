package crdtstate_test

import (
	"flag"
	"fmt"
	"math/rand"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/pinset"
)

// checkIndex compares queries for the names, owners and kinds of some pins with a scan.
func checkIndex(t testing.TB, s *crdtstate.State) {
	t.Helper()
	queries := []pinset.PinQuery{{Kind: pinset.ExpiringPins}, {Kind: pinset.SplitPins}}
	for p, err := range s.Pins(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if len(queries) > 8 {
			break
		}
		queries = append(queries, pinset.PinQuery{Name: p.Name}, pinset.PinQuery{Owner: p.Owner, Owned: true})
	}

	for _, q := range queries {
		if diff := cmp.Diff(plain(t, s, q), listed(t, s, q)); diff != "" {
			t.Fatalf("%+v (-scan +list)\n%s", q, diff)
		}
	}
}

// The index is filled page by page, so pins change before and after the place that it has reached.
func TestIndexIsFilledDuringChanges(t *testing.T) {
	const pins = 5000
	c, s := source(t, pins, 500)
	var writer sync.WaitGroup
	writer.Go(func() {
		rng := rand.New(rand.NewSource(1))
		for range 40 {
			var ops []pinset.Op
			for range 20 {
				p := crdtstatetest.Pin(rng.Intn(pins))
				p.Name = fmt.Sprint(rng.Intn(3))
				ops = append(ops, crdtstatetest.PinOp(p), crdtstatetest.UnpinOp(crdtstatetest.Pin(rng.Intn(pins))))
			}
			c.Commit(s, ops...)
		}
	})

	listed(t, s, pinset.PinQuery{Name: "0"})
	writer.Wait()
	for name := range 3 {
		q := pinset.PinQuery{Name: fmt.Sprint(name)}
		if diff := cmp.Diff(plain(t, s, q), listed(t, s, q)); diff != "" {
			t.Errorf("name %d (-scan +list)\n%s", name, diff)
		}
	}
}

func TestQueriesDoNotReadAllPins(t *testing.T) {
	c, s := source(t, 3000, 500)
	part, expiring := crdtstatetest.Pin(1), crdtstatetest.Pin(2)
	part.Owner = pinset.PartOwner + "1"
	part.Name = "part"
	expiring.Name = "report"
	expiring.ExpireAt = time.Unix(1<<32, 0)
	c.Commit(s, crdtstatetest.PinOp(part), crdtstatetest.PinOp(expiring), crdtstate.SizeOp(part.CID, 1<<20))
	for _, q := range []pinset.PinQuery{
		{Name: "report"}, {Name: "report", Order: pinset.ByDate}, {Owner: part.Owner, Owned: true}, {Kind: pinset.ExpiringPins}, {Kind: pinset.SplitPins},
	} {
		if got := listed(t, s, q); len(got) != 1 {
			t.Errorf("%+v: %q, want one pin", q, got)
		}
		if n := testing.AllocsPerRun(3, func() { listed(t, s, q) }); n > 1000 { // reading a pin allocates
			t.Errorf("%+v: %.0f allocations", q, n)
		}
	}

	for p, err := range s.QueryPins(t.Context(), pinset.PinQuery{Kind: pinset.SplitPins, Sized: true}) {
		if err != nil || p.Size != 1<<20 {
			t.Errorf("size %d, error %v; want the published size", p.Size, err)
		}
	}
}

func TestQueryForAKindDoesNotIndexTheNames(t *testing.T) {
	_, s := source(t, 10, 10)
	listed(t, s, pinset.PinQuery{Kind: pinset.SplitPins})
	if n := s.IndexEntries(); n != 0 {
		t.Errorf("the index has %d entries, want none", n)
	}
}

// The index is not used for a name that most pins have.
func TestCommonNameIsListed(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	var ops []pinset.Op
	for i := range 1500 {
		p := crdtstatetest.Pin(i)
		p.Name = "same"
		ops = append(ops, crdtstatetest.PinOp(p))
	}
	for group := range slices.Chunk(ops, crdtstate.MaxOps) {
		c.Commit(s, group...)
	}
	checkIndex(t, s)
}

var indexPins = flag.Int("index.pins", 1_000_000, "number of pins in BenchmarkIndex")

// BenchmarkIndex measures a query for a name, and the index of pins that all have different names.
func BenchmarkIndex(b *testing.B) {
	c := crdtstatetest.New(b, 2)
	s := openOnDisk(b, onDisk(b, c, 0, "badger"))
	c.Enter(s, 0)
	for i := 0; i < *indexPins; i += crdtstate.MaxOps {
		var ops []pinset.Op
		for j := range crdtstate.MaxOps {
			ops = append(ops, sixty(i+j))
		}
		c.Commit(s, ops...)
	}

	q := pinset.PinQuery{Name: "an item of the collection 00000007"}
	began := time.Now()
	listed(b, s, q)
	filling := time.Since(began)
	for b.Loop() {
		if got := listed(b, s, q); len(got) != 1 {
			b.Fatalf("listed %v, want one pin", got)
		}
	}

	with := heapInUse()
	s.ResetIndex()
	b.ReportMetric(float64(with-heapInUse())/1e6, "index-MB")
	b.ReportMetric(filling.Seconds(), "fill-s")
}

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first collection keeps the content of pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
