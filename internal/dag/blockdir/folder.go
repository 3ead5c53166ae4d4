package blockdir

import (
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"
	"github.com/multiformats/go-multihash"
)

const blockSuffix = ".data"

// Folder reads a directory in the layout of flatfs. go-ds-flatfs v0.6.0 would write to it.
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
	usual := Folder{dir, flatfs.NextToLast(2).Func()} // the file that names the layout can be lost
	for range usual.Hashes() {
		return usual, true
	}
	return Folder{}, false
}

// Hashes yields the hashes of all blocks. It skips what a failing disk cannot list.
func (f Folder) Hashes() iter.Seq[multihash.Multihash] {
	return func(yield func(multihash.Multihash) bool) {
		shards, _ := os.ReadDir(f.Dir)
		for _, shard := range shards {
			files, _ := os.ReadDir(filepath.Join(f.Dir, shard.Name()))
			for _, file := range files {
				key, isBlock := strings.CutSuffix(file.Name(), blockSuffix)
				hash, err := dshelp.DsKeyToMultihash(ds.NewKey(key))
				if isBlock && err == nil && !yield(hash) {
					return
				}
			}
		}
	}
}

// Read returns a block, and reports whether the folder has it intact.
func (f Folder) Read(hash multihash.Multihash) (data []byte, found bool) {
	key := dshelp.MultihashToDsKey(hash).BaseNamespace()
	data, err := os.ReadFile(filepath.Join(f.Dir, f.shard(key), key+blockSuffix))
	if err != nil || !Matches(hash, data) {
		return nil, false
	}
	return data, true
}

// Matches reports whether data has a hash.
func Matches(hash multihash.Multihash, data []byte) bool {
	want := cid.NewCidV1(cid.Raw, hash)
	got, err := want.Prefix().Sum(data)
	return err == nil && got.Equals(want)
}
