package gossip

import (
	"bufio"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

func (c *testCluster) invite(ps ...*testPeer) identity.Invite {
	i := identity.Invite{Cluster: c.founding.ID(), Name: "test", Key: c.inviteKey, RendezvousKey: c.rendezvous}
	for _, p := range ps {
		i.Peers = append(i.Peers, p.info())
	}
	return i
}

func TestJoin(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		a.Announce(a.log.write([]byte("before")))
		awaitAgreement(t, a, b)

		k := c.key()
		f, err := FetchFounding(t.Context(), c.config(k), c.invite(a), c.record(k))
		if err != nil {
			t.Fatal(err)
		}
		if f.ID() != c.founding.ID() {
			t.Fatalf("founding record of %s, want %s", f.ID(), c.founding.ID())
		}

		j := c.start(k, func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			cfg.Record = c.record(k)
		})
		eventually(t, "the joining peer has all deltas", func() bool { return j.log.size() == 1 })

		// Only the sponsor listens to the first delta, but all members must get it.
		j.Announce(j.log.write([]byte("my record")))
		awaitAgreement(t, a, b, j)
		c.addMember(k) // the effect of that delta
		awaitConnected(t, a, b, j)
	})
}

// The member that accepted a joining peer may disconnect before the peer has the state. The peer still
// finds the others, because it got their addresses when it joined.
func TestJoiningPeerFindsMembersAfterItsSponsorHasGone(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		eventually(t, "the first member knows the other's address", func() bool { return len(a.allSignedAddrs()) == 2 })
		k := c.key()
		var synced atomic.Bool
		empty := identity.NewAuthority(c.founding)
		j := c.start(k, func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			cfg.Record = c.joinRecord(k)
			d.Authority = func() *identity.Authority {
				if synced.Load() {
					return c.Authority()
				}
				return empty
			}
		})

		eventually(t, "it knows an address of the other member", func() bool {
			return len(j.host.Peerstore().Addrs(b.ID())) > 0
		})
		a.stop()
		c.remove(a.ID())
		c.addMember(k)
		synced.Store(true)
		awaitConnected(t, j, b)
		if s := j.gater.Status(b.ID()); s != memberPeer {
			t.Errorf("status %d", s)
		}
	})
}

func TestJoinTriesAgain(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		k := c.key()
		a.Cut(k.ID())
		time.AfterFunc(500*time.Millisecond, a.Heal)
		cfg := c.config(k)
		cfg.Public = c.deadNodes()
		if _, err := FetchFounding(t.Context(), cfg, c.invite(a), c.record(k)); err != nil {
			t.Error(err)
		}
	})
}

func TestJoinRefused(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		other := newTestCluster(t, 1)
		k, foreign := c.key(), c.key()
		wrongCluster, wrongKey := c.invite(a), c.invite(a)
		wrongCluster.Cluster = other.founding.ID()
		wrongKey.Key = other.inviteKey
		for _, tc := range []struct {
			name   string
			invite identity.Invite
			record []byte
			head   error
			want   string
		}{
			{"wrong key", wrongKey, c.record(k), ErrJoinRefused, "unknown"},
			{"another cluster", wrongCluster, c.record(k), ErrJoinRefused, "another cluster"},
			{"record of somebody else", c.invite(a), c.record(foreign), ErrJoinRefused, "belongs to another computer"},
			{"no record", c.invite(a), nil, ErrJoinRefused, "envelope"},
			{"garbage", c.invite(a), []byte("garbage"), ErrJoinRefused, "envelope"},
		} {
			_, err := FetchFounding(t.Context(), c.config(k), tc.invite, tc.record)
			if !errors.Is(err, tc.head) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
			}
			if s := a.gater.Status(k.ID()); s != unknownPeer {
				t.Errorf("%s: status %d after a refusal", tc.name, s)
			}
		}
	})
}

func TestFullClusterAdmitsNobody(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, identity.MaxMembers-1)
		a := c.start(c.keys[0], nil)
		last, late := c.key(), c.key()
		if _, err := FetchFounding(t.Context(), c.config(last), c.invite(a), c.record(last)); err != nil {
			t.Fatal(err)
		}

		c.addMember(last)
		_, err := FetchFounding(t.Context(), c.config(late), c.invite(a), c.record(late))
		if !errors.Is(err, ErrJoinRefused) || !errors.Is(err, identity.ErrFull) {
			t.Errorf("got %v", err)
		}
	})
}

// A joining peer must show its member record again after it was disconnected.
func TestJoiningEndsWithTheConnection(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		k := c.key()
		if _, err := FetchFounding(t.Context(), c.config(k), c.invite(a), c.record(k)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the peer is unknown again", func() bool { return a.gater.Status(k.ID()) == unknownPeer })
	})
}

func TestFoundingRecordOfAnotherClusterIsRefused(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, other := newTestCluster(t, 1), newTestCluster(t, 1)
		liar := c.bareHost()
		serve := other.founding.Marshal()
		liar.SetStreamHandler(joinProtocol, func(s network.Stream) {
			_ = wire.WriteMessage(s, wire.JoinResponse{Founding: serve})
			_ = s.Close()
		})
		k := c.key()
		invite := c.invite()
		invite.Peers = []peer.AddrInfo{{ID: liar.ID(), Addrs: liar.Addrs()}}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()

		if _, err := FetchFounding(ctx, c.config(k), invite, c.record(k)); err == nil || !strings.Contains(err.Error(), "the invite is for") {
			t.Errorf("got %v", err)
		}
	})
}

// tryProtocol sends a request and returns an error if there is no answer in time.
func tryProtocol(ctx context.Context, h host.Host, to peer.ID, proto protocol.ID, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := h.NewStream(ctx, to, proto)
	if err != nil {
		return err
	}
	defer s.Reset()

	_ = s.SetDeadline(time.Now().Add(timeout))
	if err := wire.WriteMessage(s, wire.Request{Heartbeat: wire.Heartbeat{Digest: make([]byte, 32)}, Exchange: true}); err != nil {
		return err
	}

	_ = s.CloseWrite()
	_, err = wire.ReadFrame(bufio.NewReader(s), wire.MaxAnswer)
	return err
}

func TestUnknownPeerMayOnlyJoin(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		a.log.write([]byte("secret"))
		h := c.bareHost()
		if err := h.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		for _, proto := range []protocol.ID{syncProtocol, askProtocol, "/meshsub/1.1.0"} {
			if err := tryProtocol(t.Context(), h, a.ID(), proto, 2*time.Second); err == nil || errors.Is(err, io.EOF) {
				t.Errorf("%s: an unknown peer got an answer (%v)", proto, err)
			}
		}

		a.disconnectStrangers(time.Now().Add(2 * time.Minute)) // the minute for unknown peers is over
		eventually(t, "dropped", func() bool { return h.Network().Connectedness(a.ID()) == network.NotConnected })
	})
}

// A joining peer is a member in its own state before the others know it. What it sends in the meantime
// must not cause health findings.
func TestJoinCausesNoHealthFindings(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		k := c.key()
		if _, err := FetchFounding(t.Context(), c.config(k), c.invite(a), c.record(k)); err != nil {
			t.Fatal(err)
		}

		a.Cut(b.ID()) // so that b learns about the joining peer only from that peer
		own := c.Authority().After(c.keys[0].ID(), identity.Confirmation(k.ID(), identity.RoleDefault)).
			With(identity.Entry{Author: k.ID(), Priority: 1, Key: identity.MemberKey(k.ID()), Value: c.record(k)})
		j := c.start(k, func(cfg *Config, d *Deps) {
			bootstrap(a, b)(cfg, d)
			cfg.Record = c.joinRecord(k)
			d.Authority = func() *identity.Authority { return own }
		})
		eventually(t, "connected to both", func() bool { return len(j.connected()) == 2 })
		j.Announce(j.log.write([]byte("my record")))
		for range 3 {
			for _, p := range []*testPeer{a, b} {
				for _, err := range j.Ask(t.Context(), p.ID(), []byte("all")) {
					if err == nil {
						t.Error("a joining peer got an answer")
					}
				}
				j.queueExchange(p.ID())
			}
		}

		awaitAgreement(t, a, j)
		awaitAgreement(t, b, j)
		for _, p := range []*testPeer{a, b} {
			if h := p.Health(); len(h) != 0 {
				t.Errorf("health after a join: %+v", h)
			}
		}
	})
}

func TestRemovedMemberIsDisconnected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c, ps := startThree(t)
		gone := ps[2]
		c.remove(gone.ID())
		eventually(t, "dropped", func() bool {
			return ps[0].host.Network().Connectedness(gone.ID()) == network.NotConnected &&
				ps[1].host.Network().Connectedness(gone.ID()) == network.NotConnected
		})
		size := ps[0].log.size()
		gone.Announce(gone.log.write([]byte("late")))
		ps[0].Announce(ps[0].log.write([]byte("on")))
		eventually(t, "the other members still exchange changes", func() bool { return ps[1].log.size() == size+1 })
		if ps[0].log.size() != size+1 {
			t.Error("a delta of a removed member was accepted")
		}
	})
}

func TestPeerEvictedRightAfterJoiningGetsNoNewChanges(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		a := c.start(c.keys[0], nil)
		k := c.key()
		own := c.Authority().After(c.keys[0].ID(), identity.Confirmation(k.ID(), identity.RoleDefault)).
			With(identity.Entry{Author: k.ID(), Priority: 1, Key: identity.MemberKey(k.ID()), Value: c.record(k)})
		j := c.start(k, func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			cfg.Record = c.joinRecord(k)
			d.Authority = func() *identity.Authority { return own }
		})
		eventually(t, "both take part in the topic", func() bool { return a.pubsubStream(j) != nil && j.pubsubStream(a) != nil })
		a.Announce(a.log.write([]byte("before")))
		awaitAgreement(t, a, j)
		c.addMember(k)
		c.remove(k.ID())
		a.Announce(a.log.write([]byte("eviction")))

		// The peer learns of its eviction from the delta, or from the other peer when it reconnects.
		eventually(t, "it knows of the eviction", func() bool { return j.log.size() == 2 || j.Excluded() == identity.Evicted })
		a.Announce(a.log.write([]byte("secret")))
		eventually(t, "dropped", func() bool { return a.host.Network().Connectedness(k.ID()) == network.NotConnected })
		if j.log.size() > 2 {
			t.Error("the evicted peer got a new change")
		}
	})
}

// A member that was removed while it was cut off is told when it connects, and gets no new
// changes. This also holds if it still has the rights of a joining peer.
func TestEvictedPeerIsTold(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		out := c.keys[1]
		before := c.Authority()
		a.gater.joining.Store(out.ID(), true)
		c.remove(out.ID())
		a.log.write([]byte("new"))
		b := c.start(out, func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			cfg.Record = c.joinRecord(out)
			d.Authority = func() *identity.Authority { return before }
		})
		eventually(t, "it is told", func() bool { return b.Excluded() == identity.Evicted })
		if b.log.size() > 0 {
			t.Error("it got a new change")
		}
		if a.Excluded() != "" {
			t.Error("the remaining member believes that it was removed")
		}
	})
}

// A peer that was told that it is evicted finds out by itself that the eviction is invalid,
// even if the member who told it is offline.
func TestOutdatedEvictionIsIgnored(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		founder := c.keys[0].ID()
		admin := c.keys[1].ID()
		evicted := c.keys[2]
		var own atomic.Pointer[identity.Authority]
		charter, err := c.Authority().NewCharter(c.Authority().SignedSuccession(), []peer.ID{admin}, "")
		if err != nil {
			t.Fatal(err)
		}
		own.Store(c.Authority().After(founder, charter))
		a := c.start(c.keys[1], func(_ *Config, d *Deps) {
			known := own.Load().After(admin, identity.Eviction(evicted.ID(), admin))
			d.Authority = func() *identity.Authority { return known }
		})
		b := c.start(evicted, func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			cfg.Record = c.joinRecord(evicted)
			d.Authority = own.Load
		})
		eventually(t, "it is told", func() bool { return b.Excluded() == identity.Evicted })
		a.stop()
		if b.Excluded() == "" {
			t.Error("it forgets the eviction when the other member goes offline")
		}

		own.Store(c.Authority().After(founder, identity.Eviction(admin, founder)))
		if b.Excluded() != "" {
			t.Error("it still believes that it is evicted, although the founder has evicted the member who said so")
		}
	})
}

func TestStrangersDoNotKeepFriendsOut(t *testing.T) {
	t.Parallel()
	c := newTestClusterOverTCP(t, 1)
	a := c.start(c.keys[0], nil)
	for range 20 {
		if err := c.bareHost().Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}
	}
	k := c.key()
	if _, err := FetchFounding(t.Context(), c.config(k), c.invite(a), c.record(k)); err != nil {
		t.Error(err)
	}
}
