package overview_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// The overview, the list of items, the health findings and the status agree.
func TestOverviewAgreesWithStatusAndHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := identity.DefaultPolicy()
		p.Min, p.Max = 2, 2
		r := clustertest.NewWith(t, 3, p, nil)
		pins := []pinset.Pin{
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "Lake house"}),
			r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Name: "Kyoto", Owner: "alice"}),
		}
		defer r.Run(t, 0)()

		check := func(when string, want pinset.State, states ...pinset.State) {
			t.Helper()
			time.Sleep(time.Minute)
			o, err := r.Peers[0].Overview(t.Context())
			if err != nil || o.State != want || o.Items != 2 {
				t.Errorf("%s: %d items, state %s, error %v; want 2, %s", when, o.Items, o.State, err, want)
			}

			page, err := r.Peers[0].Items(t.Context(), overview.ItemQuery{Order: overview.ItemsByName, Limit: 10})
			if err != nil || len(page.Items) != 2 || !cmp.Equal(page.Counts, o.Counts) {
				t.Fatalf("%s: %d items, counts %v, error %v; want 2, %v", when, len(page.Items), page.Counts, err, o.Counts)
			}

			for i, it := range page.Items {
				one, err := r.Peers[0].Item(t.Context(), it.Pin.CID)
				if it.State != states[i] || one.State != states[i] || err != nil {
					t.Errorf("%s: %s is %+v in the list, and %+v, %v", when, it.Pin.Name, it, one, err)
				}
			}

			if short := len(clustertest.DeficitOf(t, r.Peers[0])); (short > 0) != (want != pinset.StateSafe) {
				t.Errorf("%s: %d pins lack copies", when, short)
			}
		}

		for _, peer := range r.Peers {
			peer.Says(memberstest.CID(1), memberstest.CID(2))
		}
		check("nobody has the data yet", pinset.StateWaiting, pinset.StateWaiting, pinset.StateWaiting)
		for _, peer := range r.Peers {
			peer.Says()
			for _, pin := range pins {
				if peer.Allocate(pin)[0] == peer.ID() || peer.Allocate(pin)[1] == peer.ID() {
					peer.Tracker.Set(pinset.Local{CID: pin.CID, Status: pinset.StatusPinned})
				}
			}
		}

		check("all have the data", pinset.StateSafe, pinset.StateSafe, pinset.StateSafe)
		if o, err := r.Peers[0].OverviewOf(t.Context(), "alice"); err != nil || o.Items != 1 || o.State != pinset.StateSafe {
			t.Errorf("one owner's items: %+v, %v", o, err)
		}
	})
}

// The overview shows what other members are fetching.
func TestOverviewShowsProgressOfOthers(t *testing.T) {
	r := clustertest.New(t, 3)
	pin := r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "Lake house", Size: 100})
	for _, p := range r.Peers {
		p.Says(pin.CID)
	}

	r.Peers[2].Tracker.Set(pinset.Local{CID: pin.CID, Status: pinset.StatusPinning, Size: 100, Progress: pinset.Progress{Bytes: 40}, Rate: 20})
	o, err := r.Peers[0].Overview(t.Context())
	if err != nil || o.State != pinset.StateFetching || len(o.Fetching) != 1 {
		t.Fatalf("state %s, fetching %+v, error %v; want one item being fetched", o.State, o.Fetching, err)
	}

	m := o.Fetching[0].Missing[0]
	switch {
	case m.Cause != judge.CauseFetching:
		t.Errorf("Cause = %v, want %v", m.Cause, judge.CauseFetching)
	case m.Peer != r.IDs.ID(2):
		t.Errorf("Peer = %v, want %v", m.Peer, r.IDs.ID(2))
	case m.Progress.Bytes != 40:
		t.Errorf("Progress.Bytes = %v, want 40", m.Progress.Bytes)
	case m.Left != 3*time.Second:
		t.Errorf("Left = %v, want %v", m.Left, 3*time.Second)
	case o.Left != m.Left:
		t.Errorf("the overview's Left = %v, want %v", o.Left, m.Left)
	case o.Missing != 260:
		t.Errorf("the overview's Missing = %v, want 260", o.Missing)
	}
}

// A new item counts as waiting at once, although the last snapshot does not contain it. A
// removed item vanishes at once.
func TestNewItemIsNotSafe(t *testing.T) {
	r := clustertest.New(t, 3)
	c := r.Peers[0]
	c.MustPin(pinset.Pin{CID: memberstest.CID(1)})
	for _, p := range r.Peers {
		p.Says()
	}

	memberstest.Must(t, 0, c.ScanCopies(t.Context()))
	check := func(when string, want pinset.State, counts map[pinset.State]int) {
		t.Helper()
		o := memberstest.Value(c.Overview(t.Context()))
		page := memberstest.Value(c.Items(t.Context(), overview.ItemQuery{}))
		if o.State != want || !cmp.Equal(o.Counts, counts) || !cmp.Equal(page.Counts, counts) {
			t.Errorf("%s: %s with %v, and the list has %v", when, o.State, o.Counts, page.Counts)
		}
	}

	one := map[pinset.State]int{pinset.StateSafe: 1}
	two := map[pinset.State]int{pinset.StateSafe: 1, pinset.StateWaiting: 1}
	check("before", pinset.StateSafe, one)
	c.MustPin(pinset.Pin{CID: memberstest.CID(2)})
	check("added", pinset.StateWaiting, two)
	_, _, err := c.Unpin(t.Context(), pinset.Removal{CID: memberstest.CID(2)})
	memberstest.Must(t, 0, err)
	check("removed", pinset.StateSafe, one)
	c.MustPin(pinset.Pin{CID: memberstest.CID(2)})
	check("restored", pinset.StateWaiting, two)
	c.Rescan() // too many changes to look at each item
	if o := memberstest.Value(c.Overview(t.Context())); o.State != pinset.StateWaiting || !cmp.Equal(o.Counts, two) {
		t.Errorf("after many changes: %s with %v", o.State, o.Counts)
	}
}
