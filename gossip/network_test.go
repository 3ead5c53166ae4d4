package gossip

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

// startThree starts three members. The second and third know only the address of the first.
func startThree(t *testing.T) (*testCluster, []*testPeer) {
	t.Helper()
	c := newTestCluster(t, 3)
	a := c.start(c.keys[0], nil)
	ps := []*testPeer{a, c.start(c.keys[1], bootstrap(a)), c.start(c.keys[2], bootstrap(a))}
	awaitConnected(t, ps...)
	return c, ps
}

func TestSmallAndLargeDeltasReachAllMembers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		for i, size := range []int{10, 100, wire.MaxInline - 100, wire.MaxInline + 1, 100 << 10, 900 << 10} {
			from := ps[i%len(ps)]
			from.Announce(from.log.write(bytes.Repeat([]byte{byte(i)}, size)))
			awaitAgreement(t, ps...)
		}
	})
}

// pubsubStream returns the stream on which p sends the messages of the topic to another
// peer, or nil.
func (p *testPeer) pubsubStream(to *testPeer) network.Stream {
	for _, conn := range p.host.Network().ConnsToPeer(to.ID()) {
		for _, s := range conn.GetStreams() {
			if s.Stat().Direction == network.DirOutbound && strings.HasPrefix(string(s.Protocol()), "/meshsub/") {
				return s
			}
		}
	}
	return nil
}

func TestMemberReconnectsIfPubsubForgetsIt(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		conn := a.host.Network().ConnsToPeer(b.ID())[0]
		eventually(t, "the connection is closed", func() bool {
			s := a.pubsubStream(b)
			if !conn.IsClosed() && s != nil {
				_ = s.Reset() // as if the stream belonged to an older connection that has ended
			}
			return conn.IsClosed()
		})

		awaitConnected(t, a, b)
		a.Announce(a.log.write([]byte("new")))
		awaitAgreement(t, a, b)
	})
}

// hearsSoon checks that announcements arrive in both directions, well before the next regular exchange.
func hearsSoon(t *testing.T, a, b *testPeer) {
	t.Helper()
	for _, from := range []*testPeer{a, b} {
		from.Announce(from.log.write([]byte(from.ID())))
		time.Sleep(time.Second)
		if a.log.size() != b.log.size() {
			t.Fatalf("the members have %d and %d deltas", a.log.size(), b.log.size())
		}
	}
}

func TestDeadConnectionDoesNotHideALiveOne(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		old := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, old)
		time.Sleep(time.Second)
		c.net.Divide(c.net.HostConfig(2)) // the member's connection dies without notice
		defer c.net.Divide()
		b := c.start(c.keys[1], bootstrap(a))
		time.Sleep(probeTimeout + resubscribeTime + 5*time.Second)
		hearsSoon(t, a, b)
	})
}

func TestSecondConnectionLeavesALiveOneOpen(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		awaitConnected(t, a, c.start(c.keys[1], bootstrap(a)))
		first := a.host.Network().ConnsToPeer(c.keys[1].ID())[0]
		awaitConnected(t, c.start(c.keys[1], bootstrap(a)))
		time.Sleep(probeTimeout + time.Second)
		if first.IsClosed() {
			t.Error("the first connection is closed")
		}
	})
}

// deafHost fails to open its first pubsub stream.
type deafHost struct {
	host.Host
	failed atomic.Bool
}

func (h *deafHost) NewStream(ctx context.Context, p peer.ID, protocols ...protocol.ID) (network.Stream, error) {
	if strings.HasPrefix(string(protocols[0]), "/meshsub/") && !h.failed.Swap(true) {
		return nil, network.ErrReset
	}
	return h.Host.NewStream(ctx, p, protocols...)
}

func TestMemberReconnectsIfPubsubCannotOpenItsStream(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], func(cfg *Config, _ *Deps) {
			newHost := cfg.NewHost
			cfg.NewHost = func(opts ...libp2p.Option) (host.Host, error) {
				h, err := newHost(opts...)
				return &deafHost{Host: h}, err
			}
		})
		b := c.start(c.keys[1], bootstrap(a))
		time.Sleep(2*subscribeTime + 2*time.Second)
		hearsSoon(t, a, b)
	})
}

func TestMembersLearnAddressesFromEachOther(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t) // the second and third do not know each other's address
		if ps[1].host.Network().Connectedness(ps[2].ID()) != network.Connected {
			t.Error("the second and third are not connected")
		}
	})
}

// Each of the two ignores the addresses of the other, because it does not know it as a member yet.
func TestMembersThatJoinTogetherConnectSoon(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		founder := c.start(c.keys[0], nil)
		founding := c.Authority()

		var hasHeard atomic.Bool
		var joiners []*testPeer
		for range 2 {
			k := c.key()
			c.addMember(k)
			own := founding.With(identity.Entry{Author: k.ID(), Priority: 100, Key: identity.MemberKey(k.ID()), Value: c.record(k)})
			own = own.After(founder.ID(), identity.Confirmation(k.ID(), identity.RoleDefault))
			joiners = append(joiners, c.start(k, func(cfg *Config, deps *Deps) {
				cfg.Bootstrap = []peer.AddrInfo{founder.info()}
				deps.Authority = func() *identity.Authority {
					if hasHeard.Load() {
						return c.Authority()
					}
					return own
				}
			}))
		}

		time.Sleep(5 * time.Second)
		hasHeard.Store(true)
		time.Sleep(exchangeInterval / 3)
		if !joiners[0].state(joiners[1].ID()).Connected {
			t.Error("the two wait for a regular exchange to learn each other's address")
		}
	})
}

func TestPeersSaysWhoIsHeardThroughOthers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		isForwarded := func() bool { return ps[1].state(ps[2].ID()).Forwarded }
		if isForwarded() {
			t.Error("a connected member counts as forwarded")
		}

		ps[1].Cut(ps[2].ID())
		time.Sleep(forwardTime / 2)
		if isForwarded() {
			t.Error("a heartbeat from before the cut counts as forwarded")
		}
		eventually(t, "the first member forwards a heartbeat", isForwarded)
	})
}

func TestMembersAgreeAfterAPartition(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		ps[2].Cut(ps[0].ID(), ps[1].ID())
		eventually(t, "cut", func() bool { return len(ps[2].connected()) == 0 })
		for i, p := range ps {
			for j := range 20 {
				p.Announce(p.log.write(fmt.Appendf(nil, "%d in the split %d", i, j)))
			}
		}

		awaitAgreement(t, ps[0], ps[1])
		if ps[2].log.size() != 20 {
			t.Fatalf("the cut peer has %d deltas, want its own 20", ps[2].log.size())
		}

		ps[2].Heal()
		awaitAgreement(t, ps...)
		if ps[0].log.size() != 60 {
			t.Errorf("%d deltas after the split, want 60", ps[0].log.size())
		}
	})
}

func TestStatusReportsReachAllMembers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		raw := statusReportOf(ps[0].ID(), 1, 100)
		_, _ = ps[0].records.Accept(t.Context(), raw)
		ps[0].ShareStatusReport(raw)
		large := statusReportOf(ps[1].ID(), 7, 200<<10) // too large for the topic
		_, _ = ps[1].records.Accept(t.Context(), large)
		ps[1].ShareStatusReport(large)
		for _, p := range ps {
			eventually(t, "statements", func() bool {
				s := p.records.Seqs()
				return s[ps[0].ID()] == 1 && s[ps[1].ID()] == 7
			})
		}
	})
}

// A restored peer has signed another report with the same number. It learns of the first one.
func TestReportWithReusedNumberComesBack(t *testing.T) {
	simulated(t, func(t *testing.T) {
		_, ps := startThree(t)
		lost := statusReportOf(ps[0].ID(), 3, 100)
		own := statusReportOf(ps[0].ID(), 3, 50)
		_, _ = ps[0].records.Accept(t.Context(), own)
		for _, p := range ps[1:] {
			_, _ = p.records.Accept(t.Context(), lost)
		}
		eventually(t, "the lost report", func() bool {
			ps[0].records.mu.Lock()
			defer ps[0].records.mu.Unlock()
			return ps[0].records.conflicts > 0
		})
	})
}

func TestRunWithEndedContext(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		p := newFakeLog(c.keys[0])
		n, err := New(c.config(c.keys[0]), Deps{Blocks: p, Summary: p.summary, Authority: c.Authority})
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
		if err := n.Close(); err != nil {
			t.Errorf("Close after Run: %v", err)
		}
	})
}
