package daemon_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// BenchmarkHandover measures how long a new peer takes from the invite until Kubo has
// pinned the whole pinset. This Kubo is simulated, and answers at once.
func BenchmarkHandover(b *testing.B) {
	const pins = 100_000
	r := newRig(b, 1, nil)
	r.end(r.peers[0])
	fill(b, r.peers[0].dir, pins, 500)
	r.again(r.peers[0])
	atRest()
	b.ResetTimer()
	for b.Loop() {
		cpu := cpuTime()
		r.handOver(b, pins)
		b.ReportMetric(float64((cpuTime()-cpu).Microseconds())/pins, "cpu-us/pin")
	}
	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s")
}

// handOver lets a peer join, and returns when its Kubo has pinned everything.
func (r *rig) handOver(b *testing.B, pins int64) {
	b.Helper()
	var pinned atomic.Int64
	done := make(chan struct{})
	kubo := ipfsclienttest.KuboAPI(r.world.Node())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		kubo.ServeHTTP(w, q)
		if strings.HasSuffix(q.URL.Path, "/pin/add") && pinned.Add(1) == pins {
			close(done)
		}
	}))
	defer server.Close()
	p := r.prepare(map[string]string{"ipfs.node": "kubo", "ipfs.api": server.URL})
	p.node = nil
	inv, err := r.peers[0].Invite(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	if _, err := daemon.Join(b.Context(), p.options(), inv.Text); err != nil {
		b.Fatal(err)
	}
	r.start(p)
	defer r.end(p)
	<-done
}
