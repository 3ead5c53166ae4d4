//go:build secondtier

package peers_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func joinAsNamesake(t *testing.T, r *daemontest.Rig, set map[string]string) *daemontest.Peer {
	p := r.Prepare(set)
	daemontest.Must(daemon.Join(t.Context(), p.Options(), r.Invite()))
	r.Start(p)
	return p
}

// Hosts can get empty disks, one after the other. If their erased copies still counted, nobody would make new
// ones.
func TestNamesakeIsPresumedReplacedUntilTheyHaveMet(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		r.SetPolicy("replication", "2")
		admin, old := r.Peers[0], r.Peers[2]
		daemontest.PinAll(t, admin, 1, 0, 20)
		time.Sleep(time.Hour)

		oldID := old.ID(t)
		r.End(old)
		next := joinAsNamesake(t, r, map[string]string{"name": "p3"})
		time.Sleep(time.Minute)
		for i := range 20 {
			copies := 0
			for _, p := range []*daemontest.Peer{admin, r.Peers[1], next} {
				if p.Node.(*ipfsclienttest.Fake).Holds(daemontest.SimulatedCID(i)) {
					copies++
				}
			}
			if copies < 2 {
				t.Errorf("pin %d has %d copies without the old disk", i, copies)
			}
		}
		if !admin.WarnsOf(t, "new-computer") {
			t.Error("the admin is not warned")
		}

		r.Run(old)
		time.Sleep(time.Minute)
		r.End(old)
		r.End(admin)
		r.Run(admin)
		time.Sleep(20 * time.Minute)
		if presumedReplaced := admin.Daemon.Members().PresumedReplaced(); len(presumedReplaced) > 0 || admin.WarnsOf(t, "new-computer") {
			t.Errorf("the two have met, but these are presumed replaced: %v", presumedReplaced)
		}

		daemontest.NoError(t, sayYes(t, admin, oldID, next))
		daemontest.AwaitMembers(t, next, 3)
	})
}

func TestItemsOfAMemberPresumedReplacedAreNotLost(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		admin, old := r.Join(map[string]string{"give": "0"}), r.Join(nil)
		r.SetPolicy("replication", "1")
		for i := range 20 {
			old.AddNamed(t, fmt.Sprint("file", i), fmt.Sprint("content", i))
		}
		time.Sleep(time.Hour)

		r.End(old)
		old.Node.(*ipfsclienttest.Fake).Stop()
		next := joinAsNamesake(t, r, map[string]string{"name": "p2"})
		for _, pause := range []time.Duration{20 * time.Second, time.Hour} {
			time.Sleep(pause)
			for _, p := range []*daemontest.Peer{admin, next} {
				if o := daemontest.Must(p.Get(t.Context(), overview.Get)); o.Counts[pinset.StateNoCopyOnline] != 20 {
					t.Errorf("after %v: %v", pause, o.Counts)
				}
			}
		}
	})
}

// hostRig runs hosts with a shared secret and a key seed, on real ports.
type hostRig struct {
	*daemontest.Rig
	t     *testing.T
	addrs []string
	set   map[string]string
}

// newHostRig starts three hosts, and waits until all know that all are confirmed.
func newHostRig(t *testing.T) (*hostRig, []*daemontest.Peer) { return newHostRigWith(t, nil) }

func newHostRigWith(t *testing.T, set map[string]string) (*hostRig, []*daemontest.Peer) {
	tiertest.Second(t, "hosts ask each other in real time")
	t.Parallel()
	r := &hostRig{Rig: daemontest.NewOverTCP(t, 0, nil), t: t}
	for range 5 {
		r.addrs = append(r.addrs, "127.0.0.1:"+testnettest.FreePort(t))
	}
	r.set = map[string]string{"peers": r.addrs[0], "secret": testnettest.NewSecret(), "key_seed": testnettest.NewSecret()}
	maps.Copy(r.set, set)

	var hosts []*daemontest.Peer
	for i := range 3 {
		hosts = append(hosts, r.emptyHost(i, fmt.Sprint("host", i)))
		r.Start(hosts[i])
		r.set["peers"] = strings.Join(r.addrs[:3], ",")
	}
	for _, p := range hosts {
		r.await("it may admit others", func() bool { return daemontest.Finding(t, p, "returning") == nil })
		for _, other := range hosts {
			r.await("all are confirmed", func() bool { return p.Daemon.State().Authority().IsConfirmedByAdmin(other.ID(t)) })
		}
	}
	return r, hosts
}

func (r *hostRig) emptyHost(i int, name string) *daemontest.Peer {
	set := maps.Clone(r.set)
	set["name"] = name
	set["network.listen"] = "/ip4/" + strings.Replace(r.addrs[i], ":", "/tcp/", 1)
	return r.Prepare(set)
}

func (r *hostRig) await(what string, holds func() bool) {
	r.t.Helper()
	kubotest.Eventually(r.t, time.Minute, what, func() error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}

// staysOut starts an empty host, and stops it once it waits for the given reason.
func (r *hostRig) staysOut(p *daemontest.Peer, reason string) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := daemon.New(ctx, p.Options())
		ended <- err
	}()

	r.await("the host says: "+reason, func() bool {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, found, _ := p.Health(ctx)
		return len(found) == 1 && strings.Contains(found[0].Title, reason)
	})

	cancel()
	if err := <-ended; !errors.Is(err, daemon.ErrStoppedWaiting) || p.Dir.Has("identity.key") {
		r.t.Errorf("the host has stopped waiting, or has saved its key: %v", err)
	}
}

func TestTwinStaysOutWhileTheOtherRuns(t *testing.T) {
	r, hosts := newHostRig(t)
	r.set["peers"] = r.addrs[0]
	twin := r.emptyHost(3, "host2")
	id := hosts[2].ID(t)
	r.staysOut(twin, "has the key of this one")

	r.End(hosts[2])
	r.Start(twin)
	if twin.ID(t) != id {
		t.Error("the host is another member than before")
	}
}

func TestEvictedHostGainsNothingFromAnEmptySteward(t *testing.T) {
	r, hosts := newHostRig(t)
	honest, evicted := hosts[1], hosts[2]
	evictedID := evicted.ID(t)

	// With a second key, she is the majority of the history that she keeps.
	second := r.emptyHost(4, "her second key")
	r.Start(second)
	secondID := second.ID(t)
	r.await("her second key is confirmed", func() bool { return evicted.Daemon.State().Authority().IsConfirmedByAdmin(secondID) })
	r.End(evicted)
	r.End(second)
	daemontest.NoError(t, hosts[0].RemovePeer(t.Context(), secondID))
	daemontest.NoError(t, hosts[0].RemovePeer(t.Context(), evictedID))
	r.await("the eviction arrives", func() bool { return honest.Daemon.State().Authority().IsEvicted(evictedID) })
	r.End(hosts[0])
	r.End(honest)

	r.Start(evicted)
	r.Start(second)
	steward, newKey := r.emptyHost(0, "host0"), r.emptyHost(3, "her new key")
	r.Start(steward)
	r.Start(newKey)
	daemontest.AwaitMembers(t, steward, 5)
	r.await("the steward hears her three keys", func() bool { return steward.Daemon.Members().Count().Agree == 4 })

	_, err := steward.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Confirm, Member: newKey.ID(t)})
	if err == nil || daemontest.Finding(t, steward, "returning") == nil {
		t.Fatalf("the steward confirms her new key, or does not say why not: %v", err)
	}

	alarm := healthtest.Await(t, "returning", healthOf(t, steward.Client))
	r.Start(honest)
	alarm.AwaitEnd(healthOf(t, steward.Client))
	if a := steward.Daemon.State().Authority(); !a.IsEvicted(evictedID) || a.HasOpenSecret() || a.IsConfirmed(newKey.ID(t)) {
		t.Error("the eviction is undone")
	}
}

// The others answer a departure with deltas that change nothing. Their reports must cover these, too.
func TestAllIsRightAfterAMemberHasLeft(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, nil)
		r.Peers[0].AddNamed(t, "letter", "Dear all")
		time.Sleep(time.Minute)

		daemontest.NoError(t, r.Peers[3].RemovePeer(t.Context(), r.Peers[3].ID(t)))
		time.Sleep(5 * time.Minute)
		for _, p := range r.Peers[:3] {
			if o := daemontest.Must(p.Get(t.Context(), overview.Get)); o.Verdict != pinset.VerdictOK {
				t.Errorf("the verdict is %v: %+v", o.Verdict, o.Findings)
			}
		}
	})
}

func TestCopiesOfADeadHostAreReplacedAfterTheOutage(t *testing.T) {
	r, hosts := newHostRigWith(t, map[string]string{"tracker.outage": "10s"})
	r.Peers = hosts
	const n = 20
	r.SetPolicy("replication", "2")
	daemontest.PinAll(t, hosts[0], 1, 0, n)
	r.AwaitPins(n)
	for _, p := range hosts {
		r.await("all copies are reported", func() bool { return overviewOf(t, p).Counts[pinset.StateSafe] == n })
	}

	dead := hosts[0].ID(t)
	r.End(hosts[0])
	r.await("each item has two copies online", func() bool { return slices.Min(held(t, hosts[1:], n)) == 2 })
	if ms := hosts[1].Daemon.Members(); !ms.IsMember(dead) || ms.Absent()[dead] || ms.PresumedReplaced()[dead] {
		t.Error("the host is removed, absent or presumed replaced, although only its copies should stop counting")
	}
}

func TestHostsWithOneSeedKnowThatTheyCanActAsEachOther(t *testing.T) {
	r, hosts := newHostRig(t)
	steward := hosts[0]
	if newcomers := steward.Daemon.Rights().Newcomers.All(); len(newcomers) > 0 {
		t.Errorf("the steward should vouch for %+v", newcomers)
	}
	if f := daemontest.Finding(t, steward, "only-admin"); f != nil {
		t.Errorf("the steward is told: %s", f.Title)
	}

	plan := daemontest.Must(steward.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.Evict, Member: hosts[2].ID(t), DryRun: true}))
	if costs := strings.Join(plan.Costs, "; "); !strings.Contains(costs, "host2 has the key seed") {
		t.Errorf("an eviction does not mention the seed: %s", costs)
	}

	// A host returns beside its old IPFS node, with a mistyped seed.
	r.End(hosts[2])
	r.set["key_seed"] = testnettest.NewSecret()
	stranger := r.emptyHost(2, "host2")
	stranger.Node = hosts[2].Node
	r.Start(stranger)
	r.await("it suspects its seed first", func() bool {
		f := daemontest.Finding(t, stranger, "new-computer")
		return f != nil && strings.HasPrefix(f.Advice, "the key seed")
	})
	r.await("the steward gets one advice", func() bool { return steward.WarnsOf(t, "new-computer") && !steward.WarnsOf(t, "shared-ipfs-node") })
}

func TestReplacingAHostLeavesTheSecretOpen(t *testing.T) {
	r, hosts := newHostRigWith(t, map[string]string{"key_seed": ""})
	steward := hosts[0]
	old := hosts[2].ID(t)
	r.End(hosts[2])
	next := r.emptyHost(3, "host2")
	r.Start(next)
	alarm := healthtest.Await(t, "new-computer", healthOf(t, steward.Client))

	daemontest.NoError(t, sayYes(t, steward, old, next))
	alarm.AwaitEnd(healthOf(t, steward.Client))
	if a := steward.Daemon.State().Authority(); !a.MayReturn(old) || !a.HasOpenSecret() {
		t.Errorf("the old host may return: %t, the secret is open: %t; want both", a.MayReturn(old), a.HasOpenSecret())
	}
}

func TestAlarmEndsWhenALostStewardIsReplaced(t *testing.T) {
	r, hosts := newHostRigWith(t, map[string]string{"key_seed": ""})
	heir := hosts[1]
	r.End(hosts[0])
	r.Start(r.emptyHost(0, "host0"))
	doubt := healthtest.Await(t, "steward-in-doubt", healthOf(t, heir.Client))

	daemontest.Must(heir.Daemon.Rights().Roles.Change(t.Context(), rights.Change{Action: rights.ClaimSteward, Guests: rights.KeepGuests}))
	doubt.AwaitEnd(healthOf(t, heir.Client))
}
