package fetch_test

import (
	"math/rand/v2"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/cluster/fetch"
	"github.com/pinfold/pinfold/pinset"
)

func TestInterruptedCopyContinues(t *testing.T) {
	defer func(old uint64) { *fetch.CopyOverlap = old }(*fetch.CopyOverlap)
	*fetch.CopyOverlap = 300_000 // more than one block
	r := clustertest.New(t, 2)
	from, to := r.Peers[1], r.Peers[0]
	content := make([]byte, 5_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	var file cid.Cid
	for a, err := range from.Node.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)}), pinset.AddOptions{CIDVersion: 1}, "test") {
		if err != nil {
			t.Fatal(err)
		}
		file = a.CID
	}
	from.MustPin(pinset.Pin{CID: file})

	pieces := 0
	to.Net.Set(1, clustertest.TornAfter(7))
	if err := to.CopyFrom(t.Context(), r.IDs.ID(1), file, func() { pieces++ }); err == nil || pieces != 7 {
		t.Fatalf("interrupted copy: %d pieces, %v", pieces, err)
	}
	to.Net.Set(1, nil)
	if err := to.CopyFrom(t.Context(), r.IDs.ID(1), file, func() { pieces++ }); err != nil || pieces > 7+4 {
		t.Errorf("%d pieces in total, %v, want at most 11", pieces, err)
	}
	if size, err := to.Node.DAGSize(t.Context(), file, pinset.Recursive); err != nil || size.Bytes < uint64(len(content)) {
		t.Errorf("the copy has %d bytes: %v", size.Bytes, err)
	}
}
