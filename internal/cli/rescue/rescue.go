// Package rescue reads files from block folders of the embedded IPFS node or of Kubo, without a
// peer. It never writes to them.
package rescue

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	flatfs "github.com/ipfs/go-ds-flatfs"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// parallelReads is the number of blocks that are read at the same time.
const parallelReads = 8

// Disks is the blocks of several block folders together. After Scan, it is safe for concurrent use.
type Disks struct {
	folders []folder
	graph   graph
	stripes stripes
}

// folder is a directory in the layout of flatfs. go-ds-flatfs v0.6.0 would write to it.
type folder struct {
	dir   string
	shard flatfs.ShardFunc
}

const blockSuffix = ".data"

// Open finds the block folder in each directory. A directory can be the folder itself, the
// setting ipfs.path, a data directory of pinfold, or a repository of Kubo.
func Open(dirs []string) (*Disks, error) {
	d := &Disks{}
	for _, dir := range dirs {
		f, err := findFolder(dir)
		if err != nil {
			return nil, err
		}
		d.folders = append(d.folders, f)
	}
	return d, nil
}

func findFolder(dir string) (folder, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return folder{}, pinset.Invalid("%w", err).WithHint("check that the disk is mounted, and that you may read it")
	}
	for _, below := range []string{"pinfold-blocks", "blocks", "ipfs/blocks", ".pinfold/ipfs/blocks", ".ipfs/blocks", "."} {
		at := filepath.Join(dir, below)
		if layout, err := flatfs.ReadShardFunc(at); err == nil {
			return folder{at, layout.Func()}, nil
		}
		if usual := (folder{at, flatfs.NextToLast(2).Func()}); usual.hasBlocks() { // the file that names the layout is lost
			return usual, nil
		}
	}

	return folder{}, pinset.NotFound("there are no blocks in %s, or you may not read them", dir).
		WithHint("name the folder that contains the file SHARDING, such as ~/.pinfold/ipfs/blocks, DISK/pinfold-blocks or ~/.ipfs/blocks")
}

func (f folder) hasBlocks() bool {
	for range f.hashes() {
		return true
	}
	return false
}

// Contains reports whether a path is in one of the block folders.
func (d *Disks) Contains(path string) bool {
	path, _ = filepath.Abs(path) // fails only without a working directory, where nothing can be saved
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		at, err := os.Stat(path)
		for _, f := range d.folders {
			if blocks, blocksErr := os.Stat(f.dir); err == nil && blocksErr == nil && os.SameFile(at, blocks) {
				return true
			}
		}
	}
	return false
}

// hashes yields the hashes of all blocks. It skips what a failing disk cannot list.
func (f folder) hashes() iter.Seq[multihash.Multihash] {
	return func(yield func(multihash.Multihash) bool) {
		shards, _ := os.ReadDir(f.dir)
		for _, shard := range shards {
			files, _ := os.ReadDir(filepath.Join(f.dir, shard.Name()))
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

// stored returns a block from the first folder that has it intact.
func (d *Disks) stored(hash multihash.Multihash) (data []byte, found bool) {
	if decoded, err := multihash.Decode(hash); err == nil && decoded.Code == multihash.IDENTITY {
		return decoded.Digest, true
	}
	key := dshelp.MultihashToDsKey(hash).BaseNamespace()
	for _, f := range d.folders {
		data, err := os.ReadFile(filepath.Join(f.dir, f.shard(key), key+blockSuffix))
		if err == nil && matches(hash, data) {
			return data, true
		}
	}
	return nil, matches(hash, nil) // the embedded node does not store the empty block
}

func matches(hash multihash.Multihash, data []byte) bool {
	want := cid.NewCidV1(cid.Raw, hash)
	got, err := want.Prefix().Sum(data)
	return err == nil && got.Equals(want)
}

// DAG returns a DAG service that reads from the disks, and rebuilds missing blocks from parity.
// The error for a block that is lost wraps pinset.ErrMissing.
func (d *Disks) DAG() ipld.DAGService {
	return unixfs.NewReader(parallelReads, func(ctx context.Context, c cid.Cid) ([]byte, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if data, found := d.stored(c.Hash()); found {
			return data, nil
		}
		if data, found := d.rebuilt(c.Hash()); found {
			return data, nil
		}
		return nil, fmt.Errorf("%w: none of the disks has block %s", pinset.ErrMissing, c)
	})
}
