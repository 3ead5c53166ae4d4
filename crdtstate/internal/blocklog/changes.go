package blocklog

import (
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/internal/work/cache"
)

// Changes is a decoded delta, in which keys can be looked up. It must not be modified.
type Changes struct {
	Values     map[string][]byte
	Tombstones map[string][]*pb.Element
}

func (c Changes) size() int { return 1 + len(c.Values) + len(c.Tombstones) }

// cachedChanges is the number of values and tombstones that stay in memory, with about 200 bytes each. It is
// enough to look up 100,000 changed pins in any order.
const cachedChanges = 400_000

// changeCache keeps the deltas that were decoded last.
type changeCache struct {
	mu     sync.Mutex
	deltas cache.Ordered[uint64, Changes] // by position
	size   int
}

func newChangeCache() (*changeCache, error) {
	deltas, err := simplelru.NewLRU[uint64, Changes](math.MaxInt32, nil)
	return &changeCache{deltas: deltas}, err
}

func (c *changeCache) get(pos uint64) (Changes, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deltas.Get(pos)
}

func (c *changeCache) add(pos uint64, changes Changes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, exists := c.deltas.Get(pos); exists {
		return
	}

	c.deltas.Add(pos, changes)
	c.size += changes.size()
	for c.size > cachedChanges {
		_, oldest, _ := c.deltas.RemoveOldest()
		c.size -= oldest.size()
	}
}

// Changes returns what the block at a position has set and removed. As with Source, the block must be merged.
// One block often has hundreds of keys, so all who read earlier values share this cache.
func (r *Reader) Changes(pos uint64) (Changes, error) {
	if c, ok := r.changes.get(pos); ok {
		return c, nil
	}
	b, err := r.Block(pos)
	if err != nil {
		return Changes{}, err
	}

	c := Changes{Values: make(map[string][]byte, len(b.Delta.Elements))}
	for _, el := range b.Delta.Elements {
		c.Values[el.Key] = el.Value
	}
	if len(b.Delta.Tombstones) > 0 {
		c.Tombstones = map[string][]*pb.Element{}
	}
	for _, t := range b.Delta.Tombstones {
		c.Tombstones[t.Key] = append(c.Tombstones[t.Key], t)
	}

	r.changes.add(pos, c)
	return c, nil
}

// Tombstones returns those that the block at a position has for a key. Most blocks only add pins. These are
// remembered by their positions alone, so that a scan of all pins does not fill the cache of Changes.
func (r *Reader) Tombstones(pos uint64, key string) ([]*pb.Element, error) {
	removesAny, isKnown := r.removes.Get(pos)
	if !isKnown {
		b, err := r.Block(pos)
		if err != nil {
			return nil, err
		}
		removesAny = len(b.Delta.Tombstones) > 0
		r.removes.Add(pos, removesAny)
	}
	if !removesAny {
		return nil, nil
	}

	c, err := r.Changes(pos)
	return c.Tombstones[key], err
}
