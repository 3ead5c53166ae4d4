package follow

import (
	"bytes"
	"encoding/gob"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// firstIndex has the layout of an index file with one section.
type firstIndex struct {
	Split bool
	Files map[string]firstFile
}

type firstFile struct {
	CID   cid.Cid
	Inner [][]byte
}

func TestIndexOfAnEarlierVersionIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "index")
	want := map[string]firstFile{
		"leaf":  {pinset.PlaceholderCID("a"), [][]byte{}},
		"large": {pinset.PlaceholderCID("b"), [][]byte{make([]byte, 9000), []byte("root")}},
		"small": {pinset.PlaceholderCID("c"), [][]byte{[]byte("only")}},
	}
	var raw bytes.Buffer
	memberstest.Must(t, 0, gob.NewEncoder(&raw).Encode(firstIndex{true, want}))
	memberstest.Must(t, 0, writeLocal(path, raw.Bytes()))

	for saves := range 3 {
		x := memberstest.Value(openIndex(path))
		got := map[string]firstFile{}
		for name, f := range x.Files {
			got[name] = firstFile{f.CID, memberstest.Value(f.loadInner())}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("after %d saves, the index has other files", saves)
		}
		memberstest.Must(t, 0, x.save(path))
	}

	saved := memberstest.Value(os.ReadFile(path))
	var earlier firstIndex
	if err := gob.NewDecoder(bytes.NewReader(saved)).Decode(&earlier); err != nil || len(earlier.Files) > 0 {
		t.Errorf("an earlier version finds %d files without their blocks: %v", len(earlier.Files), err)
	}

	memberstest.Must(t, 0, writeLocal(path, saved[:len(saved)-1]))
	if _, err := openIndex(path); err == nil {
		t.Error("a truncated index was accepted")
	}
}

func TestDamagedRootInTheIndexIsNotUsed(t *testing.T) {
	root := merkledag.NodeWithData([]byte("size"))
	block := bytes.Clone(root.RawData())
	f := indexedFile{CID: root.Cid(), inner: []disk.Extent{disk.InMemory(block)}}
	if _, err := f.recordedRoot(); err != nil {
		t.Fatal(err)
	}

	block[len(block)-1] ^= 1
	if _, err := f.recordedRoot(); err == nil {
		t.Error("a flipped bit is not noticed")
	}
}
