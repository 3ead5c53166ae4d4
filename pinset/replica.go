package pinset

import (
	"fmt"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// Op sets a key of the replicated state to a value, or removes the key if Value is nil.
type Op struct {
	Key       string
	Value     []byte
	ExpiredAt time.Time // if set, remove the pin only if it had expired by this time
	Before    cid.Cid   // if set, remove or overwrite only the values that are older than this delta

	IfReplaced bool // if set, remove the pin only if it still has Notes.ReplacedBy
}

// Vector says which changes of each author a peer has merged.
type Vector map[peer.ID]DeltaSet

// DeltaSet identifies a set of one author's changes. The sequence number alone does not: a
// peer whose directory was restored, or exists twice, uses numbers again.
type DeltaSet struct {
	Seq uint64 // highest sequence number of the changes
	Sum uint64 // sum of the first 8 bytes of the hashes of their deltas
}

// Changes lists what has changed in the replicated state since the reader received the
// previous Changes.
type Changes struct {
	CIDs      []cid.Cid // CIDs whose pins, sizes or resolutions may have changed, converted to CIDv1
	Sized     []cid.Cid // CIDs whose size has changed, without consequences for the allocation (see LargeDAG)
	Rescan    bool      // whether every pin must be checked, because there are too many changes to list
	Authority bool      // whether members, roles or the policy may have changed
	Records   bool      // whether records may have changed; see RecordKind
	Vector    Vector    // the merged changes of each author
}

// StateSummary describes a peer's replicated state. Two peers agree when their digests are equal.
type StateSummary struct {
	Heads  []cid.Cid // heads of the DAG of deltas, sorted; a head is a delta that no other delta refers to
	Count  uint64    // number of pins; a CID with two owners counts twice, and derived pins do not count
	Digest [32]byte  // digest of all keys and values of the replicated state
	Height uint64    // height of the DAG of deltas
	Blocks uint64    // number of deltas in this peer's log
}

// String returns a short text for the logs of tests.
func (s StateSummary) String() string {
	return fmt.Sprintf("%d items, digest %x, %d heads at height %d", s.Count, s.Digest[:4], len(s.Heads), s.Height)
}

// LogPosition is a position in the log of deltas. The zero value is the start of the log.
type LogPosition struct {
	Epoch uint64   `cbor:"epoch"`
	Block uint64   `cbor:"block"` // position in the log of the next delta to read
	Tips  []uint64 `cbor:"tips"`  // heads of the part of the log that was already read, as positions in the log
}

// LogEntry describes what one delta changed in the pinset.
type LogEntry struct {
	Block  uint64 // position of the delta in the log
	Author peer.ID
	Seq    uint64 // sequence number among the author's deltas
	// Concurrent reports whether the author did not know all earlier deltas in the log.
	Concurrent bool
	Set        []string      // keys of pins that were added or changed
	Added      []string      // keys in Set that were not pinned before, as far as the author knew
	Removed    []RemovedKey  // pins that were removed
	Replaced   []ReplacedKey // keys in Set whose value was changed
	Conflicts  []Conflict    // keys in Set that another member changed concurrently
	Restored   []Conflict    // keys that the author removed, but that still exist because another member changed them concurrently
	Next       LogPosition

	// Revoked reports whether the author had no right to write pins when the delta arrived at
	// this peer. It has had the right before, or the delta would be invalid.
	Revoked bool

	// The following fields have the keys of pins, parts and records.
	Written []string     // keys that got a value
	Deleted []string     // keys that were removed
	Before  []RemovedKey // only if Revoked: all these keys with their earlier values, or nil for new keys
}

// RemovedKey is a removed pin with its last value.
type RemovedKey struct {
	Key   string `cbor:"k"`
	Value []byte `cbor:"v"`
	SetBy []byte `cbor:"by,omitempty"` // peer ID of the member that had written the value, if known
}

// ReplacedKey is a changed pin with both of its values.
type ReplacedKey struct {
	Key      string
	Old, New []byte
	OldBy    peer.ID // member that had written the old value
}

// Conflict is a key that several members changed concurrently.
type Conflict struct {
	Key    string
	Author peer.ID // author of the value that the key has now
	Seq    uint64
	Value  []byte  // the value that the key has now
	Others []Rival // the values of the other authors
}

// Rival is a value that has lost a conflict.
type Rival struct {
	Author peer.ID
	Value  []byte

	// IsDisplaced is set if the value is another item, which moves to a key of its own. Otherwise it is discarded.
	IsDisplaced bool
}

// PeerState is what package gossip knows about a member.
type PeerState struct {
	ID           peer.ID
	Connected    bool
	Forwarded    bool // whether the member is not connected, and has been heard through others since it last was, if ever
	Connection   Connection
	Relay        peer.ID       // relay through which the connection goes, or ""
	LastSeen     time.Time     // when the member's last message arrived; zero if none has arrived since this peer started
	ClockAhead   time.Duration // how far the member's clock is ahead of this computer's clock
	Addrs        []ma.Multiaddr
	Heads        []cid.Cid
	FirstHeads   []cid.Cid // the heads in its first message since this peer started, or lost the connection; nil until then
	Count        uint64
	Digest       [32]byte
	Blocks       uint64
	Epoch        uint64        // number of compactions that the member has behind it
	StatusReport uint64        // sequence number of the member's latest report about the pins that it holds
	Error        string        // error of the last connection attempt, or ""
	Sync         *SyncProgress // progress of the running transfer of deltas, or nil if none is running

	CannotWrite Reason // why the member can store nothing new, or NoReason
	LacksPinset bool   // whether the member waits for its first sync, so that Heads can be only a part of the history

	// HighWaterMark is the time in the member's last direct heartbeat, or in a later forwarded one, in
	// Unix microseconds by the member's clock. It is 0 if there was none.
	HighWaterMark uint64

	Stewards       []peer.ID // stewards that the member has accepted, beginning with the founder; nil if not known
	StewardsSigned bool      // whether the member has shown that the last of them has signed this succession
}

// Newcomer is a peer that an admin has confirmed.
type Newcomer struct {
	ID   peer.ID
	Name string
	By   peer.ID   // the admin who was the first to do so
	At   time.Time // when that arrived at this peer
}

// SyncProgress is the progress of a transfer of deltas.
type SyncProgress struct {
	Since  time.Time
	Blocks uint64 // number of received deltas
	Bytes  uint64 // number of received bytes, after decompression
	Total  uint64 // expected number of deltas, 0 if not known
}

// String returns the progress as text for users.
func (p *SyncProgress) String() string {
	if p == nil {
		return ""
	}
	text := fmt.Sprintf("synchronising: %d deltas, %s", p.Blocks, FormatSize(p.Bytes))
	took := time.Since(p.Since)
	if p.Total > p.Blocks && p.Blocks > 0 {
		left := time.Duration(float64(took) * float64(p.Total-p.Blocks) / float64(p.Blocks))
		text += fmt.Sprintf(" of about %d, %s left", p.Total, FormatRoughly(left))
	}
	return text
}

// HoldingReport describes which pins this peer holds. Lists contain sorted CIDv1.
type HoldingReport struct {
	Ready            bool      // whether all pins have been checked at least once
	Version          uint64    // version of the report, which increases with each change
	View             [32]byte  // digest of the member list on which the assignments are based
	Vector           Vector    // the changes that the report includes
	Items            uint64    // number of assigned pins that this peer holds
	Bytes            uint64    // total size of the held pins in bytes, without pins of unknown size
	Trash            uint64    // total size of the copies of removed pins in bytes
	Shared           uint64    // bytes that Bytes and Trash count more than once, because versions share them
	Overhead         uint64    // disk space that the copies take in addition to their sizes, in bytes
	Need             uint64    // total size of the missing pins in bytes, without pins of unknown size
	Missing          []cid.Cid // assigned pins that this peer does not hold yet
	NotFound         []cid.Cid // missing pins for which this peer has searched in vain
	NoNetwork        []cid.Cid // those of NotFound whose search could not reach the public IPFS network
	RefusedItems     uint64    // number of pins that this peer refuses (StatusRefused)
	Refused          []cid.Cid // missing pins that this peer refuses
	RefusedTemporary []cid.Cid // temporary copies that this peer refuses
	Temporary        []cid.Cid // temporary copies that this peer holds
	Surplus          []cid.Cid // intact copies that are not assigned to this peer, and have all that the pins of their CIDs need
	DiskAway         bool      // whether the IPFS node or its disk does not work

	// Reasons says why pins are missing or refused. It leaves out those that have ReasonQueued.
	Reasons map[cid.Cid]Reason
}

// Usage describes how much of this peer's IPFS node the cluster uses.
type Usage struct {
	Used     uint64 // disk space that the pins use, in bytes
	Queued   uint64 // number of pins that wait to be fetched
	Unbacked uint64 // how much more the peer lends than its disk has space for, in bytes
	Trash    uint64 // the part of Used that the data of removed pins uses, in bytes
	Traffic  string // how much of its traffic limits this peer has used, as text; "" if there are no limits
}

// StateInfo describes the replicated state of a peer. The history of the state is divided
// into epochs. At the beginning of an epoch, a snapshot replaces the older history.
type StateInfo struct {
	Epoch     uint64 `json:"epoch"`              // number of the current epoch; the first epoch has the number 0
	Snapshot  string `json:"snapshot,omitempty"` // CID of the snapshot with which the epoch began; "" in epoch 0
	Blocks    uint64 `json:"blocks"`             // number of deltas since the snapshot
	Changes   uint64 `json:"changes"`            // number of pins that these deltas have changed or removed
	Compacted uint64 `json:"compacted"`          // number of deltas that were replaced by snapshots
	Pins      uint64 `json:"pins"`               // number of pins
	Digest    string `json:"digest"`             // digest of the pinset in hex; peers that agree have the same
	Bytes     uint64 `json:"bytes"`              // size of the state on disk, in bytes

	// Heads has the CIDs of the newest deltas of the Merkle-CRDT. There are several after concurrent changes.
	Heads []cid.Cid `json:"heads,omitempty"`

	// Compacting shows whether this peer compacts its history automatically.
	Compacting AutoCompaction `json:"compacting"`
	// Next is the progress of the next epoch, or nil if no member has proposed one.
	Next *NextEpoch `json:"next,omitempty"`
}

// NextEpoch shows which members are ready for the next epoch.
type NextEpoch struct {
	Proposed     []NamedPeer `json:"proposed"`          // members that have asked for the epoch, or repeated the steward's proposal
	Acknowledged []NamedPeer `json:"acknowledged"`      // members that have computed the snapshot, except for the steward
	Waiting      []NamedPeer `json:"waiting"`           // members that the steward waits for, or else the steward
	Problem      string      `json:"problem,omitempty"` // reason why this peer is not ready for the epoch, or ""
}

// AutoCompaction shows whether a peer compacts its history automatically.
type AutoCompaction struct {
	Auto bool `json:"auto"` // whether this peer proposes a new epoch when the history is long; set by state.compact in the configuration
	Long bool `json:"long"` // whether the history is long enough to begin a new epoch

	NeedsUpdate bool `json:"needs_update,omitempty"` // whether the feature level of the cluster is too low for any compaction
}

// NamedPeer is a member with its display name.
type NamedPeer struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// Unlisted is data that a peer holds, although no pin lists it and the peer has not seen its removal.
type Unlisted struct {
	CID  cid.Cid
	Mode Mode
	Name string // name of the pin that it once had, or ""
	Size uint64 // in bytes, 0 if unknown
}

// TrashChoice says who wants the data in a peer's trash deleted.
type TrashChoice uint8

const (
	// AdminRequests ends the policy's trash. The holder's own time still applies.
	AdminRequests TrashChoice = iota
	// OwnerAccepts deletes what an admin has requested, because the person at the holder's computer agrees.
	OwnerAccepts
	// OwnerDeletes is both at once, for an admin at the holder's computer.
	OwnerDeletes
)

// Trashed says what a peer has of the data of a removed pin. The zero value means nothing.
type Trashed struct {
	Until   int64 `cbor:"until,omitempty"`   // until when it keeps the data, in Unix seconds, or NotInTrash; longer if it is off meanwhile
	Fresh   bool  `cbor:"fresh,omitempty"`   // the data goes earlier if its space is needed
	Garbage bool  `cbor:"garbage,omitempty"` // it does not keep the data, but has the first block, and so perhaps all
}

// NotInTrash is the value of Trashed.Until for data that a peer keeps for another reason. It lies in the year 9999.
const NotInTrash = 253370764800

// EmptiedTrash says what a peer has done when it was asked to empty its trash.
type EmptiedTrash struct {
	Freed   Amount `cbor:"freed" json:"freed"`
	Waiting Amount `cbor:"waiting" json:"waiting,omitzero"` // stays until the peer's owner accepts, or its own time is over

	Erasure Erasure `cbor:"erasure,omitempty" json:"erasure,omitempty"` // what has become of the data in Freed
}

// Erasure says what has become of the data that has left a trash. Only with Erased are the bytes gone, and
// is their number exact. Otherwise it is an upper bound. The zero value means that the data may still be there.
type Erasure string

const (
	Erased        Erasure = "erased"          // the blocks that nothing else needs are deleted
	LeftToKubo    Erasure = "left-to-kubo"    // they stay until Kubo collects garbage
	LeftToCluster Erasure = "left-to-cluster" // they are in the trash of the cluster that serves as the IPFS node
)

// Remainder returns a sentence that says how long the data stays. It is for all values but Erased.
func (e Erasure) Remainder() string {
	switch e {
	case LeftToKubo:
		return Advise("The data stays on Kubo's disk until %q runs there", DoOtherProgram.With("ipfs", "repo", "gc")).Advice
	case LeftToCluster:
		return "The data stays in the trash of the cluster that stores it, until an admin empties that"
	}
	return Advise("The data can stay on the disk until %q runs there", DoGC).Advice
}

// TrashSize is what a peer frees if its whole trash is emptied.
type TrashSize struct {
	Bytes uint64 `json:"bytes"` // size of the blocks that nothing else keeps
	Exact bool   `json:"exact"` // if false, bytes is only an upper bound
}

// TrashRequestCode is the code of the health finding about an admin's request to empty the trash.
const TrashRequestCode = "trash-request"
