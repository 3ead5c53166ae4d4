package testnet

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
)

// AddSample adds a directory with 40 files, 8 MB in total, and returns its CID.
func (n *Network) AddSample(ctx context.Context) (cid.Cid, error) {
	random := rand.NewChaCha8([32]byte{'p', 'i', 'n', 'f', 'o', 'l', 'd'})
	pages := map[string]files.Node{}
	for i := range 40 {
		page := make([]byte, 200_000)
		_, _ = random.Read(page)
		pages[fmt.Sprintf("page-%02d.bin", i)] = files.NewBytesFile(page)
	}

	tree := files.NewMapDirectory(map[string]files.Node{"sample": files.NewMapDirectory(pages)})
	options := url.Values{"name": {"sample"}, "replication": {fmt.Sprint(cmp.Or(n.copies, min(2, len(n.Peers))))}}
	var root cid.Cid
	for added, err := range n.Peers[0].Client.Add(ctx, tree, options) {
		if err == nil && added.CID != nil {
			root, err = cid.Decode(*added.CID)
		}
		if err != nil {
			return cid.Undef, fmt.Errorf("add sample at %s: %w", n.Peers[0].Name, err)
		}
	}
	return root, nil
}
