//go:build secondtier

package unixfs_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// Each block of these DAGs is fine, but a reader must not keep all of them. They have no end.
func TestEndlessFoldersAreRefused(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	endless := func(data []byte, names ...string) ipld.DAGService {
		return unixfs.NewReader(1, func(_ context.Context, k cid.Cid) ([]byte, error) {
			nd := merkledag.NodeWithData(data)
			for i, name := range names {
				below := merkledag.NewRawNode(fmt.Append(nil, k, i)).Cid()
				if err := nd.AddRawLink(name, &ipld.Link{Cid: cid.NewCidV1(cid.DagProtobuf, below.Hash())}); err != nil {
					return nil, err
				}
			}
			return nd.EncodeProtobuf(false)
		})
	}
	root := ft.EmptyDirNode().Cid()
	long := strings.Repeat("n", 1<<20)

	entry, err := unixfs.Open(t.Context(), endless(ft.FolderPBData(), long), root.String())
	for depth := 0; err == nil && depth < 200; depth++ {
		entries := entry.(files.Directory).Entries()
		entries.Next()
		entry = entries.Node()
		err = entries.Err()
	}
	if !errors.Is(err, dagblock.ErrTooLarge) {
		t.Errorf("folders inside each other: %v", err)
	}

	shard, err := ft.HAMTShardData(nil, 256, 0x22)
	if err != nil {
		t.Fatal(err)
	}
	dag := endless(shard, "00", "01", long)
	nd, err := dag.Get(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := unixfs.EntriesOf(t.Context(), dag, nd); !errors.Is(err, dagblock.ErrTooLarge) {
		t.Errorf("a sharded folder: %v", err)
	}
}
