package overview_test

import (
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestCatalogEqualsFullCount(t *testing.T) {
	for seed := range int64(tiertest.Pick(t, 2, 12)) {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 5)
			me := r.Peers[0]
			events := clustertest.RandomEvents{Rig: r, Rand: rand.New(rand.NewSource(seed))}
			for step := range 120 {
				event := events.Next()
				got := memberstest.Value(me.CatalogCount(t.Context()))
				want := memberstest.Value(me.FullCount(t.Context()))
				if diff := cmp.Diff(want, got); diff != "" {
					t.Fatalf("seed %d, step %d, %s:\n%s", seed, step, event, diff)
				}
			}
		})
	}
}

// safePins returns a cluster of two members who have reported n pins.
func safePins(t *testing.T, n int) (me, other *clustertest.Peer) {
	r := clustertest.New(t, 2)
	for i := range n {
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(i)})
	}
	for _, p := range r.Peers {
		p.Says()
	}
	memberstest.Value(r.Peers[0].Await(t.Context()))
	return r.Peers[0], r.Peers[1]
}

func TestEventsReadOnlyTheirPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		me, other := safePins(t, 50)
		me.SlowDown(time.Minute)
		check := func(want pinset.State) {
			t.Helper()
			if o := memberstest.Value(me.Overview(t.Context())); o.Counting || o.State != want {
				t.Errorf("got %+v, want %s", o, want)
			}
		}

		me.MustPin(pinset.Pin{CID: memberstest.CID(50)})
		check(pinset.StateWaiting)
		me.Says()
		other.Says()
		check(pinset.StateSafe)
		other.Says(memberstest.CID(1))
		check(pinset.StateWaiting)
	})
}

func TestNothingIsSafeWhileUnknownChangesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		me, _ := safePins(t, 10)
		me.SlowDown(time.Second)
		time.Sleep(time.Minute)
		me.Rescan()

		began := time.Now()
		o := memberstest.Value(me.Overview(t.Context()))
		switch took := time.Since(began); {
		case took != 2*time.Second:
			t.Errorf("duration = %v, want %v", took, 2*time.Second)
		case !o.Counting:
			t.Error("Counting = false, want true")
		case o.State != pinset.StateUnknown:
			t.Errorf("State = %v, want %v", o.State, pinset.StateUnknown)
		case o.Items != 10:
			t.Errorf("Items = %v, want 10", o.Items)
		case o.Age != 62*time.Second:
			t.Errorf("Age = %v, want %v", o.Age, 62*time.Second)
		}

		if states := itemsInMetrics(me); states["safe"] != 0 || states["unknown"] != 10 {
			t.Errorf("the metrics are %v", states)
		}

		time.Sleep(10 * time.Second)
		if o := memberstest.Value(me.Overview(t.Context())); o.Counting || o.State != pinset.StateSafe || o.Age != 0 {
			t.Errorf("after the count: %+v", o)
		}
	})
}

// The count sees a report that the next one takes back.
func TestReportDuringACountIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		me, other := safePins(t, 0)
		pin := me.MustPin(pinset.Pin{CID: memberstest.CID(1)})
		me.Says()
		other.Says(pin.CID)
		me.SlowDown(time.Second)

		time.AfterFunc(time.Second/2, func() { other.Says() })
		time.AfterFunc(3*time.Second/2, func() { other.Says(pin.CID) })
		memberstest.Value(me.Await(t.Context()))
		time.Sleep(time.Second)
		if short := memberstest.Value(me.ShortItems(t.Context())); short != 1 {
			t.Errorf("%d items are short", short)
		}
	})
}

func TestSizeOfAllItemsLeavesOutOlderVersions(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	first := p.MustPin(pinset.Pin{CID: memberstest.CID(1), Size: 1000})
	p.MustPin(pinset.Pin{CID: memberstest.CID(2), Size: 1100}.After([]pinset.Pin{first}, "", time.Now()))
	memberstest.Must(t, 0, p.ScanCopies(t.Context()))
	if all, _ := p.Totals(); all.Bytes != 1100 {
		t.Errorf("the item has %d bytes", all.Bytes)
	}
}

// A pin that arrives during a scan is newer than the reports with which the scan began.
func TestScanDoesNotCountNewerPin(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	for _, o := range r.Peers {
		o.Says()
	}
	reports := p.Reports.LastKnown(t.Context())
	pin := p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
	if proofs := reports.Proofs(t.Context(), copies.Assign(p.View(), []pinset.Pin{pin}, 0)); len(proofs.Copies) > 0 {
		t.Error("a report covers a pin that was added after it")
	}
}
