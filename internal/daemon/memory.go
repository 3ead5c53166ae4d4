package daemon

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	calmTime   = 3 * time.Second
	calmBytes  = 2 << 20 // the program is calm if it allocates less than this in calmTime
	burstBytes = 8 << 20 // less garbage is not worth a collection
)

// ReleaseMemory gives unused memory back to the system after each burst of work, until ctx ends.
// Go's runtime would keep as much again as is in use. It does nothing if the user has set GOGC.
func ReleaseMemory(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}

	var b burst
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	wait.Every(ctx, calmTime, func() {
		metrics.Read(heap)
		if b.hasEnded(heap[0].Value.Uint64(), heap[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	})
}

// burst remembers how many bytes the program had allocated.
type burst struct{ atStart, atLastLook uint64 }

// hasEnded reports whether the program is calm after much work, and then begins the next burst.
// It takes the bytes that were ever allocated, and those in use.
func (b *burst) hasEnded(allocated, live uint64) bool {
	isCalm := allocated-b.atLastLook < calmBytes
	b.atLastLook = allocated
	if !isCalm || allocated-b.atStart < max(burstBytes, live/4) { // a collection takes longer in a large heap
		return false
	}
	b.atStart = allocated
	return true
}
