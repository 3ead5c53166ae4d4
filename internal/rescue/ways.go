package rescue

import (
	"bytes"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// A way keeps the folders on the path to a pinned file, and a block that contains the address. Nobody
// has asked for these folders or for their other files, so only what exists below them is saved.

// addressRoot returns the hash of the root if data has the form ROOT/PATH, and otherwise "".
func addressRoot(data []byte) string {
	if len(data) > 2*pinset.MaxAddress || !bytes.Contains(data, []byte("/")) { // a CIDv1 makes the address longer
		return ""
	}
	at := pinset.Pin{Address: string(data)}.At()
	if !at.Root.Defined() {
		return ""
	}
	return string(at.Root.Hash())
}

// isWay reports whether a part links to an address and to its root. A file in a remnant can contain
// an address too, but a folder links to that file.
func (g *graph) isWay(part *block) bool {
	return slices.ContainsFunc(part.links, func(l string) bool {
		b := g.blocks[l]
		return b != nil && b.addressRoot != "" && !g.linked[l] && slices.Contains(part.links, b.addressRoot)
	})
}

// onlyInWays maps a block to true if a way links to it, but no other part or remnant does.
func (g *graph) onlyInWays() map[string]bool {
	only := map[string]bool{}
	var others []*block
	for _, b := range g.blocks {
		switch {
		case !b.isPart:
		case g.isWay(b):
			for _, l := range b.links {
				only[l] = true
			}
		default:
			others = append(others, b)
		}
	}

	for _, b := range others {
		for _, l := range b.links {
			delete(only, l)
		}
	}
	return only
}

// isWholeFolder reports whether the disks have all blocks of a folder. It can have a pin of its own,
// which disks without a list do not show.
func (g *graph) isWholeFolder(root string) bool {
	if !g.blocks[root].isDir {
		return false
	}
	below := map[string]bool{}
	g.reach(root, below)
	for hash := range below {
		if b := g.blocks[hash]; b == nil || !b.cid.Defined() {
			return false
		}
	}
	return true
}
