//go:build secondtier

package gossip

import (
	"runtime"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// sendWithoutReading sends requests on many streams and reads no answers. It returns the
// number of open streams.
func (c *testCluster) sendWithoutReading(t *testing.T, i int, to *testPeer, req wire.Request, streams int) (open int) {
	t.Helper()
	h := c.fakePeer(t, i, func(network.Stream, *wire.Request) {})
	if err := h.Connect(t.Context(), to.info()); err != nil {
		t.Fatal(err)
	}

	for range streams {
		s, err := h.NewStream(t.Context(), to.ID(), syncProtocol)
		if err != nil {
			break // libp2p limits the streams of a peer
		}
		t.Cleanup(func() { _ = s.Reset() })
		if wire.WriteMessage(s, req) == nil {
			open++
		}
	}
	return open
}

func inUse() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// A member sends requests on a hundred streams and never reads the answers. Memory and
// goroutines must stay bounded, and other members must be served.
func TestPeerThatNeverReadsUsesFewResources(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	const streams, statusReport = 100, 400 << 10
	c := newTestClusterOverTCP(t, 3) // not parallel, because it counts goroutines
	for _, tc := range []struct {
		name   string
		deltas int
	}{{"deltas", 80}, {"statements", 0}} {
		t.Run(tc.name, func(t *testing.T) {
			a := c.start(c.keys[0], func(_ *Config, d *Deps) {
				d.Blocks.(*fakeLog).fill(tc.deltas, 500<<10)
				for range wire.MaxStatusReports / statusReport {
					who := c.key().ID()
					d.StatusReports.(*fakeRecords).by[who] = statusReportOf(who, 1, statusReport)
				}
			})
			defer a.stop()

			goroutines := runtime.NumGoroutine()
			before := inUse()
			req := wire.Request{Heartbeat: wire.Heartbeat{Digest: make([]byte, 32)}, Exchange: tc.deltas == 0, Want: wire.CIDBytes(a.log.sorted())}
			open := c.sendWithoutReading(t, 2, a, req, streams)

			// Each request may hold its answer twice. libp2p needs some goroutines per connection.
			t.Logf("%d streams are open", open)
			eventually(t, "memory is free", func() bool { return int64(inUse())-int64(before) < int64(3*maxSyncStreams)*wire.MaxStatusReports })
			eventually(t, "goroutines end", func() bool { return runtime.NumGoroutine() < goroutines+4*maxSyncStreams+40 })
			b := c.start(c.keys[1], bootstrap(a))
			defer b.stop()
			checkDelivery(t, a, b)
		})
	}
}
