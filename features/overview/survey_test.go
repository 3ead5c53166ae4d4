package overview_test

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/cluster/members/memberstest"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/pinset"
)

// While pins change, an update of the survey has the same result as a scan of all pins.
func TestUpdatedSurveyEqualsScan(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0
	rnd := rand.New(rand.NewSource(1))
	r := clustertest.New(t, 5)
	p := r.Peers[0]
	memberstest.Must(t, 0, p.ScanCopies(t.Context()))
	for step := range 200 {
		k := memberstest.CID(rnd.Intn(40))
		if rnd.Intn(4) > 0 {
			p.MustPin(pinset.Pin{CID: k, Name: fmt.Sprint(step)})
		} else {
			_, _, _ = p.Unpin(t.Context(), pinset.Removal{CID: k, Force: true})
		}
		if rnd.Intn(10) == 0 {
			for _, o := range r.Peers {
				o.Says()
			}
		}

		p.ReadFeed()
		updated := memberstest.Value(p.LatestSurvey(t.Context()))
		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		scanned := p.StoredSurvey().Load()
		got, want := p.Tally(t.Context(), updated), p.Tally(t.Context(), scanned)
		if diff := cmp.Diff(want.Counts, got.Counts); diff != "" || updated.Short() != scanned.Short() || got.Items != want.Items {
			t.Fatalf("step %d: %d of %d items are short, want %d of %d\n%s", step, updated.Short(), got.Items, scanned.Short(), want.Items, diff)
		}
		if diff := cmp.Diff(fmt.Sprint(scanned.Newest()), fmt.Sprint(updated.Newest())); diff != "" {
			t.Fatalf("step %d: the newest items differ\n%s", step, diff)
		}
		p.StoredSurvey().Store(updated)
	}
}

func TestSizeOfAllItemsLeavesOutOlderVersions(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	first := p.MustPin(pinset.Pin{CID: memberstest.CID(1), Size: 1000})
	p.MustPin(pinset.Pin{CID: memberstest.CID(2), Size: 1100}.After([]pinset.Pin{first}, "", time.Now()))
	memberstest.Must(t, 0, p.ScanCopies(t.Context()))
	if all, _ := p.Collection(); all.Bytes != 1100 {
		t.Errorf("the item has %d bytes", all.Bytes)
	}
}

// While nobody looks at a large collection, its copies are counted rarely. When somebody
// looks, they are counted again soon.
func TestLookingUpdatesTheSurvey(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 3)
		defer r.Run(t, 0)()
		p := r.Peers[0]
		p.MustPin(pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 3, Max: 3}})
		for _, o := range r.Peers {
			o.Says()
		}

		time.Sleep(67 * time.Second)
		r.Peers[1].Says(memberstest.CID(1))
		if s := memberstest.Value(p.LatestSurvey(t.Context())); s.Short() != 0 {
			t.Fatalf("%d items lack copies at the first look, so this test shows nothing", s.Short())
		}

		time.Sleep(3 * time.Second)
		if s := memberstest.Value(p.LatestSurvey(t.Context())); s.Short() != 1 {
			t.Errorf("%d items lack copies, want 1", s.Short())
		}
	})
}

// A scan of a large pinset is slow, and is repeated early only for somebody who looks at an outdated answer.
func TestPauseBetweenSlowScans(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0
	const took = 3 * time.Second
	for _, tc := range []struct {
		name       string
		looks, cut bool
		want       time.Duration
	}{
		{"nobody looks", false, true, time.Minute},
		{"nothing has happened", true, false, 30 * time.Second},
		{"a member has gone", true, true, 2 * took},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := clustertest.New(t, 3)
			p := r.Peers[0]
			time.Sleep(time.Minute)
			memberstest.Must(t, 0, p.ScanCopies(t.Context()))
			if tc.cut {
				r.Split(2)
			}
			if tc.looks {
				memberstest.Value(p.LatestSurvey(t.Context()))
			}

			began := time.Now()
			memberstest.Must(t, 0, p.Pause(t.Context(), took))
			if got := time.Since(began); got != tc.want {
				t.Errorf("%s: the next scan begins after %s, want %s", tc.name, got, tc.want)
			}
		})
	}
}

// A long list is added to a small archive, and the peer is too busy to count it at once.
func TestNobodyWaitsForASlowScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const added = 600
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		for i := range added {
			p.MustPin(pinset.Pin{CID: memberstest.CID(i), Owner: pinset.ListOwner + "art"})
		}
		p.ReadFeed()
		p.SlowDown(time.Second)

		began := time.Now()
		for range 3 {
			if o := memberstest.Value(p.Overview(t.Context())); o.Counts[overview.ItemWaiting] != added {
				t.Errorf("the counts are %v", o.Counts)
			}
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("three looks have taken %s", took)
		}

		if listed := slices.Collect(memberstest.Value(p.LatestStandings(t.Context())).InLists()); len(listed) != added {
			t.Errorf("the list has %d pins", len(listed))
		}
	})
}

// A pin that arrives during a scan is newer than the reports with which the scan began.
func TestScanDoesNotCountNewerPin(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	for _, o := range r.Peers {
		o.Says()
	}
	reports := p.Reports.Snapshot(t.Context(), nil)
	pin := p.MustPin(pinset.Pin{CID: memberstest.CID(1)})
	if reports.AllHold(t.Context(), &pin, []peer.ID{r.Peers[1].ID()}) {
		t.Error("a report covers a pin that was added after it")
	}
}

func TestOldCountsShowTheirAge(t *testing.T) {
	defer func(old int) { *overview.FewPins = old }(*overview.FewPins)
	*overview.FewPins = 0
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		age := func() time.Duration { return memberstest.Value(p.Overview(t.Context())).Age }
		memberstest.Must(t, 0, p.ScanCopies(t.Context()))
		r.Peers[1].Says()

		time.Sleep(time.Minute)
		if got := age(); got != 0 {
			t.Errorf("after a minute, the age is %s", got)
		}
		time.Sleep(time.Minute)
		if got := age(); got != 2*time.Minute {
			t.Errorf("after two minutes, the age is %s", got)
		}

		p.ReadFeed()
		memberstest.Value(p.UpdateSurvey(t.Context()))
		time.Sleep(2 * time.Minute)
		if got := age(); got != 0 {
			t.Errorf("nothing has changed, but the age is %s", got)
		}
	})
}
