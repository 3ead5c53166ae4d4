package uplink

import (
	"context"
	"errors"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// Each byte of a shard follows from the bytes at the same offset in K other shards. So a reader asks
// for spans of shards, and a missing block costs K times its size, whatever the order of the reads.

// What stays in memory.
const (
	maxLayouts  = 128      // number of shards whose blocks are decoded
	parityBytes = 32 << 20 // of the blocks from which spans were cut
)

// Span is a range of the bytes of a shard. In a request, the zero span means a whole block.
type Span struct {
	Offset uint32 `cbor:"o"`
	Length uint32 `cbor:"l"`
}

func (s Span) end() uint64 { return uint64(s.Offset) + uint64(s.Length) }

func (s Span) check() error {
	if s.Length == 0 || s.Length > pinset.MaxSentBlock {
		return errors.New("a span is empty, or larger than a block")
	}
	return nil
}

// span returns a span of the shard k.
func (l *Local) span(ctx context.Context, k cid.Cid, s Span) ([]byte, error) {
	shard, err := l.Layout(k, func() ([]byte, error) { return l.Get(ctx, cid.Undef, k) })
	if err != nil {
		return nil, err
	}

	return readSpan(shard, s, func(e parts.Entry) ([]byte, error) {
		if data, ok := l.parity.Get(e.CID); ok {
			return data, nil
		}

		data, err := l.Get(ctx, cid.Undef, e.CID)
		if err != nil {
			return nil, err
		}
		if !e.Matches(data) {
			return nil, Lacks(e.CID)
		}
		if e.Size > 2*uint64(s.Length) { // one block of parity serves hundreds of small files
			l.parity.Add(e.CID, data, CacheTime)
		}
		return data, nil
	})
}

// Layout returns what the block of a shard says. It calls read if that is not in memory.
func (l *Local) Layout(k cid.Cid, read func() ([]byte, error)) (parts.Shard, error) {
	if shard, ok := l.layouts.Get(k); ok {
		return shard, nil
	}
	block, err := read()
	if err != nil {
		return parts.Shard{}, err
	}
	if !Matches(k, block) {
		return parts.Shard{}, Lacks(k)
	}

	shard, err := parts.DecodeShard(block)
	if err == nil {
		l.layouts.Add(k, shard)
	}
	return shard, err
}

// readSpan returns a span of a shard. It calls load, from any goroutine, for each block that
// overlaps the span.
func readSpan(shard parts.Shard, s Span, load func(parts.Entry) ([]byte, error)) ([]byte, error) {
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
				return nil, Lacks(e.CID)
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
