package ipfsnode

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// putFile adds a file to the root of the MFS. Its content is its name, repeated.
func putFile(ctx context.Context, n *Node, name string) error {
	return n.UpdateMFS(ctx, putting(ctx, name, merkledag.NewRawNode(textOf(name))))
}

func textOf(name string) []byte { return []byte(strings.Repeat(name, 1000)) }

func putting(ctx context.Context, name string, nd ipld.Node) func(ipld.DAGService, ipld.Node) (ipld.Node, error) {
	return func(dag ipld.DAGService, root ipld.Node) (ipld.Node, error) {
		dir, err := uio.NewDirectoryFromNode(dag, root)
		if err == nil {
			err = dag.Add(ctx, nd)
		}
		if err == nil {
			err = dir.AddChild(ctx, name, nd)
		}
		if err != nil {
			return nil, err
		}

		root, err = dir.GetNode()
		if err != nil {
			return nil, err
		}
		return root, dag.Add(ctx, root)
	}
}

// checkMFS checks that the MFS is complete on disk, and has these files.
func checkMFS(t *testing.T, n *Node, names ...string) {
	t.Helper()
	root, _, err := n.MFS(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.DAGSize(t.Context(), root.Cid(), pinset.Recursive); err != nil {
		t.Fatalf("the MFS is incomplete: %v", err)
	}

	for _, name := range names {
		if got := read(t, n, root.Cid().String()+"/"+name); string(got) != string(textOf(name)) {
			t.Errorf("%s has wrong content, %d bytes", name, len(got))
		}
	}
}

// A node is killed while it changes the MFS and collects garbage.
func TestMFSSurvivesKill9(t *testing.T) {
	dir := t.TempDir()
	var names []string
	rounds := 4
	if !tiertest.All(t) {
		rounds = 2
	}

	for round := range rounds {
		p := startChild(t, dir)
		var script strings.Builder
		for i := range 40 {
			fmt.Fprintf(&script, "file f%d-%d\ngc\n", round, i)
		}

		if _, err := io.WriteString(p.in, script.String()); err != nil {
			t.Fatal(err)
		}
		var said []string
		for range 3 + 33/(rounds-1)*round {
			line, _ := p.next(t)
			said = append(said, line)
		}

		for _, line := range append(said, p.kill(t)...) {
			if name, ok := strings.CutPrefix(line, "done file "); ok {
				names = append(names, strings.TrimSpace(name))
			}
		}

		n, err := New(config(dir))
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}

		checkMFS(t, n, names...)
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}

	if len(names) < rounds {
		t.Errorf("only %d files were acknowledged", len(names))
	}
}

// The MFS may link to DAGs that have no pin, or are not on disk.
func TestGCKeepsMFS(t *testing.T) {
	n := testNode(t)
	if err := putFile(t.Context(), n, "first"); err != nil {
		t.Fatal(err)
	}

	loose := add(t, n, file(noise(1, 1<<20)), pinset.AddOptions{CIDVersion: 1}, "")
	nd, err := n.dag.Get(t.Context(), loose)
	if err != nil {
		t.Fatal(err)
	}

	err = n.UpdateMFS(t.Context(), func(dag ipld.DAGService, root ipld.Node) (ipld.Node, error) {
		root, err := putting(t.Context(), "loose", nd)(dag, root)
		collect(t, n)
		return root, err
	}, loose)
	if err != nil {
		t.Fatal(err)
	}

	collect(t, n)
	checkMFS(t, n, "first")
	if err := n.store.Put(t.Context(), merkledag.NewRawNode([]byte("garbage"))); err != nil {
		t.Fatal(err)
	}

	far := merkledag.NodeWithData(nil)
	if err := far.AddRawLink("far", &ipld.Link{Cid: merkledag.NewRawNode([]byte("not here")).Cid()}); err != nil {
		t.Fatal(err)
	}
	if err := n.UpdateMFS(t.Context(), putting(t.Context(), "partly", far), far.Cid()); err != nil {
		t.Fatal(err)
	}
	if got := collect(t, n); got == 0 {
		t.Error("missing blocks in the MFS prevent garbage collection")
	}
	if _, err := n.DAGSize(t.Context(), loose, pinset.Recursive); err != nil {
		t.Error(err)
	}
}

func TestFailedMFSUpdateChangesNothing(t *testing.T) {
	limit := uint64(100 << 10)
	n := testNode(t, func(c *Config) { c.StorageMax = func() uint64 { return limit } })
	if err := putFile(t.Context(), n, "first"); err != nil {
		t.Fatal(err)
	}

	before, _, err := n.MFS(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	err = n.UpdateMFS(t.Context(), putting(t.Context(), "large", merkledag.NewRawNode(noise(1, 200<<10))))
	if pinset.KindOf(err) != pinset.KindRefused {
		t.Errorf("over the disk limit: %v", err)
	}

	after, _, err := n.MFS(t.Context())
	if err != nil || !after.Cid().Equals(before.Cid()) {
		t.Errorf("root %s after %s, %v", after.Cid(), before.Cid(), err)
	}
}

func TestGCKeepsImportedBlocks(t *testing.T) {
	n := testNode(t)
	nd := merkledag.NewRawNode([]byte("imported"))
	err := n.Import(t.Context(), func(dag ipld.DAGService) error {
		if err := dag.Add(t.Context(), nd); err != nil {
			return err
		}
		collect(t, n)
		return n.PinAdded(t.Context(), nd.Cid(), "kept", pinset.Base{})
	})
	if err != nil {
		t.Fatal(err)
	}

	collect(t, n)
	var all []cid.Cid
	for c, err := range n.LocalBlocks(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}

	if len(all) != 1 || !all[0].Equals(nd.Cid()) {
		t.Errorf("%v, want %s", all, nd.Cid())
	}
}
