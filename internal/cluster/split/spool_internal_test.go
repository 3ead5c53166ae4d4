package split

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/internal/dag/parts"
)

func TestPartStaysReadableOnItsWayFromMemoryToDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "spool")
	s, _ := OpenSpool(dir, 0)
	root, leaf := merkledag.NewRawNode([]byte("part")), merkledag.NewRawNode([]byte("leaf"))
	unit := []parts.Part{{Listing: parts.Listing{CID: root.Cid()}, Block: root.RawData(), Entries: []parts.Entry{{CID: leaf.Cid(), Data: leaf.RawData()}}}}
	expect := func(when, want string, isInMemory bool) {
		t.Helper()
		_, skipsCheck := s.InMemory(leaf.Cid())
		if got, _ := s.Get(leaf.Cid()); string(got) != want || skipsCheck != isInMemory || s.HasOwnPart(root.Cid()) != isInMemory {
			t.Errorf("%s: got %q, in memory: %t", when, got, skipsCheck)
		}
	}

	drop := s.lend(unit)
	expect("in memory", "leaf", true)
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Error("the part was written")
	}

	remove, err := s.put(t.Context(), unit)
	if err != nil {
		t.Fatal(err)
	}
	drop()
	expect("on the disk", "leaf", false)
	remove()
	expect("at the end", "", false)
}
