package fetch

import (
	"context"
	"errors"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// Each byte of a shard follows from the bytes at the same offset in K other shards. So a reader asks
// for spans of shards, and a missing block costs K times its size, whatever the order of the reads.

// maxLayouts is the number of shards whose decoded blocks stay in memory.
const maxLayouts = 128

// span is a range of the bytes of a shard. In a request, the zero span means a whole block.
type span struct {
	Offset uint32 `cbor:"o"`
	Length uint32 `cbor:"l"`
}

func (s span) isZero() bool { return s == span{} }

func (s span) end() uint64 { return uint64(s.Offset) + uint64(s.Length) }

func (s span) check() error {
	if s.Length == 0 || s.Length > pinset.MaxSentBlock {
		return errors.New("a span is empty, or larger than a block")
	}
	return nil
}

// storedPart is like stored. If the span is not zero, k is a shard, and it returns that span.
func (b *Blocks) storedPart(ctx context.Context, root, k cid.Cid, s span) ([]byte, error) {
	if s.isZero() {
		return b.stored(ctx, root, k)
	}
	shard, err := b.layout(k, func() ([]byte, error) { return b.stored(ctx, cid.Undef, k) })
	if err != nil {
		return nil, err
	}

	return readSpan(shard, s, func(e parts.Entry) ([]byte, error) {
		w := wanted{cid: e.CID}
		if c, ok := b.recall(w); ok {
			return c.data, nil
		}

		data, err := b.stored(ctx, cid.Undef, e.CID)
		if err != nil {
			return nil, err
		}
		if !e.Matches(data) {
			return nil, errLacks(e.CID)
		}
		if e.Size > 2*uint64(s.Length) { // one block of parity serves hundreds of small files
			b.remember(w, cached{data: data})
		}
		return data, nil
	})
}

// layout returns what the block of a shard says. It calls read if that is not in memory.
func (b *Blocks) layout(k cid.Cid, read func() ([]byte, error)) (parts.Shard, error) {
	if shard, ok := b.layouts.Get(k); ok {
		return shard, nil
	}
	block, err := read()
	if err != nil {
		return parts.Shard{}, err
	}
	if !matches(k, block) {
		return parts.Shard{}, errLacks(k)
	}

	shard, err := parts.DecodeShard(block)
	if err == nil {
		b.layouts.Add(k, shard)
	}
	return shard, err
}

// readSpan returns a span of a shard. It calls load, from any goroutine, for each block that
// overlaps the span.
func readSpan(shard parts.Shard, s span, load func(parts.Entry) ([]byte, error)) ([]byte, error) {
	var overlapping []parts.Entry
	var offset, skip uint64
	for _, e := range shard.Entries {
		start := offset
		offset += e.Size
		if offset <= uint64(s.Offset) || start >= s.end() {
			continue
		}
		if len(overlapping) == 0 {
			skip = uint64(s.Offset) - start
		}

		overlapping = append(overlapping, parts.Entry{CID: e.CID, Size: e.Size, Load: func() ([]byte, error) {
			data, err := load(e)
			if err == nil && uint64(len(data)) != e.Size {
				return nil, errLacks(e.CID)
			}
			return data, err
		}})
	}

	if s.end() > offset {
		return nil, pinset.NotFound("shard %d of %s has only %d bytes", shard.Number, shard.Stripe, offset)
	}
	loaded, err := parts.Loaded(overlapping)
	if err != nil {
		return nil, err
	}

	out := make([]byte, 0, s.Length)
	for _, e := range loaded {
		rest := e.Data[skip:]
		out = append(out, rest[:min(len(rest), cap(out)-len(out))]...)
		skip = 0
	}
	return out, nil
}
