package httpproxy

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	dagtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/mfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	folders "github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

func TestWriteFailsIfFileChanged(t *testing.T) {
	dag := dagtest.Mock()
	file := func(text string) ipld.Node {
		return merkledag.NodeWithData(unixfs.FilePBData([]byte(text), uint64(len(text))))
	}
	first, second := file("first"), file("second")
	var empty ipld.Node = unixfs.EmptyDirNode()
	write := func(root, old, updated ipld.Node) (ipld.Node, error) {
		return changeRoot(t.Context(), dag, root, func(r *mfs.Root) error { return replaceFile(r, "/f", old, updated) })
	}
	root, err := write(empty, nil, first)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := write(root, nil, second); err == nil {
		t.Error("a new file was overwritten")
	}
	if _, err := write(root, second, first); err == nil {
		t.Error("a newer version was overwritten")
	}
	if _, err := write(empty, first, second); err == nil {
		t.Error("a removed file was restored")
	}
	if _, err := write(root, first, second); err != nil {
		t.Errorf("after no other change: %v", err)
	}
}

// deadCluster has items of which no copy is online.
type deadCluster struct{ *northCluster }

func (deadCluster) RemoteReader(ctx context.Context, _ string) ipld.DAGService {
	if browse.In(ctx) == browse.Nothing {
		return nil
	}
	return folders.NewReader(1, func(context.Context, cid.Cid) ([]byte, error) {
		return nil, pinset.NotFound("%w", pinset.ErrMissing)
	})
}

func TestStatOfAnItemIsAListing(t *testing.T) {
	n := new(northCluster)
	s := n.server()
	s.deps.Cluster = deadCluster{n}
	item := "/ipfs/" + merkledag.NodeWithData([]byte("dead")).Cid().String()

	for query, isForKubo := range map[string]bool{item: false, item + "&with-local=true": true, "/own": true} {
		c := &call{s: s, ctx: t.Context(), cmd: s.commands["files/stat"], request: httptest.NewRequest("POST", "/?arg="+query, nil)}
		if err := c.parse(nil); err != nil || c.cmd.forwarded != isForKubo {
			t.Fatalf("%s: forwarded is %v, %v", query, c.cmd.forwarded, err)
		}
		if !isForKubo && !errors.Is(c.cmd.run(c), pinset.ErrMissing) {
			t.Errorf("%s is not reported as missing", query)
		}
	}
}
