package overview_test

import (
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// The list of items equals a simple search in all pins, while pins and members change.
func TestItemsEqualAllPins(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	p := identity.DefaultPolicy()
	p.Min, p.Max = 2, 2
	r := clustertest.NewWith(t, 3, p, nil)
	c := r.Peers[0]
	for step := range 200 {
		n := rnd.Intn(60)
		k := memberstest.CID(n)
		if rnd.Intn(4) == 0 {
			_, _, _ = c.Unpin(t.Context(), pinset.Removal{CID: k, Force: true})
		} else {
			c.MustPin(pinset.Pin{CID: k, Name: fmt.Sprint("Name ", rnd.Intn(50)), Size: uint64(n % 5), Owner: []string{"", "", "alice"}[rnd.Intn(3)],
				Created: time.Unix(int64(rnd.Intn(20)), 0)})
		}

		r.Peers[rnd.Intn(3)].Says(memberstest.CID(rnd.Intn(60)))
		if step%5 > 0 {
			continue
		}

		memberstest.Must(t, 0, c.ScanCopies(t.Context()))
		q := overview.ItemQuery{
			Search: []string{"", "name 1", "NAME"}[rnd.Intn(3)], Limit: 1 + rnd.Intn(20), Offset: rnd.Intn(10), Owned: rnd.Intn(3) == 0, Owner: "alice",
			Order: []overview.ItemOrder{"", overview.ItemsOldest, overview.ItemsByName, overview.ItemsLargest}[rnd.Intn(4)],
		}
		if rnd.Intn(2) == 0 {
			q.States = []pinset.State{pinset.StateSafe}
		}

		var want []pinset.Pin
		all := 0
		for pins, err := range stream.GroupByCID(c.State.Pins(t.Context(), "")) {
			memberstest.Must(t, 0, err)
			if q.Owned {
				pins = slices.DeleteFunc(pins, func(p pinset.Pin) bool { return p.Owner != "alice" })
			}
			if len(pins) == 0 || !q.Finds(&pins[0]) {
				continue
			}
			all++
			if s := memberstest.Value(c.Reporter.LastKnown().Copies(t.Context(), pins[0].CID)); s.Short == 0 || q.States == nil {
				want = append(want, pins[0])
			}
		}

		slices.SortStableFunc(want, func(a, b pinset.Pin) int {
			switch q.Order {
			case overview.ItemsOldest:
				return a.Created.Compare(b.Created)
			case overview.ItemsByName:
				return strings.Compare(a.Name, b.Name)
			case overview.ItemsLargest:
				return cmp.Compare(b.Size, a.Size)
			}
			return b.Created.Compare(a.Created)
		})

		page, err := c.Items(t.Context(), q)
		if err != nil || page.Total != len(want) || page.All != all {
			t.Fatalf("step %d, %+v: %d of %d items, want %d of %d, %v", step, q, page.Total, page.All, len(want), all, err)
		}

		want = want[min(q.Offset, len(want)):]
		want = want[:min(q.Limit, len(want))]
		if len(page.Items) != len(want) {
			t.Fatalf("step %d, %+v: %d items, want %d", step, q, len(page.Items), len(want))
		}

		for i, it := range page.Items {
			byAge := q.Order == "" || q.Order == overview.ItemsOldest
			switch w := want[i]; {
			case q.Owned && it.Pin.Owner != "alice":
				t.Fatalf("step %d, %+v, item %d: Owner = %q, want alice", step, q, i, it.Pin.Owner)
			case byAge && !it.Pin.Created.Equal(w.Created):
				t.Fatalf("step %d, %+v, item %d: Created = %v, want %v", step, q, i, it.Pin.Created, w.Created)
			case it.Pin.Name != w.Name && q.Order == overview.ItemsByName:
				t.Fatalf("step %d, %+v, item %d: Name = %q, want %q", step, q, i, it.Pin.Name, w.Name)
			case it.Size != w.Size && q.Order == overview.ItemsLargest:
				t.Fatalf("step %d, %+v, item %d: Size = %d, want %d", step, q, i, it.Size, w.Size)
			}
		}
	}
}

// The first page is the same whether the index is ready or not.
func TestFirstPageWithoutIndex(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0
	r := clustertest.New(t, 3)
	c := r.Peers[0]
	for i := range 3 * overview.MaxNewest {
		c.MustPin(pinset.Pin{CID: memberstest.CID(i), Created: time.Unix(int64(i*7919%1000), 0)})
	}

	memberstest.Must(t, 0, c.ScanCopies(t.Context()))
	for i := range 20 { // some of the newest items are removed, and old ones change
		newest, _ := c.Stored().Newest()
		_, _, _ = c.Unpin(t.Context(), pinset.Removal{CID: newest[i], Force: true})
		c.MustPin(pinset.Pin{CID: memberstest.CID(i), Name: "changed"})
	}

	s := memberstest.Value(c.Await(t.Context()))
	q := overview.ItemQuery{Limit: overview.MaxNewest / 2}
	got, gotCIDs, ok := c.FirstPage(q, s)
	want, wantCIDs, err := c.FindItems(t.Context(), q, s)
	switch {
	case !ok:
		t.Error("FirstPage has no answer")
	case err != nil:
		t.Error(err)
	case got.Total != want.Total:
		t.Errorf("Total = %v, want %v", got.Total, want.Total)
	case len(gotCIDs) != q.Limit:
		t.Errorf("len(gotCIDs) = %d, want %d", len(gotCIDs), q.Limit)
	case !slices.EqualFunc(gotCIDs, wantCIDs, cid.Cid.Equals):
		t.Errorf("CIDs = %v, want %v", gotCIDs, wantCIDs)
	}
}

// A size is published only after a few seconds. Owned must count it before that, or the
// owner could exceed the quota.
func TestOwnedCountsNewSizesAtOnce(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0 // also in a large cluster
	p := clustertest.New(t, 1).Peers[0]
	if _, _, err := p.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1), Owner: "alice"}); err != nil {
		t.Fatal(err)
	}

	for _, size := range []uint64{0, 1000} {
		p.PublishSize(memberstest.CID(1), size, 1)
		p.Tracker.Set(pinset.Local{CID: memberstest.CID(1)}) // the tracker tells its subscribers after it has measured a size
		if own, _, err := p.Owned(t.Context(), "alice"); err != nil || own.Bytes != size {
			t.Errorf("%+v, %v, want %d bytes", own, err, size)
		}
	}
}
