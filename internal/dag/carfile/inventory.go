package carfile

import (
	"context"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// Inventory lists the blocks of an import, to find those that no root reaches. The zero value is empty.
type Inventory struct {
	mu     sync.Mutex
	blocks map[string]imported // by multihash
}

type imported struct {
	codec     uint64
	size      uint32
	isLeaf    bool // whether it has no links in this codec
	isReached bool
}

// Add lists a block, unless its CID contains the data.
func (v *Inventory) Add(b blocks.Block) {
	k := b.Cid()
	if k.Prefix().MhType == multihash.IDENTITY {
		return
	}
	links, err := dagwalk.Links(k, b.RawData())

	v.mu.Lock()
	defer v.mu.Unlock()
	if v.blocks == nil {
		v.blocks = map[string]imported{}
	}
	v.blocks[string(k.Hash())] = imported{codec: k.Type(), size: uint32(len(b.RawData())), isLeaf: err == nil && len(links) == 0}
}

// LinkReader reads the blocks that an IPFS node has. Its errors are KindNotFound for all others.
type LinkReader interface {
	LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error)
}

// parallelLinkReads is the number of blocks that Reach reads at the same time.
const parallelLinkReads = 8

// Reach marks the blocks to which the node's blocks lead from a root. It fails if the node has lost
// one of them. If the node is known to have the whole DAG, it reads no leaves.
func (v *Inventory) Reach(ctx context.Context, node LinkReader, root cid.Cid, isWhole bool) error {
	seen := dagwalk.Set{}
	return dagwalk.Walk(ctx, root, parallelLinkReads, seen.Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		b, isListed := v.mark(l.CID)
		isLeaf := l.CID.Type() == cid.Raw || b.isLeaf && b.codec == l.CID.Type()
		if isWhole && isLeaf {
			return nil, nil
		}

		links, _, err := node.LocalLinks(ctx, l.CID)
		switch {
		case err == nil || pinset.KindOf(err) != pinset.KindNotFound:
			return links, err
		case isListed:
			return nil, pinset.Errorf(pinset.KindConflict, "the IPFS node has deleted block %s during the import", l.CID).
				WithHint("keep the files, and import them again while the node collects no garbage")
		}
		return nil, nil
	})
}

func (v *Inventory) mark(k cid.Cid) (b imported, isListed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	hash := string(k.Hash())
	if b, isListed = v.blocks[hash]; isListed {
		b.isReached = true
		v.blocks[hash] = b
	}
	return b, isListed
}

// Unreached returns the raw CIDs of the blocks that Reach has not marked, and their size in bytes.
func (v *Inventory) Unreached() (cids []cid.Cid, size uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for hash, b := range v.blocks {
		if !b.isReached {
			cids = append(cids, cid.NewCidV1(cid.Raw, []byte(hash)))
			size += uint64(b.size)
		}
	}
	return cids, size
}
