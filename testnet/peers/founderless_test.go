//go:build secondtier

package peers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/sim"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

const (
	hostsAbsent = 10 * time.Minute // the policy's `absent`
	hostsPins   = 20
)

// simulatedHosts runs hosts with a shared secret and no key seed, in virtual time. The first three are listed.
type simulatedHosts struct {
	*daemontest.Rig
	t      *testing.T
	secret string

	listening sync.Map // maps IP:PORT to a peer.AddrInfo
	apart     sync.Map // has each IP:PORT on one side of a partition
}

func listedAddr(i int) string { return fmt.Sprintf("192.0.2.%d:9096", i+1) }

func withSimulatedHosts(t *testing.T, test func(*testing.T, *simulatedHosts)) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := &simulatedHosts{Rig: daemontest.New(t, 0, nil), t: t, secret: testnettest.NewSecret()}
		founder := r.prepare(0)
		daemontest.Must(daemon.Init(t.Context(), founder.Options(), "hosts"))
		r.run(0, founder)
		daemontest.Must(founder.Daemon.Rights().Secret.RotateSecret(t.Context()))
		r.Peers = append(r.Peers, founder, r.join(1, founder), r.join(2, founder))

		r.SetPolicy("absent", "10m")
		r.SetPolicy("grace", "1s")
		daemontest.PinAll(t, founder, 1, 0, hostsPins)
		time.Sleep(time.Minute)
		test(t, r)
	})
}

func (r *simulatedHosts) prepare(i int) *daemontest.Peer {
	return r.Prepare(map[string]string{"name": fmt.Sprint("host", i), "tracker.keep": "0s", "network.heartbeat": "10s"})
}

// run starts a peer that has a cluster as host i.
func (r *simulatedHosts) run(i int, p *daemontest.Peer) {
	listed := listedAddr(0) + "," + listedAddr(1) + "," + listedAddr(2)
	cfg := daemontest.Must(p.Dir.LoadConfig(map[string]string{"secret": r.secret, "peers": listed}))
	daemontest.NoError(r.t, p.Dir.SaveConfig(cfg))

	o := p.Options()
	inMemory := o.Network
	o.Network = func(c *gossip.Config) {
		inMemory(c)
		c.IdentifyHost = func(_ context.Context, addr string) (peer.AddrInfo, error) { return r.identify(listedAddr(i), addr) }
	}

	p.Runs(daemontest.Must(daemon.New(r.t.Context(), o)))
	r.listening.Store(listedAddr(i), peer.AddrInfo{ID: p.ID(r.t), Addrs: []ma.Multiaddr{p.Host.Address}})
	time.Sleep(time.Minute)
}

func (r *simulatedHosts) identify(from, addr string) (peer.AddrInfo, error) {
	_, ownSide := r.apart.Load(from)
	_, theirSide := r.apart.Load(addr)
	found, listens := r.listening.Load(addr)
	if !listens || ownSide != theirSide {
		return peer.AddrInfo{}, errors.New("no answer")
	}
	return found.(peer.AddrInfo), nil
}

// join starts host i with an empty disk.
func (r *simulatedHosts) join(i int, through *daemontest.Peer) *daemontest.Peer {
	_, invite, err := through.Daemon.Rights().Secret.SecretInvite("", []ma.Multiaddr{through.Host.Address})
	daemontest.NoError(r.t, err)

	p := r.prepare(i)
	daemontest.Must(daemon.Join(r.t.Context(), p.Options(), invite))
	r.run(i, p)
	return p
}

// divide cuts some hosts off from all others. Without arguments, it heals the partition.
func (r *simulatedHosts) divide(side ...int) {
	r.apart.Clear()
	var hosts []sim.HostConfig
	for _, i := range side {
		r.apart.Store(listedAddr(i), true)
		hosts = append(hosts, *r.Peers[i].Host)
	}
	r.Net.Divide(hosts...)
}

// wantMembers checks that each of the hosts has exactly these as members, and none as a guest.
func (r *simulatedHosts) wantMembers(hosts ...*daemontest.Peer) {
	r.t.Helper()
	for i, p := range hosts {
		a := p.Daemon.State().Authority()
		if got := len(a.Members()); got != len(hosts) {
			r.t.Fatalf("host %d has %d members, want %d", i, got, len(hosts))
		}
		for j, other := range hosts {
			if !a.IsVoter(other.ID(r.t)) {
				r.t.Fatalf("host %d does not count host %d as a voter", i, j)
			}
		}
	}
}

func (r *simulatedHosts) wantThreeCopies(pins int) {
	r.t.Helper()
	if copies := held(r.t, r.Peers, pins); slices.Min(copies) != 3 || slices.Max(copies) != 3 {
		r.t.Errorf("copies = %v, want 3 of each pin", copies)
	}
}

func TestAllHostsCanBeReplaced(t *testing.T) {
	for name, pause := range map[string]time.Duration{
		"each after the last one was removed":         hostsAbsent + 2*time.Minute,
		"so quickly that half of the voters are dead": 0,
	} {
		t.Run(name, func(t *testing.T) {
			withSimulatedHosts(t, func(t *testing.T, r *simulatedHosts) {
				for i := range 3 {
					r.End(r.Peers[i])
					r.Peers[i] = r.join(i, r.Peers[(i+1)%3])
					time.Sleep(pause)
				}

				time.Sleep(hostsAbsent + 2*time.Minute)
				r.wantMembers(r.Peers...)
				r.wantThreeCopies(hostsPins)
				for _, p := range r.Peers {
					if f := daemontest.Finding(t, p, "new-computer"); f != nil {
						t.Errorf("a host still says: %s", f.Title)
					}
				}

				r.wantMembers(append(r.Peers, r.join(3, r.Peers[0]))...)
			})
		})
	}
}

func TestNewHostOnTheSmallerSideRemovesNobody(t *testing.T) {
	withSimulatedHosts(t, func(t *testing.T, r *simulatedHosts) {
		r.divide(0, 1)
		r.Peers = append(r.Peers, r.join(3, r.Peers[2]))
		r.End(r.Peers[2])
		r.Peers[2] = r.join(2, r.Peers[3])

		time.Sleep(2 * hostsAbsent)
		if got := len(r.Peers[2].Daemon.State().Authority().Members()); got != 5 {
			t.Errorf("members = %d, want 5 while listed hosts are silent", got)
		}
		r.divide()
	})
}

func TestSidesThatRemovedEachOtherMerge(t *testing.T) {
	withSimulatedHosts(t, func(t *testing.T, r *simulatedHosts) {
		founder := r.Peers[0]
		r.divide(1, 2)
		r.Peers = append(r.Peers, r.join(3, founder), r.join(4, founder))
		time.Sleep(2 * hostsAbsent)
		r.wantMembers(r.Peers[1], r.Peers[2])
		r.wantMembers(founder, r.Peers[3], r.Peers[4])
		daemontest.PinAll(t, founder, 1, hostsPins, hostsPins+1)
		daemontest.PinAll(t, r.Peers[1], 1, hostsPins+1, hostsPins+2)

		r.divide()
		time.Sleep(5 * time.Minute)
		r.wantMembers(r.Peers...)
		r.AwaitPins(hostsPins + 2)
		r.wantThreeCopies(hostsPins + 2)
	})
}
