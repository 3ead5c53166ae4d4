package dagblock

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/ipfs/boxo/ipld/merkledag"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

// maxProtobufLinks is the most links in a block of a file or folder. A block of 2 MiB has room for
// more only if they lead to no real blocks.
const maxProtobufLinks = 1 << 16

// Decode returns the node of a block. For other codecs than dag-pb and raw, that is an Opaque one.
// The error is KindInvalid.
func Decode(k cid.Cid, data []byte) (ipld.Node, error) {
	b, err := blocks.NewBlockWithCid(data, k)
	if err != nil {
		return nil, err
	}
	switch k.Type() {
	case cid.Raw:
		return merkledag.DecodeRawBlock(b)
	case cid.DagProtobuf:
		return decodeProtobuf(b)
	}

	if err := eachLink(k, data, func(cid.Cid, rawLink) bool { return true }); err != nil {
		return nil, err
	}
	return Opaque{b}, nil
}

// Protobuf is like Decode for data in dag-pb whose CID is not known.
func Protobuf(data []byte) (*merkledag.ProtoNode, error) {
	done, err := admitProtobuf(data)
	if err != nil {
		return nil, err
	}
	defer done()
	return merkledag.DecodeProtobuf(data)
}

func decodeProtobuf(b blocks.Block) (nd ipld.Node, err error) {
	done, err := admitProtobuf(b.RawData())
	if err == nil {
		defer done()
		nd, err = merkledag.DecodeProtobufBlock(b)
	}
	if err != nil {
		return nil, pinset.Invalid("block %s: %w", b.Cid(), err)
	}
	return nd, nil
}

// admitProtobuf waits until data may be decoded.
func admitProtobuf(data []byte) (done func(), err error) {
	s := scanner{found: func(rawLink) error { return nil }}
	if err := s.protobuf(data); err != nil {
		return nil, err
	}
	if s.links > maxProtobufLinks {
		return nil, errTooWide
	}
	return takeTurn(s.shape), nil
}

var errTooWide = fmt.Errorf("it has more than %d links, which is too many for a file or folder", maxProtobufLinks)

// Opaque is a node that keeps only its block, and reads it again for each question. It knows the
// links, but no other values.
type Opaque struct{ blocks.Block }

var errNoLink = errors.New("no such link found")

// Links returns the links without their names, or nil if the block is malformed.
func (o Opaque) Links() (links []*ipld.Link) {
	err := eachLink(o.Cid(), o.RawData(), func(to cid.Cid, l rawLink) bool {
		links = append(links, &ipld.Link{Cid: to, Size: l.size})
		return true
	})
	if err != nil {
		return nil
	}
	return links
}

// ResolveLink returns the link with which a path begins, and the rest of the path.
func (o Opaque) ResolveLink(path []string) (link *ipld.Link, rest []string, err error) {
	err = eachLink(o.Cid(), o.RawData(), func(to cid.Cid, l rawLink) bool {
		if beginsWith(path, l.path) {
			link = &ipld.Link{Cid: to}
			rest = path[len(l.path):]
		}
		return link == nil
	})
	if err == nil && link == nil {
		err = errNoLink
	}
	return link, rest, err
}

func beginsWith(path []string, steps []step) bool {
	if len(steps) > len(path) {
		return false
	}
	for i, s := range steps {
		if s.index < 0 {
			if string(s.key) != path[i] {
				return false
			}
		} else if index, err := strconv.Atoi(path[i]); err != nil || index != s.index {
			return false
		}
	}
	return true
}

// Resolve is like ResolveLink.
func (o Opaque) Resolve(path []string) (any, []string, error) { return o.ResolveLink(path) }

// Tree returns nil, because the paths in a block can be far larger than the block. See NamedLinks.
func (o Opaque) Tree(string, int) []string { return nil }

// Copy returns o, which cannot be changed.
func (o Opaque) Copy() ipld.Node { return o }

// Stat returns no figures.
func (o Opaque) Stat() (*ipld.NodeStat, error) { return &ipld.NodeStat{}, nil }

// Size returns the size of the block alone.
func (o Opaque) Size() (uint64, error) { return uint64(len(o.RawData())), nil }

// maxNames limits the paths of all links in one block, in bytes.
const maxNames = 16 << 20

// NamedLinks is like Links. In other codecs than dag-pb, the name of a link is its path in the block.
// If these paths are too long, it ends with an error.
func NamedLinks(k cid.Cid, data []byte) iter.Seq2[pinset.Link, error] {
	return func(yield func(pinset.Link, error) bool) {
		total := 0
		err := eachLink(k, data, func(to cid.Cid, l rawLink) bool {
			name := l.fullName()
			total += len(name)
			return total <= maxNames && yield(pinset.Link{Name: name, CID: to, Size: l.size}, nil)
		})
		if total > maxNames {
			err = pinset.Invalid("block %s: the names of its links are too long to list", k)
		}
		if err != nil {
			yield(pinset.Link{}, err)
		}
	}
}

func (l rawLink) fullName() string {
	name := bytes.Clone(l.name)
	for i, s := range l.path {
		if i > 0 {
			name = append(name, '/')
		}
		if s.index < 0 {
			name = append(name, s.key...)
		} else {
			name = strconv.AppendInt(name, int64(s.index), 10)
		}
	}
	return string(name)
}
