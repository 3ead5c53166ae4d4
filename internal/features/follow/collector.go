package follow

import (
	"os"
	"runtime/debug"
	"sync"
)

// A scan keeps a record of each file and block in memory, and Go's collector would let
// the heap grow to twice that. In a small folder, a tighter collector would only cost time.
const (
	manyFiles    = 10_000
	manyBytes    = 25 << 30
	tightPercent = 30 // see debug.SetGCPercent
)

// needsMuchMemory reports whether the folder is large.
func (p *folderPass) needsMuchMemory() bool {
	files, bytes := p.tree.Count()
	return files >= manyFiles || bytes >= manyBytes
}

// collector is shared by the passes of all clusters, because the program has one heap.
var collector struct {
	sync.Mutex
	passes       int
	usualPercent int
}

// tightenCollector makes Go collect garbage more often, until all callers have called relax.
// It does nothing if the user has set GOGC. A memory limit applies as before.
func tightenCollector() (relax func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}

	collector.Lock()
	defer collector.Unlock()
	if collector.passes == 0 {
		collector.usualPercent = debug.SetGCPercent(tightPercent)
	}
	collector.passes++

	return func() {
		collector.Lock()
		defer collector.Unlock()
		collector.passes--
		if collector.passes == 0 {
			debug.SetGCPercent(collector.usualPercent)
		}
	}
}
