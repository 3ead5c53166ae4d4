// Package ask defines the requests that members send each other, and the answers, which
// are streams of frames. Receivers ignore unknown fields, so newer versions can add
// fields. Package cluster answers the requests, and package gossip transports them.
package ask

import (
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Values of Request.What.
const (
	About   = "about"   // returns the member's version, IPFS node and disk usage
	Item    = "item"    // returns the member's status of one CID
	All     = "all"     // returns the member's status of all its CIDs, in the order of the pinset
	Fetches = "fetches" // returns the member's status of the CIDs that it is fetching now or will fetch next, at most BatchLocals
	Changes = "changes" // sends the member's status of a CID whenever this status changes; the answer ends after some seconds
	Block   = "block"   // returns one block, or no data if the member does not have it
	Export  = "export"  // returns the DAG of a pinned CID as a CAR file, in pieces
	Below   = "below"   // returns the clusters that the member uses as its IPFS node, directly or through another cluster
	Recover = "recover" // retries one failed CID, or all failed CIDs
	Drain   = "drain"   // makes the member take no new pins and hand over its data to others; only admins may send it
	Undrain = "undrain" // makes a draining member take pins again; only admins may send it
	Replace = "replace" // makes the member take over the pins of another; only admins may send it
)

// Request is a request from one member to another.
type Request struct {
	What   string   `cbor:"q"`           // kind of the request, which determines the other fields that are used
	CID    cid.Cid  `cbor:"c,omitempty"` // CID that Item, Block, Export or Recover is about
	Peer   peer.ID  `cbor:"p,omitempty"` // member whose pins the receiver of Replace takes over
	Passed []string `cbor:"f,omitempty"` // IDs of the clusters that have forwarded a Below request, to avoid loops
	Offset uint64   `cbor:"o,omitempty"` // Export leaves out the blocks before this position in the CAR file
}

// MaxBlock is the maximum size in bytes of a block in an answer. Files usually have blocks
// of 256 KiB. The limit keeps challenges cheap on a slow connection.
const MaxBlock = 300 << 10

// Encode returns the request as CBOR.
func (r Request) Encode() ([]byte, error) { return cbor.Marshal(r) }

// ParseRequest decodes and checks a request.
func ParseRequest(b []byte) (Request, error) {
	var r Request
	if err := cbor.Unmarshal(b, &r); err != nil {
		return Request{}, fmt.Errorf("read request: %w", err)
	}
	switch r.What {
	case About, All, Fetches, Changes, Below, Recover, Drain, Undrain:
	case Item, Block, Export:
		if !r.CID.Defined() {
			return Request{}, fmt.Errorf("read request: %s without a CID", r.What)
		}
	case Replace:
		if r.Peer == "" {
			return Request{}, fmt.Errorf("read request: the peer to replace is missing")
		}
	default:
		return Request{}, fmt.Errorf("unknown request %q", clean(r.What))
	}
	return r, nil
}

// Member is the answer to About. It contains what a member reports about itself.
type Member struct {
	Version   string   `cbor:"v,omitempty"`
	IPFSPeer  peer.ID  `cbor:"ipfs,omitempty"` // peer id of the member's IPFS node
	IPFSAddrs []string `cbor:"addrs,omitempty"`
	IPFSAgent string   `cbor:"agent,omitempty"`
	IPFSError string   `cbor:"err,omitempty"`    // reason why the IPFS node does not answer, "" if it does
	Used      uint64   `cbor:"used,omitempty"`   // disk space in bytes that the cluster uses on the IPFS node
	Queued    uint64   `cbor:"queued,omitempty"` // number of CIDs that wait to be pinned
	Pins      uint64   `cbor:"pins,omitempty"`   // number of pins in the member's pinset
	Traffic   string   `cbor:"traffic,omitempty"`   // description of the traffic limits, "" if there are none

	// Links contains when each peer of another cluster has last used this member, in Unix
	// milliseconds. The keys are peer IDs.
	Links map[string]int64 `cbor:"links,omitempty"`
}

// IPFS describes the member's IPFS node.
func (m *Member) IPFS() pinset.NodeID {
	return pinset.NodeID{Peer: m.IPFSPeer, Addresses: m.IPFSAddrs, Agent: m.IPFSAgent}
}

// clean returns a copy whose texts are safe to print on a terminal.
func (m *Member) clean() *Member {
	if m == nil {
		return nil
	}
	out := *m
	out.Version, out.IPFSAgent, out.IPFSError, out.Traffic = clean(m.Version), clean(m.IPFSAgent), clean(m.IPFSError), clean(m.Traffic)
	out.IPFSAddrs = nil
	for _, a := range m.IPFSAddrs[:min(len(m.IPFSAddrs), maxAddrs)] {
		out.IPFSAddrs = append(out.IPFSAddrs, clean(a))
	}
	return &out
}

// Frame is a part of an answer. Only the field that matches the request is set.
type Frame struct {
	Member *Member              `cbor:"m,omitempty"`
	Locals []pinset.Local       `cbor:"-"`
	Block  []byte               `cbor:"k,omitempty"` // a block, or a piece of a CAR file
	Below  []pinset.TreeCluster `cbor:"b,omitempty"`
}

type frame struct {
	Frame
	Locals []local `cbor:"l,omitempty"`
}

// local is the CBOR form of pinset.Local. Times are in Unix milliseconds.
type local struct {
	CID      []byte `cbor:"c"`
	Direct   bool   `cbor:"d,omitempty"`
	Status   string `cbor:"s"`
	Since    int64  `cbor:"t,omitempty"`
	Blocks   uint64 `cbor:"b,omitempty"`
	Bytes    uint64 `cbor:"y,omitempty"`
	Rate     uint64 `cbor:"v,omitempty"`
	Size     uint64 `cbor:"z,omitempty"`
	Attempts int    `cbor:"n,omitempty"`
	Retry    int64  `cbor:"r,omitempty"`
	Error    string `cbor:"e,omitempty"`
	Interim  bool   `cbor:"i,omitempty"`
	Borrowed bool   `cbor:"o,omitempty"`
}

const (
	// BatchLocals is how many statuses fit into a frame, which has at most 1 MiB.
	BatchLocals = 256

	maxLocals = 1024 // maximum number of statuses in a received frame
	maxAddrs  = 64
	maxText   = 500 // maximum length of a text in bytes
)

// Encode returns the frame as CBOR.
func (f Frame) Encode() ([]byte, error) {
	f.Member = f.Member.clean()
	w := frame{Frame: f}
	for _, l := range f.Locals {
		w.Locals = append(w.Locals, local{
			CID: l.CID.Bytes(), Direct: l.Mode == pinset.Direct, Status: l.Status.String(), Since: toMillis(l.Since),
			Blocks: l.Progress.Blocks, Bytes: l.Progress.Bytes, Rate: l.Rate, Size: l.Size, Attempts: l.Attempts, Retry: toMillis(l.Retry),
			Error: clean(l.Error), Interim: l.Temporary, Borrowed: l.External,
		})
	}
	return cbor.Marshal(w)
}

// ParseFrame decodes a frame, and makes its texts safe to print on a terminal.
func ParseFrame(b []byte) (Frame, error) {
	var w frame
	if err := cbor.Unmarshal(b, &w); err != nil {
		return Frame{}, fmt.Errorf("read answer: %w", err)
	}
	if len(w.Locals) > maxLocals {
		return Frame{}, fmt.Errorf("read answer: a frame has %d statuses, which is too many", len(w.Locals))
	}
	f := w.Frame
	f.Member = f.Member.clean()
	for i, b := range f.Below {
		f.Below[i].Name, f.Below[i].Error = clean(b.Name), clean(b.Error)
	}
	for _, l := range w.Locals {
		c, err := cid.Cast(l.CID)
		if err != nil {
			return Frame{}, fmt.Errorf("read answer: %w", err)
		}
		out := pinset.Local{
			CID: c, Since: fromMillis(l.Since), Progress: pinset.Progress{Blocks: l.Blocks, Bytes: l.Bytes}, Rate: l.Rate, Size: l.Size,
			Attempts: min(max(l.Attempts, 0), math.MaxInt32), Retry: fromMillis(l.Retry), Error: clean(l.Error), Temporary: l.Interim, External: l.Borrowed,
		}
		if l.Direct {
			out.Mode = pinset.Direct
		}
		if out.Status, err = pinset.ParseStatus(l.Status); err != nil {
			out.Status = pinset.StatusUndefined // newer versions of pinfold have more statuses, which are shown as undefined
		}
		f.Locals = append(f.Locals, out)
	}
	return f, nil
}

// clean shortens a text, and replaces control characters and invalid UTF-8.
func clean(s string) string {
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r == '\u2028' || r == '\u2029' {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
	if len(s) > maxText {
		s = strings.ToValidUTF8(s[:maxText], "")
	}
	return s
}

func toMillis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

const maxMillis = 253402300799000 // last second of the year 9999 in milliseconds, because JSON does not support later times

func fromMillis(ms int64) time.Time {
	if ms <= 0 || ms > maxMillis {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}
