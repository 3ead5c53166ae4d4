//go:build secondtier

package peers_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"testing"
	"time"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

var millionPins = flag.Int("million.pins", 1_000_000, "live pins of the benchmarks of a large pinset")

// overSocket returns an HTTP client for a unix socket.
func overSocket(path string) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}}
}

// blocky is a fake IPFS node without blocks that the IPFS proxy accepts.
type blocky struct {
	*ipfsclienttest.Fake
	httpproxy.Embedded
}

// million starts a peer with that many pins, all held by its IPFS node.
func million(b *testing.B, set map[string]string) *daemontest.Rig {
	b.Helper()
	r := daemontest.New(b, 1, set)
	r.End(r.Peers[0])
	r.Peers[0].Node = blocky{Fake: r.Peers[0].Node.(*ipfsclienttest.Fake)}
	begin := time.Now()
	cpu := daemontest.CPUTime()
	fill(b, r.Peers[0].Dir, *millionPins, 500)
	b.Logf("filled in %s, %s of processor", time.Since(begin).Round(time.Second), (daemontest.CPUTime() - cpu).Round(time.Second))
	joinAnew(r, r.Peers[0])
	begin = time.Now()
	cpu = daemontest.CPUTime()
	settled(b, r.Peers[0])
	b.Logf("held after %s, %s of processor", time.Since(begin).Round(time.Second), (daemontest.CPUTime() - cpu).Round(time.Second))
	return r
}

// settled waits until a peer's IPFS node holds all pins.
func settled(b *testing.B, p *daemontest.Peer) {
	b.Helper()
	const each = 1024 // bytes per DAG
	kubotest.Eventually(b, time.Hour, "all pins have their copies", func() error {
		self, err := p.Self(b.Context())
		if err == nil && (int(self.Used) != *millionPins*each || self.Queued > 0) {
			err = fmt.Errorf("%d pins are held, %d are queued", self.Used/each, self.Queued)
		}
		return err
	})
}

// streamed reads the lines of an answer, and reports pins per second, the time until the
// first line, and the growth of the heap.
func streamed(b *testing.B, c *http.Client, method, url string) {
	b.Helper()
	runtime.GC()
	var before, during runtime.MemStats
	runtime.ReadMemStats(&before)
	begin := time.Now()
	cpu := daemontest.CPUTime()
	n := 0
	req, err := http.NewRequestWithContext(b.Context(), method, url, nil)
	if err != nil {
		b.Fatal(err)
	}

	resp, err := c.Do(req)
	if err != nil {
		b.Fatal(err)
	}
	defer resp.Body.Close()

	in := bufio.NewReaderSize(resp.Body, 64<<10)
	var first time.Duration
	grown := uint64(0)
	for {
		_, err := in.ReadSlice('\n')
		if err == io.EOF {
			break
		}
		if err != nil {
			b.Fatal(err)
		}

		n++
		if n == 1 {
			first = time.Since(begin)
		}
		if n%(1+*millionPins/8) == 0 {
			runtime.GC()
			runtime.ReadMemStats(&during)
			grown = max(grown, during.HeapAlloc-min(before.HeapAlloc, during.HeapAlloc))
		}
	}

	took := time.Since(begin)
	if n != *millionPins {
		b.Fatalf("%d lines, want %d (%s)", n, *millionPins, resp.Status)
	}

	b.ReportMetric(float64(n)/took.Seconds(), "pins/s")
	b.ReportMetric(float64((daemontest.CPUTime()-cpu).Nanoseconds())/float64(n), "cpu-ns/pin")
	b.ReportMetric(float64(first.Microseconds())/1000, "first-ms")
	b.ReportMetric(float64(grown)/(1<<20), "grown-MiB")
}

// BenchmarkMillionLists lists a million pins through the REST API and the IPFS proxy.
func BenchmarkMillionLists(b *testing.B) {
	dir := b.TempDir()
	r := million(b, map[string]string{"proxy.socket": dir + "/proxy"})
	pause(3 * time.Second)
	b.Run("pin-ls", func(b *testing.B) {
		for b.Loop() {
			streamed(b, overSocket(dir+"/proxy"), "POST", "http://x/api/v0/pin/ls?stream=true&type=recursive")
		}
	})

	b.Run("allocations", func(b *testing.B) {
		for b.Loop() {
			streamed(b, overSocket(r.Peers[0].Dir.Socket()), "GET", "http://x/allocations?allocations=false")
		}
	})

	b.Run("allocations-all", func(b *testing.B) {
		for b.Loop() {
			streamed(b, overSocket(r.Peers[0].Dir.Socket()), "GET", "http://x/allocations")
		}
	})

	b.Run("pins-local", func(b *testing.B) {
		for b.Loop() {
			streamed(b, overSocket(r.Peers[0].Dir.Socket()), "GET", "http://x/pins?local=true")
		}
	})

	b.Run("pins", func(b *testing.B) {
		for b.Loop() {
			streamed(b, overSocket(r.Peers[0].Dir.Socket()), "GET", "http://x/pins")
		}
	})

	b.Run("get", func(b *testing.B) {
		i := 0
		for b.Loop() {
			i += 7919
			if _, _, err := r.Peers[0].PinOf(b.Context(), daemontest.SimulatedCID(i%*millionPins), ""); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func (b blocky) Reader(ctx context.Context) ipld.DAGService { return b.Fake.Reader(ctx) }
