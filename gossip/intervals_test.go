package gossip

import (
	"errors"
	"slices"
	"testing"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/record"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

func TestIntervalsGrowWithTheCluster(t *testing.T) {
	for _, tc := range []struct {
		members int
		want    time.Duration
	}{{0, 30 * time.Second}, {3, 30 * time.Second}, {64, 30 * time.Second}, {100, 46875 * time.Millisecond}, {128, time.Minute}, {500, 92 * time.Second}, {5000, 92 * time.Second}} {
		if got := scale(30*time.Second, tc.members); got != tc.want {
			t.Errorf("%d members: %v, want %v", tc.members, got, tc.want)
		}
	}

	if got := scale(5*time.Minute, 500); got != 5*time.Minute {
		t.Errorf("a long interval became %v", got)
	}
	for n := range 5000 { // package members relies on a heartbeat every two minutes
		if worst := scale(defaultHeartbeat, n) * 9 / 8; worst >= 2*time.Minute {
			t.Fatalf("%d members: %v between heartbeats", n, worst)
		}
	}
}

// sealedAddrs returns a signed peer record with one address.
func sealedAddrs(t *testing.T, k identity.Key, seq uint64, addr string) []byte {
	t.Helper()
	env, err := record.Seal(&peer.PeerRecord{PeerID: k.ID(), Addrs: []ma.Multiaddr{ma.StringCast(addr)}, Seq: seq}, k.Private())
	if err != nil {
		t.Fatal(err)
	}
	raw, err := env.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func (n *Network) peerRecord(p peer.ID) *peer.PeerRecord {
	if r, _, err := openPeerRecord(n.signedAddrs(p)); err == nil {
		return &r
	}
	return nil
}

func TestOnlyNewAddressesOfMembersAreStored(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		n := c.start(c.keys[0], nil)
		first := sealedAddrs(t, c.keys[1], 5, "/ip4/127.9.0.1/tcp/1")
		second := sealedAddrs(t, c.keys[1], 6, "/ip4/127.9.0.2/tcp/1")
		n.storeAddrs(false, first)
		if got := n.peerRecord(c.keys[1].ID()); got == nil || got.Seq != 5 {
			t.Fatalf("stored %v", got)
		}

		forged := sealedAddrs(t, c.keys[1], 7, "/ip4/127.9.0.3/tcp/1")
		forged[len(forged)-1] ^= 1
		n.storeAddrs(false, sealedAddrs(t, c.keys[1], 4, "/ip4/127.9.0.4/tcp/1"), []byte("x"), nil)
		if got := n.peerRecord(c.keys[1].ID()); got.Seq != 5 {
			t.Errorf("an older record replaced it: %v", got)
		}

		stranger := c.key()
		n.storeAddrs(false, sealedAddrs(t, stranger, 9, "/ip4/127.9.0.5/tcp/1"))
		if got := n.peerRecord(stranger.ID()); got != nil {
			t.Errorf("stored addresses of an unknown peer: %v", got)
		}

		n.storeAddrs(false, forged, second)
		if got := n.peerRecord(c.keys[1].ID()); got.Seq != 6 {
			t.Errorf("kept %v", got)
		}
	})
}

// In a large cluster, a peer that learns hundreds of addresses at once must not dial them all.
func TestDialsAreLimited(t *testing.T) {
	simulated(t, func(t *testing.T) {
		for members, batches := range map[int][]int{30: {8, 8, 8, 5, 0}, fullMeshMembers + 1: {8, 8, 8, 0}} {
			c := newTestCluster(t, members)
			n, err := New(c.config(c.keys[0]), Deps{Blocks: newFakeLog(c.keys[0]), Summary: newFakeLog(c.keys[0]).summary, Authority: c.Authority})
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()

			var dialed peer.ID
			for i, want := range batches {
				ids := n.peers.startDials(time.Now(), n.peersToDial(), n.missingConnections())
				if len(ids) != want {
					t.Errorf("%d members: %d dials in batch %d, want %d", members, len(ids), i, want)
				}
				if i == 0 {
					dialed = ids[0]
				}
			}

			n.peers.dialed(dialed, errors.New("away"))
			if slices.Contains(n.peers.startDials(time.Now(), n.peersToDial(), n.missingConnections()), dialed) {
				t.Error("a peer is dialed again right after a failed dial")
			}
		}
	})
}

func TestOnlySignedMessagesAreForwarded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		far := c.keys[2].ID()
		b.Cut(far)
		awaitConnected(t, a, b)
		topic := c.joinTopicAsMember(t, 2, a)
		p, err := wire.NewPacker()
		if err != nil {
			t.Fatal(err)
		}

		said := uint64(0)
		signed := pubsub.WithSecretKeyAndPeerId(c.keys[2].Private(), far)
		say := func(count uint64, opts ...pubsub.PubOpt) {
			said++
			raw, err := p.Pack(&wire.Message{Heartbeat: &wire.Heartbeat{Number: 1000*count + said, Count: count, Digest: make([]byte, 32)}})
			if err == nil {
				err = topic.Publish(t.Context(), raw, opts...)
			}
			if err != nil {
				t.Fatal(err)
			}
		}

		count := func(n *testPeer) uint64 {
			n.peers.mu.Lock()
			defer n.peers.mu.Unlock()
			return n.peers.get(far).Count
		}

		eventually(t, "the heartbeat is forwarded", func() bool { say(1, signed); return count(b) == 1 })
		eventually(t, "the connected peer receives the heartbeat", func() bool { say(3); return count(a) == 3 })
		eventually(t, "the other peer receives the heartbeat", func() bool { say(2, signed); return count(b) != 1 })
		if got := count(b); got != 2 {
			t.Errorf("a heartbeat without a signature was forwarded: %d", got)
		}
	})
}

func TestReachesAll(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.start(c.keys[0], nil)
		heard := c.keys[1].ID()
		n.peers.onHeartbeat(heard, &wire.Heartbeat{Digest: make([]byte, 32)}, false)
		heartbeat := &wire.Message{Heartbeat: &wire.Heartbeat{}}
		pin := &wire.Message{Heads: [][]byte{{1}}}
		for _, tc := range []struct {
			name       string
			topicPeers []peer.ID
			m          *wire.Message
			want       bool
		}{
			{"a heartbeat, all are connected", []peer.ID{heard, c.keys[2].ID(), "another"}, heartbeat, true},
			{"a heartbeat, a silent member is not connected", []peer.ID{heard}, heartbeat, false},
			{"a pin, a silent member is not connected", []peer.ID{heard}, pin, true},
			{"a pin, a member that sends heartbeats is not connected", []peer.ID{c.keys[2].ID()}, pin, false},
		} {
			if got := n.reachesAll(tc.topicPeers, tc.m); got != tc.want {
				t.Errorf("%s: %t, want %t", tc.name, got, tc.want)
			}
		}
	})
}
