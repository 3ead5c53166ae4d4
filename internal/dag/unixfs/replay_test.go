package unixfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ipfs/boxo/files"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

func TestReplayGivesTheSameBlocksInTheSameOrder(t *testing.T) {
	small := pinset.Layout{FileLinks: 3, KeepMtime: true, KeepMode: true}
	for name, opts := range map[string]pinset.AddOptions{
		"times":      {Chunker: "size-100", Layout: small},
		"raw leaves": {Chunker: "size-100", CIDVersion: 1, Layout: pinset.Layout{FileLinks: 3}},
		"rabin":      {Chunker: "rabin-50-100-200", Layout: small},
		"trickle":    {Chunker: "size-100", Layout: pinset.Layout{FileLinks: 3, Trickle: true}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{0, 1, 100, 101, 2950} {
				checkReplay(t, opts, size)
			}
		})
	}
}

func checkReplay(t *testing.T, opts pinset.AddOptions, size int) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
	}

	path := filepath.Join(t.TempDir(), "file")
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	must(os.WriteFile(path, data, 0o600))
	info, err := os.Stat(path)
	must(err)
	im, err := NewImporter(opts, func(pinset.Added) error { return nil })
	must(err)
	var blocks [][]byte
	sink := NewSink(func(nd ipld.Node) error {
		leaf, isLeaf := nd.(Leaf)
		if !isLeaf {
			blocks = append(blocks, nd.RawData())
			return nil
		}
		block, err := leaf.Load()
		blocks = append(blocks, block)
		return err
	})

	failed := false
	r := Recording{Open: func() (DiskFile, error) { return os.Open(path) }, Failed: func() { failed = true }}
	first, err := im.Import(t.Context(), sink, "file", Recorded(files.NewReaderStatFile(bytes.NewReader(data), info), func(inner [][]byte) { r.Inner = inner }))
	must(err)
	want := blocks
	r.Root = first.CID
	r.Size = first.Size
	blocks = nil
	second, err := im.Import(t.Context(), sink, "file", Replayed(r))
	must(err)
	if second.CID != first.CID || second.Size != first.Size || !slices.EqualFunc(blocks, want, bytes.Equal) {
		t.Errorf("%d bytes: the replay has %d blocks and the root %s, want %d and %s", size, len(blocks), second.CID, len(want), first.CID)
	}
	if size == 0 {
		return
	}

	data[size-1]++
	must(os.WriteFile(path, data, 0o600))
	if _, err := im.Import(t.Context(), sink, "file", Replayed(r)); pinset.KindOf(err) != pinset.KindNotFound || !failed {
		t.Errorf("%d bytes: after a change of the file: %v", size, err)
	}
}
