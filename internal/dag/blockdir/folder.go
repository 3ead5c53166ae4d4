package blockdir

import (
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/ipfs/boxo/datastore/dshelp"
	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

const blockSuffix = ".data"

// Folder reads a directory in the layout of flatfs. go-ds-flatfs v0.6.1 would write to it.
type Folder struct {
	Dir   string
	shard flatfs.ShardFunc
}

// Open returns a directory as a Folder, and reports whether it is one.
func Open(dir string) (Folder, bool) {
	if dir == "" { // which does not mean the working directory
		return Folder{}, false
	}
	if layout, err := flatfs.ReadShardFunc(dir); err == nil {
		return Folder{dir, layout.Func()}, true
	}
	usual := Usual(dir) // the file that names the layout can be lost
	for range usual.Hashes() {
		return usual, true
	}
	return Folder{}, false
}

// Usual returns a directory as a Folder with Kubo's default layout.
func Usual(dir string) Folder { return Folder{dir, flatfs.NextToLast(2).Func()} }

// Hashes yields the hashes of all blocks. It skips what a failing disk cannot list.
func (f Folder) Hashes() iter.Seq[multihash.Multihash] {
	return func(yield func(multihash.Multihash) bool) {
		shards, _ := os.ReadDir(f.Dir)
		for _, shard := range shards {
			hashes, _ := f.HashesIn(shard.Name())
			for _, hash := range hashes {
				if !yield(hash) {
					return
				}
			}
		}
	}
}

// HashesIn returns the hashes of the blocks in one subdirectory, as far as it can be listed.
func (f Folder) HashesIn(shard string) (hashes []multihash.Multihash, err error) {
	files, err := os.ReadDir(filepath.Join(f.Dir, shard))
	for _, file := range files {
		key, isBlock := strings.CutSuffix(file.Name(), blockSuffix)
		if hash, err := dshelp.DsKeyToMultihash(ds.NewKey(key)); isBlock && err == nil {
			hashes = append(hashes, hash)
		}
	}
	return hashes, err
}

// Path returns the file of a block.
func (f Folder) Path(hash multihash.Multihash) string {
	key := dshelp.MultihashToDsKey(hash).BaseNamespace()
	return filepath.Join(f.Dir, f.shard(key), key+blockSuffix)
}

// Read returns a block, and reports whether the folder has it intact.
func (f Folder) Read(hash multihash.Multihash) (data []byte, found bool) {
	data, err := os.ReadFile(f.Path(hash))
	if err != nil || !pinset.MatchesHash(hash, data) {
		return nil, false
	}
	return data, true
}
