package repair

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// markIfTruncated marks a part that was just pinned, if one of its blocks is too short. A power cut during
// a fetch leaves such blocks, and Kubo accepts any bytes under a raw CID. After an error of the node, it
// leaves the part to the background check.
func (n *Node) markIfTruncated(ctx context.Context, root cid.Cid, mode pinset.Mode) {
	canBePart := mode == pinset.Recursive && root.Version() == 1 && root.Type() == cid.DagProtobuf
	if !n.cfg.TrustsBlocks || n.cfg.Remote || !canBePart {
		return
	}
	block, _ := n.read(ctx, root) // after an error, this is no part
	links, isPart := parts.LinksOf(block)
	if !isPart {
		return
	}

	declared := uint64(len(block))
	for _, l := range links {
		declared += l.Size
	}
	if size, err := n.DAGSize(ctx, root, mode); err == nil && size.Bytes == declared {
		return
	}

	// A declared size can be wrong, so only a block's hash proves the damage.
	for _, l := range links {
		_, err := n.readTwice(ctx, l.Cid)
		if n.nodeError(ctx, err) != nil {
			return
		}
		if ipfsclient.IsLost(err) {
			n.mark(context.WithoutCancel(ctx), root, l.Cid)
			return
		}
	}
}
