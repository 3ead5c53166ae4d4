package ipfsnode

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A block that is read is found to be damaged, so damage that goes unnoticed shows that it was not read.
func TestWalksReadNoFileData(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		n := testNode(t)
		root := add(t, n, file(noise(60, 1<<20)), pinset.AddOptions{}, "x")
		if forgotten {
			check(t, os.Remove(filepath.Join(n.cfg.Blocks, "leaves.cache")))
			collect(t, n)
		}

		links, _, err := n.localLinks(t.Context(), root)
		check(t, err)
		damageFile(t, n, links[0].CID)
		collect(t, n)
		_, err = n.DAGSize(t.Context(), root, pinset.Recursive)
		if err != nil || len(n.Health()) > 0 {
			t.Errorf("file data was read: %v, %v", err, n.Health())
		}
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
		check(t, lose(blockFile(n, links[0].CID)))
		if _, err := n.DAGSize(t.Context(), root, pinset.Recursive); pinset.KindOf(err) != pinset.KindNotFound {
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

func TestScrubLeavesWatchedPinsToTheirWatcher(t *testing.T) {
	var watched cid.Cid
	n := testNode(t, func(c *Config) { c.Watched = func(_ context.Context, k cid.Cid) bool { return k == watched } })
	watched = add(t, n, file(noise(63, 1000)), pinset.AddOptions{}, "watched")
	other := add(t, n, file(noise(64, 1000)), pinset.AddOptions{}, "other")
	damageFile(t, n, watched)
	damageFile(t, n, other)
	for _, step := range []struct{ done, want int }{{2, 0}, {0, 1}} {
		check(t, n.scrub(t.Context(), scrubState{Done: step.done}))
		if n.damage.blocks != step.want {
			t.Errorf("after %d blocks, it found %d damaged ones, want %d", step.done, n.damage.blocks, step.want)
		}
	}
}
