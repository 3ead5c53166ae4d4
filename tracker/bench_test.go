package tracker

import (
	"runtime"
	"testing"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// untilTime is the timeout of until. It is long enough for a slow and busy machine.
const untilTime = 15 * time.Minute

// until polls in real time until done returns true.
func until(tb testing.TB, what string, done func() bool) {
	tb.Helper()
	deadline := time.After(untilTime)
	beat := time.NewTicker(5 * time.Millisecond)
	defer beat.Stop()
	for !done() {
		select {
		case <-beat.C:
		case <-deadline:
			tb.Fatalf("%s: not in %v", what, untilTime)
		}
	}
}

func (r *rig) pinMany(n int) {
	pins := make([]pinset.Pin, n)
	for i := range pins {
		pins[i] = pinAt(testCID(uint64(i)), "x")
	}
	r.sets.pin(pins...)
}

// diskStore returns the same kind of store that the daemon uses for the ledger.
func diskStore(tb testing.TB) ds.Batching {
	tb.Helper()
	store, err := crdtstate.OpenStore(tb.TempDir())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { store.Close() })
	return store
}

func heapBytes() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// Items without a job use no memory, and items in the queue use little.
func TestMemory(t *testing.T) {
	n := 50_000
	if !tiertest.All() {
		n = 10_000
	}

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
				r.mu.Lock()
				evaluated := r.evaluated.complete && r.evaluated.vector["author"].Seq == uint64(n)
				r.mu.Unlock()
				return evaluated && (tc.dead && s.Missing == n || s.Assigned == uint64(n) && s.Queued+s.Postponed == 0)
			})

			running := heapBytes()
			for range 5 { // the last writes to the ledger can still need memory
				time.Sleep(200 * time.Millisecond)
				running = min(running, heapBytes())
			}

			r.stop()
			runtime.KeepAlive(r)
			r.Tracker, r.stop = nil, nil
			if used := int(running) - int(heapBytes()); used > tc.most*n+1<<20 {
				t.Errorf("%d bytes per item, at most %d", used/n, tc.most)
			} else {
				t.Logf("%d bytes for %d items", used, n)
			}
			runtime.KeepAlive(r)
		})
	}
}
