package packs

import (
	"iter"
	"os"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// Reader reads the packs of a folder without their index, and writes nothing. It is safe for concurrent use.
type Reader struct {
	dir string

	mu     sync.Mutex
	blocks map[string]place
}

type place struct {
	path string
	section
}

// NewReader returns a Reader for the folder of a Store, and reports whether that has packs.
func NewReader(dir string) (*Reader, bool) {
	r := &Reader{dir: filepath.Join(dir, Dir), blocks: map[string]place{}}
	_, err := listPacks(vfs.Default, r.dir)
	return r, err == nil
}

// Hashes reads all packs, and yields their intact blocks, also dead ones. It skips what a failing disk cannot read.
func (r *Reader) Hashes() iter.Seq[multihash.Multihash] {
	return func(yield func(multihash.Multihash) bool) {
		names, _ := listPacks(vfs.Default, r.dir)
		for _, name := range names {
			if !r.scan(filepath.Join(r.dir, name), yield) {
				return
			}
		}
	}
}

func (r *Reader) scan(path string, yield func(multihash.Multihash) bool) (more bool) {
	file, err := os.Open(path)
	if err != nil {
		return true
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return true
	}

	sc := scanner{file: file, size: info.Size()}
	for hash, found := range sc.sections(0) {
		r.mu.Lock()
		r.blocks[string(hash)] = place{path, found}
		r.mu.Unlock()
		if !yield(hash) {
			return false
		}
	}
	return true
}

// Read returns a block that Hashes has found, and reports whether it is still intact.
func (r *Reader) Read(hash multihash.Multihash) (data []byte, found bool) {
	r.mu.Lock()
	at := r.blocks[string(hash)]
	r.mu.Unlock()

	file, err := os.Open(at.path)
	if err != nil {
		return nil, false
	}
	defer func() { _ = file.Close() }()

	if data, err = readData(file, at.section); err != nil || !pinset.MatchesHash(hash, data) {
		return nil, false
	}
	return data, true
}
