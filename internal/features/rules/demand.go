package rules

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

const (
	maxReads  = 1000        // maximum number of reads that are counted for one CID
	maxRoots  = 10_000      // maximum number of CIDs whose reads are counted
	visitTime = time.Minute // reads of other files in the same item count as one within this time
)

// demand counts the reads of this peer's users, in memory. It is safe for concurrent use.
type demand struct {
	mu    sync.Mutex
	roots *simplelru.LRU[cid.Cid, reads]
}

type reads struct {
	times []int64 // in Unix seconds, the oldest first
	path  string  // path of the last read that has counted
}

func newDemand() *demand {
	roots, _ := simplelru.NewLRU[cid.Cid, reads](maxRoots, nil) // fails only if the size is not positive
	return &demand{roots: roots}
}

// note counts a read, and reports whether it has. Saving a folder counts once, and not once
// for each file.
func (d *demand) note(root cid.Cid, path string, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, known := d.roots.Get(pinset.V1(root))
	if known && path != r.path && now.Sub(time.Unix(r.times[len(r.times)-1], 0)) < visitTime {
		return false
	}
	d.roots.Add(pinset.V1(root), reads{append(r.times[max(0, len(r.times)+1-maxReads):], now.Unix()), path})
	return true
}

// count returns how often a CID was read within demandPeriod.
func (d *demand) count(root cid.Cid, now time.Time) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	r, _ := d.roots.Peek(pinset.V1(root))
	old, _ := slices.BinarySearch(r.times, now.Add(-demandPeriod).Unix())
	return len(r.times) - old
}
