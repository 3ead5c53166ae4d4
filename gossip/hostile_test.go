package gossip

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

// checkDelivery checks that changes still reach all peers.
func checkDelivery(t *testing.T, ps ...*testPeer) {
	t.Helper()
	ps[0].Announce(ps[0].log.write([]byte("still here")))
	awaitAgreement(t, ps...)
}

func TestGarbageOnEveryProtocol(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		h := c.fakePeer(t, 2, func(network.Stream, *wire.Request) {})
		if err := h.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		noise := make([]byte, 100<<10)
		_, _ = rand.Read(noise)
		for _, proto := range []protocol.ID{syncProtocol, joinProtocol, askProtocol, "/meshsub/1.1.0"} {
			for name, raw := range map[string][]byte{
				"noise": noise, "huge length": {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f}, "endless length": []byte(strings.Repeat("\xff", 20)),
				"promised, not sent": {0xc0, 0x84, 0x3d, 1, 2, 3}, "nothing": nil, "empty frame": {0}, "empty map": {1, 0xa0}, "nested": append([]byte{200, 1}, []byte(strings.Repeat("\x81", 200))...),
			} {
				s, err := h.NewStream(t.Context(), a.ID(), proto)
				if err != nil {
					t.Fatalf("open a stream for %s: %v", proto, err)
				}
				_, _ = s.Write(raw)
				_ = s.CloseWrite()
				_ = s.SetReadDeadline(time.Now().Add(2 * time.Second))
				if n, err := io.Copy(io.Discard, s); err != nil && n > 100<<10 {
					t.Errorf("%s: %s: %d bytes of answer", proto, name, n)
				}
				_ = s.Reset()
			}
		}
		checkDelivery(t, a, b)
	})
}

// joinTopicAsMember returns the topic as seen by a member that can publish anything.
func (c *testCluster) joinTopicAsMember(t *testing.T, i int, to *testPeer) *pubsub.Topic {
	t.Helper()
	_, topic := c.hostOnTopic(t, i, to)
	return topic
}

func (c *testCluster) hostOnTopic(t *testing.T, i int, to *testPeer) (host.Host, *pubsub.Topic) {
	t.Helper()
	h := c.fakePeer(t, i, func(network.Stream, *wire.Request) {})
	ps, err := pubsub.NewGossipSub(t.Context(), h, pubsub.WithFloodPublish(true), pubsub.WithMaxMessageSize(1<<20),
		pubsub.WithMessageSignaturePolicy(signaturePolicy), pubsub.WithNoAuthor(), pubsub.WithMessageIdFn(messageID))
	if err != nil {
		t.Fatal(err)
	}

	topic, err := ps.Join(to.topicName())
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Connect(t.Context(), to.info()); err != nil {
		t.Fatal(err)
	}

	eventually(t, "subscribed to the topic", func() bool { return len(topic.ListPeers()) > 0 })
	return h, topic
}

func TestGarbageOnTheTopic(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		topic := c.joinTopicAsMember(t, 2, a)
		for i := range 200 {
			noise := make([]byte, 1+i%50*20)
			_, _ = rand.Read(noise)
			noise[0] = byte(i % 3)
			if err := topic.Publish(t.Context(), noise); err != nil {
				t.Fatal(err)
			}
		}
		checkDelivery(t, a, b)
	})
}

func TestFloodOnTheTopicDelaysNobody(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		topic := c.joinTopicAsMember(t, 2, a)
		p, err := wire.NewPacker()
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := 0; ctx.Err() == nil; i++ { // heads that do not exist; pubsub drops many messages on a busy machine
				head := cidOf(fmt.Append(nil, i))
				raw, _ := p.Pack(&wire.Message{Heads: [][]byte{head.Bytes()}})
				_ = topic.Publish(ctx, raw)
				if i%10 == 9 {
					time.Sleep(time.Millisecond) // virtual time passes only while everybody waits
				}
			}
		}()

		checkDelivery(t, a, b)
		eventually(t, "the heads arrive", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.wanted) > 0
		})

		cancel()
		<-done
		checkDelivery(t, b, a)
		a.mu.Lock()
		defer a.mu.Unlock()

		if n := len(a.wanted[c.keys[2].ID()]); n > maxWanted {
			t.Errorf("%d heads of one peer are wanted, want at most %d", n, maxWanted)
		}
	})
}

func TestIdleConnectionsDelayNobody(t *testing.T) {
	t.Parallel()
	c := newTestClusterOverTCP(t, 3)
	a := c.start(c.keys[0], nil)
	addr, err := manet.ToNetAddr(a.Addrs()[0])
	if err != nil {
		t.Fatal(err)
	}

	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	for range maxConnsPerIP {
		conn, err := d.Dial("tcp", addr.String())
		if err != nil {
			t.Skip("one loopback address only:", err)
		}
		defer conn.Close()
	}

	// Only the first attempt counts, because libp2p closes idle connections after 15 seconds.
	first := c.fakePeer(t, 2, func(network.Stream, *wire.Request) {})
	if err := first.Connect(t.Context(), a.info()); err != nil {
		t.Fatal("a member cannot connect:", err)
	}

	b := c.start(c.keys[1], bootstrap(a))
	checkDelivery(t, a, b)
}
