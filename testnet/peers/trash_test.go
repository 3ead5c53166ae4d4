package peers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// A writer removes everything. All members notice, and the admin gets all data back.
func TestMassRemovalCanBeUndone(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const pins = 12
		r := daemontest.New(t, 3, nil)
		admin, writer := r.Peers[0], r.Peers[1]
		for i := range pins {
			if _, err := clienttest.Pin(t.Context(), admin, pinset.Pin{CID: daemontest.SimulatedCID(i)}, "pinned:3"); err != nil {
				t.Fatal(err)
			}
		}

		remove := func(by *daemontest.Peer) {
			for i := range pins {
				if _, err := by.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(i), Force: true}); err != nil {
					t.Fatal(err)
				}
			}
			r.AwaitPins(0)
			time.Sleep(2 * time.Minute)
		}

		remove(writer)
		r.End(admin)
		r.Run(admin)
		time.Sleep(time.Minute)
		for i, p := range r.Peers {
			if f := daemontest.Finding(t, p, history.MassRemovalCode); f == nil || !strings.Contains(f.Title, "removed 12 of 12 items") {
				t.Errorf("peer %d warns: %+v", i, f)
			}
		}

		notified := false
		for e, err := range r.Peers[2].Stream(t.Context(), events.List, events.Query{Severity: health.Warning}) {
			daemontest.NoError(t, err)
			notified = notified || e.Problem == history.MassRemovalCode
		}

		if n := r.NodePins(); n != 3*pins || !notified {
			t.Fatalf("%d copies are left, want %d; notified: %v", n, 3*pins, notified)
		}
		for g, err := range admin.Stream(t.Context(), history.ListRemoved, history.Query{}) {
			if err != nil || len(g.Holders) != 3 || time.Until(g.DataUntil) < 6*24*time.Hour {
				t.Fatalf("removal = %+v, %v; want 3 holders that keep the data for at least 6 days", g, err)
			}
		}

		alarm := healthtest.Await(t, "mass-removal", healthOf(t, admin.Client))
		mass, err := admin.Get(t.Context(), history.ListMassRemovals)
		if err != nil || len(mass) != 1 {
			t.Fatalf("mass removals = %+v, %v; want one", mass, err)
		}

		for _, err := range admin.Stream(t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{By: mass[0].By, Since: mass[0].Since}}) {
			daemontest.NoError(t, err)
		}
		r.AwaitPins(pins)
		alarm.AwaitEnd(healthOf(t, admin.Client))
		time.Sleep(time.Minute)
		if f := daemontest.Finding(t, writer, history.MassRemovalCode); f != nil {
			t.Errorf("after the undo: %+v", f)
		}

		remove(writer)
		if _, err := writer.Call(t.Context(), history.EmptyTrash, history.EmptyQuery{All: true}); pinset.KindOf(err) != pinset.KindForbidden {
			t.Errorf("a writer empties the trash: %v", err)
		}

		for _, step := range []struct {
			q    history.EmptyQuery
			left int
		}{{history.EmptyQuery{Query: history.Query{CIDs: []cid.Cid{daemontest.SimulatedCID(0)}}}, pins - 1}, {history.EmptyQuery{All: true}, 0}} {
			others := r.NodePins() * 2 / 3
			if _, err := admin.Call(t.Context(), history.EmptyTrash, step.q); err != nil || r.NodePins() != others+step.left {
				t.Errorf("%+v: %v, and %d copies are left, want %d", step.q, err, r.NodePins(), others+step.left)
			}

			for _, p := range r.Peers[1:] {
				if daemontest.Finding(t, p, pinset.TrashRequestCode) == nil || daemontest.Finding(t, p, history.MassRemovalCode) == nil {
					t.Error("a member does not see the request, or no longer sees the removal")
				}
				request := healthtest.Await(t, "trash-request", healthOf(t, p.Client))
				if _, err := p.Get(t.Context(), history.AcceptEmptying); err != nil {
					t.Fatal(err)
				}
				request.AwaitEnd(healthOf(t, p.Client))
			}

			if n := r.NodePins(); n != 3*step.left {
				t.Errorf("%+v: %d copies are left after all have accepted, want %d", step.q, n, 3*step.left)
			}
		}

		if f := daemontest.Finding(t, writer, history.MassRemovalCode); f != nil {
			t.Errorf("after the trash was emptied: %+v", f)
		}
	})
}

// The old versions of a family's items go unnoticed. The items themselves do not, however slowly they go.
func TestRemovedItemsAddUpButReplacedVersionsDoNot(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const items = 4
		r := daemontest.New(t, 2, nil)
		alice, bob := r.Peers[0], r.Peers[1]
		var versions [2][]cid.Cid
		for i := range items {
			for n := range versions {
				versions[n] = append(versions[n], alice.AddNamed(t, fmt.Sprint("letter ", i), fmt.Sprint("letter ", i, ", draft ", n)))
			}
		}
		r.AwaitPins(2 * items)

		for n, all := range versions {
			for i, k := range all {
				daemontest.Must(bob.Unpin(t.Context(), pinset.Removal{CID: k, Force: true}))
				if i == items/2-1 {
					time.Sleep(11 * time.Minute)
				}
			}
			time.Sleep(time.Minute)
			f := daemontest.Finding(t, alice, history.MassRemovalCode)
			if n == 0 && f != nil {
				t.Errorf("after the old versions were removed: %+v", f)
			}
			if n == 1 && (f == nil || !strings.Contains(f.Title, "removed 4 of 4 items")) {
				t.Errorf("after all items were removed: %+v", f)
			}
		}
	})
}

// Somebody who tries pinfold out can undo a removal, and alarms nobody.
func TestOwnNewPinsAreFreshTrash(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		for i := range 6 {
			if _, err := clienttest.Pin(t.Context(), r.Peers[1], pinset.Pin{CID: daemontest.SimulatedCID(i)}, "pinned:2"); err != nil {
				t.Fatal(err)
			}
		}

		for i := range 6 {
			if _, err := r.Peers[1].Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(i)}); err != nil {
				t.Fatal(err)
			}
		}

		r.AwaitPins(0)
		if n, f := r.NodePins(), daemontest.Finding(t, r.Peers[0], history.MassRemovalCode); n != 12 || f != nil {
			t.Errorf("%d copies are left; %+v", n, f)
		}

		for g, err := range r.Peers[1].Stream(t.Context(), history.ListRemoved, history.Query{}) {
			if err != nil || !g.Fresh || len(g.Holders) != 2 {
				t.Errorf("the list does not say that both have it as fresh trash: %+v, %v", g, err)
			}
		}
	})
}

// restoreBy undoes what a member has done, and returns the pins that are back.
func restoreBy(t *testing.T, at *daemontest.Peer, by peer.ID) (back []history.Restored) {
	t.Helper()
	for r, err := range at.Stream(t.Context(), history.Restore, history.RestoreQuery{Query: history.Query{By: by}}) {
		if err != nil {
			t.Fatal(err)
		}
		back = append(back, r)
	}
	return back
}

// A writer who may not remove data for good tries other changes with the same effect.
// One is to bring the expiry forward.
func TestWeakeningPinsCanBeUndone(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	const pins = 6
	for name, tc := range map[string]struct {
		change func(p *pinset.Pin)
		title  string
	}{
		"one copy":         {func(p *pinset.Pin) { p.Replication = pinset.Replication{Min: 1, Max: 1} }, "has left only one copy of 6 of 6 items"},
		"expiry next week": {func(p *pinset.Pin) { p.ExpireAt = time.Now().Add(200 * time.Hour) }, "has brought forward the expiry of 6 of 6 items"},
		"expiry at once":   {func(p *pinset.Pin) { p.ExpireAt = time.Now().Add(30 * time.Second) }, "has removed 6 of 6 items"},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 3, map[string]string{"tracker.grace": "1s"})
				admin, writer := r.Peers[0], r.Peers[1]
				pinAll := func(by *daemontest.Peer, change func(*pinset.Pin), wait string) {
					for i := range pins {
						p := pinset.Pin{CID: daemontest.SimulatedCID(i)}
						change(&p)
						if _, err := clienttest.Pin(t.Context(), by, p, wait); err != nil {
							t.Fatal(err)
						}
					}
				}

				pinAll(admin, func(*pinset.Pin) {}, "pinned:3")
				pinAll(writer, tc.change, "seen:3")
				r.End(writer) // so another member removes the expired pins
				time.Sleep(8 * time.Minute)
				r.Run(writer)
				time.Sleep(2 * time.Minute)
				self, err := writer.Self(t.Context())
				if err != nil {
					t.Fatal(err)
				}

				f := daemontest.Finding(t, admin, history.MassRemovalCode)
				switch n := r.NodePins(); {
				case n != 3*pins:
					t.Fatalf("%d copies are left, want %d", n, 3*pins)
				case f == nil:
					t.Fatal("the admin has no finding about the mass removal")
				case !strings.Contains(f.Title, tc.title):
					t.Fatalf("Title = %q, want %q in it", f.Title, tc.title)
				case !strings.Contains(f.Advice, self.ID.String()):
					t.Fatalf("Advice = %q, want %s in it", f.Advice, self.ID)
				}

				back := restoreBy(t, admin, self.ID)
				for _, b := range back {
					if p := b.Pin.Pin; !p.Replication.IsDefault() || !p.ExpireAt.IsZero() || b.Warning != "" {
						t.Errorf("restored %+v", b)
					}
				}

				time.Sleep(time.Minute)
				if f := daemontest.Finding(t, admin, history.MassRemovalCode); len(back) != pins || f != nil || len(restoreBy(t, admin, self.ID)) > 0 {
					t.Errorf("%d pins are back; %+v", len(back), f)
				}
			})
		})
	}
}

func TestPolicyOfOneCopyCanBeUndone(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, map[string]string{"tracker.grace": "1s"})
		if _, err := clienttest.Pin(t.Context(), r.Peers[0], pinset.Pin{CID: daemontest.SimulatedCID(0)}, "pinned:2"); err != nil {
			t.Fatal(err)
		}

		r.SetPolicy("replication", "1")
		time.Sleep(3 * time.Minute)
		f := daemontest.Finding(t, r.Peers[1], history.MassRemovalCode)
		if n := r.NodePins(); n != 2 || f == nil || !strings.Contains(f.Advice, "policy set replication=2..3") {
			t.Fatalf("%d copies are left; %+v", n, f)
		}

		alarm := healthtest.Await(t, "mass-removal", healthOf(t, r.Peers[1].Client))
		r.SetPolicy("replication", "2..3")
		alarm.AwaitEnd(healthOf(t, r.Peers[1].Client))
		time.Sleep(time.Minute)
		if f := daemontest.Finding(t, r.Peers[1], history.MassRemovalCode); f != nil {
			t.Errorf("after the undo: %+v", f)
		}
	})
}
