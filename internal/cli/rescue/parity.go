package rescue

import (
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/parts"
)

// keptBlocks is the number of blocks that stay in memory after others were computed from them. One
// block of parity serves hundreds of small files.
const keptBlocks = 64

// stripes contains the shards of all erasure codes on the disks.
type stripes struct {
	shards  map[stripeID][]*parts.Shard
	inShard map[string][]position // maps the hash of a block to its positions in data shards
	recent  *lru.Cache[cid.Cid, []byte]
}

// position is where a block lies in a shard.
type position struct {
	shard  *parts.Shard
	entry  int // index in shard.Entries
	offset uint64
}

// stripeID contains the code, because the same data can be kept with two codes.
type stripeID struct{ stripe, raid string }

func stripeOf(s *parts.Shard) stripeID { return stripeID{s.Stripe, s.Raid.String()} }

func (s *stripes) init() {
	s.shards = map[stripeID][]*parts.Shard{}
	s.inShard = map[string][]position{}
	s.recent, _ = lru.New[cid.Cid, []byte](keptBlocks) // fails only for a size below 1
}

func (s *stripes) add(shard *parts.Shard) {
	s.shards[stripeOf(shard)] = append(s.shards[stripeOf(shard)], shard)
	if isParity(shard) {
		return
	}
	for i, b := range shard.Blocks() {
		hash := string(b.CID.Hash())
		s.inShard[hash] = append(s.inShard[hash], position{shard, i, b.Offset})
	}
}

func isParity(s *parts.Shard) bool { return s.Number > s.Raid.Data() }

// rebuilt returns a block that it has computed from the other shards of its stripe.
func (d *Disks) rebuilt(hash multihash.Multihash) (data []byte, found bool) {
	for _, at := range d.stripes.inShard[string(hash)] {
		var sources []parts.Source
		for _, shard := range d.stripes.shards[stripeOf(at.shard)] {
			sources = append(sources, shard.Source(d.load))
		}

		block := parts.Block{Entry: at.shard.Entries[at.entry], Offset: at.offset}
		if rebuilt, err := parts.Rebuild(at.shard.Raid, at.shard.Number, []parts.Block{block}, sources); err == nil {
			return rebuilt[0].Data, true
		}
	}
	return nil, false
}

// load sets the Data of the entries that some disk has intact.
func (d *Disks) load(entries []parts.Entry) {
	for i, e := range entries {
		if data, found := d.stripes.recent.Get(e.CID); found {
			entries[i].Data = data
		} else if data, found := d.stored(e.CID.Hash()); found {
			entries[i].Data = data
			d.stripes.recent.Add(e.CID, data)
		}
	}
}
