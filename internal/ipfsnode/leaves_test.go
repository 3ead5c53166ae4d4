package ipfsnode

import (
	"context"
	"os"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

// A block that is read is found to be damaged, so damage that goes unnoticed shows that it was not read.
func TestWalksReadNoFileData(t *testing.T) {
	n := testNode(t)
	root := add(t, n, file(noise(60, 1<<20)), pinset.AddOptions{}, "x")
	links, _, err := n.localLinks(t.Context(), root)
	check(t, err)
	damageFile(t, n, links[0].CID)
	collect(t, n)
	_, err = n.DAGSize(t.Context(), root, pinset.Recursive)
	if err != nil || len(n.Health()) > 0 {
		t.Errorf("file data was read: %v, %v", err, n.Health())
	}
}

func TestKnownLeafThatIsLostDoesNotCount(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"deleted": os.Remove,
		"cut":     func(path string) error { return os.Truncate(path, 100) },
	} {
		n := testNode(t)
		root := add(t, n, file(noise(61, 1<<20)), pinset.AddOptions{}, "x")
		links, _, err := n.localLinks(t.Context(), root)
		check(t, err)
		check(t, lose(packstest.Find(t, n.cfg.Blocks, links[0].CID).Path))
		if _, err := n.DAGSize(t.Context(), links[0].CID, pinset.Recursive); pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("%s: %v, want a missing block", name, err)
		}
	}
}

func TestRepairReadsKnownLeaves(t *testing.T) {
	n := testNode(t)
	root := add(t, n, file(noise(62, 1<<20)), pinset.AddOptions{}, "x")
	links, _, err := n.localLinks(t.Context(), root)
	check(t, err)
	damageFile(t, n, links[0].CID)
	check(t, n.pins.markIncomplete(root))
	if err := n.Pin(n.Offline(t.Context()), root, pinset.PinOptions{Name: "x"}); err == nil {
		t.Error("a pin with a damaged block counts as repaired")
	}
}

func TestBlocksOutsideTheChosenPins(t *testing.T) {
	n := testNode(t)
	chosen := add(t, n, file(noise(63, 1<<20)), pinset.AddOptions{}, "chosen")
	other := add(t, n, file(noise(64, 1000)), pinset.AddOptions{}, "other")
	unpinned := add(t, n, file(noise(65, 1000)), pinset.AddOptions{}, "unpinned")
	check(t, n.Unpin(t.Context(), unpinned, pinset.Recursive))

	got := map[string]bool{}
	for k, err := range n.BlocksOutside(t.Context(), func(_ context.Context, k cid.Cid) bool { return pinset.V1(k) == pinset.V1(chosen) }) {
		check(t, err)
		got[k.Hash().String()] = true
	}
	if len(got) != 2 || !got[other.Hash().String()] || !got[unpinned.Hash().String()] {
		t.Errorf("blocks %v, want %s and %s", got, other.Hash(), unpinned.Hash())
	}
}
