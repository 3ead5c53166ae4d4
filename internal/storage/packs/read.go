package packs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

var errLost = fmt.Errorf("%w: %w", ErrNotFound, ErrLost)

// Info describes a block.
type Info struct {
	Hash   multihash.Multihash
	Size   int
	IsLeaf bool // whether the block has no links if it is dag-pb; false says nothing

	// Only All sets these.
	Stored time.Time
	IsGone bool // whether its pack is missing or too short
}

func (l located) info() Info {
	return Info{multihash.Multihash(l.hash), int(l.size), l.isLeaf, time.Unix(l.stored, 0), false}
}

// Get returns a block. If the error is none of this package's and none of Config.Check, the disk cannot read it.
func (s *Store) Get(hash multihash.Multihash) (data []byte, err error) {
	start := s.cfg.Now()
	err = s.withEntry(string(hash), func(e entry) error {
		if s.followStream(e) {
			start = s.cfg.Now()
		}
		file, err := s.openPack(e.pack)
		if err != nil {
			return s.explain(err)
		}
		defer func() { _ = file.Close() }()

		if data, err = readData(file, e.section); err != nil {
			return s.explain(err)
		}
		if s.cfg.Now().Sub(start) >= missTime {
			s.startStream(e)
		}

		switch isIntact := pinset.MatchesHash(hash, data); {
		case !isIntact && e.isDamaged:
			return s.explain(errLost)
		case !isIntact:
			return s.explain(ErrDamaged)
		case e.isDamaged:
			return s.mark(string(hash), e, false)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

func readData(file io.ReaderAt, s section) ([]byte, error) {
	data := make([]byte, s.size)
	if n, err := file.ReadAt(data, s.start+int64(s.head)); n < len(data) {
		return nil, cmp.Or(err, io.EOF)
	}
	return data, nil
}

// Stat describes a block without reading it. It notices a pack that is missing or too short.
func (s *Store) Stat(hash multihash.Multihash) (info Info, err error) {
	err = s.withEntry(string(hash), func(e entry) error {
		info = located{string(hash), e}.info()
		return s.checkPresent(e)
	})
	return info, err
}

// IsLeaf is like the field of Info. It does not look at the pack, so the block can be lost.
func (s *Store) IsLeaf(hash multihash.Multihash) bool {
	e, ok := s.neighbour(string(hash))
	if !ok {
		e, _ = s.find(string(hash)) // after an error, nothing is known
	}
	return e.isLeaf
}

// withEntry calls f with the entry of a block. After an error, it does so again if a rewrite has moved the block.
func (s *Store) withEntry(hash string, f func(entry) error) error {
	if e, ok := s.neighbour(hash); ok && f(e) == nil {
		return nil
	}

	var tried entry
	var failed error
	for {
		wasRebuilding := s.IsRebuilding()
		e, err := s.find(hash)
		switch {
		case err != nil:
			return err
		case e.pack == 0 && wasRebuilding:
			return ErrRebuilding
		case e.pack == 0:
			return s.explain(ErrNotFound)
		case e.isAt(tried):
			return failed
		}

		if tried, failed = e, f(e); failed == nil {
			return nil
		}
	}
}

func (s *Store) checkPresent(e entry) error {
	err := s.checkLength(e.pack, e.end())
	if err == nil && e.isDamaged {
		err = errLost
	}
	return s.explain(cmp.Or(err, s.openErrOf(e.pack)))
}

// checkLength returns an error unless a pack has at least the given size.
func (s *Store) checkLength(number uint64, size int64) error {
	return s.withPath(number, func(path string) error {
		info, err := s.fs.Stat(path)
		if err == nil && info.Size() < size {
			return fmt.Errorf("%s is too short: %w", path, io.EOF)
		}
		return err
	})
}

// explain says what it means that a block could not be found or read.
func (s *Store) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case s.IsRebuilding(): // another pack can have the block
		return ErrRebuilding
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF):
		return cmp.Or(s.cfg.Check(), errLost)
	}
	return err
}

// All yields each block that the index names during the whole call, and perhaps others. The order is mostly
// that of the hashes.
func (s *Store) All(ctx context.Context) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		sizes := map[uint64]int64{}
		visit := func(l located) bool {
			if sizes[l.pack] < l.end() { // the pack can be new, or have grown
				sizes[l.pack] = s.sizeOf(l.pack)
			}
			info := l.info()
			if sizes[l.pack] < l.end() {
				now, err := s.find(l.hash) // a rewrite can have moved the block
				info.IsGone = err == nil && now.isAt(l.entry)
			}
			return yield(info, nil)
		}
		if err := s.eachEntry(ctx, visit); err != nil {
			yield(Info{}, err)
		}
	}
}

// sizeOf returns 0 for a pack that is gone.
func (s *Store) sizeOf(number uint64) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.packs[number]; p != nil {
		return p.Size
	}
	return 0
}

func (s *Store) eachEntry(ctx context.Context, visit func(located) bool) error {
	if s.IsRebuilding() {
		return ErrRebuilding
	}
	s.mu.RLock()
	changes := maps.Clone(s.changes)
	s.mu.RUnlock()

	for after := ""; ; {
		page, err := s.index.page(after)
		if err == nil && s.IsRebuilding() {
			err = ErrRebuilding
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if len(page) == 0 {
			break
		}

		for _, l := range page {
			if _, isChanged := changes[l.hash]; !isChanged && !visit(l) {
				return nil
			}
		}
		after = page[len(page)-1].hash
	}

	for _, hash := range slices.Sorted(maps.Keys(changes)) {
		if e := changes[hash].entry; e.pack != 0 && !visit(located{hash, e}) {
			break
		}
	}
	return nil
}

// maxListed bounds the entries that eachPack keeps in memory. It reads the whole index for so many.
const maxListed = 1 << 17

// eachPack calls visit for some packs, with their entries in the order of the file.
func (s *Store) eachPack(ctx context.Context, packs []pack, visit func(pack, []located) (more bool, err error)) error {
	for len(packs) > 0 {
		entries := map[uint64][]located{}
		n := 0
		for blocks := 0; n < len(packs) && blocks < maxListed; n++ {
			entries[packs[n].number] = nil
			blocks += packs[n].Blocks
		}

		err := s.eachEntry(ctx, func(l located) bool {
			if list, ok := entries[l.pack]; ok {
				entries[l.pack] = append(list, l)
			}
			return true
		})
		if err != nil {
			return err
		}

		for _, p := range packs[:n] {
			slices.SortFunc(entries[p.number], func(a, b located) int { return cmp.Compare(a.start, b.start) })
			if more, err := visit(p, entries[p.number]); !more || err != nil {
				return err
			}
		}
		packs = packs[n:]
	}
	return nil
}

// readBlock is a block that readPack has read. Its data is nil unless it is intact.
type readBlock struct {
	located
	data        []byte
	hasGoodHead bool
}

// hashedAtOnce is the number of blocks that readPack hashes while it reads further ones.
const hashedAtOnce = 16

// readPack reads some blocks of a pack in order through one file, so that the system reads ahead.
func (s *Store) readPack(number uint64, entries []located) iter.Seq[readBlock] {
	return func(yield func(readBlock) bool) {
		file, err := s.openPack(number)
		if err == nil {
			defer func() { _ = file.Close() }()
		}

		var hashing []chan readBlock
		for i, l := range entries {
			b := readBlock{located: l}
			if err == nil {
				b.read(file)
			}
			checked := make(chan readBlock, 1)
			go func() { checked <- b.checked() }()

			for hashing = append(hashing, checked); len(hashing) > min(hashedAtOnce, len(entries)-1-i); hashing = hashing[1:] {
				if !yield(<-hashing[0]) {
					return
				}
			}
		}
	}
}

func (b *readBlock) read(file io.ReaderAt) {
	head, _ := readData(file, section{start: b.start, size: b.head}) // after an error, it is no head
	found, hash, ok := parseHead(head, b.start)
	b.hasGoodHead = ok && found.end() == b.end() && bytes.Equal(hash, []byte(b.hash))
	b.data, _ = readData(file, b.section) // after an error, it is nil
}

func (b readBlock) checked() readBlock {
	if !pinset.MatchesHash(multihash.Multihash(b.hash), b.data) {
		b.data = nil
	}
	return b
}

// Verify reads each pack from start to end, and calls visit for each block until it returns false. Get says what
// is wrong with one that is not intact. Verify moves an intact block if its head is damaged, or if it is marked as damaged.
func (s *Store) Verify(ctx context.Context, visit func(b Info, isIntact bool) (more bool)) error {
	packs := s.snapshot()
	slices.SortFunc(packs, func(a, b pack) int { return cmp.Compare(a.number, b.number) })
	return s.eachPack(ctx, packs, func(p pack, entries []located) (bool, error) {
		for b := range s.readPack(p.number, entries) {
			if b.data != nil && (!b.hasGoodHead || b.isDamaged) {
				_ = s.move(b) // after an error, the block stays where the index finds it
			}
			if ctx.Err() != nil || !visit(b.info(), b.data != nil) {
				return false, ctx.Err()
			}
		}
		return true, nil
	})
}
