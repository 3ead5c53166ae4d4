package daemon

import (
	"os"
	"runtime/debug"
	"sync"
)

const tightPercent = 30 // see debug.SetGCPercent

// collector is shared by the scans of all clusters, because the program has one heap.
var collector struct {
	sync.Mutex
	scans        int
	usualPercent int
}

// TightenCollector makes Go collect garbage more often, until all callers have called relax.
// It does nothing if the user has set GOGC. A memory limit applies as before.
func TightenCollector() (relax func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}

	collector.Lock()
	defer collector.Unlock()
	if collector.scans == 0 {
		collector.usualPercent = debug.SetGCPercent(tightPercent)
	}
	collector.scans++

	return func() {
		collector.Lock()
		defer collector.Unlock()
		collector.scans--
		if collector.scans == 0 {
			debug.SetGCPercent(collector.usualPercent)
		}
	}
}
