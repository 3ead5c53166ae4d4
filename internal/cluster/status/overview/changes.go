package overview

import (
	"maps"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// maxChanges is the number of changed CIDs above which all pins are read again.
const maxChanges = 1 << 15

// MaxChanges is the number of changed CIDs that Config.Feed should be able to list. After more changes, all
// items are unknown until they are counted.
const MaxChanges = 1 << 18

// readFeed tells the counter and the index about the latest changes of the pinset.
func (ag *Aggregator) readFeed() {
	ag.reading.Lock()
	defer ag.reading.Unlock()
	changes := ag.feed.Pending()
	if changes.Vector != nil {
		ag.fed.Observe(changes.Vector)
	}
	if changes.Rescan || len(changes.CIDs)+len(changes.Sized) > 0 {
		ag.changed.add(changes)
		ag.index.changed.add(changes)
	}
}

// changedItems collects changed CIDs until they have been processed.
type changedItems struct {
	limit int // replaces maxChanges if it is higher

	mu    sync.Mutex
	count uint64             // number of batches of changes that were added so far
	cids  map[cid.Cid]uint64 // maps each changed CID, converted to version 1, to the index of the last batch that contains it, counted from 1
	all   uint64             // index of the last batch that did not list all changed CIDs, or 0
}

func (c *changedItems) add(changes pinset.Changes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cids == nil {
		c.cids = map[cid.Cid]uint64{}
	}

	c.count++
	for _, cids := range [][]cid.Cid{changes.CIDs, changes.Sized} {
		for _, k := range cids {
			c.cids[pinset.V1(k)] = c.count
		}
	}

	if changes.Rescan || len(c.cids) > max(c.limit, maxChanges) {
		c.all = c.count
		clear(c.cids)
	}
}

// list returns the changed CIDs, and the number of batches so far. The result all is true
// if any other CID may have changed, too.
func (c *changedItems) list() (cids map[cid.Cid]uint64, all bool, count uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cids = make(map[cid.Cid]uint64, len(c.cids))
	maps.Copy(cids, c.cids)
	return cids, c.all > 0, c.count
}

// forget removes the changes up to the given batch.
func (c *changedItems) forget(batch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.cids, func(_ cid.Cid, n uint64) bool { return n <= batch })
	if c.all <= batch {
		c.all = 0
	}
}
