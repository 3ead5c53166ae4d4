//go:build secondtier

package peers

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestReplacedComputerIsEvictedAfterItsDrain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, old := r.Peers[0], r.Peers[1]
		oldID := old.ID(t)
		r.PinAt(old, 1, oldID)
		time.Sleep(time.Minute)

		next := r.Join(map[string]string{"name": "p2"})
		daemontest.Must(admin.Call(t.Context(), rights.Replace, rights.Replacement{ID: oldID, By: next.ID(t), Step: rights.StepDrain}))
		time.Sleep(900 * time.Millisecond) // the admin asks again after a second
		r.End(old)
		time.Sleep(time.Minute)

		r.End(admin)
		r.Run(admin)
		time.Sleep(time.Hour)
		if f := daemontest.Finding(t, admin, "old-computer"); f == nil || !f.IsAlarm() || !strings.Contains(f.Advice, "peers evict") {
			t.Fatalf("while the old computer is offline, the problem is %+v, want an alarm that names `peers evict`", f)
		}

		alarm := healthtest.Raised(t, "old-computer", admin.Warnings(t))

		// A random audit may have come within that hour. A simulated copy has no blocks, so the admin then
		// disputes it, and it is no witness. A restart forgets that, and no audit comes for half an hour.
		r.End(admin)
		r.Run(admin)
		r.Run(old)
		time.Sleep(10 * time.Minute)
		alarm.Ended(admin.Warnings(t))
		if out := daemontest.Must(admin.Get(t.Context(), rights.ListInvites)).Excluded; len(out) != 1 || out[0].ID != oldID {
			t.Errorf("the evicted members are %v, want the old computer, which says %+v", out, daemontest.Must(old.PreviewLeave(t.Context())))
		}

		theft := rights.Change{Action: rights.Evict, Member: next.ID(t), Since: time.Hour, DryRun: true}
		if got := daemontest.Must(admin.Call(t.Context(), rights.ChangeRights, api.BodyOf(theft))); !strings.Contains(got.NewComputer, oldID.String()) {
			t.Errorf("the question before --since is %q, want the old computer's ID in it", got.NewComputer)
		}
	})
}

// replaceAndDie replaces the second of three members, which has a role, while it runs. Its new computer dies
// right after the yes. The old one can finish its drain, because the steward takes its item.
func replaceAndDie(t *testing.T, role string) (r *daemontest.Rig, oldID, nextID peer.ID) {
	r = daemontest.New(t, 3, nil)
	steward, old := r.Peers[0], r.Peers[1]
	oldID = old.ID(t)
	giveRole := rights.Change{Action: rights.GiveRole, Member: oldID, Role: role}
	daemontest.Must(steward.Call(t.Context(), rights.ChangeRights, api.BodyOf(giveRole)))
	r.PinAt(old, 1, oldID)
	time.Sleep(time.Minute)

	next := r.Join(map[string]string{"name": "p2"})
	nextID = next.ID(t)
	daemontest.Must(steward.Call(t.Context(), rights.Replace, rights.Replacement{ID: oldID, By: nextID, Step: rights.StepDrain}))
	r.End(next)
	r.PinAt(steward, 1, steward.ID(t)) // the item would otherwise wait for the new computer
	time.Sleep(10 * time.Minute)

	wantEvicted(t, steward)
	if needed := daemontest.Must(old.PreviewLeave(t.Context())).Needed; needed.Copies > 0 {
		t.Fatalf("the old computer has not drained: %+v", needed)
	}
	f := daemontest.Finding(t, steward, "old-computer")
	if f == nil || !strings.Contains(f.Title, "its key still works") {
		t.Fatalf("the problem is %+v, want one that says that the old key still works", f)
	}
	if !strings.Contains(f.Advice, "peers evict "+nextID.String()) || !strings.Contains(f.Advice, "drain --stop") {
		t.Errorf("the advice is %q, want the two commands that call the replacement off", f.Advice)
	}
	return r, oldID, nextID
}

func wantEvicted(t *testing.T, at *daemontest.Peer, want ...peer.ID) {
	t.Helper()
	var got []peer.ID
	for _, m := range daemontest.Must(at.Get(t.Context(), rights.ListInvites)).Excluded {
		got = append(got, m.ID)
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("the evicted members are %v, want %v", got, want)
	}
}

func TestEvictionWaitsForTheNewComputer(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r, oldID, _ := replaceAndDie(t, "writer")

		r.Run(r.Peers[3])
		time.Sleep(10 * time.Minute)
		wantEvicted(t, r.Peers[0], oldID)
	})
}

func TestEvictionWaitsForTheComputerThatReplacesTheNewOne(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r, oldID, nextID := replaceAndDie(t, "writer")

		third := r.Prepare(map[string]string{"name": "p2"})
		daemontest.Must(daemon.Join(t.Context(), third.Options(), r.Invite()))
		r.Start(third)
		daemontest.AwaitMembers(t, r.Peers[0], 5)
		daemontest.Must(r.Peers[0].Call(t.Context(), rights.Replace, rights.Replacement{ID: nextID, By: third.ID(t), Step: rights.StepEvict}))
		time.Sleep(10 * time.Minute)
		wantEvicted(t, r.Peers[0], oldID, nextID)
	})
}

func TestReplacementCanBeCalledOff(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"writer", "admin"} {
		t.Run(role, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r, oldID, nextID := replaceAndDie(t, role)
				steward, old := r.Peers[0], r.Peers[1]
				wantOld := func(state string) {
					t.Helper()
					if m := daemontest.Must(old.Self(t.Context())); m.State != state || m.Role != role {
						t.Fatalf("the old computer is %s and %s, want %s and %s", m.Role, m.State, role, state)
					}
				}

				// Whoever has the old computer now cannot call it off alone.
				daemontest.NoError(t, old.Do(t.Context(), rights.Undrain, rights.ByID{ID: oldID}))
				time.Sleep(10 * time.Minute)
				wantOld("draining")
				wantEvicted(t, steward)

				evict := rights.Change{Action: rights.Evict, Member: nextID}
				daemontest.Must(steward.Call(t.Context(), rights.ChangeRights, api.BodyOf(evict)))
				daemontest.NoError(t, old.Do(t.Context(), rights.Undrain, rights.ByID{ID: oldID}))
				time.Sleep(15 * time.Minute)
				wantOld("active")
				wantEvicted(t, steward, nextID)

				r.PinAt(old, 2, oldID)
				r.Holders(2, oldID)
				for _, p := range r.Peers[:3] {
					for _, f := range p.Warnings(t) {
						if f.Code != "mass-removal" { // replaceAndDie has moved the only item
							t.Errorf("%s warns: %+v", p.ID(t), f)
						}
					}
				}
			})
		})
	}
}

// A steward cannot evict itself, so it asks its new computer. If that one dies, only the old one can say so.
func TestStewardRemembersItsReplacementIfTheNewComputerDies(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		old := r.Peers[0]
		oldID := old.ID(t)
		r.PinAt(old, 1, oldID)
		time.Sleep(time.Minute)

		next := r.Join(map[string]string{"name": "p1"})
		daemontest.Must(old.Call(t.Context(), rights.Replace, rights.Replacement{ID: oldID, By: next.ID(t), Step: rights.StepDrain}))
		time.Sleep(900 * time.Millisecond) // the new computer has been asked, and asks again after a second
		r.End(next)
		time.Sleep(10 * time.Minute)

		if f := daemontest.Finding(t, old, "old-computer"); f == nil || !strings.Contains(f.Title, "the new one is offline") {
			t.Fatalf("the problem is %+v, want one that says that the new computer is offline", f)
		}
	})
}
