package split

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// maxSpool is the maximum size of all files in the spool, in bytes.
const maxSpool = 512 << 20

// Spool keeps the blocks of parts on disk until their holders have fetched them. The IPFS node
// cannot do this, because it would keep them afterwards. Nothing in the spool was acknowledged,
// so nothing has to survive a restart.
type Spool struct {
	dir     string
	reserve uint64

	mu     sync.Mutex
	bytes  uint64
	freed  chan struct{}       // closed when a file is removed
	blocks map[string][]extent // by multihash
}

// extent is the position of a block in a file, its data, or the function that reads it from elsewhere.
type extent struct {
	unit         *spooled
	offset, size int64
	data         []byte
	load         func() ([]byte, error)
}

// spooled is a part or a stripe in the spool.
type spooled struct {
	file   *os.File // nil if the blocks are in memory
	size   uint64   // of the file, in bytes
	hashes []string
}

func (e extent) read() ([]byte, error) {
	if e.data != nil {
		return e.data, nil
	}
	if e.load != nil {
		return e.load()
	}
	data := make([]byte, e.size)
	_, err := e.unit.file.ReadAt(data, e.offset) // fails if the file was removed meanwhile
	return data, err
}

// OpenSpool empties the folder dir, and returns a Spool that uses it. reserve is the number of
// bytes that must stay free on its disk.
func OpenSpool(dir string, reserve uint64) (*Spool, error) {
	if err := os.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("empty the spool: %w", err)
	}
	return &Spool{dir: dir, reserve: reserve, freed: make(chan struct{}), blocks: map[string][]extent{}}, nil
}

// newScratch returns temporary space on the spool's disk.
func (s *Spool) newScratch() *disk.Scratch { return &disk.Scratch{Dir: s.dir, Reserve: s.reserve} }

// Get returns a block, or false if the spool does not have it.
func (s *Spool) Get(k cid.Cid) ([]byte, bool) {
	s.mu.Lock()
	found := slices.Clone(s.blocks[string(k.Hash())])
	s.mu.Unlock()
	for _, e := range found {
		if data, err := e.read(); err == nil {
			return data, true
		}
	}
	return nil, false
}

// InMemory is like Get for the blocks that were never on the disk, and so need no check.
func (s *Spool) InMemory(k cid.Cid) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.blocks[string(k.Hash())] {
		if e.data != nil {
			return e.data, true
		}
	}
	return nil, false
}

// HasOwnPart reports whether a part waits in memory for this peer's node.
func (s *Spool) HasOwnPart(k cid.Cid) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	hash := string(k.Hash())
	return slices.ContainsFunc(s.blocks[hash], func(e extent) bool { return e.unit.file == nil && e.unit.hashes[0] == hash })
}

// lend is like put, but leaves the blocks in memory.
func (s *Spool) lend(unit []parts.Part) (remove func()) {
	return s.index(new(spooled), entriesOf(unit))
}

func entriesOf(unit []parts.Part) (entries []parts.Entry) {
	for _, p := range unit {
		entries = append(append(entries, parts.Entry{CID: p.CID, Data: p.Block}), p.Entries...)
	}
	return slices.DeleteFunc(entries, func(e parts.Entry) bool { return e.Data == nil && e.Load == nil })
}

// put stores the blocks of parts in one file. It waits while the spool is full. The caller must
// call remove. The error is KindRefused if the disk has no space even for this file alone.
// An entry with a function Load takes no space, and is read whenever somebody asks for it.
func (s *Spool) put(ctx context.Context, unit []parts.Part) (remove func(), err error) {
	entries := entriesOf(unit)
	u := new(spooled)
	for _, e := range entries {
		u.size += uint64(len(e.Data))
	}

	if err := s.claim(ctx, u.size); err != nil {
		return nil, err
	}
	if u.file, err = os.CreateTemp(s.dir, "part-"); err == nil {
		err = write(u.file, entries)
	}
	if err != nil {
		s.release(u)
		return nil, fmt.Errorf("write to the spool: %w", err)
	}
	return s.index(u, entries), nil
}

// claim waits until the spool has room for a file.
func (s *Spool) claim(ctx context.Context, size uint64) error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("create the spool: %w", err)
	}
	for {
		free, err := disk.Free(s.dir)
		s.mu.Lock()
		used := s.bytes
		freed := s.freed
		fits := (used == 0 || used+size <= maxSpool) && (err != nil || free >= s.reserve+size) // some systems do not tell the free space
		if fits {
			s.bytes += size
		}

		s.mu.Unlock()
		switch {
		case fits:
			return nil
		case used == 0:
			return pinset.NoSpace("a part needs %s in %s while it is handed over, but the disk has %s free, and %s must stay free",
				pinset.FormatSize(size), s.dir, pinset.FormatSize(free), pinset.FormatSize(s.reserve)).WithHint("free some space on that disk")
		}

		select {
		case <-freed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func write(f *os.File, entries []parts.Entry) error {
	out := bufio.NewWriter(f)
	for _, e := range entries {
		_, _ = out.Write(e.Data) // Flush returns the error
	}
	return out.Flush()
}

// index lets Get find the blocks of a unit, until remove is called.
func (s *Spool) index(u *spooled, entries []parts.Entry) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	offset := int64(0)
	for _, e := range entries {
		at := extent{unit: u, offset: offset, size: int64(len(e.Data)), load: e.Load}
		if u.file == nil {
			at.data = e.Data
		}
		hash := string(e.CID.Hash())
		s.blocks[hash] = append(s.blocks[hash], at)
		u.hashes = append(u.hashes, hash)
		offset += at.size
	}
	return sync.OnceFunc(func() { s.release(u) })
}

func (s *Spool) release(u *spooled) {
	if u.file != nil {
		_ = errors.Join(u.file.Close(), os.Remove(u.file.Name())) // the next start removes what is left
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, hash := range u.hashes {
		if s.blocks[hash] = slices.DeleteFunc(s.blocks[hash], func(e extent) bool { return e.unit == u }); len(s.blocks[hash]) == 0 {
			delete(s.blocks, hash)
		}
	}

	s.bytes -= u.size
	close(s.freed)
	s.freed = make(chan struct{})
}
