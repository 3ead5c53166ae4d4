package gossip

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/pinset"
)

// fill writes n deltas of random data.
func (l *fakeLog) fill(n, size int) {
	r := rand.NewChaCha8([32]byte{1})
	for i := range n {
		b := make([]byte, size)
		_, _ = r.Read(b)
		l.write(fmt.Append(b, i))
	}
}

func TestInterruptedTransferContinuesFromAnotherPeer(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		a.log.fill(2000, 1000)
		b := c.start(c.keys[1], bootstrap(a))
		awaitAgreement(t, a, b)

		var cut atomic.Int64 // deltas received when the connection broke
		broken := make(chan struct{})
		sent := map[*testPeer]*atomic.Int64{a: {}, b: {}}
		for p, sent := range sent { // the sender must not finish before the connection breaks
			p.log.mu.Lock()
			p.log.lie = func(raw []byte) []byte {
				if sent.Add(1) > 1200 {
					select {
					case <-broken:
					case <-t.Context().Done():
					}
				}
				return raw
			}
			p.log.mu.Unlock()
		}

		var source *testPeer
		late := c.start(c.keys[2], func(cfg *Config, d *Deps) {
			bootstrap(a, b)(cfg, d)
			l := d.Blocks.(*fakeLog)
			l.onAdmit = func(n int) {
				if n == 700 && cut.CompareAndSwap(0, int64(n)) {
					defer close(broken)
					for _, p := range []*testPeer{a, b} {
						if sent[p].Load() > 0 {
							source = p
							p.Cut(c.keys[2].ID())
						}
					}
				}
			}
		})

		awaitAgreement(t, a, b, late)
		if cut.Load() == 0 || source == nil {
			t.Fatal("the connection did not break")
		}

		other := a
		if source == a {
			other = b
		}
		if n := sent[other].Load(); n == 0 || n > 2000-500 {
			t.Errorf("the second source sent %d deltas, want the rest of 2000", n)
		}
		if late.log.received > 2000+600 {
			t.Errorf("received %d deltas for 2000, so some were sent twice", late.log.received)
		}
	})
}

func TestPeersShowsProgress(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		a.log.fill(500, 1000)
		seen := make(chan pinset.SyncProgress, 1)
		var b *testPeer
		ready := make(chan struct{})
		b = c.start(c.keys[1], func(cfg *Config, d *Deps) {
			bootstrap(a)(cfg, d)
			d.Blocks.(*fakeLog).onAdmit = func(n int) {
				<-ready
				if n != 250 {
					return
				}
				for _, s := range b.Peers() {
					if s.Sync != nil {
						seen <- *s.Sync
					}
				}
			}
		})

		close(ready)
		awaitAgreement(t, a, b)
		select {
		case p := <-seen:
			if p.Blocks < 250 || p.Blocks > 500 {
				t.Errorf("Blocks = %d, want 250 to 500", p.Blocks)
			}
			if p.Total != 500 {
				t.Errorf("Total = %d, want 500", p.Total)
			}
			if p.Bytes < 250_000 {
				t.Errorf("Bytes = %d, want at least 250000", p.Bytes)
			}
		default:
			t.Error("no progress was shown")
		}
	})
}

// fakePeer returns a host with the key of a member. Serve answers its sync requests.
func (c *testCluster) fakePeer(t *testing.T, i int, serve func(s network.Stream, req *wire.Request)) host.Host {
	t.Helper()
	cfg := c.config(c.keys[i]).withDefaults()
	g := newGater(c.Authority, nil)
	h, err := newHost(cfg, g, &trafficCounter{}, nil, &natInfo{})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = h.Close() })
	h.SetStreamHandler(syncProtocol, func(s network.Stream) {
		defer s.Close()
		req, err := wire.ReadMessage[wire.Request](bufio.NewReader(s), wire.MaxRequest)
		if err == nil {
			serve(s, req)
		}
	})
	return h
}

func TestInvalidAnswersAreRefused(t *testing.T) {
	t.Parallel()
	foreign := newFakeLog(newTestCluster(t, 1).keys[0])
	for i := range 3 {
		foreign.write(fmt.Append([]byte("foreign"), i))
	}

	greeting := wire.Heartbeat{Number: 1, Heads: wire.CIDBytes(foreign.sorted()), Digest: make([]byte, 32)}
	for _, tc := range []struct {
		name string
		lie  func(s network.Stream)
	}{
		{"garbage for an answer", func(s network.Stream) { _, _ = s.Write(bytes.Repeat([]byte{0xff}, 100)) }},
		{"huge answer promised", func(s network.Stream) { _, _ = s.Write([]byte{0xff, 0xff, 0xff, 0xff, 0x0f}) }},
		{"garbage for deltas", func(s network.Stream) {
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: greeting})
			_, _ = s.Write(bytes.Repeat([]byte("x"), 1000))
		}},
		{"delta without its parents", func(s network.Stream) {
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: greeting})
			stream(s, foreign.raw[foreign.order[2]])
		}},
		{"no end", func(s network.Stream) {
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: greeting})
			_ = s.CloseWrite()
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				a := c.start(c.keys[0], nil)
				a.log.fill(5, 10)
				lied := make(chan struct{}, 100)
				h := c.fakePeer(t, 1, func(s network.Stream, req *wire.Request) {
					if len(req.Want) > 0 {
						tc.lie(s)
						lied <- struct{}{}
						return
					}
					_ = wire.WriteMessage(s, wire.Answer{Heartbeat: greeting})
				})

				b := c.start(c.keys[2], func(cfg *Config, d *Deps) {
					bootstrap(a)(cfg, d)
					cfg.Bootstrap = append(cfg.Bootstrap, peer.AddrInfo{ID: h.ID(), Addrs: h.Addrs()})
				})
				select {
				case <-lied:
				case <-time.After(testTimeout):
					t.Fatalf("the peer with invalid data was not asked: %+v", b.Peers())
				}

				awaitAgreement(t, a, b)
				if b.log.size() != 5 {
					t.Errorf("%d deltas, want the 5 valid ones", b.log.size())
				}

				a.Announce(a.log.write([]byte("more")))
				awaitAgreement(t, a, b)
			})
		})
	}
}

func stream(s network.Stream, raw ...[]byte) {
	w, err := wire.NewBlockWriter(s)
	if err != nil {
		return
	}
	for _, b := range raw {
		_ = w.Write(b)
	}
	_ = w.End()
}

// answerFunc implements Answerer.
type answerFunc func(ctx context.Context, from peer.ID, req []byte, yield func([]byte) error) error

func (f answerFunc) Answer(ctx context.Context, from peer.ID, req []byte, yield func([]byte) error) error {
	return f(ctx, from, req, yield)
}

func TestAsk(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		gone := make(chan error, 1)
		a := c.start(c.keys[0], func(_ *Config, d *Deps) {
			d.Answerer = answerFunc(func(ctx context.Context, from peer.ID, req []byte, yield func([]byte) error) error {
				switch string(req) {
				case "fail":
					_ = yield([]byte("one"))
					return errors.New("the reason")
				case "endless":
					for {
						if err := yield(make([]byte, 10_000)); err != nil {
							gone <- err
							return err
						}
					}
				case "hang":
					<-ctx.Done()
					return ctx.Err()
				}

				for i := range 1000 {
					if err := yield(fmt.Appendf(nil, "%s %s %d", from, req, i)); err != nil {
						return err
					}
				}
				return nil
			})
		})

		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		awaitAgreement(t, a, b) // from then on, both answer requests

		n := 0
		for reply, err := range b.Ask(t.Context(), a.ID(), []byte("count")) {
			if want := fmt.Sprintf("%s count %d", b.ID(), n); err != nil || string(reply) != want {
				t.Fatalf("reply %q, %v; want %q", reply, err, want)
			}
			n++
		}

		if n != 1000 {
			t.Errorf("%d replies, want 1000", n)
		}
		var last error
		n = 0
		for _, err := range b.Ask(t.Context(), a.ID(), []byte("fail")) {
			last = err
			n++
		}

		if n != 2 || last == nil || !strings.Contains(last.Error(), "the reason") {
			t.Errorf("a failing answer: %d replies, %v", n, last)
		}
		for range b.Ask(t.Context(), a.ID(), []byte("endless")) {
			break
		}

		select {
		case <-gone:
		case <-time.After(testTimeout):
			t.Error("the Answerer did not notice that the other peer has disconnected")
		}

		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		for _, err := range b.Ask(ctx, a.ID(), []byte("hang")) {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a passed deadline", err)
			}
		}

		for _, err := range b.Ask(t.Context(), c.key().ID(), []byte("x")) {
			if err == nil {
				t.Error("an offline peer answered")
			}
		}
	})
}

// A member that announces endless heads that do not exist cannot delay the heads of others.
func TestMissingHeadsDelayNobody(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		a := c.start(c.keys[0], nil)
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		hostile := c.fakePeer(t, 2, func(s network.Stream, _ *wire.Request) {
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: wire.Heartbeat{Digest: make([]byte, 32)}})
			stream(s)
		})
		if err := hostile.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		for i := range 20 {
			for j := range 100 {
				a.fetchHeads([]cid.Cid{cidOf([]byte{byte(i), byte(j)})}, hostile.ID())
			}
			b.Announce(b.log.write(make([]byte, wire.MaxInline+i))) // too large for a message, so it must be fetched
			begin := time.Now()
			awaitAgreement(t, a, b)
			if took := time.Since(begin); took > maxTurn/2 {
				t.Errorf("a change arrived after %s", took)
			}
		}
	})
}

// After a failed transfer, the next ones follow soon, but with growing pauses. Otherwise,
// changes that this peer refuses would be sent again every second.
func TestFailedTransferIsRepeatedSoon(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], nil)
		var transfers atomic.Int64
		missing := wire.Heartbeat{Heads: wire.CIDBytes([]cid.Cid{cidOf([]byte("missing"))}), Digest: make([]byte, 32)}
		h := c.fakePeer(t, 1, func(s network.Stream, req *wire.Request) {
			if len(req.Want) > 0 {
				transfers.Add(1)
				_ = s.Reset()
				return
			}
			_ = wire.WriteMessage(s, wire.Answer{Heartbeat: missing})
		})
		if err := h.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		begin := time.Now()
		eventually(t, "three transfers", func() bool { return transfers.Load() >= 3 })
		if took := time.Since(begin); took < 4*time.Second || took > exchangeInterval*3/4 {
			t.Errorf("three transfers took %s", took)
		}
	})
}
