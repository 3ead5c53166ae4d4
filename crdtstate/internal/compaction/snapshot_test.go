package compaction

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"testing"
)

// snapshotOf returns a snapshot with two authors and one control set, and its pieces.
func snapshotOf(t *testing.T, blocks ...KeptBlock) (_ *Snapshot, pieces [][]byte) {
	t.Helper()
	emit := func(raw []byte) error {
		pieces = append(pieces, raw)
		return nil
	}
	chunker := Chunker{Emit: emit}
	for _, b := range blocks {
		if err := chunker.Add(b); err != nil {
			t.Fatal(err)
		}
	}

	root := Root{Epoch: 2, Prev: sum(0), Heads: []uint64{0}, Authors: []Author{{Peer: []byte("a")}, {Peer: []byte("b")}}, Sets: PackSets(NewSet(0))}
	if err := errors.Join(chunker.End(&root), PackPrunedHeaders(nil, &root, emit)); err != nil {
		t.Fatal(err)
	}
	s, err := root.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return s, pieces
}

// Members that end a chunk at different blocks compute different roots, and never agree.
func TestChunkEndsBeforeItExceedsALimit(t *testing.T) {
	entries := func(n int) KeptBlock { return KeptBlock{Entries: make([]Entry, n)} }
	control := func(size int) KeptBlock { return KeptBlock{Raw: make([]byte, size-72)} }
	of88Bytes := KeptBlock{Entries: []Entry{{Key: "key", Value: []byte("value")}}}

	for _, tc := range []struct {
		name   string
		blocks []KeptBlock
		want   []uint64
	}{
		{"501 blocks", make([]KeptBlock, 501), []uint64{500, 1}},
		{"501 entries", []KeptBlock{entries(499), entries(1), entries(1)}, []uint64{2, 1}},
		{"501 entries in one block", []KeptBlock{entries(501)}, []uint64{1}},
		{"256 KiB", []KeptBlock{control(256<<10 - 88), of88Bytes}, []uint64{2}},
		{"one byte more", []KeptBlock{control(256<<10 - 87), of88Bytes}, []uint64{1, 1}},
	} {
		if s, _ := snapshotOf(t, tc.blocks...); !slices.Equal(s.Counts, tc.want) {
			t.Errorf("%s: blocks in each chunk = %v, want %v", tc.name, s.Counts, tc.want)
		}
	}
}

// The number of buckets is a part of the root, too. The average is rounded down.
func TestBucketsHaveAtMost512PrunedHeadersOnAverage(t *testing.T) {
	for n, want := range map[int]uint64{512: 0, 513: 1, 1025: 1, 1026: 2} {
		bits, err := PackBuckets(make([]PrunedHeader, n), func(int, []byte) error { return nil })
		if err != nil || bits != want {
			t.Errorf("%d pruned headers: bits = %d, %v, want %d", n, bits, err, want)
		}
	}
}

func TestEachPieceFitsOnlyItsOwnPlace(t *testing.T) {
	s, pieces := snapshotOf(t, make([]KeptBlock, 501)...)
	if s.Pieces() != 3 {
		t.Fatalf("pieces = %d, want two chunks and a bucket", s.Pieces())
	}
	for i, raw := range pieces {
		for place := -1; place <= len(pieces); place++ {
			if err := s.CheckPiece(place, raw); (err == nil) != (place == i) {
				t.Errorf("piece %d in place %d: error = %v, want valid = %t", i, place, err, place == i)
			}
		}
	}
}

func TestChunkRefersOnlyToWhatTheRootLists(t *testing.T) {
	for _, tc := range []struct {
		name  string
		block KeptBlock
		want  error
	}{
		{"the last author", KeptBlock{Hash: sum(1), Author: 1}, nil},
		{"an unknown author", KeptBlock{Hash: sum(1), Author: 2}, ErrSnapshot},
		{"an unknown control set", KeptBlock{Hash: sum(1), Set: 1}, ErrSnapshot},
		{"a short hash", KeptBlock{Hash: sum(1)[1:]}, ErrSnapshot},
	} {
		s, pieces := snapshotOf(t, tc.block)
		if _, err := s.OpenChunk(0, pieces[0]); !errors.Is(err, tc.want) {
			t.Errorf("%s: error = %v, want %v", tc.name, err, tc.want)
		}
	}
}

func TestInconsistentRootsAreRefused(t *testing.T) {
	valid, _ := snapshotOf(t, make([]KeptBlock, 501)...)
	for name, change := range map[string]func(*Root){
		"no epoch":                     func(r *Root) { r.Epoch = 0 },
		"a snapshot before the first":  func(r *Root) { r.Epoch = 1 },
		"no previous snapshot":         func(r *Root) { r.Prev = nil },
		"a short previous hash":        func(r *Root) { r.Prev = r.Prev[1:] },
		"a chunk without a hash":       func(r *Root) { r.Chunks = r.Chunks[32:] },
		"a bucket without a hash":      func(r *Root) { r.Bits++ },
		"an empty chunk":               func(r *Root) { r.Counts = []uint64{500, 0} },
		"more blocks than fit a chunk": func(r *Root) { r.Counts = []uint64{500, 1 << 20} },
		"no heads":                     func(r *Root) { r.Heads = nil },
		"a head after the last block":  func(r *Root) { r.Heads = []uint64{501} },
		"a head twice":                 func(r *Root) { r.Heads = []uint64{1, 1} },
		"an author twice":              func(r *Root) { r.Authors = slices.Repeat(r.Authors[:1], 2) },
		"a set with an unknown block":  func(r *Root) { r.Sets = PackSets(NewSet(501)) },
		"a set with a block twice":     func(r *Root) { r.Sets = []byte{1, 2, 1, 0} },
		"a set whose numbers overflow": func(r *Root) { r.Sets = binary.AppendUvarint([]byte{1, 2, 1}, math.MaxUint64) },
		"sets that are cut off":        func(r *Root) { r.Sets = r.Sets[:2] },
		"a byte after the sets":        func(r *Root) { r.Sets = slices.Concat(r.Sets, []byte{0}) },
	} {
		root := valid.Root
		change(&root)
		if _, err := root.Encode(); !errors.Is(err, ErrSnapshot) {
			t.Errorf("%s: error = %v, want %v", name, err, ErrSnapshot)
		}
	}
}

func TestFirstBitsOfAHashSelectItsBucket(t *testing.T) {
	hash := [32]byte{0b1011_0000}
	for bits, want := range []int{0, 0b1, 0b10, 0b101} {
		if got := Bucket(hash[:], uint64(bits)); got != want {
			t.Errorf("%d bits: bucket = %d, want %d", bits, got, want)
		}
	}
}

// Concurrent control blocks can be combined in many ways.
func TestSnapshotCanHaveMoreControlSetsThanBlocks(t *testing.T) {
	s, _ := snapshotOf(t, make([]KeptBlock, 4)...)
	s.Sets = PackSets(NewSet(0), NewSet(0, 1), NewSet(0, 2), NewSet(0, 3), NewSet(0, 1, 2), NewSet(0, 1, 3))
	if _, err := s.Encode(); err != nil {
		t.Error(err)
	}
}
