//go:build secondtier

package ipfsnode

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// BenchmarkAdd adds a file of 256 MiB to this node and to a Kubo daemon. The content differs
// in each run.
func BenchmarkAdd(b *testing.B) {
	const size = 256 << 20
	path := filepath.Join(b.TempDir(), "file")
	data := noise(uint64(time.Now().UnixNano()), size)
	next := func(b *testing.B) {
		b.Helper()
		for i := range data[:size/(64<<10)] { // a new byte in every 64 KiB
			data[i*(64<<10)]++
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			b.Fatal(err)
		}
	}

	b.Run("embedded", func(b *testing.B) {
		n := testNode(b)
		b.SetBytes(size)
		for b.Loop() {
			b.StopTimer()
			next(b)
			b.StartTimer()
			addPath(b, n, path)
		}
	})

	b.Run("kubo", func(b *testing.B) {
		d := kubotest.Start(b)
		b.SetBytes(size)
		for b.Loop() {
			b.StopTimer()
			next(b)
			b.StartTimer()
			d.Run("add", "-Q", "--progress=false", "--cid-version=1", path)
		}
	})
}

func addPath(tb testing.TB, n *Node, path string) cid.Cid {
	tb.Helper()
	f, err := os.Open(path)
	if err != nil {
		tb.Fatal(err)
	}
	dir := files.NewSliceDirectory([]files.DirEntry{files.FileEntry("f", files.NewReaderFile(f))})
	return add(tb, n, dir, pinset.AddOptions{CIDVersion: 1}, "bench")
}
