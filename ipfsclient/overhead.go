package ipfsclient

import (
	"context"
	"math"
	"sync"
	"time"
)

// Kubo's flatfs stores each block in a file, which takes whole blocks of the file system. Kubo reports
// only the sum of the sizes, so the rest is estimated from the number of blocks.
const (
	fileUnit   = 4096      // size in bytes of a block of the usual file systems
	flatfsDirs = 1024      // number of directories that contain the files
	usualBlock = 256 << 10 // size in bytes that is assumed for blocks which were not counted

	quickCount   = 100 * time.Millisecond // a count that takes less is repeated after each change
	maxCountTime = time.Second
)

// blockCount is the result of the last count of Kubo's blocks.
type blockCount struct {
	mu           sync.Mutex
	blocks, size uint64    // size is that of the repository, in bytes
	next         time.Time // earliest time for the next count
	tooSlow      bool      // whether the last count did not end in time
}

// blocksIn returns about how many blocks the repository has at its current size.
func (c *Client) blocksIn(ctx context.Context, size uint64) uint64 {
	last := &c.counted
	last.mu.Lock()
	defer last.mu.Unlock()
	collected := size < last.size-last.size/10 // the blocks that are left can be of another kind
	isDue := size != last.size && !time.Now().Before(last.next)
	if collected && !last.tooSlow || isDue {
		c.countBlocks(ctx, size)
	}
	if size < last.size {
		return uint64(float64(last.blocks) * float64(size) / float64(last.size))
	}
	return last.blocks + (size-last.size)/usualBlock
}

// countBlocks updates c.counted, which must be locked. Kubo lists all blocks for that, so a large
// repository is counted rarely, or not at all.
func (c *Client) countBlocks(ctx context.Context, size uint64) {
	limited, cancel := context.WithTimeout(ctx, maxCountTime)
	defer cancel()
	var stat struct{ NumObjects uint64 }
	began := time.Now()
	last := &c.counted
	err := c.call(limited, request{command: "repo/stat", idle: c.cfg.IdleTimeout}, &stat)
	if err == nil {
		last.blocks = stat.NumObjects
		last.size = size
	}
	if took := time.Since(began); took > quickCount {
		last.next = time.Now().Add(30 * took)
	}

	last.tooSlow = limited.Err() != nil && ctx.Err() == nil
	if last.tooSlow {
		last.next = time.Now().Add(10 * time.Minute)
	}
}

// estimateOverhead assumes that each file leaves half a unit unused, but takes at least a whole one.
// dirs is how much of the repository's size belongs to directories.
func estimateOverhead(blocks, size uint64) (overhead, dirs uint64) {
	used := flatfsDirs * (1 - math.Exp(-float64(blocks)/flatfsDirs)) // blocks choose their directories at random
	dirs = min(size, uint64(used)*fileUnit)
	return max(blocks*fileUnit/2, blocks*fileUnit-min(blocks*fileUnit, size-dirs)), dirs
}
