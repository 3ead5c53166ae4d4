package uplink

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/pinset"
)

// Kind is a request for one block, which comes in pieces. The answer has no frames if the member lacks it.
type Kind = ask.Kind[BlockArgs, []byte]

const (
	// BlockRequest is for a member.
	BlockRequest Kind = "block"
	// SharedBlockRequest is for a stranger. The asker has checked that the stranger may have the block.
	SharedBlockRequest Kind = "shared-block"
	// PublicBlockRequest is for a stranger, who can ask for any CID. Only its holders know to which pin a block
	// belongs, so they decide. A member that gives strangers nothing answers with one empty frame.
	PublicBlockRequest Kind = "public-block"

	// BlocksRequest returns a Part for each block, in the order of the request, as one stream of bytes in pieces.
	BlocksRequest ask.Kind[BlocksArgs, []byte] = "blocks"

	// HasRequest reports whether the member has a block.
	HasRequest ask.Kind[ask.Item, bool] = "has"
	// WholeRequest reports whether the member has all of a DAG. One that is still fetching it only has its root.
	WholeRequest ask.Kind[ask.Item, bool] = "whole"
)

// Wanted is a block, and the kind of request that gets it. Caches keep the kinds apart, so that a stranger never
// gets what was read for a member.
type Wanted struct {
	CID  cid.Cid
	Kind Kind
	Span Span // if it is not zero, CID is a shard, and only this span is wanted
}

// Accepts reports whether data is the wanted block. Of a span, it can check only the length.
func (w Wanted) Accepts(data []byte) bool {
	if w.Span == (Span{}) {
		return Matches(w.CID, data)
	}
	return len(data) == int(w.Span.Length)
}

// Matches reports whether data has a CID.
func Matches(k cid.Cid, data []byte) bool { return pinset.MatchesHash(k.Hash(), data) }

// Lacks returns the error for a block that a member does not have.
func Lacks(k cid.Cid) error { return pinset.NotFound("this member does not have block %s", k) }

// BlockArgs asks for one block.
type BlockArgs struct {
	ask.Item
	Root cid.Cid `cbor:"r,omitempty"` // root of the DAG that contains the block, if the asker knows it
	Span *Span   `cbor:"s,omitempty"` // if set, the CID is a shard, and the answer is this span of its bytes
}

// Check returns an error if the CID is missing, or the span is not valid.
func (a BlockArgs) Check() error {
	if a.Span == nil {
		return a.Item.Check()
	}
	return cmp.Or(a.Item.Check(), a.Span.check())
}

// BlocksArgs asks for many blocks.
type BlocksArgs struct {
	Root  cid.Cid   `cbor:"r,omitempty"` // root of the DAG that contains the blocks
	CIDs  []cid.Cid `cbor:"c"`
	Spans []Span    `cbor:"s,omitempty"` // if set, each CID is a shard, and its span is sent in place of a block

	// Reach lists the members that the asker reaches directly. If it is set, the answer can name one of
	// them in place of a block, and others can be sent to the asker.
	Reach []peer.ID `cbor:"m,omitempty"`
	// IsNamed is set if another member has named the receiver, to whom the blocks can still be on their way.
	IsNamed bool `cbor:"n,omitempty"`
}

// Check returns an error if a CID is missing, or if the spans are not valid.
func (a BlocksArgs) Check() error {
	lacksRoot := !a.Root.Defined() && len(a.Spans) == 0
	if lacksRoot || slices.Contains(a.CIDs, cid.Undef) {
		return errors.New("a CID is missing")
	}
	if len(a.Spans) > 0 && (len(a.Reach) > 0 || a.IsNamed) {
		return errors.New("spans are not passed on")
	}
	if len(a.Spans) > 0 && len(a.Spans) != len(a.CIDs) {
		return errors.New("want one span for each CID")
	}

	for _, s := range a.Spans {
		if err := s.check(); err != nil {
			return err
		}
	}
	return nil
}

// Part is the answer for one block. The zero value means that the member lacks it.
//
// A block begins with its size plus 1 as a varint. A 0 stands for a block that the member lacks, and
// nameFollows for the ID of another member, which is encoded like a block.
type Part struct {
	Data    []byte
	IsFound bool
	Named   peer.ID
}

// nameFollows is more than any size. Only a request with Reach gets it.
const nameFollows = pinset.MaxSentBlock + 2

func (p Part) appendTo(out []byte) []byte {
	switch {
	case p.Named != "":
		return Part{Data: []byte(p.Named), IsFound: true}.appendTo(binary.AppendUvarint(out, nameFollows))
	case p.IsFound:
		return append(binary.AppendUvarint(out, uint64(len(p.Data))+1), p.Data...)
	}
	return append(out, 0)
}

// ReadPart reads the next part of an answer.
func ReadPart(r *bufio.Reader) (Part, error) {
	n, err := binary.ReadUvarint(r)
	isName := err == nil && n == nameFollows
	if isName {
		n, err = binary.ReadUvarint(r)
	}
	if err != nil || n == 0 {
		return Part{}, err
	}
	if n-1 > pinset.MaxSentBlock {
		return Part{}, pinset.ErrBigBlock
	}

	data := make([]byte, n-1)
	if _, err := io.ReadFull(r, data); err != nil || !isName {
		return Part{Data: data, IsFound: true}, err
	}
	named, err := peer.IDFromBytes(data)
	return Part{Named: named}, err
}
