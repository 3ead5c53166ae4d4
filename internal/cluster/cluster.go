package cluster

import (
	"context"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Cluster uses.
type Config struct {
	TempDir string      // for files that no restart needs
	Known   guard.Known // the private files of this computer

	Clock wait.Clock
	Log   *slog.Logger

	Key     identity.Key
	Version string // version of pinfold, shown to other members

	State    State
	Items    *item.Store
	Node     Node
	Network  Network
	Tracker  Tracker
	Fetcher  *fetch.Fetcher
	Exchange func() *pinset.Exchange // returns how much data the IPFS node has exchanged with other nodes; the result is nil if the node does not count this

	// Status asks the members which of them have a CID; see package status.
	Status func(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error)

	// These components stand on the cluster, and are made after it. It calls none of them before it gets a request, or runs.
	Splitter Splitter
	Paths    Paths
	Carrier  Carrier
	Privacy  Privacy

	// Readers says in words who can fetch the files.
	Readers func() string
	// MembersOnly reports whether no stranger can fetch them.
	MembersOnly func() bool

	// OldPeer returns the ipfs-cluster peer that has used this peer's Kubo, or "".
	OldPeer func(context.Context) peer.ID

	// Announce tells strangers that the IPFS node has a root that was just added and pinned. It must not block.
	Announce func(root cid.Cid)

	// HasUpload reports whether a client has stored all of a DAG on the embedded node.
	HasUpload func(ctx context.Context, root cid.Cid) bool

	// Settings is the node whose import settings apply; see ipfsclient.WithImportSettings. It may be nil.
	Settings ipfsclient.Node
}

// Cluster is this peer's membership in one cluster. It is safe for concurrent use.
type Cluster struct {
	cfg     Config
	members *members.Members
	reports *members.Reports
	self    peer.ID
	log     *slog.Logger
	state   State
	node    Node
	network Network
	tracker Tracker
	fetcher *fetch.Fetcher
	items   *item.Store

	onRead atomic.Pointer[func(root cid.Cid, path string)]

	changing pinLocks
	acting   itemLocks // by the IDs of items; see LockItems
	removals removalGuard
	salts    allocation.Balancer

	tasks       *wait.Tasks
	abouts      wait.Requests[pinset.Peer] // see askAbout
	observation observation
}

// New returns a Cluster, which answers the requests of other members at once. Call Run to
// remove pins when they expire or are replaced.
func New(ms *members.Members, cfg Config) *Cluster {
	c := &Cluster{
		cfg: cfg, members: ms, reports: ms.Reports(), self: cfg.Key.ID(), log: cfg.Log,
		state: cfg.State, node: cfg.Node, network: cfg.Network, tracker: cfg.Tracker, fetcher: cfg.Fetcher, items: cfg.Items, tasks: wait.NewTasks(),
	}
	c.abouts = wait.Requests[pinset.Peer]{Tasks: c.tasks, Wait: answerWait, Timeout: members.TaskTimeout}
	ms.Mux().Handle(aboutRequest, func(ctx context.Context, _ peer.ID, _ ask.None) (about, error) { return c.about(ctx), nil })
	ms.Mux().Handle(oldPeerRequest, c.oldPeer)
	ms.Mux().Handle(storedRequest, c.stored)
	return c
}

// Implementations of the interfaces in this file must be safe for concurrent use.

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// Pins yields all pins with a higher key than the given one, sorted by key.
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// SizedPins is like Pins, but the pins also contain the sizes that members have published.
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// Size returns the published size of a CID in bytes, or 0 if there is none.
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	pinset.SizeKeys
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	// Commit returns once the changes are on this peer's disk. After an error, they may still
	// take effect, and it is safe to commit them again.
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	// Origin returns the member that has last written a key.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	// Vector returns which changes of each member are known.
	Vector() pinset.Vector
	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	// CheckPinset returns an error until this peer has got the pinset.
	CheckPinset() error
	// SigningPaused returns an error while this peer may lack some of its own changes.
	SigningPaused() error
}

// Network connects this peer to the other members.
type Network interface {
	Addrs() []ma.Multiaddr
	Peers() []pinset.PeerState
	// Connectivity leaves the field Members of the result empty.
	Connectivity() pinset.Connectivity
	Ping(context.Context, peer.ID) (time.Duration, error)
}

// Tracker pins content on this peer's IPFS node.
type Tracker interface {
	Local(ctx context.Context, c cid.Cid) (pinset.Local, error)
	// Protect keeps data that was just pinned on the IPFS node, until enough members hold it.
	// Call settled once the pin is in the pinset, or has failed. dag.Name comes from PinName.
	Protect(ctx context.Context, dag pinset.ImportedDAG) (settled func(), err error)
	PinName(name string) string
	// BaseOf returns the version of a placement key on which a DAG can be pinned, or zero.
	BaseOf(c cid.Cid, placementKey pinset.PlacementKey) pinset.Base
	// Measure returns the size of a DAG on the IPFS node, and reads little of a new version.
	Measure(ctx context.Context, c cid.Cid, placementKey pinset.PlacementKey) (pinset.Added, error)
	// AwaitUnpins waits up to ten seconds until the IPFS node has unpinned all removed pins.
	AwaitUnpins(ctx context.Context)
	// KeepFetched pins what has arrived of the items that no member has.
	KeepFetched(ctx context.Context) error
	// RestartFetches begins all fetches again, so that they decide anew whom to ask.
	RestartFetches(ctx context.Context) error
	Usage() pinset.Usage
	// RefusedAddHint tells the user how to make space for an upload.
	RefusedAddHint() pinset.Todo
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	remnant.Node
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error]
	ImportBlocks(ctx context.Context, source batch.Source, opts ipfsclient.ImportOptions) error
	PinAdded(ctx context.Context, root cid.Cid, pinName string, base pinset.Base) error
	Sync(ctx context.Context) error
	DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error)
	GC(ctx context.Context) iter.Seq2[cid.Cid, error]
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
	Verify(ctx context.Context) iter.Seq2[cid.Cid, error]
}
