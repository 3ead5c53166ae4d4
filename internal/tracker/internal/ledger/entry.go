package ledger

import (
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cbor"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/pinset"
)

// Depth is the part of a DAG that is assigned or pinned.
type Depth uint8

const (
	Nothing  Depth = iota
	OneBlock       // only the root block, as in a direct pin
	WholeDAG
)

// DepthOf returns the part of a DAG that a pin of the given mode covers.
func DepthOf(m pinset.Mode) Depth {
	if m == pinset.Direct {
		return OneBlock
	}
	return WholeDAG
}

// Mode returns pinset.Direct for OneBlock, and pinset.Recursive for WholeDAG.
func (x Depth) Mode() pinset.Mode {
	if x == OneBlock {
		return pinset.Direct
	}
	return pinset.Recursive
}

// Entry is the ledger's record of a replica. Times are in Unix milliseconds.
type Entry struct {
	V0           bool          `cbor:"v0,omitempty"`   // the node's pin uses CID version 0
	Desired      Depth         `cbor:"want,omitempty"` // part of the DAG that is assigned to this peer
	Name         string        `cbor:"name,omitempty"` // name of pinfold's pin on the node, recorded before the node is asked to pin
	Actual       Depth         `cbor:"have,omitempty"` // part of the DAG that pinfold's pin holds, as confirmed by the node
	External     Depth         `cbor:"lend,omitempty"` // part of the DAG that the node's owner has pinned
	ExternalName string        `cbor:"onam,omitempty"` // name of the owner's pin
	Handoff      Depth         `cbor:"temp,omitempty"` // part of the DAG that this peer keeps without an assignment, until enough other members hold it
	Seen         bool          `cbor:"seen,omitempty"` // the pinset has or had a pin of the CID, or will soon have one
	State        pinset.Status `cbor:"st"`
	Since        int64         `cbor:"at"`              // time of the last change of State
	Size         uint64        `cbor:"size,omitempty"`  // size of the pinned data in bytes, as counted on the node
	Expected     uint64        `cbor:"need,omitempty"`  // total size in bytes of the data to fetch, 0 if unknown
	Claimed      uint64        `cbor:"claim,omitempty"` // size in bytes that others have claimed, and that Expected may come from
	Partial      uint64        `cbor:"got,omitempty"`   // bytes that failed fetches have left on the node
	MaxPartial   uint64        `cbor:"risk,omitempty"`  // the running fetch has received at most this number of bytes; after a crash, these bytes count as used
	TrafficWait  bool          `cbor:"wait,omitempty"`  // the fetch is postponed until Retry because of the traffic limits
	Attempts     uint64        `cbor:"try,omitempty"`   // number of failed attempts since the last success
	NoNetwork    bool          `cbor:"nonet,omitempty"` // the latest search could not reach the public network
	Retry        int64         `cbor:"next,omitempty"`
	Reason       pinset.Reason `cbor:"why,omitempty"`  // why the entry has its State
	Error        string        `cbor:"err,omitempty"`  // the details of Reason
	Garbage      bool          `cbor:"garb,omitempty"` // Partial is a copy that pinfold has unpinned, and that the node has not deleted yet
	Wrapped      bool          `cbor:"wrap,omitempty"` // pinfold pins a wrapper of the CID, because another pinfold has pinned the CID on the same node

	// The following fields let the blocks that two versions have in common count once.
	PlacementKey uint64 `cbor:"place,omitempty"` // see allocation.PlaceOf
	Growth       uint64 `cbor:"grow,omitempty"`  // if not 0, the fetch counts only new blocks, which have at least this many bytes
	Base         string `cbor:"base,omitempty"`  // CID of another version
	BaseSize     uint64 `cbor:"bsiz,omitempty"`  // size of Base in bytes
	OwnSize      uint64 `cbor:"osiz,omitempty"`  // size of the replica in bytes; unlike Size, it stays after unpinning
	Overlap      uint64 `cbor:"over,omitempty"`  // bytes that the replica has in common with Base

	// Parent is the CID of the DAG of which this replica is a remnant, or "".
	Parent string `cbor:"parent,omitempty"`

	// Estimated is true if the node could not measure Size. Such a replica cannot be a base.
	Estimated bool `cbor:"est,omitempty"`

	// Retention decides how long the copy stays without a pin. Its fields are stored beside those above.
	Retention retention.Retention `cbor:"-"`
}

// Apply changes the entry's retention.
func (e *Entry) Apply(event retention.Event) { e.Retention = e.Retention.After(event) }

// record is an Entry on disk.
type record struct {
	Entry
	retention.Stored
}

func encode(e Entry) ([]byte, error) { return cbor.Marshal(record{e, e.Retention.Stored()}) }

// records are reused, because they would be most of the garbage of a list of entries.
var records = sync.Pool{New: func() any { return new(record) }}

func decode(raw []byte) (Entry, error) {
	r := records.Get().(*record)
	defer records.Put(r)
	*r = record{}

	err := cbor.Unmarshal(raw, r)
	r.Retention = retention.Load(r.Stored)
	return r.Entry, err
}

// Exists reports whether this peer holds the replica or should hold it.
func (e Entry) Exists() bool { return e.State != pinset.StatusUndefined && !e.IsGarbage() }

// IsGarbage reports whether the entry is only for unpinned data on the node's disk.
func (e Entry) IsGarbage() bool { return e.State == pinset.StatusUnpinned }

// GarbageEntry returns the ledger entry for unpinned data that is still on the node's disk.
func GarbageEntry(v0 bool, bytes uint64, now time.Time) Entry {
	e := Entry{V0: v0, Partial: bytes}
	e.SetState(pinset.StatusUnpinned, now)
	return e
}

// Held returns the part of the replica's DAG that is pinned on the IPFS node, either by
// pinfold or by the node's owner.
func (e Entry) Held() Depth { return max(e.Actual, e.External) }

// SizeUnknown reports whether the size of the pinned data still has to be measured.
func (e Entry) SizeUnknown() bool { return e.Actual > Nothing && e.Size == 0 }

// UsedBytes returns how many bytes count towards the disk quota, partial fetches
// included.
func (e Entry) UsedBytes() uint64 {
	if e.Actual > Nothing {
		return max(e.Size, e.Partial, e.MaxPartial)
	}
	return max(e.Partial, e.MaxPartial)
}

// Need returns how many bytes must be free for a fetch, or 0 if that is unknown.
func (e Entry) Need() uint64 {
	if e.Growth > 0 {
		return e.Growth
	}
	return e.Expected
}

// WithBaseOf returns the entry with the base of another entry of the same replica.
func (e Entry) WithBaseOf(o Entry) Entry {
	e.Base, e.BaseSize, e.OwnSize, e.Overlap = o.Base, o.BaseSize, o.OwnSize, o.Overlap
	return e
}

// NodeName returns the name of the replica's pin on the IPFS node.
func (e Entry) NodeName() string {
	if e.Actual > Nothing {
		return e.Name
	}
	return e.ExternalName
}

// PinnedCID converts the CID to the version (0 or 1) that the node's pin uses.
func (e Entry) PinnedCID(c cid.Cid) cid.Cid {
	if e.V0 {
		return cid.NewCidV0(c.Hash())
	}
	return c
}

// SetState changes the state, and records when. The reason for the earlier state ends with it.
func (e *Entry) SetState(s pinset.Status, now time.Time) {
	if e.State != s {
		e.State, e.Since = s, now.UnixMilli()
		e.Reason = pinset.NoReason
	}
}

// Explain records why the entry has its state.
func (e *Entry) Explain(why pinset.Reason, details string) { e.Reason, e.Error = why, details }

// Unpinning reports whether the replica is waiting to be unpinned.
func (e *Entry) Unpinning() bool {
	return e.State == pinset.StatusUnpinQueued || e.State == pinset.StatusUnpinError
}

const (
	PrefixLen = 16  // number of characters of the peer ID that a PinPrefix contains
	maxName   = 255 // length of the longest pin name that Kubo accepts, in bytes
)

// PinPrefix marks the pins that a daemon makes on the IPFS node. It consists of 16
// characters of the daemon's peer ID. A pin's whole name is "pinfold:", the PinPrefix, a
// space, and its name in the cluster.
type PinPrefix string

func (m PinPrefix) prefix() string { return "pinfold:" + string(m) + " " }

// PinName returns the name that a pin gets on the IPFS node. Kubo limits its length.
func (m PinPrefix) PinName(s string) string {
	s = m.prefix() + strings.ToValidUTF8(s, "")
	if len(s) <= maxName {
		return s
	}
	cut := maxName
	for !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut]
}

// Matches reports whether a pin's name shows that this daemon made the pin.
func (m PinPrefix) Matches(name string) bool { return strings.HasPrefix(name, m.prefix()) }

// ClusterName is the inverse of PinName.
func (m PinPrefix) ClusterName(name string) string { return strings.TrimPrefix(name, m.prefix()) }

// InTrash reports whether this peer keeps the replica only in case that its removal is undone.
func (e Entry) InTrash() bool {
	return e.Retention.InTrash() && e.isIdle()
}

// IsUnlisted reports whether this peer keeps the replica because it does not know what became of its pin.
func (e Entry) IsUnlisted() bool {
	return e.Retention.IsUnlisted() && !e.Retention.IsAccepted() && e.isIdle()
}

// isIdle reports whether the node has an unassigned copy, which is intact or damaged, and
// which pinfold neither fetches nor unpins.
func (e Entry) isIdle() bool {
	return e.Desired == Nothing && (e.State == pinset.StatusPinned || e.Retention.IsDamaged())
}

// HasGarbage reports whether the entry counts unpinned data that a garbage collection frees.
func (e Entry) HasGarbage() bool { return e.IsGarbage() || e.Garbage && e.Partial > 0 }

// IsForeign reports whether a pin's name shows that another pinfold daemon made the pin.
func (m PinPrefix) IsForeign(name string) bool {
	rest, ok := strings.CutPrefix(name, "pinfold:")
	return ok && len(rest) > PrefixLen && rest[PrefixLen] == ' ' && !m.Matches(name)
}

// Wrapper returns an identity CID whose block is the dag-cbor list [PinPrefix, link to c]. A
// recursive pin of it holds the given part of the DAG, and belongs to this daemon alone.
func (m PinPrefix) Wrapper(c cid.Cid, x Depth) cid.Cid {
	if x == OneBlock {
		c = cid.NewCidV1(cid.Raw, c.Hash()) // a raw block has no links to follow
	}
	prefix, _ := cbor.Marshal(string(m))                                 // cannot fail for a text
	link, _ := cbor.Marshal(append([]byte{0}, c.Bytes()...))             // cannot fail for bytes
	block := slices.Concat([]byte{0x82}, prefix, []byte{0xd8, 42}, link) // a list of two; without tag 42, the link would pin nothing
	hash, _ := multihash.Encode(block, multihash.IDENTITY)               // never returns an error
	return cid.NewCidV1(cid.DagCBOR, hash)
}

// NoteClaim raises Expected to the size that others claim. It forgets an earlier claim, which
// may have been false.
func (e *Entry) NoteClaim(size uint64) {
	if e.Expected <= e.Claimed {
		e.Expected = 0
	}
	if size > e.Expected {
		e.Expected, e.Claimed = size, size
	} else {
		e.Claimed = 0
	}
}

// PinnedDepth returns the largest part of a DAG that one of its pins needs.
func PinnedDepth(pins []pinset.Pin) (x Depth) {
	for _, p := range pins {
		x = max(x, DepthOf(p.Mode))
	}
	return x
}

// Family returns the parent of a remnant. For other entries, it returns their own CID k.
func (e Entry) Family(k cid.Cid) cid.Cid {
	if e.Parent == "" {
		return k
	}
	parent, _ := pinset.ParseCID(e.Parent) // the tracker has written it
	return parent
}
