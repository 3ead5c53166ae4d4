package ipfsnode

import (
	"fmt"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// The disk quota is charged with Distinct, so it must be known without reading the files again.
func TestFolderCountsRepeatedFilesOnce(t *testing.T) {
	t.Parallel()
	n := testNode(t)
	data := noise(7, 300_000)
	for _, opts := range []pinset.AddOptions{{}, {CIDVersion: 1}, {CIDVersion: 1, Wrap: true}} {
		days := map[string]files.Node{}
		for i := range 12 {
			days[fmt.Sprint("day", i)] = files.NewMapDirectory(map[string]files.Node{fmt.Sprint("copy", i%3): files.NewBytesFile(data)})
		}

		var root pinset.Added
		for a, err := range n.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"backup": files.NewMapDirectory(days)}), opts, "x") {
			root = a
			if err != nil {
				t.Fatal(err)
			}
		}

		want, err := n.DAGSize(t.Context(), root.CID, pinset.Recursive)
		if err != nil || root.Distinct != want.Bytes {
			t.Errorf("%+v: %d distinct bytes of %d, want %d: %v", opts, root.Distinct, root.Size, want.Bytes, err)
		}
	}
}
