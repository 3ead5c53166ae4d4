package gossip

import (
	"bufio"
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

// most counts running calls and their maximum.
type most struct{ now, ever atomic.Int64 }

func (m *most) begin() {
	n := m.now.Add(1)
	for ever := m.ever.Load(); n > ever && !m.ever.CompareAndSwap(ever, n); ever = m.ever.Load() {
	}
}

func (m *most) end() { m.now.Add(-1) }

// Only a few requests to one member run at a time. The others wait.
func TestConcurrentRequestsToOneMember(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		var at most
		release := make(chan struct{})
		a := c.start(c.keys[0], func(_ *Config, d *Deps) {
			d.Answerer = answerFunc(func(ctx context.Context, _ peer.ID, _ []byte, yield func([]byte) error) error {
				at.begin()
				defer at.end()
				select {
				case <-release:
				case <-ctx.Done():
				}
				return yield([]byte("yes"))
			})
		})

		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()

		var asking sync.WaitGroup
		for range 6 * maxAsks {
			asking.Go(func() {
				for got, err := range b.Ask(ctx, a.ID(), []byte("x")) {
					if err != nil || !bytes.Equal(got, []byte("yes")) {
						t.Errorf("Ask = %q, %v; want yes", got, err)
					}
				}
			})
		}

		eventually(t, "some are answered at once", func() bool { return at.now.Load() == maxAsks })
		close(release)
		asking.Wait()
		if n := at.ever.Load(); n > maxAsks {
			t.Errorf("%d concurrent requests from one member", n)
		}
	})
}

// While an exchange with a slow member runs, further ones are merged into a single one that follows.
func TestExchangesWithOneMemberDoNotPileUp(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		var at most
		var all atomic.Int64
		release := make(chan struct{})
		h := c.fakePeer(t, 1, func(network.Stream, *wire.Request) {})
		h.SetStreamHandler(syncProtocol, func(s network.Stream) {
			defer s.Close()
			at.begin()
			all.Add(1)
			_, err := wire.ReadMessage[wire.Request](bufio.NewReader(s), wire.MaxRequest)
			select {
			case <-release:
			case <-t.Context().Done():
			}

			at.end()
			if err != nil { // before the peer can see that the exchange is over
				return
			}
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: wire.Heartbeat{Digest: make([]byte, 32)}})
		})
		if err := h.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		eventually(t, "an exchange is running", func() bool { return all.Load() > 0 })
		for range 16 {
			a.queueExchange(h.ID())
		}

		close(release)
		eventually(t, "another exchange follows", func() bool { return all.Load() > 1 && at.now.Load() == 0 })
		if n := at.ever.Load(); n > 1 {
			t.Errorf("%d exchanges at once", n)
		}
	})
}
