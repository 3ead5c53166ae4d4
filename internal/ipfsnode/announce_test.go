package ipfsnode

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

func TestAnnouncesFilesButNotTheirBlocks(t *testing.T) {
	n := testNode(t)
	small, large := noise(1, 1000), noise(2, 600_000) // the large file consists of three blocks and their root
	want := []string{
		add(t, n, file(small), pinset.AddOptions{CIDVersion: 1}, "").String(),
		add(t, n, file(large), pinset.AddOptions{CIDVersion: 1}, "").String(),
	}
	dir := files.NewMapDirectory(map[string]files.Node{
		"small": files.NewBytesFile(small), "below": files.NewMapDirectory(map[string]files.Node{"large": files.NewBytesFile(large), "again": files.NewBytesFile(small)}),
	})
	for a, err := range n.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1, Wrap: true}, "all") {
		if err != nil {
			t.Fatal(err)
		}
		if a.Path == "" || a.Path == "below" {
			want = append(want, a.CID.String())
		}
	}

	trash := add(t, n, file(noise(3, 1000)), pinset.AddOptions{CIDVersion: 1}, "")
	n.cfg.Announces = func(_ context.Context, c cid.Cid) bool { return c != trash }
	var got []string
	a := &announcer{node: n, opened: dagwalk.Set{}}
	err := a.entities(t.Context(), a.offeredPins(t.Context()), func(c cid.Cid) bool {
		got = append(got, c.String())
		return true
	})
	if diff := cmp.Diff(want, got, cmpopts.SortSlices(func(a, b string) bool { return a < b })); diff != "" || err != nil {
		t.Errorf("error %v; keys (-want +got):\n%s", err, diff)
	}
}

// Damage that goes unnoticed shows that a block was not read.
func TestAnnouncingOpensNoLeafAndNothingTwice(t *testing.T) {
	n := testNode(t)
	small := add(t, n, file(noise(1, 1000)), pinset.AddOptions{}, "small")
	large := add(t, n, file(noise(2, 600_000)), pinset.AddOptions{}, "large")

	a := &announcer{node: n, opened: dagwalk.Set{}}
	announced := cid.NewSet()
	for _, damaged := range []cid.Cid{small, large} {
		damageFile(t, n, damaged)
		check(t, a.entities(t.Context(), a.offeredPins(t.Context()), func(c cid.Cid) bool {
			announced.Add(c)
			return true
		}))
	}
	if announced.Len() != 2 || len(n.Health()) > 0 {
		t.Errorf("announced %v; findings: %v", announced.Keys(), n.Health())
	}
}
