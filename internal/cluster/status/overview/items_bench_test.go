//go:build secondtier

package overview_test

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

var (
	manyPins = flag.Int("items.pins", 1_000_000, "number of pins in the benchmark of the list of items")
	itemsDir = flag.String("items.dir", "", "directory that keeps these pins for the next run")
)

// manyMembers is the number of members in these benchmarks.
const manyMembers = 100

// enterAll adds the members to the state of the first one.
func enterAll(ids *crdtstatetest.Cluster, state *crdtstate.State) {
	ids.Enter(state, 0)
	for i := 1; i < len(ids.Keys); i++ {
		s := ids.Open(i)
		ids.Pull(s, state)
		ids.Enter(s, i)
		ids.Pull(state, s)
	}
}

// fillItems adds the members and the pins to a state.
func fillItems(b *testing.B, ids *crdtstatetest.Cluster, state *crdtstate.State) {
	b.Helper()
	enterAll(ids, state)

	began := time.Now()
	var ops []pinset.Op
	for i := range *manyPins {
		p := pinset.Pin{CID: memberstest.CID(i), Name: fmt.Sprintf("Holiday %d, day %d, all cameras", i%5000, i), Size: uint64(i), Created: began.Add(-time.Duration(i) * time.Minute)}
		p.Normalise()
		value, err := p.Encode()
		if err != nil {
			b.Fatal(err)
		}
		if ops = append(ops, pinset.Op{Key: p.Key(), Value: value}); len(ops) == 500 {
			ids.Commit(state, ops...)
			ops = nil
		}
	}

	if len(ops) > 0 {
		ids.Commit(state, ops...)
	}
}

// manyItems returns a peer of a large cluster, whose members hold all of their pins.
func manyItems(b *testing.B) (*clustertest.Peer, *crdtstatetest.Cluster) {
	b.Helper()
	ids := crdtstatetest.New(b, manyMembers)
	cfg := ids.Config(0)
	if cfg.Store, cfg.Dir = "pebble", *itemsDir; cfg.Dir == "" {
		cfg.Dir = b.TempDir()
	}

	state := ids.OpenWith(cfg)
	if state.Summary().Count == 0 {
		fillItems(b, ids, state)
	}

	c := clustertest.OnState(ids.Cluster, state)
	for i := range manyMembers {
		report(b, c, ids, i, copies.StatusReport{Seq: 1, At: time.Now(), View: c.View().Digest(), Vector: state.Vector(), CompleteSince: time.Now()})
	}
	return c, ids
}

// report gives the first member a status report of member i.
func report(b *testing.B, c *clustertest.Peer, ids *crdtstatetest.Cluster, i int, s copies.StatusReport) {
	b.Helper()
	if i == 0 {
		memberstest.Value(c.Reports.Sign(b.Context(), s))
		return
	}
	raw := memberstest.Value(s.Seal(ids.Keys[i], ids.Founding.ID()))
	memberstest.Value(c.Accept(b.Context(), raw))
}

// BenchmarkManyItems measures the list of items and the overview of a large collection.
func BenchmarkManyItems(b *testing.B) {
	c, _ := manyItems(b)
	items := func(b *testing.B, q overview.ItemQuery) overview.ItemPage {
		q.Limit = 50
		page, err := c.Items(b.Context(), q)
		if err != nil {
			b.Fatal(err)
		}
		return page
	}

	b.Run("count", func(b *testing.B) {
		before := liveBytes()
		for b.Loop() {
			if err := c.ScanCopies(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric((liveBytes()-before)/float64(*manyPins), "B/pin")
		if s := c.Stored(); s.Short() > 0 {
			b.Errorf("%d items are short of copies", s.Short())
		}
	})

	b.Run("first-page", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			c.DropIndex() // after the last page has made it in the background
			b.StartTimer()
			if page := items(b, overview.ItemQuery{}); page.All != *manyPins || page.Counts[pinset.StateSafe] != *manyPins {
				b.Fatalf("%d items with the states %v, want %d, all safe", page.All, page.Counts, *manyPins)
			}
		}
	})

	b.Run("first-search", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			c.DropIndex()
			items(b, overview.ItemQuery{})
			time.Sleep(3 * time.Second) // the user reads the first page and types a word
			b.StartTimer()
			if page := items(b, overview.ItemQuery{Search: "holiday"}); page.All != *manyPins {
				b.Fatalf("All = %d, want %d", page.All, *manyPins)
			}
		}
	})

	for name, q := range map[string]overview.ItemQuery{
		"search-rare": {Search: "DAY 77777,"}, "search-common": {Search: "Cameras"}, "by-name": {Order: overview.ItemsByName},
		"search-cid": {Search: memberstest.CID(7).String()[:20]},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if page := items(b, q); len(page.Items) == 0 {
					b.Fatalf("the page has no items: %+v", page)
				}
			}
		})
	}

	b.Run("overview", func(b *testing.B) {
		for range 2 { // first make a snapshot and read the history of removed pins
			if _, err := c.Await(b.Context()); err != nil {
				b.Fatal(err)
			}
			_, _ = c.Overview(b.Context())
		}
		for b.Loop() {
			if o, err := c.Overview(b.Context()); err != nil || o.Items != *manyPins || o.State != pinset.StateSafe {
				b.Fatalf("%d items, state %s, error %v; want %d, safe", o.Items, o.State, err, *manyPins)
			}
		}
	})

	b.Run("snapshot-without-changes", func(b *testing.B) {
		for b.Loop() {
			if _, err := c.Await(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkHalfMissing measures a snapshot of a large collection, of which nobody can find every second item.
func BenchmarkHalfMissing(b *testing.B) {
	c, ids := manyItems(b)
	entries := map[peer.ID][]uint64{}
	for i := 0; i < *manyPins; i += 2 {
		p := pinset.Pin{CID: memberstest.CID(i)}
		for _, id := range c.View().Allocate(allocation.ItemOf(p, 0)).Holders {
			entries[id] = append(entries[id], copies.NotFound.Entry(copies.ItemHash(p.CID)))
		}
	}

	for i := range manyMembers {
		s := *c.Reports.Latest(ids.ID(i))
		s.Seq++
		s.Except = copies.NewExceptions(entries[ids.ID(i)]...)
		report(b, c, ids, i, s)
	}
	for _, r := range c.Reports.Incomplete() {
		c.Reports.Complete(r.StatusReport, copies.NewExceptions(entries[r.Author]...))
	}

	before := liveBytes()
	b.ReportAllocs()
	for b.Loop() {
		if err := c.ScanCopies(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric((liveBytes()-before)/1e6, "MB-kept")

	counts := c.Stored().Counts()
	if counts[pinset.StateSafe] != *manyPins/2 || counts[pinset.StateLost] != *manyPins/2 {
		b.Errorf("the counts are %v", counts)
	}
}

// BenchmarkManyVersions measures a mirror on 20 members. Each version replaces 240 of its 7,000 parts.
func BenchmarkManyVersions(b *testing.B) {
	const members, versions, changes = 20, 170, 240
	ids := crdtstatetest.New(b, members)
	cfg := ids.Config(0)
	cfg.Store = "pebble"
	cfg.Dir = b.TempDir()
	state := ids.OpenWith(cfg)
	enterAll(ids, state)
	c := clustertest.OnState(ids.Cluster, state)

	listed := make([]parts.Listing, 7000)
	number := 0
	written := 0
	addVersion := func(changed int) {
		number++
		parent := pinset.Pin{CID: memberstest.CID(number), Name: "mirror", PartSet: "mirror", Item: 1, Number: uint64(number)}
		var ops []pinset.Op
		for range changed {
			written++
			i := written * 31 % len(listed)
			listed[i] = parts.Listing{CID: memberstest.CID(1e6 + written), Size: 60e6, PlacementKey: pinset.PlacementKey(i + 1)}
			ops = append(ops, memberstest.PinOpOf(listed[i].Pin(parent)))
		}
		parent, manifest := c.NewVersion(parent, listed)
		for batch := range slices.Chunk(append(ops, memberstest.PinOpOf(manifest), memberstest.PinOpOf(parent)), 500) {
			ids.Commit(state, batch...)
		}
	}
	reportAll := func() {
		for i := range members {
			report(b, c, ids, i, copies.StatusReport{Seq: uint64(number), At: time.Now(), View: c.View().Digest(), Vector: state.Vector()})
		}
	}
	count := func(b *testing.B, short int) {
		if s := memberstest.Value(c.Await(b.Context())); s.Short() != short {
			b.Fatalf("%d versions are short, want %d", s.Short(), short)
		}
	}

	addVersion(len(listed))
	for number < versions {
		addVersion(changes)
	}
	reportAll()

	before := liveBytes()
	began := time.Now()
	count(b, 0)
	first := time.Since(began)
	kept := liveBytes() - before

	b.Run("change", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			addVersion(changes)
			b.StartTimer()
			count(b, 1)
			reportAll()
			count(b, 0)
		}
		b.ReportMetric(first.Seconds(), "s/start")
		b.ReportMetric(kept/float64(written), "B/part")
	})
	b.Run("overview", func(b *testing.B) {
		for b.Loop() {
			if o := memberstest.Value(c.Overview(b.Context())); o.State != pinset.StateSafe || o.Items != 1 {
				b.Fatalf("%d items, state %s; want 1, safe", o.Items, o.State)
			}
		}
	})
	b.Run("status", func(b *testing.B) {
		for b.Loop() {
			for _, err := range c.StatusAll(b.Context(), true) {
				memberstest.Must(b, 0, err)
			}
		}
	})
	b.Run("unneeded-parts", func(b *testing.B) {
		for b.Loop() {
			memberstest.Value(c.UnneededParts(b.Context()))
		}
	})
}

func liveBytes() float64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
