package rescue

import (
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/parts"
)

// keptShards is the number of rebuilt shards that stay in memory.
const keptShards = 8

// stripes contains the shards of all erasure codes on the disks.
type stripes struct {
	shards  map[stripeID][]*parts.Shard
	inShard map[string][]*parts.Shard // maps the hash of a block to the data shards that contain it

	mu      sync.Mutex
	rebuilt *lru.Cache[*parts.Shard, map[string][]byte]
	lost    map[*parts.Shard]bool
}

// stripeID contains the code, because the same data can be kept with two codes.
type stripeID struct{ stripe, raid string }

func stripeOf(s *parts.Shard) stripeID { return stripeID{s.Stripe, s.Raid.String()} }

func (s *stripes) init() {
	s.shards, s.inShard, s.lost = map[stripeID][]*parts.Shard{}, map[string][]*parts.Shard{}, map[*parts.Shard]bool{}
	s.rebuilt, _ = lru.New[*parts.Shard, map[string][]byte](keptShards) // fails only for a size below 1
}

func (s *stripes) add(shard *parts.Shard) {
	s.shards[stripeOf(shard)] = append(s.shards[stripeOf(shard)], shard)
	if isParity(shard) {
		return
	}
	for _, e := range shard.Entries {
		hash := string(e.CID.Hash())
		s.inShard[hash] = append(s.inShard[hash], shard)
	}
}

func isParity(s *parts.Shard) bool { return s.Number > s.Raid.Data() }

// rebuilt returns a block that it has computed from the other shards of its stripe.
func (d *Disks) rebuilt(hash multihash.Multihash) (data []byte, found bool) {
	s := &d.stripes
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range s.inShard[string(hash)] {
		blocks, known := s.rebuilt.Get(shard)
		if !known && !s.lost[shard] {
			blocks = d.rebuild(shard)
		}
		if blocks == nil {
			s.lost[shard] = true
			continue
		}
		s.rebuilt.Add(shard, blocks)
		return blocks[string(hash)], true
	}
	return nil, false
}

// rebuild returns the blocks of a shard by their hashes, or nil if too few other shards are whole.
func (d *Disks) rebuild(wanted *parts.Shard) map[string][]byte {
	bytes, lacking := make([][]byte, wanted.Raid.Shards()), wanted.Raid.Data()
	for _, other := range d.stripes.shards[stripeOf(wanted)] {
		if lacking == 0 || other.Number == wanted.Number || bytes[other.Number-1] != nil {
			continue
		}
		bytes[other.Number-1] = d.readShard(other)
		if bytes[other.Number-1] != nil {
			lacking--
		}
	}

	if lacking > 0 {
		return nil
	}
	entries, err := wanted.Rebuild(bytes)
	if err != nil {
		return nil
	}

	blocks := map[string][]byte{}
	for _, e := range entries {
		blocks[string(e.CID.Hash())] = e.Data
	}
	return blocks
}

// readShard returns the blocks of a shard, one after the other, or nil if one is missing.
func (d *Disks) readShard(s *parts.Shard) []byte {
	out := make([]byte, 0, s.Size())
	for _, e := range s.Entries {
		data, found := d.stored(e.CID.Hash())
		if !found {
			return nil
		}
		out = append(out, data...)
	}
	return out
}
