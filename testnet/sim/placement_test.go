package sim_test

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
)

// nodeDisk is what the pins of one node keep.
type nodeDisk struct {
	blocks map[string][]byte // by multihash
	pins   []cid.Cid
}

func readDisk(c *computer) (d nodeDisk) {
	d.blocks, d.pins = c.node.Kept()
	return d
}

func (d nodeDisk) has(b blocks.Block) bool { return d.blocks[string(b.Cid().Hash())] != nil }

func (d nodeDisk) bytes() (n uint64) {
	for _, data := range d.blocks {
		n += uint64(len(data))
	}
	return n
}

// shard is the block of a shard.
type shard struct {
	stripe       string
	number, need int
	links        []string // multihashes
}

func parseShard(data []byte) (s shard, ok bool) {
	nd, err := merkledag.DecodeProtobuf(data)
	if err != nil {
		return s, false
	}
	var parity int
	if _, err := fmt.Sscanf(string(nd.Data()), "pinfold/part/1 shard %d of %d+%d %s", &s.number, &s.need, &parity, &s.stripe); err != nil {
		return s, false
	}

	for _, l := range nd.Links() {
		s.links = append(s.links, string(l.Cid.Hash()))
	}
	return s, true
}

// placement says which members have each block, with one bit for each member.
type placement struct {
	members int
	holders map[string]uint // by multihash
	stripes map[string][]shard
}

func placementOn(members []*computer) placement {
	p := placement{members: len(members), holders: map[string]uint{}, stripes: map[string][]shard{}}
	for i, c := range members {
		for hash, data := range readDisk(c).blocks {
			isNew := p.holders[hash] == 0
			p.holders[hash] |= 1 << i
			if !isNew || len(data) > 10_000 {
				continue
			}
			if s, ok := parseShard(data); ok {
				p.stripes[s.stripe] = append(p.stripes[s.stripe], s)
			}
		}
	}
	return p
}

// survives reports whether a block can be read or computed after the loss of some members.
func (p placement) survives(hash string, lost uint) bool {
	isGone := func(hash string) bool { return p.holders[hash]&^lost == 0 }
	if !isGone(hash) {
		return true
	}

	isLeft := func(s shard) bool { return !slices.ContainsFunc(s.links, isGone) }
	hasBlock := func(s shard) bool { return slices.Contains(s.links, hash) }
	for _, shards := range p.stripes {
		if slices.ContainsFunc(shards, hasBlock) && countFunc(shards, isLeft) >= shards[0].need {
			return true
		}
	}
	return false
}

// copies returns how many members must be lost to lose one of some blocks.
func (p placement) copies(all []blocks.Block) int {
	least := p.members
	for lost := range uint(1) << p.members {
		isLost := func(b blocks.Block) bool { return !p.survives(string(b.Cid().Hash()), lost) }
		if n := bits.OnesCount(lost); n < least && slices.ContainsFunc(all, isLost) {
			least = n
		}
	}
	return least
}

// guardedHaveCopies reports whether the guarded blocks survive the loss of any one node. w.mu must be held.
func (w *world) guardedHaveCopies() bool {
	if len(w.guarded) == 0 {
		return false
	}

	p := placementOn(w.computers)
	for i := range p.members {
		if slices.ContainsFunc(w.guarded, func(b blocks.Block) bool { return !p.survives(string(b.Cid().Hash()), 1<<i) }) {
			return false
		}
	}
	return true
}

func countFunc[T any](all []T, counts func(T) bool) (n int) {
	for _, v := range all {
		if counts(v) {
			n++
		}
	}
	return n
}
