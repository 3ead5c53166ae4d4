//go:build secondtier

package tracker

import (
	"runtime"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func heapBytes() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Items without a job use no memory, and items in the queue use little.
func TestMemory(t *testing.T) {
	tiertest.Release(t, "tens of thousands of pins")
	n := 50_000

	for _, tc := range []struct {
		name string
		dead bool
		most int // bytes per item
	}{
		{"at rest", false, 8},
		{"waiting", true, 300},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t)
			r.store = mapStore()
			if tc.dead {
				r.node = r.world.Node()
				r.node.Stop()
			}

			r.pinMany(n)
			r.start()
			until(t, "settled", func() bool {
				s := r.Stats()
				report := r.Report()
				evaluated := report.Ready && report.Vector["author"].Seq == uint64(n)
				allMissing := tc.dead && s.Missing == n
				allDone := s.Assigned == uint64(n) && s.Queued+s.Postponed == 0
				return evaluated && (allMissing || allDone)
			})

			running := heapBytes()
			for range 5 { // the last writes to the ledger can still need memory
				time.Sleep(200 * time.Millisecond)
				running = min(running, heapBytes())
			}

			r.stop()
			runtime.KeepAlive(r)
			r.Tracker = nil
			r.stop = nil
			if used := int(running) - int(heapBytes()); used > tc.most*n+1<<20 {
				t.Errorf("%d bytes per item, at most %d", used/n, tc.most)
			} else {
				t.Logf("%d bytes for %d items", used, n)
			}
			runtime.KeepAlive(r)
		})
	}
}
