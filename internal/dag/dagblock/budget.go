package dagblock

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/pinset"
)

// Sizes of the trees that go-ipld-prime builds, in bytes.
const (
	maxTrees  = 128 << 20 // of all trees together
	smallTree = 1 << 20   // of a tree that does not count, so that it never waits for large ones

	valueMemory = 64
	keyMemory   = 128
	mapMemory   = 400
	linkMemory  = 160
)

var trees = semaphore.NewWeighted(maxTrees)

// Reserve waits until the process has room to decode all values in a block. Call release when the
// tree is no longer needed, and before the next Reserve. It can be called twice, and is never nil.
// The error is KindRefused if the tree alone is too large, and KindInvalid for a malformed block.
func Reserve(ctx context.Context, k cid.Cid, data []byte) (release func(), err error) {
	release = func() {}
	size, err := measure(k, data)
	if err != nil {
		return release, err
	}

	memory := treeSize(size, data)
	if memory > maxTrees {
		return release, pinset.Errorf(pinset.KindRefused, "block %s has too many values to decode, so you can only get its bytes", k)
	}
	if memory <= smallTree {
		return release, nil
	}

	if err := trees.Acquire(ctx, memory); err != nil {
		return release, err
	}
	return sync.OnceFunc(func() { trees.Release(memory) }), nil
}

func treeSize(size shape, data []byte) int64 {
	return 2*int64(len(data)) + int64(size.values)*valueMemory + int64(size.keys)*keyMemory +
		int64(size.maps)*mapMemory + int64(size.links)*linkMemory
}

// Held estimates in bytes what one walk keeps in memory. A depth-first walk passes it down, and adds
// each block that it enters, because the limits on width and depth alone would multiply.
type Held int64

// maxHeld is enough for about a million links.
const maxHeld = 160 << 20

// ErrTooLarge is the error of Held, of KindInvalid.
var ErrTooLarge = pinset.Invalid("the data has too many links, or too long names, to read in the memory that pinfold allows itself")

// Add returns h plus some links, and further bytes such as their names.
func (h Held) Add(links, bytes int) (Held, error) {
	h += Held(links)*heldLink + Held(bytes)
	if h > maxHeld {
		return h, ErrTooLarge
	}
	return h, nil
}

// heldLink is the size of a link in a list, with a CID of the usual length.
const heldLink = 128

// AddNodes is like Add for decoded blocks. Some can be nil.
func (h Held) AddNodes(nodes ...ipld.Node) (_ Held, err error) {
	for _, nd := range nodes {
		if nd == nil {
			continue
		}
		size, _ := measure(nd.Cid(), nd.RawData()) // a node is not malformed
		if h, err = h.Add(2*size.links, 2*len(nd.RawData())); err != nil {
			break
		}
	}
	return h, err
}

// AddTree is like Add for all values of a block.
func (h Held) AddTree(k cid.Cid, data []byte) (Held, error) {
	size, _ := measure(k, data) // a malformed block has no tree
	return (h + Held(treeSize(size, data))).Add(0, 0)
}

// AddLinks is like Add for the entries of a folder.
func (h Held) AddLinks(links []*ipld.Link) (Held, error) {
	bytes := 0
	for _, l := range links {
		bytes += len(l.Name) + max(0, l.Cid.ByteLen()-usualCID)
	}
	return h.Add(len(links), bytes)
}

// AddList is like Add for a result of Links.
func (h Held) AddList(links []pinset.Link) (Held, error) {
	bytes := 0
	for _, l := range links {
		bytes += len(l.Name) + l.CID.ByteLen()
	}
	return h.Add(len(links), bytes)
}

// usualCID is the length of a CIDv1 with a hash of 256 bits, in bytes.
const usualCID = 36
