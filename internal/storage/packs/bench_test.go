//go:build secondtier

package packs

import (
	"encoding/binary"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

var benchDir = flag.String("packs.dir", "", "empty `directory` for BenchmarkTerabyte, instead of one in memory")

// BenchmarkTerabyte has the counts of a terabyte of photos, but tiny blocks.
func BenchmarkTerabyte(b *testing.B) {
	const blocks, packs, read = 4_000_000, 4000, 100_000
	numbered := func(i int) block { return binary.BigEndian.AppendUint64(nil, uint64(i)) }
	sized := func(c *Config) {
		c.PackSize = func() int64 {
			return int64(len(header) + blocks/packs*len(appendHead(numbered(0), numbered(0).hash(), 8)))
		}
	}
	dir := *benchDir
	if dir == "" {
		dir = b.TempDir()
	}

	for b.Loop() {
		s := open(b, dir, sized)
		for i := range blocks {
			s.put(numbered(i))
		}
		s.close()
		evict(b, dir)

		start := time.Now()
		s = open(b, dir, sized)
		b.ReportMetric(time.Since(start).Seconds(), "s/start")

		start = time.Now()
		lookups := 0
		for i := range read {
			if _, ok := s.neighbour(string(numbered(i).hash())); !ok {
				lookups++
			}
			s.want(numbered(i))
		}
		b.ReportMetric(time.Since(start).Seconds(), "s/100k-reads")
		b.ReportMetric(float64(lookups), "lookups/100k-reads")

		var heap runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&heap)
		pebble := s.index.db.Metrics()
		b.ReportMetric(float64(heap.HeapInuse+pebble.MemTable.Size+uint64(pebble.BlockCache.Size))/1e6, "MB")
		b.ReportMetric(float64(len(s.snapshot())), "packs")
		b.ReportMetric(float64(s.index.size())/2e6, "MB/index")
	}
}

// evict drops all files in the subdirectories of dir from the cache.
func evict(b *testing.B, dir string) {
	paths, err := filepath.Glob(dir + "/*/*")
	check(b, err)
	for _, path := range paths {
		f, err := os.Open(path)
		check(b, err)
		disk.Evict(f.Fd())
		check(b, f.Close())
	}
}
