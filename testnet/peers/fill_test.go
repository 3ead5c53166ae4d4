//go:build secondtier

package peers_test

import (
	"io/fs"
	"path/filepath"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// fill writes pins into the state of a stopped peer.
func fill(b testing.TB, dir datadir.Dir, pins, perDelta int) {
	b.Helper()
	s, err := openState(b.Context(), dir)
	if err != nil {
		b.Fatal(err)
	}

	for at := 0; at < pins; at += perDelta {
		ops := make([]pinset.Op, 0, perDelta)
		for i := at; i < min(at+perDelta, pins); i++ {
			p := daemontest.PinNumber(i)
			p.Created = time.Unix(1_750_000_000, 0)
			p.Normalise()
			value, err := p.Encode()
			if err != nil {
				b.Fatal(err)
			}
			ops = append(ops, pinset.Op{Key: p.Key(), Value: value})
		}

		if _, err := s.Commit(b.Context(), ops...); err != nil {
			b.Fatal(err)
		}
	}

	if err := s.Close(); err != nil {
		b.Fatal(err)
	}
}

// diskBytes returns the size of all files below a directory.
func diskBytes(b *testing.B, dir string) (n int64) {
	b.Helper()
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		n += info.Size()
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// BenchmarkTraffic measures the bytes that each receiving peer gets for a pin, if pins come
// one at a time, and if 256 clients add pins at the same time.
func BenchmarkTraffic(b *testing.B) {
	b.Run("single", func(b *testing.B) {
		benchTraffic(b, func(p *daemontest.Peer) {
			pace := time.NewTicker(50 * time.Millisecond)
			defer pace.Stop()
			for i := range b.N {
				<-pace.C
				daemontest.PinAll(b, p, 1, i, i+1)
			}
		})
	})

	b.Run("many", func(b *testing.B) {
		benchTraffic(b, func(p *daemontest.Peer) { daemontest.PinAll(b, p, 256, 0, b.N) })
	})
}

func benchTraffic(b *testing.B, pin func(*daemontest.Peer)) {
	r := daemontest.New(b, 5, map[string]string{"network.heartbeat": "30s"})
	in := func() (n uint64) {
		for _, p := range r.Peers[1:] {
			bytes, _ := p.Daemon.Network().Traffic()
			n += bytes
		}
		return n
	}

	before := in()
	b.ResetTimer()
	pin(r.Peers[0])
	r.AwaitPins(b.N)
	b.StopTimer()
	b.ReportMetric(float64(in()-before)/float64(b.N*(len(r.Peers)-1)), "wire-B/pin/peer")
}

// BenchmarkIdle measures processor time and traffic of ten idle peers. One operation is a
// second.
func BenchmarkIdle(b *testing.B) {
	const peers = 10
	r := daemontest.New(b, peers, map[string]string{"network.heartbeat": "30s"})
	daemontest.PinAll(b, r.Peers[0], 16, 0, 100)
	r.AwaitPins(100)
	settle := time.NewTimer(30 * time.Second) // wait for the messages of the start
	<-settle.C
	out := func() (n uint64) {
		for _, p := range r.Peers {
			_, bytes := p.Daemon.Network().Traffic()
			n += bytes
		}
		return n
	}

	sent := out()
	cpu := daemontest.CPUTime()
	b.ResetTimer()
	end := time.NewTimer(time.Duration(b.N) * time.Second)
	<-end.C
	b.StopTimer()
	took := time.Duration(b.N) * time.Second
	b.ReportMetric(float64(out()-sent)/peers/took.Seconds(), "sent-B/s/peer")
	b.ReportMetric(100*(daemontest.CPUTime()-cpu).Seconds()/peers/took.Seconds(), "%core/peer")
}
