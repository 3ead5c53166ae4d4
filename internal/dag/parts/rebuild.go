package parts

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/reedsolomon"

	"github.com/pinfold/pinfold/pinset"
)

// Each byte of a shard follows from the bytes at the same offset in any K other shards. These need
// not be the same shards for all bytes of a block. So a block is lost only if, at one of its
// offsets, more shards are bad than the code has parity shards. Readers, repairs and the rescue
// from disks all use Rebuild, and differ only in their sources.

// Span is a range of the bytes of a shard. End is not part of it.
type Span struct{ Start, End uint64 }

// Block is a block of a shard, with the offset of its first byte.
type Block struct {
	Entry
	Offset uint64
}

func (b Block) span() Span { return Span{b.Offset, b.Offset + b.Size} }

// Blocks returns the entries of the shard with their offsets.
func (s Shard) Blocks() []Block {
	blocks := make([]Block, len(s.Entries))
	var offset uint64
	for i, e := range s.Entries {
		blocks[i] = Block{e, offset}
		offset += e.Size
	}
	return blocks
}

// Piece is some consecutive bytes of a shard.
type Piece struct {
	Offset uint64
	Data   []byte
}

func (p Piece) end() uint64 { return p.Offset + uint64(len(p.Data)) }

// Source is a way to read one shard of a stripe. A shard can have several sources.
type Source struct {
	Number int    // of the shard
	Size   uint64 // of the shard, in bytes

	// Unlikely tells that the source probably has nothing. If a block needs such a source, Rebuild
	// reads it before the others, so that a lost block causes little traffic.
	Unlikely bool

	// Read returns what the source has of some spans. Both the spans and the pieces are sorted, and
	// do not overlap. Different sources are read at the same time.
	Read func([]Span) []Piece
}

// Source returns a source that reads whole blocks of the shard. load must set the Data of the
// entries that it can read, and must check it against their CIDs.
func (s Shard) Source(load func([]Entry)) Source {
	read := func(spans []Span) (pieces []Piece) {
		entries, offsets := s.overlapping(spans)
		load(entries)
		for i, e := range entries {
			if uint64(len(e.Data)) == e.Size {
				pieces = append(pieces, Piece{offsets[i], e.Data})
			}
		}
		return pieces
	}
	return Source{Number: s.Number, Size: s.Size(), Read: read}
}

// overlapping returns the entries that have a byte in one of the sorted spans, and their offsets.
func (s Shard) overlapping(spans []Span) (entries []Entry, offsets []uint64) {
	var offset uint64
	for _, e := range s.Entries {
		for len(spans) > 0 && spans[0].End <= offset {
			spans = spans[1:]
		}
		if len(spans) > 0 && e.Size > 0 && spans[0].Start < offset+e.Size {
			entries = append(entries, e)
			offsets = append(offsets, offset)
		}
		offset += e.Size
	}
	return entries, offsets
}

// Rebuild computes blocks of the shard with the given number. The blocks must be sorted by offset.
// It prefers the first sources, and asks each only for the bytes that it still needs.
//
// Rebuild returns all blocks that it could compute and that match their CIDs, also with an error.
// The error is about the first other block. It is KindNotFound if the sources have too little, and
// KindInvalid if one has returned wrong bytes.
func Rebuild(raid pinset.Raid, number int, blocks []Block, sources []Source) ([]Entry, error) {
	code, err := reedsolomon.New(raid.Data(), raid.Parity())
	if err != nil {
		return nil, fmt.Errorf("rebuild blocks with the code %s: %w", raid, err)
	}

	var others []*Source
	for _, s := range sources {
		if s.Number != number {
			others = append(others, &s)
		}
	}

	targets := make([]*target, len(blocks))
	for i, b := range blocks {
		targets[i] = newTarget(raid, b, others)
	}
	for readRound(targets) {
	}

	var rebuilt []Entry
	var failed error
	for _, t := range targets {
		data, err := t.compute(code, number)
		if err != nil {
			failed = cmp.Or(failed, err)
			continue
		}
		rebuilt = append(rebuilt, Entry{CID: t.CID, Size: t.Size, Data: data})
	}
	return rebuilt, failed
}

// target is a block that Rebuild computes.
type target struct {
	Block
	raid    pinset.Raid
	columns []column // sorted; together they cover the block
}

// column is a span of which each shard has yielded either all bytes or none. The parts of a
// column that was cut share its slices, so these are replaced and never changed.
type column struct {
	Span
	pieces  []Piece   // pieces[i] covers the span in shard i+1, or has no Data
	lacking int       // number of further shards that the column needs
	untried []*Source // of the shards that have yielded nothing
}

func newTarget(raid pinset.Raid, b Block, sources []*Source) *target {
	t := &target{Block: b, raid: raid}
	if b.Size == 0 {
		return t
	}
	t.columns = []column{{Span: b.span(), pieces: make([]Piece, raid.Shards()), lacking: raid.Data(), untried: sources}}

	// The padding of a shard is known even if the shard is lost.
	for _, s := range sources {
		start, end := max(s.Size, b.Offset), b.span().End
		if start < end {
			t.add(s.Number, []Piece{{start, make([]byte, end-start)}})
		}
	}
	return t
}

// readRound reads the sources that the targets need next. It reports whether there were any.
func readRound(targets []*target) bool {
	spans := map[*Source][]Span{}
	for _, t := range targets {
		if t.isLost() {
			continue
		}
		for i := range t.columns {
			c := &t.columns[i]
			for _, s := range c.takeSources() {
				spans[s] = appendSpan(spans[s], c.Span)
			}
		}
	}

	var mu sync.Mutex
	var reading sync.WaitGroup
	for s, wanted := range spans {
		reading.Go(func() {
			pieces := s.Read(wanted)
			mu.Lock()
			defer mu.Unlock()
			for _, t := range targets {
				t.add(s.Number, pieces)
			}
		})
	}

	reading.Wait()
	return len(spans) > 0
}

// appendSpan appends a span, or extends the last one if the two are adjacent.
func appendSpan(spans []Span, s Span) []Span {
	if last := len(spans) - 1; last >= 0 && spans[last].End == s.Start {
		spans[last].End = s.End
		return spans
	}
	return append(spans, s)
}

// isLost reports whether some column has too few sources left.
func (t *target) isLost() bool {
	return slices.ContainsFunc(t.columns, func(c column) bool { return len(c.untried) < c.lacking })
}

// takeSources returns the sources to read next, and removes them from c.untried.
func (c *column) takeSources() []*Source {
	if c.lacking == 0 {
		return nil
	}

	next := c.untried[:c.lacking]
	if unlikely := without(next, func(s *Source) bool { return !s.Unlikely }); len(unlikely) > 0 {
		next = unlikely
	}

	c.untried = without(c.untried, func(s *Source) bool { return slices.Contains(next, s) })
	return next
}

func without(sources []*Source, drop func(*Source) bool) []*Source {
	return slices.DeleteFunc(slices.Clone(sources), drop)
}

// add takes what the target needs of the sorted pieces of a shard. It cuts the columns where a
// piece begins or ends.
func (t *target) add(number int, pieces []Piece) {
	var columns []column
	for _, c := range t.columns {
		if c.lacking == 0 || c.pieces[number-1].Data != nil {
			columns = append(columns, c)
			continue
		}

		// The piece before the first that begins in the column can reach into it.
		first, _ := slices.BinarySearchFunc(pieces, c.Start, func(p Piece, start uint64) int { return cmp.Compare(p.Offset, start) })
		for _, p := range pieces[max(first-1, 0):] {
			if p.Offset >= c.End {
				break
			}
			start, end := max(p.Offset, c.Start), min(p.end(), c.End)
			if start >= end {
				continue
			}
			if c.Start < start {
				columns = append(columns, c.cutAt(start))
			}
			columns = append(columns, c.cutAt(end).with(number, p))
		}

		if c.Start < c.End {
			columns = append(columns, c)
		}
	}
	t.columns = columns
}

// cutAt removes the bytes before an offset from the column, and returns them.
func (c *column) cutAt(offset uint64) column {
	before := *c
	before.End, c.Start = offset, offset
	return before
}

// with returns the column with a piece of one more shard.
func (c column) with(number int, p Piece) column {
	c.pieces = slices.Clone(c.pieces)
	c.pieces[number-1] = p
	c.lacking--
	c.untried = without(c.untried, func(s *Source) bool { return s.Number == number })
	return c
}

// compute returns the data of the block, once all sources have been read.
func (t *target) compute(code reedsolomon.Encoder, number int) ([]byte, error) {
	if t.isLost() {
		return nil, pinset.NotFound("too few shards are intact and within reach to rebuild block %s", t.CID)
	}

	data := make([]byte, 0, t.Size)
	for _, c := range t.columns {
		bytes, err := c.decode(code, t.raid, number)
		if err != nil {
			return nil, fmt.Errorf("rebuild block %s: %w", t.CID, err)
		}
		data = append(data, bytes...)
	}

	if !t.Matches(data) {
		return nil, pinset.Invalid("the other shards do not yield block %s", t.CID)
	}
	return data, nil
}

// decode returns the bytes that the shard with the given number has in the column.
func (c column) decode(code reedsolomon.Encoder, raid pinset.Raid, number int) ([]byte, error) {
	bytes := make([][]byte, len(c.pieces))
	for i, p := range c.pieces {
		if p.Data != nil {
			bytes[i] = p.Data[c.Start-p.Offset : c.End-p.Offset]
		}
	}

	if number > raid.Data() { // parity follows from all data shards
		if err := code.ReconstructData(bytes); err != nil {
			return nil, err
		}
	}

	wanted := make([]bool, len(bytes))
	wanted[number-1] = true
	err := code.ReconstructSome(bytes, wanted)
	return bytes[number-1], err
}
