package node

import (
	"context"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// IsGone reports whether the node has nothing of a DAG.
func (n *Node) IsGone(ctx context.Context, it ledger.Replica) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	err := n.FindData(ctx, it.Entry.PinnedCID(it.CID))
	if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return false, n.Failed(err)
	}
	return err != nil, nil
}

// HasRoot reports whether the node is online, and has something of a DAG.
func (n *Node) HasRoot(ctx context.Context, c cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	return !n.IsOffline() && n.FindData(ctx, c) == nil
}

// FindData returns an error of KindNotFound if the node has nothing of a DAG. Usually, the root block tells
// that. But the root block of a part of a split pin is also stored in an index part, so the node can have it
// without any of the part's data. For a part, FindData therefore looks for the linked blocks.
func (n *Node) FindData(ctx context.Context, k cid.Cid) error {
	if _, err := n.DAGSize(ctx, k, pinset.Direct); err != nil || k.Version() == 0 || k.Type() != cid.DagProtobuf {
		return err
	}
	block, _ := n.LocalBlock(ctx, k) // if in doubt, the data counts
	links, isPart := parts.LinksOf(block)
	if !isPart {
		return nil
	}

	for _, l := range links {
		if _, err := n.DAGSize(ctx, l.Cid, pinset.Direct); pinset.KindOf(err) != pinset.KindNotFound || err == nil {
			return err
		}
	}
	return pinset.NotFound("the IPFS node has no data of part %s", k)
}

// StoredBytes returns the size of those blocks of a DAG that the node has and that can be reached
// from the root. It stops counting at limit.
func (n *Node) StoredBytes(ctx context.Context, root cid.Cid, limit uint64) (bytes uint64, err error) {
	seen := dagwalk.Set{}
	var room dagwalk.Limit
	for todo := []dagwalk.Ref{{CID: root}}; len(todo) > 0 && bytes < limit; {
		k := todo[len(todo)-1].CID
		todo = todo[:len(todo)-1]

		size, err := n.DAGSize(ctx, k, pinset.Direct)
		if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
			continue
		} else if err != nil {
			return 0, err
		}

		bytes += size.Bytes
		if k.Type() == cid.Raw {
			continue
		}

		block, err := n.LocalBlock(ctx, k)
		if err != nil {
			return 0, err
		}

		links, err := dagblock.Links(k, block)
		if err != nil {
			return 0, err
		}

		below := dagwalk.NewLinks(dagwalk.Refs(links), seen.Visit)
		if err := room.Check(below, len(todo)+len(below)); err != nil {
			return 0, err
		}
		todo = append(todo, below...)
	}
	return min(bytes, limit), nil
}

// AddMarker stores a small file without a pin. Once it is gone, the node has collected garbage.
func (n *Node) AddMarker(ctx context.Context, text string) (marker cid.Cid, err error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()

	dir := files.NewMapDirectory(map[string]files.Node{"uploads": files.NewBytesFile([]byte(text))})
	for a, err := range n.cfg.Client.Add(ctx, dir, pinset.AddOptions{CIDVersion: 1, NotUpload: true}, "") {
		if err != nil {
			return cid.Undef, err
		}
		marker = a.CID
	}
	return pinset.V1(marker), nil
}
