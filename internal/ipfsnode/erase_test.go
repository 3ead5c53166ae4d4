package ipfsnode

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func TestEraseKeepsWhatSomethingElseNeeds(t *testing.T) {
	const chunk = 256 << 10
	shared := noise(1, chunk)
	for name, needs := range map[string]func(t *testing.T, n *Node) (wanted []pinset.NodePin){
		"a pin": func(t *testing.T, n *Node) []pinset.NodePin {
			add(t, n, file(shared), pinset.AddOptions{}, "other")
			return nil
		},
		"a copy that is not pinned yet": func(t *testing.T, n *Node) []pinset.NodePin {
			return []pinset.NodePin{{CID: add(t, n, file(shared), pinset.AddOptions{NoPin: true}, "")}}
		},
		"a running operation": func(t *testing.T, n *Node) []pinset.NodePin {
			keep, end := n.Keep()
			t.Cleanup(end)
			keep(add(t, n, file(shared), pinset.AddOptions{NoPin: true}, ""))
			return nil
		},
		"unlisted data": func(t *testing.T, n *Node) []pinset.NodePin {
			c := add(t, n, file(shared), pinset.AddOptions{NoPin: true}, "")
			if err := n.pins.addUnlisted(map[cid.Cid]pinRecord{c: {cid: c}}); err != nil {
				t.Fatal(err)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := testNode(t)
			root := add(t, n, file(slices.Concat(shared, noise(2, chunk))), pinset.AddOptions{}, "emptied")
			links, _, err := n.LocalLinks(t.Context(), root)
			wanted := needs(t, n)
			if err := errors.Join(err, n.Unpin(t.Context(), root, pinset.Recursive)); err != nil {
				t.Fatal(err)
			}

			freed, err := n.Erase(t.Context(), []pinset.NodePin{{CID: root}}, wanted)
			if err != nil || freed < chunk || freed > chunk+1000 {
				t.Errorf("Erase = %d, %v; want one chunk and the root", freed, err)
			}
			if !bytes.Contains(mustGet(t, n, links[0].CID), shared) {
				t.Error("the shared block has changed")
			}
			if has, _ := n.store.Has(t.Context(), links[1].CID); has {
				t.Error("the block that nothing needs is still there")
			}
		})
	}
}

func TestEraseFailsIfALostBlockHidesData(t *testing.T) {
	n := testNode(t)
	root := add(t, n, file(noise(1, 600<<10)), pinset.AddOptions{NoPin: true}, "")
	deleteFile(t, n, root)
	if _, err := n.Erase(t.Context(), []pinset.NodePin{{CID: root}}, nil); !errors.Is(err, errHiddenBlocks) {
		t.Errorf("Erase = %v, want %v", err, errHiddenBlocks)
	}
}
