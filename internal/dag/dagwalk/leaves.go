package dagwalk

import (
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
)

// leastLinkSize is how many bytes a link adds to a block at least.
const leastLinkSize = 36

// Leaves returns those children of a block of a UnixFS file that are too small to have links
// besides their data. For other blocks, it returns nil.
func Leaves(c cid.Cid, block []byte) (leaves []cid.Cid) {
	if c.Type() != cid.DagProtobuf {
		return nil
	}
	nd, err := dagblock.Decode(c, block)
	if err != nil {
		return nil
	}

	file, err := unixfs.ExtractFSNode(nd)
	if err != nil || file.NumChildren() != len(nd.Links()) {
		return nil
	}

	for i, l := range nd.Links() {
		if data := file.BlockSize(i); l.Size > data && l.Size < data+leastLinkSize {
			leaves = append(leaves, l.Cid)
		}
	}
	return leaves
}
