//go:build secondtier

package peers_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
)

// BenchmarkPin measures durable pins per second through the REST API of one of several
// peers, and how long it takes until all peers list them.
func BenchmarkPin(b *testing.B) {
	for _, peers := range []int{1, 5, 20} {
		for _, connections := range []int{1, 16, 256} {
			b.Run(fmt.Sprintf("peers=%d/connections=%d", peers, connections), func(b *testing.B) {
				benchPin(b, peers, connections)
			})
		}
	}
}

// BenchmarkPinWait measures `ipfs pin add` through the IPFS proxy of one of five peers, for
// data that is already there. Each client waits until the pin has its minimum number of
// copies.
func BenchmarkPinWait(b *testing.B) {
	for _, clients := range []int{1, 16} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			r := daemontest.New(b, 5, map[string]string{"proxy.listen": "127.0.0.1:0"})
			received := func() (n uint64) {
				for _, p := range r.Peers {
					bytes, _ := p.Daemon.Network().Traffic()
					n += bytes
				}
				return n
			}

			const first = 32 // pins before the measurement begins
			pinWithIPFS(b, r.Peers[0], clients, 0, first)
			before := received()
			cpu := daemontest.CPUTime()
			b.ResetTimer()
			pinWithIPFS(b, r.Peers[0], clients, first, first+b.N)
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "pins/s")
			b.ReportMetric(float64(received()-before)/float64(b.N*(len(r.Peers)-1)), "wire-B/pin/peer")
			b.ReportMetric(float64((daemontest.CPUTime()-cpu).Microseconds())/float64(b.N), "cpu-us/pin")
		})
	}
}

// pinWithIPFS sends the requests of `ipfs pin add` to a peer's IPFS proxy. Like the
// command, it opens a connection for each request.
func pinWithIPFS(b *testing.B, p *daemontest.Peer, clients, from, to int) {
	b.Helper()
	base := p.Daemon.StartInfo(b.Context()).Proxy[0]
	ipfs := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	var next atomic.Int64
	next.Store(int64(from))
	var running sync.WaitGroup
	for range clients {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < to; i = int(next.Add(1)) - 1 {
				resp, err := ipfs.Post(fmt.Sprintf("%s/api/v0/pin/add?arg=%s&encoding=json&recursive=true&stream-channels=true", base, daemontest.SimulatedCID(i)), "", nil)
				if err != nil {
					b.Error(err)
					return
				}
				body, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || !strings.Contains(string(body), `"Pins"`) {
					b.Errorf("answer = %s %s, %v; want a list of pins", resp.Status, body, err)
					return
				}
			}
		})
	}
	running.Wait()
}

func benchPin(b *testing.B, peers, connections int) {
	r := daemontest.New(b, peers, nil)
	b.ResetTimer()
	begin := time.Now()
	cpu := daemontest.CPUTime()
	pinLight(b, r.Peers[0], connections, 0, b.N)
	took := time.Since(begin)
	b.StopTimer()
	b.ReportMetric(float64(b.N)/took.Seconds(), "acknowledged/s")
	b.ReportMetric(float64((daemontest.CPUTime()-cpu).Microseconds())/float64(b.N), "cpu-us/acknowledged")
	if s, err := r.Peers[0].StateInfo(b.Context()); err == nil {
		b.ReportMetric(float64(b.N)/float64(s.Blocks), "pins/delta")
	}

	r.AwaitPins(b.N)
	b.ReportMetric(float64(b.N)/time.Since(begin).Seconds(), "everywhere/s")
	b.ReportMetric(float64((daemontest.CPUTime()-cpu).Microseconds())/float64(b.N), "cpu-us/everywhere")
	awaitIdle()
	b.ReportMetric(float64((daemontest.CPUTime()-cpu).Microseconds())/float64(b.N), "cpu-us/until-idle")
}

// awaitIdle waits until this process is nearly idle, so that the benchmark includes the work
// that pinfold puts off.
func awaitIdle() {
	const step, idle = 500 * time.Millisecond, 25 * time.Millisecond
	look := time.NewTicker(step)
	defer look.Stop()
	for quiet, tries := 0, 0; quiet < 3 && tries < 120; tries++ {
		before := daemontest.CPUTime()
		<-look.C
		quiet++
		if daemontest.CPUTime()-before > idle {
			quiet = 0
		}
	}
}

// BenchmarkVisible sends 1,000 pins per second to one of five peers, and measures how
// long each takes to reach the others.
func BenchmarkVisible(b *testing.B) {
	r := daemontest.New(b, 5, nil)
	var mu sync.Mutex
	var delays []time.Duration
	var wait sync.WaitGroup
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()

	b.ResetTimer()
	for i := range b.N {
		<-pace.C
		wait.Go(func() {
			begin := time.Now()
			if _, err := clienttest.Pin(b.Context(), r.Peers[0], daemontest.PinNumber(i), ""); err != nil {
				b.Error(err)
				return
			}
			if i%50 != 0 { // check only some of them, because checking costs more than replicating
				return
			}

			for _, p := range r.Peers[1:] {
				for {
					if _, _, err := p.PinOf(b.Context(), daemontest.SimulatedCID(i), ""); err == nil {
						break
					}
				}
				mu.Lock()
				delays = append(delays, time.Since(begin))
				mu.Unlock()
			}
		})
	}

	wait.Wait()
	b.StopTimer()
	slices.Sort(delays)
	b.ReportMetric(float64(delays[len(delays)/2].Microseconds())/1000, "p50-ms")
	b.ReportMetric(float64(delays[len(delays)*99/100].Microseconds())/1000, "p99-ms")
}
