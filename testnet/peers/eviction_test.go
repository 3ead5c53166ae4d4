package peers_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// withPausedAdmin runs three members, of which the first is the admin, and fetches nothing.
func withPausedAdmin(t *testing.T, test func(t *testing.T, r *daemontest.Rig)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"network.heartbeat": "1s"})
		daemontest.NoError(t, r.Peers[0].Pause(t.Context(), time.Hour))
		test(t, r)
	})
}

// endLast stops the last peer once it has reported its copies.
func endLast(r *daemontest.Rig) {
	time.Sleep(5 * time.Second)
	r.End(r.Peers[len(r.Peers)-1])
	r.Peers = r.Peers[:len(r.Peers)-1]
	time.Sleep(5 * time.Second)
}

func wantRefusedEviction(t *testing.T, admin *daemontest.Peer, id peer.ID, words ...string) {
	t.Helper()
	err := admin.RemovePeer(t.Context(), id)
	if pinset.KindOf(err) != pinset.KindRefused {
		t.Fatalf("the eviction returns %v, want a refusal", err)
	}
	for _, want := range words {
		if said := err.Error() + "\n" + pinset.HintOf(err); !strings.Contains(said, want) {
			t.Errorf("the refusal lacks %q: %s", want, said)
		}
	}
}

// addOnTheOthers uploads a file that only the second and the third member get.
func addOnTheOthers(t *testing.T, r *daemontest.Rig) (root cid.Cid, second, third peer.ID) {
	second, third = r.Peers[1].ID(t), r.Peers[2].ID(t)
	root = r.Peers[1].AddNamed(t, "film", "a film")
	r.HeldBy(root, second, third)
	return root, second, third
}

func TestEvictionNamesTheWitnessToWaitFor(t *testing.T) {
	withPausedAdmin(t, func(t *testing.T, r *daemontest.Rig) {
		admin, witness := r.Peers[0], r.Peers[2]
		_, leaver, _ := addOnTheOthers(t, r)
		endLast(r)
		wantRefusedEviction(t, admin, leaver, "wait for p3", "--force")

		r.Start(witness)
		time.Sleep(10 * time.Second)
		daemontest.NoError(t, admin.RemovePeer(t.Context(), leaver))
	})
}

func TestItemThatIsPinnedAgainProtectsItsHolder(t *testing.T) {
	withPausedAdmin(t, func(t *testing.T, r *daemontest.Rig) {
		admin := r.Peers[0]
		root, holder, _ := addOnTheOthers(t, r)
		endLast(r)
		endLast(r)

		for range 2 { // the second removed pin has no size either
			_, _, err := admin.Daemon.Cluster().Unpin(t.Context(), pinset.Removal{CID: root, Force: true})
			daemontest.NoError(t, err)
			_, _, err = admin.Daemon.Cluster().Pin(t.Context(), pinset.Pin{CID: root, Name: "again"})
			daemontest.NoError(t, err)
			time.Sleep(5 * time.Second)
			wantRefusedEviction(t, admin, holder, "p2 may have the only copy of 1 item: again")
		}
	})
}

// Two evictions at the same moment end like two with --force.
func TestAlarmNamesFormerHolders(t *testing.T) {
	withPausedAdmin(t, func(t *testing.T, r *daemontest.Rig) {
		admin := r.Peers[0]
		evict := func(id peer.ID) {
			daemontest.Must(admin.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Evict, Member: id, Force: true}))
		}
		root, second, third := addOnTheOthers(t, r)
		endLast(r)
		evict(third)
		time.Sleep(10 * time.Second)
		if f := daemontest.Finding(t, admin, "lost"); f != nil {
			t.Fatalf("while a member has a copy: %s", f.Title)
		}

		endLast(r)
		evict(second)
		time.Sleep(10 * time.Second)
		alarm := healthtest.Raised(t, "lost", healthOf(t, admin.Client)())
		f := daemontest.Finding(t, admin, "lost")
		if f.Title != "1 item has no copy" || !strings.Contains(f.Detail, "p2 and p3") || !strings.Contains(f.Advice, "get --all --disk") {
			t.Errorf("the alarm says %q, %q and %q; want the former holders, and how to read their disks", f.Title, f.Detail, f.Advice)
		}

		_, _, err := admin.Daemon.Cluster().Unpin(t.Context(), pinset.Removal{CID: root, Force: true})
		daemontest.NoError(t, err)
		alarm.AwaitEnd(healthOf(t, admin.Client))
	})
}
