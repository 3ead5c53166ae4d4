package peers_test

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// drainedPair returns two members. needed drains the first one, and returns how many of its copies
// keep it from leaving.
func drainedPair(t *testing.T) (r *daemontest.Rig, alice, bob *daemontest.Peer, needed func() uint64) {
	r = daemontest.New(t, 2, map[string]string{"network.heartbeat": "1s"})
	alice, bob = r.Peers[0], r.Peers[1]
	daemontest.AwaitMembers(t, alice, 2)
	return r, alice, bob, func() uint64 {
		t.Helper()
		if err := alice.Do(t.Context(), rights.Drain, rights.ByID{ID: alice.ID(t)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		preview, err := alice.PreviewLeave(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return preview.Needed.Copies
	}
}

// A peer can go on running and reporting after the disk with its blocks has failed.
func TestCopiesOnAFailedDiskDoNotCount(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r, alice, bob, needed := drainedPair(t)
		disk := bob.Node.(*ipfsclienttest.Fake)
		root := alice.AddNamed(t, "letter", "dear bob")
		r.HeldBy(root, alice.ID(t), bob.ID(t))
		disk.FailDisk()
		time.Sleep(time.Minute)
		if !bob.WaitsToWarnOf(t, "disk-away") || !alice.WaitsToWarnOf(t, "member-disk-away") {
			t.Errorf("want alice to wait with member-disk-away, and bob with disk-away; their warnings are %v and %v", alice.Warnings(t), bob.Warnings(t))
		}

		r.HeldBy(root, alice.ID(t))
		if needed() != 1 {
			t.Error("alice may leave, although she has the only copy")
		}

		disk.RestoreDisk()
		time.Sleep(time.Minute)
		if needed() != 0 || alice.WaitsToWarnOf(t, "member-disk-away") {
			t.Error("the copy does not count after the disk has returned")
		}
	})
}

// If a holder confirmed a copy with a bad sector, the good copy would go.
func TestHolderReadsItsCopyBeforeItConfirms(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r, alice, bob, needed := drainedPair(t)
		disk := bob.Node.(*ipfsclienttest.Fake)
		root := alice.AddNamed(t, "letter", "dear bob")
		r.HeldBy(root, alice.ID(t), bob.ID(t))
		time.Sleep(time.Minute)
		r.World.Divide(disk)
		disk.BadSector(root)
		if needed() == 0 && !disk.Holds(root) {
			t.Error("alice may leave, although bob cannot read his copy")
		}

		r.World.Divide()
		time.Sleep(5 * time.Minute)
		if needed() != 0 || !disk.Holds(root) {
			t.Error("the copy was not repaired")
		}
	})
}
