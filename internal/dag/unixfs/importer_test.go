package unixfs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

func importFile(t *testing.T, dag ipld.DAGService, opts pinset.AddOptions, f files.Node) (ipld.Node, error) {
	im, err := NewImporter(opts, func(pinset.Added) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	root, err := im.Import(t.Context(), dag, "file", f)
	if err != nil {
		return nil, err
	}
	return dag.Get(t.Context(), root.CID)
}

func TestReadErrorIsNotTheEndOfAFile(t *testing.T) {
	for _, chunker := range []string{"", "size-5", "rabin", "buzhash"} {
		cut := io.MultiReader(strings.NewReader("ten bytes!"), iotest.ErrReader(io.ErrUnexpectedEOF))
		_, err := importFile(t, mdtest.Mock(), pinset.AddOptions{Chunker: chunker}, files.NewReaderFile(cut))
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("chunker %q: the error is %v", chunker, err)
		}
	}
}

func TestDateDoesNotCostTheContent(t *testing.T) {
	for size, wantsLeaf := range map[int]bool{0: false, 16 << 10: false, 16<<10 + 1: true, 256 << 10: true, 256<<10 + 1: false} {
		dag := mdtest.Mock()
		data := bytes.Repeat([]byte("x"), size)
		date := time.Unix(1e9, 0)
		add := func(rawContent bool) ipld.Node {
			info, _ := fstest.MapFS{"f": {Mode: 0o600, ModTime: date}}.Stat("f")
			opts := pinset.AddOptions{Layout: pinset.Layout{KeepMode: true, KeepMtime: true, RawContent: rawContent}}
			root, err := importFile(t, dag, opts, files.NewReaderStatFile(bytes.NewReader(data), info))
			if err != nil {
				t.Fatal(err)
			}
			return root
		}

		kubos, ours := add(false), add(true)
		hasLeaf := len(ours.Links()) == 1 && ours.Links()[0].Cid.Type() == cid.Raw
		if hasLeaf != wantsLeaf || !wantsLeaf && ours.Cid() != kubos.Cid() {
			t.Errorf("%d bytes: the root has the links %v", size, ours.Links())
		}
		if ContentOf(ours) != ContentOf(kubos) {
			t.Errorf("%d bytes: the layout changes the hash of the content", size)
		}
		l, err := StatNode(ours, "f")
		if err != nil || l.Mode != 0o600 || !l.ModTime.Equal(date) || !Matches(t.Context(), bytes.NewReader(data), l) {
			t.Errorf("%d bytes: the file is %+v, %v", size, l, err)
		}
	}
}

func TestBlockThatIsDeclaredEmptyMustBeEmpty(t *testing.T) {
	for content, isValid := range map[string]bool{"": true, "ten bytes!": false} {
		dag := mdtest.Mock()
		leaf := merkledag.NewRawNode([]byte(content))
		file := ft.NewFSNode(ft.TFile)
		file.AddBlockSize(0)
		data, err := file.GetBytes()
		root := merkledag.NodeWithData(data)
		if err := errors.Join(err, root.AddNodeLink("", leaf), dag.Add(t.Context(), leaf)); err != nil {
			t.Fatal(err)
		}
		if _, err := NewFile(t.Context(), dag, root); (err == nil) != isValid {
			t.Errorf("with %q below it, the error is %v", content, err)
		}
	}
}

// The importer builds a large directory in pieces, and must arrive at the blocks of boxo, which Kubo uses.
func TestLargeDirectoryHasTheBlocksOfBoxo(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 1))
	for range 20 {
		layout := pinset.Layout{Fanout: 8 << dice.IntN(8), DirectoryLinks: 1 + dice.IntN(20)}
		if dice.IntN(2) == 0 {
			layout.Mode, layout.Mtime = 0o750, time.Unix(1e9, 0)
		}
		entries := map[string]files.Node{}
		for range 21 + dice.IntN(1<<dice.IntN(11)) {
			entries[fmt.Sprint(dice.Uint64())] = files.NewBytesFile([]byte{byte(dice.Uint32())})
		}

		ours := mdtest.Mock()
		var children []pinset.Added
		im, err := NewImporter(pinset.AddOptions{CIDVersion: dice.IntN(2), Layout: layout}, func(e pinset.Added) error { children = append(children, e); return nil })
		if err != nil {
			t.Fatal(err)
		}
		root, err := im.Import(t.Context(), ours, "", files.NewMapDirectory(entries))
		if err != nil {
			t.Fatal(err)
		}

		theirs, err := uio.NewHAMTDirectory(mdtest.Mock(), 0, uio.WithCidBuilder(im.builder), uio.WithMaxHAMTFanout(layout.Fanout), uio.WithStat(layout.Mode, layout.Mtime))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range children {
			nd, err := ours.Get(t.Context(), e.CID)
			if err := cmp.Or(err, theirs.AddChild(t.Context(), e.Path, nd)); err != nil {
				t.Fatal(err)
			}
		}

		want, err := theirs.GetNode()
		if err != nil || want.Cid() != root.CID {
			t.Fatalf("%d entries with %+v give %s, want %v: %v", len(entries), layout, root.CID, want, err)
		}
		if err := merkledag.FetchGraph(t.Context(), root.CID, ours); err != nil {
			t.Errorf("a block is missing: %v", err)
		}
	}
}
