//go:build secondtier

package tracker

import (
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

// peak measures the heap until stop is called, which returns the maximum size in bytes.
// The size includes garbage that is not collected yet.
func peak() (stop func() uint64) {
	read := func() uint64 {
		s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}

	quit := make(chan struct{})
	most := make(chan uint64)
	go func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		top := read()
		for {
			select {
			case <-tick.C:
				top = max(top, read())
			case <-quit:
				most <- top
				return
			}
		}
	}()
	return func() uint64 { close(quit); return <-most }
}

// BenchmarkMillion starts a tracker whose ledger has 1,000,000 pins that are all on a
// Kubo (reconcile), and then sweeps once more. CPU time includes the fake Kubo and the
// simulated pinset. Heap size is the maximum above the size before the start. The garbage
// collector runs often, because otherwise garbage of the simulation would increase the
// heap.
func BenchmarkMillion(b *testing.B) {
	const n = 1_000_000
	c := newCrowd(n)
	r := startCrowd(b, c)
	for _, percent := range []int{100, 10} {
		b.Run(fmt.Sprintf("GOGC=%d", percent), func(b *testing.B) {
			defer debug.SetGCPercent(debug.SetGCPercent(percent))
			for b.Loop() {
				idle := heapBytes()
				stop := peak()
				began := now()
				r.start()
				for !r.Report().Ready {
					_ = wait.Sleep(b.Context(), 10*time.Millisecond)
				}

				reconcile := now().since(began)
				began = now()
				if err := r.resync(b.Context()); err != nil {
					b.Fatal(err)
				}

				sweep := now().since(began)
				if got := r.Report(); got.Items != n || len(got.Missing) != 0 {
					b.Errorf("the report has %d items and %d missing, want %d and 0", got.Items, len(got.Missing), n)
				}

				b.ReportMetric((float64(stop())-float64(idle))/(1<<20), "MiB-peak")
				b.ReportMetric(reconcile.wall.Seconds(), "s/reconcile")
				b.ReportMetric(reconcile.cpu.Seconds(), "cpu-s/reconcile")
				b.ReportMetric(sweep.wall.Seconds(), "s/sweep")
				b.ReportMetric(sweep.cpu.Seconds(), "cpu-s/sweep")
				r.stop()
			}
		})
	}
}

// span is elapsed time and CPU time. CPU time is 0 if unknown.
type span struct{ wall, cpu time.Duration }

var epoch = time.Now()

func now() span { return span{time.Since(epoch), processorTime()} }

func (s span) since(o span) span { return span{s.wall - o.wall, s.cpu - o.cpu} }
