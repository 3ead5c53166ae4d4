package wire

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-varint"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// These are the maximum sizes of data from other peers. Sizes are in bytes.
const (
	MaxHeads         = 64      // CIDs in a list of heads
	MaxCIDs          = 4096    // CIDs in Request.Have
	MaxBlock         = 1 << 20 // maximum size of a delta
	MaxInline        = 8 << 10 // maximum size of a delta inside a topic message
	MaxMessage       = 64 << 10
	maxUnpacked      = 256 << 10 // maximum size of a topic message after decompression
	MaxRequest       = 512 << 10
	MaxAnswer        = 8 << 20 // maximum size of an Answer, without the deltas that follow it
	MaxStatusReport  = 512 << 10
	MaxStatusReports = 4 << 20 // maximum total size of the status reports in an Answer
	MaxAddresses     = 256     // signed peer records in a message
	MaxEnvelope      = 8 << 10 // maximum size of a signed peer record
	MaxMembers       = 4096

	MaxCompactionRecords = 1 << 20 // maximum total size of the compaction records in an Answer
)

var (
	ErrTooLarge = errors.New("message is too large")
	ErrCutOff   = errors.New("connection interrupted")
	ErrForm     = errors.New("invalid message")
)

// WriteFrame writes the length of b as a varint, and then b.
func WriteFrame(w io.Writer, b []byte) error {
	_, err := w.Write(append(binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(b)), uint64(len(b))), b...))
	return err
}

// ReadFrame reads one frame and returns its content. It returns io.EOF if the stream ends
// before the frame begins. It allocates memory only for data that has arrived, even if
// the sender has announced a long frame.
func ReadFrame(r *bufio.Reader, limit int) ([]byte, error) {
	n, err := varint.ReadUvarint(r)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, ErrCutOff
	case errors.Is(err, varint.ErrOverflow) || errors.Is(err, varint.ErrNotMinimal):
		return nil, fmt.Errorf("%w: cannot read its length: %v", ErrForm, err)
	case err != nil:
		return nil, err
	case n > uint64(limit):
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, n, limit)
	}

	if n <= 64<<10 {
		b := make([]byte, n)
		if _, err := io.ReadFull(r, b); err != nil {
			return nil, cutOff(err)
		}
		return b, nil
	}

	var buf bytes.Buffer
	if _, err := io.CopyN(&buf, r, int64(n)); err != nil {
		return nil, cutOff(err)
	}
	return buf.Bytes(), nil
}

func cutOff(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrCutOff
	}
	return err
}

// Heartbeat describes the state of the peer that sends it.
type Heartbeat struct {
	Number           uint64    `cbor:"n"` // time of the sender's clock in Unix microseconds; receivers compare it with their own clocks
	Heads            [][]byte  `cbor:"h"`
	Count            uint64    `cbor:"c"`           // how many pins the sender's pinset contains
	Digest           []byte    `cbor:"d"`           // digest of the sender's pinset, 32 bytes
	Height           uint64    `cbor:"g,omitempty"` // height of the highest head in the sender's log
	Blocks           uint64    `cbor:"b,omitempty"` // how many deltas the sender's log contains
	Seq              uint64    `cbor:"s,omitempty"` // sequence number of the sender's latest status report
	Addrs            []byte    `cbor:"a,omitempty"` // addresses of the sender, as a signed peer record
	Epoch            uint64    `cbor:"e,omitempty"`
	CompactionDigest []byte    `cbor:"z,omitempty"`  // digest of the compaction records that the sender has
	Stewards         []peer.ID `cbor:"o,omitempty"`  // stewards after the founder that the sender has accepted
	StewardName      string    `cbor:"w,omitempty"`  // name of the last of these, if the sender knows it
	StewardSignature []byte    `cbor:"ws,omitempty"` // that steward's signature of the succession, if the sender has its charter
	CannotWrite      uint64    `cbor:"cw,omitempty"` // why the sender can store nothing new, as a pinset.Reason
	LacksPinset      bool      `cbor:"np,omitempty"` // whether the sender waits for its first sync
}

// Message is a pubsub message on the cluster's topic.
type Message struct {
	Heartbeat         *Heartbeat `cbor:"g,omitempty"`
	Heads             [][]byte   `cbor:"h,omitempty"` // CIDs of the author's new heads since its last message; left out if the only new head is the last delta in Blocks
	Blocks            [][]byte   `cbor:"b,omitempty"` // deltas of the new heads and of their recent ancestors, oldest first
	StatusReport      []byte     `cbor:"s,omitempty"`
	CompactionRecords [][]byte   `cbor:"m,omitempty"` // new compaction records of the author since its last message
}

// Request is the first frame of a /pinfold/sync/1 stream. It asks for deltas, status
// reports or a snapshot.
type Request struct {
	Heartbeat Heartbeat        `cbor:"g"`
	Seqs      []Seq            `cbor:"q,omitempty"` // sequence number of the latest status report that the sender has, for each member
	OwnReport []byte           `cbor:"o,omitempty"` // first bytes of the hash of the sender's latest status report
	Exchange  bool             `cbor:"t,omitempty"` // request the status reports that are newer than those in Seqs
	Addresses bool             `cbor:"k,omitempty"` // request the addresses of all members
	Nodes     bool             `cbor:"b,omitempty"` // request nodes of the public IPFS network
	Want      [][]byte         `cbor:"w,omitempty"` // heads to request, together with their ancestors
	Have      [][]byte         `cbor:"v,omitempty"` // some deltas that the sender already has; the answer leaves out these and their ancestors
	Snapshot  *SnapshotRequest `cbor:"e,omitempty"`
}

// SnapshotRequest is a request for a snapshot of the replicated state.
type SnapshotRequest struct {
	Root []byte `cbor:"r,omitempty"` // hash of the snapshot, if the sender already has a part of it
	Have uint64 `cbor:"h,omitempty"` // number of pieces that the sender already has
}

// Seq is the sequence number of a member's latest status report.
type Seq struct {
	_    struct{} `cbor:",toarray"`
	Peer []byte
	Seq  uint64
}

// Answer is the first frame of the answer to a Request. If the Request asks for deltas or
// a snapshot, these follow in a compressed stream.
type Answer struct {
	Heartbeat         Heartbeat `cbor:"g"`
	StatusReports     [][]byte  `cbor:"s,omitempty"` // the members' status reports that the receiver does not have yet
	Addresses         [][]byte  `cbor:"k,omitempty"` // signed peer records, which contain the addresses of all members
	Nodes             [][]byte  `cbor:"b,omitempty"` // multiaddresses of public IPFS nodes that have answered the sender
	CompactionRecords [][]byte  `cbor:"m,omitempty"` // compaction records of the sender; empty if the receiver has the same ones
}

// SecretRequest asks a host for the invite for which a shared secret stands. It starts a
// /pinfold/secret/1 stream.
type SecretRequest struct {
	Proof []byte `cbor:"p"`
	Addr  string `cbor:"a,omitempty"` // IP:PORT that the sender has dialed
}

// SecretResponse answers a SecretRequest. It is empty if the request's proof was wrong.
type SecretResponse struct {
	State  string `cbor:"s,omitempty"`
	Invite string `cbor:"i,omitempty"` // only if State is "open"
	Proof  []byte `cbor:"p,omitempty"`
}

// JoinRequest asks a member to let the sender join. It starts a /pinfold/join/1 stream.
type JoinRequest struct {
	Cluster string `cbor:"c"`
	Record  []byte `cbor:"r"`           // signed member record of the sender
	Ticket  []byte `cbor:"i,omitempty"` // proves that the sender has an invite
}

// JoinResponse answers a JoinRequest. If the peer may not join, Refused contains the
// reason.
type JoinResponse struct {
	Refused        string   `cbor:"r,omitempty"`
	Unknown        bool     `cbor:"u,omitempty"` // true if the sender does not know the invite
	Later          bool     `cbor:"l,omitempty"` // true if the invite is valid, but another member must admit the receiver
	RendezvousKeys [][]byte `cbor:"s,omitempty"` // all rendezvous keys of the cluster, oldest first
	Excluded       string   `cbor:"x,omitempty"` // "evicted" or "dropped" if the receiver was a member, and is not entitled now
	Founding       []byte   `cbor:"f,omitempty"`
	Addresses      [][]byte `cbor:"k,omitempty"` // signed peer records, which contain the addresses of the members

	Stewards         []peer.ID `cbor:"o,omitempty"`  // stewards after the founder that the sender has accepted; only with Excluded or Founding
	StewardName      string    `cbor:"w,omitempty"`  // name of the last of these, if the sender knows it
	StewardSignature []byte    `cbor:"ws,omitempty"` // that steward's signature of the succession, if the sender has its charter
	CannotWrite      uint64    `cbor:"cw,omitempty"` // never set or read; Heartbeat.CannotWrite has this reason

	Namesake     []byte `cbor:"n,omitempty"`  // ID of an offline member with the same name as the receiver
	NamesakeSeen uint64 `cbor:"t,omitempty"`  // how many seconds ago this offline member was last seen; 0 if unknown
	NameTaken    bool   `cbor:"nt,omitempty"` // true if any member has the same name as the receiver
}

func decode[T any](b []byte) (*T, error) {
	v := new(T)
	if err := cbor.Unmarshal(b, v); err != nil {
		return nil, fmt.Errorf("%w: %v", ErrForm, err)
	}
	return v, nil
}

// ReadMessage reads a frame of at most limit bytes and decodes the message in it.
func ReadMessage[T any](r *bufio.Reader, limit int) (*T, error) {
	b, err := ReadFrame(r, limit)
	if err != nil {
		return nil, err
	}
	return decode[T](b)
}

// WriteMessage encodes a message and writes it as a frame.
func WriteMessage(w io.Writer, v any) error {
	b, err := cbor.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode %T: %w", v, err)
	}
	return WriteFrame(w, b)
}

// ParseCIDs decodes a list of CIDs. It returns an error if the list has more than limit
// elements.
func ParseCIDs(raw [][]byte, limit int) ([]cid.Cid, error) {
	if len(raw) > limit {
		return nil, fmt.Errorf("%w: %d CIDs, at most %d", ErrForm, len(raw), limit)
	}
	out := make([]cid.Cid, len(raw))
	for i, b := range raw {
		c, err := cid.Cast(b)
		if err != nil || len(b) > 64 {
			return nil, fmt.Errorf("%w: the CID at index %d of a list is invalid", ErrForm, i)
		}
		out[i] = c
	}
	return out, nil
}

// CIDBytes returns the binary form of each CID.
func CIDBytes(cs []cid.Cid) [][]byte {
	out := make([][]byte, len(cs))
	for i, c := range cs {
		out[i] = c.Bytes()
	}
	return out
}

// SeqsOf converts a map to the form of Request.Seqs. The map contains the sequence number
// of each member's latest status report.
func SeqsOf(m map[peer.ID]uint64) []Seq {
	out := make([]Seq, 0, len(m))
	for p, n := range m {
		if len(out) < MaxMembers {
			out = append(out, Seq{Peer: []byte(p), Seq: n})
		}
	}
	return out
}
