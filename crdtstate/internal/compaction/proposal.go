package compaction

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Kinds of signed envelopes (see identity.Seal). They are part of the protocol.
const (
	proposalKind = "seal"
	ackKind      = "ack"
)

// Limits of a signed record. They are part of the protocol.
const (
	MaxHeads  = 256
	maxRecord = 16 << 10 // maximum size of a record, in bytes
)

// Proposal proposes to replace the listed heads and all of their ancestors by a snapshot.
// The author has these blocks on disk, and has finished the previous compaction.
type Proposal struct {
	Author  peer.ID
	Epoch   uint64    // number of the epoch that begins after the compaction
	Seq     uint64    // sequence number, counted from 1 for each author and epoch; only the highest one is valid
	Members [32]byte  // zero; before feature level 3, a hash of the members
	Heads   []cid.Cid // at most MaxHeads
	Version uint64    // latest snapshot format that the author supports; not used yet
	Raw     []byte
}

// Ack is a member's signed statement that it has computed a snapshot.
type Ack struct {
	Author   peer.ID
	Epoch    uint64
	Proposal uint64   // sequence number of the author's own proposal for this snapshot
	Root     [32]byte // sha2-256 of the encoded root of the snapshot
	Raw      []byte
}

type proposalRecord struct {
	Epoch   uint64   `cbor:"epoch"`
	Seq     uint64   `cbor:"seq"`
	Members []byte   `cbor:"members"`
	Heads   [][]byte `cbor:"heads"` // sha2-256 of each head, in ascending order
	Version uint64   `cbor:"form,omitempty"`
}

type ackRecord struct {
	Epoch    uint64 `cbor:"epoch"`
	Proposal uint64 `cbor:"seal"`
	Root     []byte `cbor:"root"`
}

// isCurrent reports whether p exists, and was signed at feature level 3 or later. Below that level,
// the proposals of all members together formed the frontier. So from one such proposal, this version
// cannot compute the snapshot that its author has acknowledged.
func (p *Proposal) isCurrent() bool { return p != nil && p.Members == [32]byte{} }

// Sign returns a signed copy of the proposal, with its encoding in Raw.
func (p Proposal) Sign(k identity.Key, c identity.ClusterID) (*Proposal, error) {
	r := proposalRecord{Epoch: p.Epoch, Seq: p.Seq, Members: p.Members[:], Version: p.Version}
	for _, c := range p.Heads {
		h := c.Hash()
		r.Heads = append(r.Heads, h[len(h)-32:])
	}
	slices.SortFunc(r.Heads, bytes.Compare)
	raw, err := sign(k, c, proposalKind, r)
	if err != nil {
		return nil, err
	}
	signed, _, err := Open(c, raw)
	return signed, err
}

// Sign returns a signed copy of the acknowledgement, with its encoding in Raw.
func (a Ack) Sign(k identity.Key, c identity.ClusterID) (*Ack, error) {
	raw, err := sign(k, c, ackKind, ackRecord{a.Epoch, a.Proposal, a.Root[:]})
	if err != nil {
		return nil, err
	}
	_, ack, err := Open(c, raw)
	return ack, err
}

func sign(k identity.Key, c identity.ClusterID, kind string, v any) ([]byte, error) {
	payload, err := cbor.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("sign compaction record: %w", err)
	}
	return identity.Seal(k, kind, c, payload)
}

// Open verifies a signed record, and returns either a proposal or an acknowledgement.
func Open(c identity.ClusterID, raw []byte) (*Proposal, *Ack, error) {
	if len(raw) > maxRecord {
		return nil, nil, fmt.Errorf("decode compaction record: %d bytes, at most %d are allowed", len(raw), maxRecord)
	}
	author, payload, err := identity.Unseal(ackKind, c, raw)
	if err == nil {
		a, err := decodeAck(payload)
		if err != nil {
			return nil, nil, fmt.Errorf("%s has sent an invalid result of a compaction: %w", author, err)
		}
		a.Author = author
		a.Raw = raw
		return nil, a, nil
	}
	if author, payload, err = identity.Unseal(proposalKind, c, raw); err != nil {
		return nil, nil, fmt.Errorf("decode compaction record: %w", err)
	}

	p, err := decodeProposal(payload)
	if err != nil {
		return nil, nil, fmt.Errorf("%s has sent an invalid proposal to compact the history: %w", author, err)
	}

	p.Author = author
	p.Raw = raw
	return p, nil, nil
}

func decodeProposal(payload []byte) (*Proposal, error) {
	var r proposalRecord
	if _, err := cbor.UnmarshalWithExtra(payload, &r); err != nil {
		return nil, err
	}
	if r.Epoch == 0 || r.Seq == 0 || len(r.Members) != 32 || len(r.Heads) == 0 || len(r.Heads) > MaxHeads {
		return nil, errors.New("a field is missing or has the wrong size")
	}

	p := &Proposal{Epoch: r.Epoch, Seq: r.Seq, Members: [32]byte(r.Members), Version: r.Version}
	for i, h := range r.Heads {
		if len(h) != 32 || i > 0 && bytes.Compare(h, r.Heads[i-1]) <= 0 {
			return nil, errors.New("the heads are invalid or not sorted, or one of them appears twice")
		}
		p.Heads = append(p.Heads, BlockCID(h))
	}
	return p, nil
}

func decodeAck(payload []byte) (*Ack, error) {
	var r ackRecord
	if _, err := cbor.UnmarshalWithExtra(payload, &r); err != nil {
		return nil, err
	}
	if r.Epoch == 0 || r.Proposal == 0 || len(r.Root) != 32 {
		return nil, errors.New("a field is missing or has the wrong size")
	}
	return &Ack{Epoch: r.Epoch, Proposal: r.Proposal, Root: [32]byte(r.Root)}, nil
}

// BlockCID returns the CID of the block with the given sha2-256 hash.
func BlockCID(hash []byte) cid.Cid {
	mh, err := multihash.Encode(hash, multihash.SHA2_256)
	if err != nil {
		panic(err) // cannot happen, because every sha2-256 hash has 32 bytes
	}
	return cid.NewCidV1(cid.DagProtobuf, mh)
}
