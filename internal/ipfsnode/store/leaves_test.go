package store

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func hashOf(i int) multihash.Multihash { return block(i, 8).Cid().Hash() }

func TestLeafTableKnowsWhatWasAddedAndNothingElse(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	const count = 3000
	for name, spoil := range map[string]func(path string, size int64) error{
		"intact":  func(string, int64) error { return nil },
		"deleted": func(path string, _ int64) error { return os.Remove(path) },
		"cut":     func(path string, size int64) error { return os.Truncate(path, size*2/3) },
		"overwritten": func(path string, size int64) error {
			noise := make([]byte, size)
			rand.Read(noise)
			return os.WriteFile(path, noise, 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := &leafTable{path: filepath.Join(t.TempDir(), leavesFile), hasRoom: func(int64) bool { return true }}
			for i := range count {
				table.add(hashOf(i), i)
			}

			info, err := os.Stat(table.path)
			if err != nil || info.Size() > 200*count {
				t.Fatalf("the table's file is %+v, %v; want at most %d bytes", info, err, 200*count)
			}
			if err := spoil(table.path, info.Size()); err != nil {
				t.Fatal(err)
			}

			for i := count; i < 2*count; i++ {
				if _, known := table.size(hashOf(i)); known {
					t.Fatalf("block %d is known before it was added", i)
				}
				table.add(hashOf(i), i)
			}

			table.remove(hashOf(count))
			for i := range 2 * count {
				size, known := table.size(hashOf(i))
				mayBeLost := i < count && name != "intact"
				switch {
				case known && size != i:
					t.Fatalf("block %d: size = %d, want %d", i, size, i)
				case known != (i != count) && !mayBeLost:
					t.Fatalf("block %d: known = %t, want %t", i, known, i != count)
				}
			}
		})
	}
}

func TestOnlyBlocksWithoutLinksAreLeaves(t *testing.T) {
	s := openStore(t, t.TempDir())
	defer s.close(t)
	leaf := merkledag.NodeWithData([]byte("data"))
	parent := merkledag.NodeWithData([]byte("data"))
	if err := parent.AddNodeLink("", leaf); err != nil {
		t.Fatal(err)
	}

	s.put(t, s.NewSession(), leaf, parent)
	if !s.IsLeaf(leaf.Cid()) || s.IsLeaf(parent.Cid()) || s.IsLeaf(cid.NewCidV1(cid.DagCBOR, leaf.Cid().Hash())) {
		t.Error("only the dag-pb block without links must be a leaf")
	}
	if linksLast := append([]byte{0x0a, 1, 'x'}, parent.RawData()[:40]...); hasOnlyData(linksLast) {
		t.Error("a link after the data was overlooked")
	}
}
