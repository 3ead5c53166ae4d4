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

// extent is the position of a block in a file, or the function that reads it from elsewhere.
type extent struct {
	file         *os.File
	offset, size int64
	load         func() ([]byte, error)
}

func (e extent) read() ([]byte, error) {
	if e.load != nil {
		return e.load()
	}
	data := make([]byte, e.size)
	_, err := e.file.ReadAt(data, e.offset) // fails if the file was removed meanwhile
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

// put stores the blocks of parts in one file. It waits while the spool is full. The caller must
// call remove. The error is KindRefused if the disk has no space even for this file alone.
// An entry with a function Load takes no space, and is read whenever somebody asks for it.
func (s *Spool) put(ctx context.Context, unit []parts.Part) (remove func(), err error) {
	var entries []parts.Entry
	var size uint64
	for _, p := range unit {
		entries = append(append(entries, parts.Entry{CID: p.CID, Data: p.Block}), p.Entries...)
	}

	entries = slices.DeleteFunc(entries, func(e parts.Entry) bool { return e.Data == nil && e.Load == nil })
	for _, e := range entries {
		size += uint64(len(e.Data))
	}

	if err := s.claim(ctx, size); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(s.dir, "part-")
	if err != nil {
		s.release(nil, nil, size)
		return nil, fmt.Errorf("write to the spool: %w", err)
	}

	hashes, err := s.write(f, entries)
	remove = sync.OnceFunc(func() { s.release(f, hashes, size) })
	if err != nil {
		remove()
		return nil, fmt.Errorf("write to the spool: %w", err)
	}
	return remove, nil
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

func (s *Spool) write(f *os.File, entries []parts.Entry) (hashes []string, err error) {
	out := bufio.NewWriter(f)
	for _, e := range entries {
		_, _ = out.Write(e.Data) // Flush returns the error
	}

	if err := out.Flush(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	offset := int64(0)
	for _, e := range entries {
		hash := string(e.CID.Hash())
		size := int64(len(e.Data))
		s.blocks[hash] = append(s.blocks[hash], extent{f, offset, size, e.Load})
		hashes = append(hashes, hash)
		offset = offset + size
	}
	return hashes, nil
}

func (s *Spool) release(f *os.File, hashes []string, size uint64) {
	if f != nil {
		_ = errors.Join(f.Close(), os.Remove(f.Name())) // the next start removes what is left
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, hash := range hashes {
		if s.blocks[hash] = slices.DeleteFunc(s.blocks[hash], func(e extent) bool { return e.file == f }); len(s.blocks[hash]) == 0 {
			delete(s.blocks, hash)
		}
	}

	s.bytes -= size
	close(s.freed)
	s.freed = make(chan struct{})
}
