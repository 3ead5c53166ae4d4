//go:build secondtier

package peers_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"testing"

	"github.com/ipfs/boxo/files"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
)

// newLevels returns the peer on top of several clusters with one peer each. Each cluster serves
// as the IPFS node of the next.
func newLevels(r *daemontest.Rig, n int, set map[string]string) *daemontest.Peer {
	r.T.Helper()
	below := r.NewCluster("level1", 1, set)
	for i := 2; i <= n; i++ {
		next := r.NewCluster(fmt.Sprint("level", i), 0, nil)
		next.JoinAbove(below, nil)
		below = next
	}
	return below.Peers[0]
}

// BenchmarkPinThroughLevels measures how long the cluster on top takes to accept a pin, and how
// long it takes until the IPFS node at the bottom holds the data.
func BenchmarkPinThroughLevels(b *testing.B) {
	for n := 1; n <= 3; n++ {
		for _, wait := range []string{"", "pinned"} {
			b.Run(fmt.Sprintf("levels=%d/wait=%s", n, wait), func(b *testing.B) {
				top := newLevels(daemontest.NewOverTCP(b, 0, nil), n, nil)
				i := 0
				cpu := daemontest.CPUTime()
				for b.Loop() {
					if _, err := clienttest.Pin(b.Context(), top, daemontest.PinNumber(i), wait); err != nil {
						b.Fatal(err)
					}
					i++
				}
				b.ReportMetric(float64((daemontest.CPUTime()-cpu).Microseconds())/float64(b.N), "cpu-us/op")
			})
		}
	}
}

// BenchmarkAddThroughLevels adds files of 256 MiB. The client sends them as fast as it can, or
// at 1 Gbit/s.
func BenchmarkAddThroughLevels(b *testing.B) {
	const size, block = 256 << 20, 256 << 10
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	for network, speed := range map[string]rate.Limit{"none": rate.Inf, "1Gbit": 125e6} {
		for n := 1; n <= 3; n++ {
			b.Run(fmt.Sprintf("network=%s/levels=%d", network, n), func(b *testing.B) {
				r := daemontest.NewOverTCP(b, 0, nil)
				r.World = nil // use embedded nodes, which write to the disk
				top := newLevels(r, n, map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0"})
				b.SetBytes(size)
				round := uint64(0)
				cpu := daemontest.CPUTime()
				for b.Loop() {
					for at := 0; at < size; at += block {
						round++
						binary.LittleEndian.PutUint64(data[at:], round)
					}
					in := slowReader{b.Context(), bytes.NewReader(data), rate.NewLimiter(speed, block)}
					dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewReaderFile(io.NopCloser(in))})
					for _, err := range top.Add(b.Context(), dir, url.Values{"cid-version": {"1"}}) {
						if err != nil {
							b.Fatal(err)
						}
					}
				}
				b.ReportMetric(float64((daemontest.CPUTime()-cpu).Milliseconds())/float64(b.N), "cpu-ms/op")
			})
		}
	}
}

// slowReader reads at most as fast as its limiter allows.
type slowReader struct {
	ctx context.Context
	io.Reader
	limit *rate.Limiter
}

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p[:min(len(p), r.limit.Burst())])
	return n, cmp.Or(r.limit.WaitN(r.ctx, n), err)
}
