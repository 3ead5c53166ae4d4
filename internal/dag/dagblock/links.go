// Package dagblock reads blocks that strangers have made. A general decoder can turn one megabyte
// into gigabytes, and what this package builds is never much larger than the block:
//
//   - Links finds the links of a block, and builds no tree and no paths. Every walk uses it.
//   - Decode returns a node for code that reads files or follows paths.
//   - Reserve is for code that needs the whole tree of a block. All such code shares one budget.
//   - Held limits what a depth-first walk keeps of the blocks above its position.
package dagblock

import (
	"math"
	"sync"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/pinfold/pinfold/pinset"
)

// Links returns the links in a block, in the order in which the block contains them. It finds the
// same links as go-ipld-prime, but also accepts some blocks that are not in canonical form.
// The error is KindInvalid.
func Links(k cid.Cid, data []byte) ([]pinset.Link, error) {
	size, err := measure(k, data)
	if err != nil || size.links == 0 {
		return nil, err
	}
	defer takeTurn(size)()

	links := make([]pinset.Link, 0, size.links)
	err = eachLink(k, data, func(to cid.Cid, l rawLink) bool {
		links = append(links, pinset.Link{Name: string(l.name), CID: to, Size: l.size})
		return true
	})
	if err != nil {
		return nil, err
	}
	return links, nil
}

// Fields returns the links and the data field of a block in dag-pb. It is much faster than Decode.
// Like Links, it accepts some blocks that are not in canonical form.
func Fields(k cid.Cid, block []byte) (links []ipld.Link, data []byte, err error) {
	if k.Type() != cid.DagProtobuf {
		return nil, nil, pinset.Invalid("block %s is not in dag-pb", k)
	}

	size, err := measure(k, block)
	if size.links > maxProtobufLinks {
		err = errTooWide
	}
	if err != nil {
		return nil, nil, err
	}

	links = make([]ipld.Link, 0, size.links)
	err = eachLink(k, block, func(to cid.Cid, l rawLink) bool {
		links = append(links, ipld.Link{Name: string(l.name), Cid: to, Size: l.size})
		return true
	})
	for err == nil && len(block) > 0 {
		var f field
		f, block, err = nextField(block)
		if f.number == nodeData {
			data = f.bytes
		}
	}
	return links, data, err
}

// EncodeProtobuf is the inverse of Fields. The links must be sorted by their names. The block is the
// same as that of package merkledag, which first builds a tree of all values.
func EncodeProtobuf(links []ipld.Link, data []byte) ([]byte, error) {
	const usualLink = usualCID + 12
	block := make([]byte, 0, (len(links)+1)*usualLink+len(data))
	var link []byte
	for _, l := range links {
		if !l.Cid.Defined() || l.Size > math.MaxInt64 {
			return nil, pinset.Invalid("a block cannot link to %q with the size %d", l.Cid, l.Size)
		}
		link = protowire.AppendString(protowire.AppendTag(link[:0], linkHash, protowire.BytesType), l.Cid.KeyString())
		link = protowire.AppendString(protowire.AppendTag(link, linkName, protowire.BytesType), l.Name)
		link = protowire.AppendVarint(protowire.AppendTag(link, linkSize, protowire.VarintType), l.Size)
		block = protowire.AppendBytes(protowire.AppendTag(block, nodeLink, protowire.BytesType), link)
	}
	return protowire.AppendBytes(protowire.AppendTag(block, nodeData, protowire.BytesType), data), nil
}

// manyLinks is the number of links above which only one block is read at a time.
const manyLinks = 4096

var wideBlocks sync.Mutex

// takeTurn keeps the workers of all walks from building long lists at the same time.
func takeTurn(size shape) (done func()) {
	if size.links <= manyLinks {
		return func() {}
	}
	wideBlocks.Lock()
	return wideBlocks.Unlock
}

// maxNestedCID is the length in bytes of the longest CID in a block that is itself inside a CID.
// Without a limit, one block could contain a hundred thousand copies of most of itself.
const maxNestedCID = 256

// eachLink calls yield for each link in a block, until it returns false.
func eachLink(k cid.Cid, data []byte, yield func(cid.Cid, rawLink) bool) error {
	isInline := k.Prefix().MhType == multihash.IDENTITY
	_, err := scan(k, data, func(l rawLink) error {
		if isInline && len(l.cid) > maxNestedCID {
			return errNested
		}
		_, to, err := cid.CidFromBytes(l.cid)
		if err == nil && !yield(to, l) {
			return errStopped
		}
		return err
	})
	return err
}

// measure counts what a block contains.
func measure(k cid.Cid, data []byte) (shape, error) {
	return scan(k, data, func(rawLink) error { return nil })
}
