// Package rescue reads files from block folders of the embedded IPFS node or of Kubo, without a
// peer. It never writes to them.
package rescue

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// parallelReads is the number of blocks that are read at the same time.
const parallelReads = 8

// Disks is the blocks of several block folders together. After Scan, it is safe for concurrent use.
type Disks struct {
	dirs    []string
	layouts []layout // those with packs come first, because they know their blocks only after Hashes
	graph   graph
	stripes stripes
	saved   []savedFolder
}

// layout reads the blocks of one kind in a folder. A folder has both kinds while pinfold converts it.
type layout interface {
	Hashes() iter.Seq[multihash.Multihash]
	Read(multihash.Multihash) (data []byte, isIntact bool)
}

// Open finds the block folder in each directory. A directory can be the folder itself, the
// setting ipfs.path, a data directory of pinfold, or a repository of Kubo. It can also be, or contain, encrypted folders.
func Open(dirs []string) (*Disks, error) {
	d := &Disks{}
	for _, dir := range dirs {
		if err := d.add(dir); err != nil {
			return nil, err
		}
	}
	return d, nil
}

func (d *Disks) add(dir string) error {
	if _, err := os.ReadDir(dir); err != nil {
		return pinset.Invalid("%w", err).WithHint("check that the disk is mounted, and that you may read it")
	}
	if filepath.Base(dir) == packs.Dir {
		dir = filepath.Dir(filepath.Clean(dir))
	}

	for _, below := range []string{"pinfold-blocks", "blocks", "ipfs/blocks", ".pinfold/ipfs/blocks", ".ipfs/blocks", "."} {
		folder := filepath.Join(dir, below)
		inPacks, hasPacks := packs.NewReader(folder)
		if hasPacks {
			d.layouts = slices.Insert(d.layouts, 0, layout(inPacks))
		}
		inFiles, hasFiles := blockdir.Open(folder)
		if hasFiles {
			d.layouts = append(d.layouts, inFiles)
		}
		if hasPacks || hasFiles {
			d.dirs = append(d.dirs, folder)
			return nil
		}
	}

	if isFound, err := d.addSaved(dir); isFound || err != nil {
		return err
	}
	return pinset.NotFound("there are no blocks in %s, or you may not read them", dir).
		WithHint("name the folder that contains the folder packs or the file SHARDING, such as ~/.pinfold/ipfs/blocks, DISK/pinfold-blocks or ~/.ipfs/blocks")
}

// Contains reports whether a path is in one of the block folders.
func (d *Disks) Contains(path string) bool {
	path, _ = filepath.Abs(path) // fails only without a working directory, where nothing can be saved
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		at, err := os.Stat(path)
		for _, dir := range d.dirs {
			if blocks, blocksErr := os.Stat(dir); err == nil && blocksErr == nil && os.SameFile(at, blocks) {
				return true
			}
		}
	}
	return false
}

// stored returns a block from the first folder that has it intact.
func (d *Disks) stored(hash multihash.Multihash) (data []byte, found bool) {
	if decoded, err := multihash.Decode(hash); err == nil && decoded.Code == multihash.IDENTITY {
		return decoded.Digest, true
	}
	for _, f := range d.layouts {
		if data, found := f.Read(hash); found {
			return data, true
		}
	}
	return nil, pinset.MatchesHash(hash, nil) // the embedded node does not store the empty block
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
		for _, folder := range d.saved {
			if data, found := folder.Block(c); found {
				return data, nil
			}
		}
		return nil, fmt.Errorf("%w: none of the disks has block %s", pinset.ErrMissing, c)
	})
}
