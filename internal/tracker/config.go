package tracker

import (
	"context"
	"iter"
	"log/slog"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tracker/internal/attempt"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/planner"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/pinset"
)

// Config configures a Tracker. All fields are required, unless their comments say
// otherwise.
type Config struct {
	Self      peer.ID
	Cluster   string // ID of the cluster
	PinPrefix string // 16 characters of the daemon's peer ID

	Lent          func() uint64        // returns how many bytes pinfold may use on the node; the result can change at any time
	Reserve       uint64               // bytes that must stay free on the node's disk
	TrafficLimits func() TrafficLimits // returns the traffic limits, which can change at any time
	// NodeID is the setting ipfs.id: the peer ID with which the user confirms a new IPFS
	// node. It can be empty.
	NodeID string
	// Stale tells that the node's blocks have been used without this ledger and this state, which
	// may both come from a backup.
	Stale bool
	// KeepsUnpinned tells that the node keeps unpinned data until the next garbage
	// collection, as Kubo does.
	KeepsUnpinned bool
	// Dedicated tells that nobody else pins on the node, so that the ledger alone says which pins are this peer's.
	Dedicated bool
	// TrashKeepers returns the other members for which KeptInTrash is true. It can be nil.
	TrashKeepers func(context.Context, cid.Cid) []peer.ID
	// NameRequest says what an admin asks to delete, or returns ""; see package history. It can be nil.
	NameRequest func(copies uint64) string
	// CollectGarbage deletes all unpinned data from the node. It is nil if the node's owner
	// has not allowed this.
	CollectGarbage func(context.Context) error
	// IsSpooled reports whether this peer itself is handing over a part, so that the node need not search. It can be nil.
	IsSpooled func(cid.Cid) bool
	// SawBatches gets the batches of all peers after each resync has listed the node's pins. It can be nil.
	SawBatches func(context.Context, []pinset.NodePin) error
	// ExplainShortage adds the members that are missing to the advice for a refused upload. It can be nil.
	ExplainShortage func(pinset.Todo) pinset.Todo
	// These parts can be nil.
	Checks   Checks   // without it, the node's pins are enough to confirm a copy
	Splits   Splits   // without it, the whole copy of a split pin stays
	Remnants Remnants // without it, this peer makes none
	Eraser   Eraser   // without it, the data of emptied trash stays until the node collects garbage

	// Kubo is the node if it may not sync, and IsIntact then reads all blocks of a copy; see package unsynced. Kubo can be nil.
	Kubo     Kubo
	IsIntact func(context.Context, cid.Cid) bool

	// Members sends the blocks of small items. If it is nil, these form no groups.
	Members attempt.Members

	// KeepCopies keeps the node's own garbage collection from the copied blocks of a DAG, until end is
	// called. It can be nil.
	KeepCopies func(root cid.Cid) (end func())
	// LacksNetwork reports whether the node is set to use the public IPFS network, and reaches none of
	// it. It can be nil.
	LacksNetwork func(context.Context) bool
	// FetchEnded gets the duration of each fetch that Stats counts. It can be nil.
	FetchEnded func(isPinned bool, took time.Duration)

	Fetches         int           // maximum number of concurrent downloads
	ResyncInterval  time.Duration // time between two comparisons of the ledger with the node's pins; after a slow comparison, the next one comes later
	RecheckInterval time.Duration // time until the first check whether an unassigned copy can be removed; later checks are less frequent

	GracePeriod func() time.Duration // returns how long an unassigned copy stays once enough other members hold the CID
	TrashPeriod func() time.Duration // returns how long the data of a removed pin stays in the trash
	Keep        time.Duration        // how long it stays there at least, counted only while this peer runs

	AreOneMember func(pinset.Adders) bool // reports whether some peers count as one member for the trash

	CatchUps *catchup.Counter // can be nil
	Log      *slog.Logger
}

// Checks reads this peer's copies; see package repair.
type Checks interface {
	// CheckSoon has a copy checked, because it may have lost blocks. It must not block.
	CheckSoon(c cid.Cid)
	// Readable returns those of this peer's copies that it has shown it can read, and with
	// StatusQueued those that it is still reading.
	Readable(ctx context.Context, copies []pinset.Local) []pinset.Local
	// DiskError returns pinset.ErrDiskAway while the node's disk is away.
	DiskError() error
}

// Splits knows the parts of split pins; see package status.
type Splits interface {
	holders.Splits
	trash.Splits
}

// Remnants knows what is kept of incomplete data; see package remnants.
type Remnants = reconciler.Remnants

// Kubo is a node that may not sync; see package ipfsclient.
type Kubo = unsynced.Node

// Eraser deletes the blocks of single DAGs; see package ipfsnode.
type Eraser = trash.Eraser

// State is the replicated pinset.
type State interface {
	holders.Pinset
	// SizedPins streams all pins after the given key, sorted by key, with their sizes.
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// Vector returns which changes of each member are known.
	Vector() pinset.Vector
	// Summary returns the heads of the deltas.
	Summary() pinset.StateSummary
	// Known reports whether this peer has merged a delta.
	Known(ctx context.Context, delta cid.Cid) (bool, error)
	// LastDownload changes together with the pins whenever this peer installs a downloaded
	// snapshot. It is "" before the first one.
	LastDownload() string
	// Removals yields the pins that each delta has removed, from a position in the log on.
	Removals(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error]
}

// Node is everything that the tracker needs from the IPFS node.
type Node = node.Client

// Deps are the components of the program that the tracker uses. All fields are required.
type Deps struct {
	State     State
	Feed      planner.Feed
	Views     holders.Views
	Node      Node
	Coverage  holders.Coverage
	Holders   holders.Members
	Absence   holders.Absence
	Connector attempt.Connector
	Sizes     planner.Sizes
	Ledger    ds.Batching

	// CaughtUp is closed once State has the complete pinset. Until then, a missing pin does
	// not mean that a copy can be removed.
	CaughtUp <-chan struct{}
}

// TrafficLimits are the traffic limits per day and month, and the hours for large
// downloads.
type TrafficLimits = quota.TrafficLimits

// ParseSchedule parses a schedule such as "22:00-07:00,12:00-13:30".
func ParseSchedule(s string) (quota.Schedule, error) { return quota.ParseSchedule(s) }
