//go:build secondtier

package peers_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// lonePeer starts a peer in its own cluster.
func lonePeer(r *daemontest.Rig) *daemontest.Peer {
	p := r.Prepare(nil)
	r.Start(p)
	return p
}

func TestJoinOnRunningDaemonReplacesEmptyCluster(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := lonePeer(r.Elsewhere())
		old, err := p.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if joined, err := p.Join(t.Context(), r.Invite(), map[string]string{"name": "robert", "give": "5GB", "region": "fr"}); err != nil || joined.Known {
			t.Fatalf("Join = %+v, %v; want a cluster that is not known yet", joined, err)
		}
		if err := <-p.Done; !errors.Is(err, daemon.ErrRestart) {
			t.Fatalf("the daemon ended with %v, want ErrRestart", err)
		}

		r.Start(p)
		daemontest.AwaitMembers(t, r.Peers[0], 2)
		now, err := p.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		if now.Name != "robert" {
			t.Errorf("after joining: Name = %q, want robert", now.Name)
		}
		if now.Lent != 5e9 {
			t.Errorf("after joining: Lent = %d, want 5e9", now.Lent)
		}
		if now.Region != "fr" {
			t.Errorf("after joining: Region = %q, want fr", now.Region)
		}
		if now.ClusterID == old.ClusterID {
			t.Errorf("after joining: ClusterID is still %s", now.ClusterID)
		}

		aside, err := filepath.Glob(filepath.Join(string(p.Dir), "clusters", old.ClusterID+".*"))
		if err != nil || len(aside) != 1 {
			t.Errorf("the old cluster is set aside as %v, %v", aside, err)
		}
	})
}

// The daemon runs for a moment after it has joined another cluster. It must not accept pins
// then, because it would write them to the old cluster.
func TestNoPinsBetweenJoinAndRestart(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := lonePeer(r.Elsewhere())
		if _, err := p.Join(t.Context(), r.Invite(), nil); err != nil {
			t.Fatal(err)
		}
		if _, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(1), ""); pinset.KindOf(err) != pinset.KindUnavailable {
			t.Errorf("pin after joining: %v, want KindUnavailable", err)
		}
		if err := <-p.Done; !errors.Is(err, daemon.ErrRestart) {
			t.Errorf("the daemon ended with %v, want ErrRestart", err)
		}
		p.Cancel = nil
	})
}

func TestJoinKeepsClusterThatHasPins(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := lonePeer(r.Elsewhere())
		if _, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(1), ""); err != nil {
			t.Fatal(err)
		}

		own := p.Dir.Clusters()[0]
		added := func(when string, joined api.Joined, err error, clusters int) {
			switch all := p.Dir.Clusters(); {
			case err != nil || !joined.Added:
				t.Errorf("%s: Join = %+v, %v; want a further cluster", when, joined, err)
			case len(all) != clusters:
				t.Errorf("%s: clusters = %+v, want %d", when, all, clusters)
			case !reflect.DeepEqual(all[0], own):
				t.Errorf("%s: first cluster = %+v, want %+v", when, all[0], own)
			}
		}

		joined, err := p.Join(t.Context(), r.Invite(), nil)
		added("running", joined, err, 2)
		if _, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(2), ""); err != nil {
			t.Errorf("pin in the first cluster after joining another: %v", err)
		}

		r.End(p)
		if err := os.RemoveAll(joined.Directory); err != nil {
			t.Fatal(err)
		}

		joined, err = daemon.Join(t.Context(), p.Options(), r.Invite())
		added("stopped", joined, err, 2)
	})
}

// A second invite to the same cluster only updates the addresses. An invite with another
// secret does so only for members that the peer knows.
func TestInviteToOwnClusterUpdatesAddresses(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Peers[1]
		before := p.ID(t)
		book := func() string {
			found, err := filepath.Glob(filepath.Join(string(p.Dir), "clusters", "*", "peers"))
			if err != nil || len(found) != 1 {
				t.Fatalf("address files %v, %v", found, err)
			}
			raw, err := os.ReadFile(found[0])
			if err != nil {
				t.Fatal(err)
			}
			return string(raw)
		}

		inv, err := identity.ParseInvite(r.Invite())
		if err != nil {
			t.Fatal(err)
		}

		moved := func(port int) string {
			i := inv
			i.Peers = []peer.AddrInfo{{ID: inv.Peers[0].ID, Addrs: []multiaddr.Multiaddr{multiaddr.StringCast(fmt.Sprintf("/ip4/192.0.2.1/tcp/%d", port))}}}
			return i.String()
		}
		if joined, err := p.Join(t.Context(), moved(1234), nil); err != nil || !joined.Known || !strings.Contains(book(), "/tcp/1234") {
			t.Fatalf("Join = %+v, %v; want a known cluster, and port 1234 in the address book", joined, err)
		}
		if err := <-p.Done; !errors.Is(err, daemon.ErrRestart) {
			t.Fatalf("the daemon ended with %v, want ErrRestart", err)
		}

		joined, err := daemon.Join(t.Context(), p.Options(), moved(4321))
		if err != nil || !joined.Known {
			t.Fatalf("Join = %+v, %v; want a known cluster", joined, err)
		}
		if now := book(); !strings.Contains(now, "/tcp/4321") {
			t.Errorf("addresses %s", now)
		}

		inv.RendezvousKey = identity.RendezvousKey{1}
		if _, err := daemon.Join(t.Context(), p.Options(), moved(4444)); err != nil || !strings.Contains(book(), "/tcp/4444") {
			t.Errorf("with a newer secret: %v", err)
		}

		inv.Peers[0].ID = inv.Key.ID() // a stranger
		if _, err := daemon.Join(t.Context(), p.Options(), moved(5555)); pinset.KindOf(err) != pinset.KindInvalid || strings.Contains(book(), "/tcp/5555") {
			t.Errorf("with another secret: %v", err)
		}

		r.Peers = r.Peers[:1]
		r.Start(p)
		daemontest.AwaitMembers(t, r.Peers[0], 2)
		if p.ID(t) != before {
			t.Error("the peer has a new ID")
		}
	})
}

func TestLeaveStopsDaemon(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Peers[1]
		everywhere := daemontest.PinNumber(1)
		everywhere.Replication = pinset.Replication{Min: 2, Max: 2}
		if _, err := clienttest.Pin(t.Context(), p, everywhere, "pinned:2"); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Minute) // until the other's report has arrived
		w, err := p.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{})
		if err != nil {
			t.Fatal(err)
		}
		if w.Unpinned.Copies != 1 || w.NodeError != "" {
			t.Errorf("one pin, but the result is %+v", w)
		}
		if err := <-p.Done; err != nil {
			t.Fatalf("the daemon ended with %v", err)
		}

		p.Cancel = nil
		daemontest.AwaitMembers(t, r.Peers[0], 1)
		left := p.Daemon.StartInfo(t.Context()).Cluster
		r.Elsewhere().Start(p) // a later start creates its own cluster
		now, err := p.Self(t.Context())
		if err != nil || now.ClusterID == left {
			t.Errorf("after leaving: in cluster %s, %v", now.ClusterID, err)
		}
	})
}

// A report made under an old membership says nothing about pins that were assigned to the
// leaving member alone.
func TestLeaveKeepsPinsThatNobodyElseHolds(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		stays, goes := r.Peers[0], r.Peers[1]
		daemontest.AwaitMembers(t, stays, 2) // before that, all pins are assigned to it
		var part []int                       // assigned to the leaving member
		pins := 0
		for ; pins < 12 || len(part) == 0; pins++ { // the allocation depends on the keys, which are random
			if pinOnce(r, stays, pins) == goes.ID(t) {
				part = append(part, pins)
			}
		}

		alone := uint64(len(part))
		kubotest.Eventually(t, daemontest.Timeout, "the other member has reported all pins, and this one holds its share", func() error {
			if !goes.Daemon.Members().Reports().CoveredEarlier(t.Context(), daemontest.PinNumber(pins-1), stays.ID(t)) {
				return errors.New("it is not")
			}
			for _, i := range part {
				if s, err := goes.Status(t.Context(), daemontest.SimulatedCID(i), true); err != nil || s.Holdings[0].Status != pinset.StatusPinned {
					return fmt.Errorf("pin %d: %+v, %w", i, s.Holdings, err)
				}
			}
			return nil
		})

		w, err := goes.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{Force: true})
		if err != nil {
			t.Fatal(err)
		}
		if w.Unpinned.Copies != 0 || w.Needed.Copies != alone {
			t.Errorf("%d pins that nobody else holds, but the result is %+v", alone, w)
		}

		<-goes.Done
		goes.Cancel = nil
	})
}

func TestFormerMemberJoinsAgain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		p := r.Peers[1]
		if _, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(1), ""); err != nil {
			t.Fatal(err)
		}

		awaitReport(t, r.Peers[0], p.ID(t))
		if _, err := p.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}); err != nil {
			t.Fatal(err)
		}

		<-p.Done
		p.Cancel = nil
		daemontest.AwaitMembers(t, r.Peers[0], 1)
		if _, err := daemon.Join(t.Context(), p.Options(), r.Invite()); err != nil {
			t.Fatal(err)
		}

		r.Peers = r.Peers[:1]
		r.Start(p)
		daemontest.AwaitMembers(t, r.Peers[0], 2)
		awaitReport(t, r.Peers[0], p.ID(t))
	})
}

// awaitReport waits until a member has reported that it holds something, and checks that it did
// not sign two histories.
func awaitReport(t *testing.T, at *daemontest.Peer, id peer.ID) {
	t.Helper()
	kubotest.Eventually(t, daemontest.Timeout, "the member has reported what it holds", func() error {
		a, err := at.Call(t.Context(), audit.Get, audit.Query{Since: time.Hour, Challenges: 0})
		if err != nil {
			return err
		}
		i := slices.IndexFunc(a.Members, func(m audit.AuditedPeer) bool { return m.Peer == id })
		if i < 0 || a.Members[i].Promised == 0 {
			return fmt.Errorf("members = %+v, want a promise from %s", a.Members, id)
		}
		if c := a.Members[i].Contradictions; len(c) > 0 {
			t.Fatalf("Contradictions = %+v, want none", c)
		}
		return nil
	})
}

func TestBadInvitesChangeNothing(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		good := r.Invite()
		other := lonePeer(r.Elsewhere())
		before, err := os.ReadDir(filepath.Join(string(other.Dir), "clusters"))
		if err != nil {
			t.Fatal(err)
		}

		for name, text := range map[string]string{"empty": "", "words": "hello", "cut off": good[:60], "typo": good[:80] + "a" + good[81:]} {
			if text == good {
				continue
			}
			if _, err := other.Join(t.Context(), text, nil); pinset.KindOf(err) != pinset.KindInvalid {
				t.Errorf("%s: %v, want it refused as invalid", name, err)
			}
		}

		after, err := os.ReadDir(filepath.Join(string(other.Dir), "clusters"))
		if err != nil || len(after) != len(before) {
			t.Errorf("clusters before %v, after %v, %v", before, after, err)
		}
	})
}

func TestPinAgainKeepsPin(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		p := daemontest.New(t, 1, nil).Peers[0]
		first, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(1), "")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if again, err := clienttest.Pin(t.Context(), p, daemontest.PinNumber(1), ""); err != nil || !again.Created.Equal(first.Created) {
			t.Errorf("pinned at %s, and again as if at %s, %v", first.Created, again.Created, err)
		}
	})
}

func TestOnlyOneDaemonRuns(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := r.Peers[0]
		if _, err := daemon.New(t.Context(), p.Options()); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("while it runs: %v", err)
		}

		cut, cancel := context.WithCancel(t.Context())
		cancel()
		if err := p.Dir.AwaitEnd(cut); err == nil {
			t.Error("AwaitEnd returned while the daemon is running")
		}

		r.End(p)
		if err := p.Dir.AwaitEnd(t.Context()); err != nil {
			t.Error(err)
		}
		joinAnew(r, p)
	})
}

// Whoever has an admin token must not be able to run programs or to reach files.
func TestAPIsChangeOnlyLiveSettings(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := lonePeer(r.Elsewhere())
		before, _ := os.ReadFile(p.Dir.Config())
		for key, value := range map[string]string{
			"notify.command": "touch owned", "ipfs.path": "/etc", "ipfs.api": "/unix/run/docker.sock", "proxy.socket": "x.sock",
			"proxy.certificate": "/etc/passwd", "proxy.certificate_key": "/etc/shadow", "proxy.allow_remote": "true",
		} {
			changes := map[string]string{key: value}
			if _, err := p.Join(t.Context(), r.Invite(), changes); err == nil || !strings.Contains(pinset.HintOf(err), "pinfold config set "+key) {
				t.Fatalf("join with %s: %v", key, err)
			}
			if _, err := p.Set(t.Context(), changes); err == nil {
				t.Errorf("the API has set %s", key)
			}
		}

		if after, _ := os.ReadFile(p.Dir.Config()); string(after) != string(before) {
			t.Errorf("the configuration has changed:\n%s", after)
		}
	})
}

// joinAnew restarts a stopped peer.
func joinAnew(r *daemontest.Rig, p *daemontest.Peer) {
	r.T.Helper()
	peers := r.Peers
	r.Peers = r.Peers[:0]
	r.Start(p)
	r.Peers = peers
}
