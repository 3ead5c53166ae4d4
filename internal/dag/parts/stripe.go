package parts

import (
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/klauspost/reedsolomon"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

// With an erasure code, each data part becomes a stripe of shards. The data shards divide the
// part's blocks among them, so that any IPFS node can read these. The bytes of a shard are its
// blocks in the order of its links, padded with zeros to the length of the longest shard. The
// parity shards are the Reed-Solomon code of these bytes.

const (
	parityBlock = 256 << 10            // size of the blocks of a parity shard, in bytes
	shardLabel  = " shard %d of %s %s" // number, code, and the CID that the data part would have
)

// Shard is what the block of a shard says.
type Shard struct {
	Stripe  string // the same for all shards of a stripe
	Raid    pinset.Raid
	Number  int     // counted from 1; the data shards come first
	Entries []Entry // without their Data
}

// encodeStripe divides a data part into the shards of a stripe.
func encodeStripe(p Part, raid pinset.Raid) ([]Part, error) {
	entries, err := Loaded(p.Entries)
	if err != nil {
		return nil, err
	}

	runs := divide(entries, raid)
	length := shardLength(runs)
	bytes := make([][]byte, raid.Shards())
	for i, run := range runs {
		bytes[i] = join(run, length)
	}

	code, err := reedsolomon.New(raid.Data(), raid.Parity())
	if err == nil {
		err = code.Encode(bytes)
	}
	if err != nil {
		return nil, err
	}

	for i := raid.Data(); i < raid.Shards(); i++ {
		for data := range slices.Chunk(bytes[i], parityBlock) {
			runs[i] = append(runs[i], rawEntry(data))
		}
	}
	return newShards(p, raid, runs)
}

// outlineStripe is like encodeStripe, but needs no data. The data shards are the same. The parity
// shards link to wrong CIDs, so only their sizes are right.
func outlineStripe(p Part, raid pinset.Raid) ([]Part, error) {
	runs := divide(p.Entries, raid)
	standIn := rawEntry(nil).CID
	length := shardLength(runs)
	for i := raid.Data(); i < raid.Shards(); i++ {
		for offset := uint64(0); offset < length; offset += parityBlock {
			runs[i] = append(runs[i], Entry{CID: standIn, Size: min(parityBlock, length-offset)})
		}
	}
	return newShards(p, raid, runs)
}

func shardLength(runs [][]Entry) uint64 {
	length := uint64(1)
	for _, run := range runs {
		length = max(length, sizeOf(run))
	}
	return length
}

func newShards(p Part, raid pinset.Raid, runs [][]Entry) (shards []Part, err error) {
	shards = make([]Part, len(runs))
	for i := 0; i < len(runs) && err == nil; i++ {
		shards[i], err = newPart(runs[i], fmt.Sprintf(shardLabel, i+1, raid, p.CID))
		shards[i].PlacementKey = p.PlacementKey
		shards[i].Shard = uint8(i + 1)
	}
	return shards, err
}

// divide returns the entries of each shard. Those of the data shards have nearly the same total
// size, and the others are empty.
func divide(entries []Entry, raid pinset.Raid) [][]Entry {
	runs := make([][]Entry, raid.Shards())
	total := sizeOf(entries)
	offset := uint64(0)
	for _, e := range entries {
		i := (offset + e.Size/2) * uint64(raid.Data()) / (total + 1)
		runs[i] = append(runs[i], e)
		offset += e.Size
	}
	return runs
}

func sizeOf(entries []Entry) (size uint64) {
	for _, e := range entries {
		size += e.Size
	}
	return size
}

// join returns the bytes of a shard.
func join(entries []Entry, length uint64) []byte {
	out := make([]byte, 0, length)
	for _, e := range entries {
		out = append(out, e.Data...)
	}
	return out[:length]
}

// DecodeShard reads the block of a shard. The error is KindInvalid for other blocks, and for a
// shard that is larger than any that a Cutter makes.
func DecodeShard(block []byte) (s Shard, err error) {
	invalid := pinset.Invalid("the block is not that of a shard")
	nd, err := dagblock.Protobuf(block)
	if err != nil {
		return s, invalid
	}

	var raid string
	_, err = fmt.Sscanf(string(nd.Data()), marker+shardLabel, &s.Number, &raid, &s.Stripe)
	if err != nil || s.Raid.UnmarshalText([]byte(raid)) != nil || s.Number < 1 || s.Number > s.Raid.Shards() {
		return s, invalid
	}

	for _, l := range nd.Links() {
		s.Entries = append(s.Entries, Entry{CID: l.Cid, Size: l.Size})
		if l.Size > pinset.MaxSentBlock {
			return s, invalid
		}
	}

	if s.Size() > uint64(maxPart/s.Raid.Data()+3*pinset.MaxSentBlock) {
		return s, invalid
	}
	return s, nil
}

// Size returns the total size of the shard's blocks in bytes, without its own block.
func (s Shard) Size() uint64 { return sizeOf(s.Entries) }

// Matches reports whether data is the block of an entry of a shard.
func (e Entry) Matches(data []byte) bool {
	sum, err := e.CID.Prefix().Sum(data)
	return err == nil && sum.Equals(e.CID) && uint64(len(data)) == e.Size
}

// Fingerprint returns a short hash of a block's CID, which ignores its version and codec.
func Fingerprint(k cid.Cid) uint64 { return hashOf(k, 2) }
