package blocklog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ipfs/boxo/datastore/dshelp"
	dag "github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-ds-crdt/pb"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Limits of a block. They are part of the protocol.
const (
	MaxSize    = 1 << 20 // maximum size of an encoded block, in bytes
	MaxChanges = 1000    // maximum number of elements (values that the block sets) and tombstones (values that it removes)
	MaxParents = 1024
)

// docs/protocol.md describes the envelope.
const (
	envelopeField = 100 // field number of the envelope; the delta's own fields have lower numbers
	lastField     = 3   // highest field number in pb.Delta
	version       = 1
	domain        = "pinfold/delta/v1\x00"
	signatureSize = 64
	seqSize       = 8
)

var errMalformed = errors.New("not a signed block of this cluster")

// Envelope contains the author and the sequence number of a block. Its encoded form also
// contains the signature.
type Envelope struct {
	Author peer.ID
	Seq    uint64 // sequence number among the author's blocks, counted from 1
}

// Block is a signed delta. Blocks must not be changed.
type Block struct {
	Envelope
	CID     cid.Cid
	Raw     []byte // encoded block; nil if the block is only known from the snapshot
	Delta   *pb.Delta
	Parents []cid.Cid
}

// Sign makes a block from a delta and its parents, and signs it.
func Sign(cluster string, key crypto.PrivKey, e Envelope, d *pb.Delta, parents []cid.Cid) (*Block, error) {
	delta, err := proto.Marshal(d)
	if err != nil {
		return nil, fmt.Errorf("encode delta: %w", err)
	}

	message, err := signedBytes(cluster, e, delta, parents)
	if err != nil {
		return nil, err
	}

	sig, err := key.Sign(message)
	if err != nil {
		return nil, fmt.Errorf("sign delta: %w", err)
	}

	raw, err := encode(withEnvelope(delta, e, sig), parents)
	if err != nil {
		return nil, err
	}
	if len(raw) > MaxSize {
		return nil, fmt.Errorf("delta of %d bytes: at most %d are allowed", len(raw), MaxSize)
	}
	return &Block{Envelope: e, CID: CIDOf(raw), Raw: raw, Delta: d, Parents: parents}, nil
}

// Verify decodes a block, and checks its encoding and signature. If there is an error,
// the returned block contains the fields that could be read.
func Verify(cluster string, raw []byte) (*Block, error) {
	b, sig, delta, err := decode(raw)
	if err == nil {
		err = b.verify(cluster, delta, sig)
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", errMalformed, err)
	}
	return b, err
}

// Decode decodes a block that was verified before it was stored.
func Decode(raw []byte) (*Block, error) {
	b, _, _, err := decode(raw)
	return b, err
}

// CIDOf returns the CID of an encoded block.
func CIDOf(raw []byte) cid.Cid {
	c, err := dag.V1CidPrefix().Sum(raw)
	if err != nil {
		panic(err) // cannot happen, because sha2-256 is always available
	}
	return c
}

// RemovedBlock returns the CID of an earlier block. The tombstone removes the value that
// this block has set for a key.
func RemovedBlock(tombstone *pb.Element) (cid.Cid, error) {
	mh, err := dshelp.DsKeyToMultihash(ds.RawKey(tombstone.Id))
	if err != nil {
		return cid.Undef, fmt.Errorf("invalid removal of %q: %w", tombstone.Id, err)
	}
	return cid.NewCidV1(cid.DagProtobuf, mh), nil
}

// ElementID returns the ID that go-ds-crdt derives from a block's hash. Together with a
// key, it identifies the value that the block has given to this key.
func ElementID(block cid.Cid) string { return dshelp.MultihashToDsKey(block.Hash()).String() }

func (b *Block) verify(cluster string, delta, sig []byte) error {
	again, err := encode(withEnvelope(delta, b.Envelope, sig), b.Parents)
	if err != nil {
		return err
	}
	if !bytes.Equal(again, b.Raw) {
		return errors.New("not the canonical encoding")
	}

	key, err := b.Author.ExtractPublicKey()
	if err != nil {
		return fmt.Errorf("author %s: %w", b.Author, err)
	}

	message, err := signedBytes(cluster, b.Envelope, delta, b.Parents)
	if err != nil {
		return err
	}
	if ok, err := key.Verify(message, sig); err != nil || !ok {
		return fmt.Errorf("invalid signature of %s", b.Author)
	}
	return nil
}

func decode(raw []byte) (b *Block, sig, delta []byte, err error) {
	b = &Block{Raw: raw}
	if len(raw) > MaxSize {
		return b, nil, nil, fmt.Errorf("block of %d bytes: at most %d are allowed", len(raw), MaxSize)
	}

	b.CID = CIDOf(raw)
	n, err := dag.DecodeProtobuf(raw)
	if err != nil {
		return b, nil, nil, fmt.Errorf("decode block: %w", err)
	}

	delta, env, err := split(n.Data())
	if err != nil {
		return b, nil, nil, err
	}
	if b.Envelope, sig, err = decodeEnvelope(env); err != nil {
		return b, nil, nil, err
	}

	b.Delta = &pb.Delta{}
	if err := proto.Unmarshal(delta, b.Delta); err != nil {
		return b, nil, nil, fmt.Errorf("decode delta: %w", err)
	}

	b.Parents, err = parentsOf(n)
	return b, sig, delta, err
}

// parentsOf returns the CIDs of a block's parents, which are the links of its node. It
// returns an error if a link appears twice or is not the CID of a block.
func parentsOf(n *dag.ProtoNode) ([]cid.Cid, error) {
	links := n.Links()
	if len(links) > MaxParents {
		return nil, fmt.Errorf("%d parents: at most %d are allowed", len(links), MaxParents)
	}

	out := make([]cid.Cid, len(links))
	seen := make(map[cid.Cid]struct{}, len(links))
	for i, l := range links {
		p := l.Cid.Prefix()
		if p.Version != 1 || p.Codec != cid.DagProtobuf || p.MhType != multihash.SHA2_256 || p.MhLength != 32 {
			return nil, fmt.Errorf("parent %s: not the CID of a block", l.Cid)
		}
		if _, twice := seen[l.Cid]; twice {
			return nil, fmt.Errorf("parent %s: it appears twice", l.Cid)
		}
		seen[l.Cid] = struct{}{}
		out[i] = l.Cid
	}
	return out, nil
}

// split separates the delta in a block from the envelope, which contains the signature.
// The envelope must be the last field of the block.
func split(data []byte) (delta, env []byte, err error) {
	for rest := data; len(rest) > 0; {
		num, typ, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return nil, nil, errors.New("malformed delta")
		}

		size := protowire.ConsumeFieldValue(num, typ, rest[n:])
		if size < 0 {
			return nil, nil, errors.New("malformed delta")
		}
		if num == envelopeField {
			if typ != protowire.BytesType || n+size != len(rest) {
				return nil, nil, errors.New("data after the signature")
			}
			env, _ = protowire.ConsumeBytes(rest[n:])
			return data[:len(data)-len(rest)], env, nil
		}
		if num > lastField {
			return nil, nil, fmt.Errorf("unknown field %d in the delta", num)
		}
		rest = rest[n+size:]
	}
	return nil, nil, errors.New("the block is not signed")
}

func decodeEnvelope(b []byte) (e Envelope, sig []byte, err error) {
	if len(b) < 2 || b[0] != version {
		return e, nil, errors.New("the signature has an unknown format")
	}
	n := int(b[1])
	if len(b) != 2+n+seqSize+signatureSize {
		return e, nil, fmt.Errorf("the signature is damaged: %d bytes", len(b))
	}
	if e.Author, err = peer.IDFromBytes(b[2 : 2+n]); err != nil {
		return e, nil, fmt.Errorf("invalid peer ID of the author: %w", err)
	}

	b = b[2+n:]
	e.Seq = binary.BigEndian.Uint64(b)
	return e, b[seqSize:], nil
}

// withEnvelope adds an envelope with the given signature to a delta. It is also called
// with an empty signature, to get the data that must be signed.
func withEnvelope(delta []byte, e Envelope, sig []byte) []byte {
	env := make([]byte, 0, 2+len(e.Author)+seqSize+len(sig))
	env = append(env, version, byte(len(e.Author)))
	env = append(env, e.Author...)
	env = binary.BigEndian.AppendUint64(env, e.Seq)
	env = append(env, sig...)
	out := make([]byte, 0, len(delta)+len(env)+8)
	out = append(out, delta...)
	out = protowire.AppendTag(out, envelopeField, protowire.BytesType)
	return protowire.AppendBytes(out, env)
}

func signedBytes(cluster string, e Envelope, delta []byte, parents []cid.Cid) ([]byte, error) {
	raw, err := encode(withEnvelope(delta, e, nil), parents)
	if err != nil {
		return nil, err
	}
	m := make([]byte, 0, len(domain)+len(cluster)+1+len(raw))
	m = append(m, domain...)
	m = append(m, cluster...)
	m = append(m, 0)
	return append(m, raw...), nil
}

func encode(data []byte, parents []cid.Cid) ([]byte, error) {
	n := dag.NodeWithData(data)
	for _, p := range parents {
		if err := n.AddRawLink("", &ipld.Link{Cid: p}); err != nil {
			return nil, fmt.Errorf("link parent %s: %w", p, err)
		}
	}
	raw, err := n.EncodeProtobuf(true)
	if err != nil {
		return nil, fmt.Errorf("encode block: %w", err)
	}
	return raw, nil
}
