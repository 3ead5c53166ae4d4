package gossip

import (
	"slices"
	"testing"
	"time"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestEveryOldSecretGetsItsTurn(t *testing.T) {
	var all []identity.RendezvousKey
	for i := range 7 {
		all = append(all, identity.RendezvousKey{byte(i)})
		read := map[identity.RendezvousKey]bool{}
		for lookup := range max(1, i-2) {
			old := oldKeys(all, lookup)
			if want := min(i, oldKeysRead); len(old) != want {
				t.Errorf("lookup %d with %d old rendezvous keys reads %d, want %d", lookup, i, len(old), want)
			}
			if slices.Contains(old, all[i]) {
				t.Errorf("lookup %d with %d old rendezvous keys takes the current key for an old one", lookup, i)
			}
			if i > 0 && !slices.Contains(old, all[i-1]) {
				t.Errorf("lookup %d with %d old rendezvous keys leaves out the newest of them", lookup, i)
			}
			for _, s := range old {
				read[s] = true
			}
		}

		if len(read) != i {
			t.Errorf("%d of %d old rendezvous keys were read", len(read), i)
		}
	}
}

// localDHT starts a DHT of one node on this computer.
func localDHT(t *testing.T, c *testCluster) *publicNetwork {
	h := c.bareHost()
	d, err := dht.New(h, dht.Mode(dht.ModeServer), dht.DisableAutoRefresh())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return newPublicNetwork(publicnodes.New(peer.AddrInfo{ID: h.ID(), Addrs: h.Addrs()}))
}

// startWithSecrets starts a peer with its own rendezvous keys and Authority.
func (c *testCluster) startWithSecrets(i int, rendezvousKeys *identity.RendezvousKeys, a *identity.Authority, public *publicNetwork) *testPeer {
	return c.start(c.keys[i], func(cfg *Config, deps *Deps) {
		cfg.RendezvousKeys = rendezvousKeys
		cfg.Public = public.nodes
		cfg.Record = c.joinRecord(c.keys[i])
		deps.Authority = func() *identity.Authority { return a }
	})
}

func (p *testPeer) publishNow(t *testing.T) {
	t.Helper()
	eventually(t, "the peer has signed its addresses", func() bool { return p.signedAddrs(p.ID()) != nil })
	own := publication{periodStart: time.Now().Truncate(publishInterval), rendezvous: p.cfg.RendezvousKeys.Newest()}
	if _, err := p.exchangePublicAddrs(t.Context(), true, own); err != nil {
		t.Fatal(err)
	}
}

func TestOldSecretFindsNobodyButSleepersAreFound(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	t.Parallel()
	for name, absent := range map[string]bool{"a member": false, "removed for its absence": true} {
		t.Run(name, func(t *testing.T) {
			c := newTestClusterOverTCP(t, 3)
			public := localDHT(t, c)
			before := c.Authority()
			rendezvous := identity.RendezvousKey{2}
			admin, sleeperID := c.keys[0].ID(), c.keys[1].ID()
			c.remove(c.keys[2].ID())
			e, err := c.Authority().RendezvousChange(rendezvous)
			if err != nil {
				t.Fatal(err)
			}

			now := c.Authority().With(identity.Entry{Author: admin, Key: e.Key, Value: e.Value})
			vote, _ := identity.CauseMajority.Encode()
			if absent {
				now = now.With(identity.Entry{Author: admin, Key: identity.RemovalKey(sleeperID, 0, admin), Value: vote})
			}

			found := func(s identity.RendezvousKey) (ids []peer.ID) {
				peers, _ := publishedPeers(t.Context(), public, s)
				for _, p := range peers {
					ids = append(ids, p.ID)
				}
				return ids
			}

			awake := c.startWithSecrets(0, identity.NewRendezvousKeys(c.rendezvous, rendezvous), now, public)
			awake.publishNow(t)
			if old, newest := found(c.rendezvous), found(rendezvous); len(old) > 0 || !slices.Equal(newest, []peer.ID{admin}) {
				t.Fatalf("the old rendezvous key shows %v, the new one %v", old, newest)
			}

			sleeper := c.startWithSecrets(1, identity.NewRendezvousKeys(c.rendezvous), before, public)
			sleeper.publishNow(t)
			eventually(t, "the sleeper is missed", awake.missesSomebody)
			awake.findSleepers(t.Context(), 0)
			eventually(t, "the sleeper is connected", func() bool { return slices.Contains(sleeper.Connected(), admin) })
		})
	}
}

// A member that has not got the new rendezvous key yet must not show the others to an evicted peer.
func TestOnlyOwnAddressesGoUnderAnExposedSecret(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		a.log.write([]byte("a change"))
		b := c.start(c.keys[1], bootstrap(a))
		awaitAgreement(t, a, b)
		eventually(t, "it publishes both members", func() bool { return len(b.addrsToPublish(t.Context(), c.rendezvous, nil)) == 2 })
		c.remove(c.keys[2].ID())
		if got := b.addrsToPublish(t.Context(), c.rendezvous, nil); len(got) != 1 {
			t.Errorf("it publishes the addresses of %d members", len(got))
		}
		if got := b.addrsToPublish(t.Context(), c.rendezvous, a.allSignedAddrs()); len(got) != 2 {
			t.Errorf("it keeps %d of 2 members that are published anyway", len(got))
		}
	})
}
