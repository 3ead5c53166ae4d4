// Package cluster implements what a peer can do in its cluster: pin and unpin, add and
// read data, show the status of pins and members, invite other peers, and leave.
//
// All operations are methods of the type Cluster. The HTTP API and the IPFS proxy call
// them. To follow a pin, read these files:
//
//   - pin.go: ChangePin writes a pin to the replicated state, in package crdtstate. From
//     there, daemon/peer.go passes the change to package gossip, which sends it to the
//     other members.
//   - tracker/evaluate.go: each member finds out whether it should hold the pin. In the
//     same package, run.go starts a worker, and act.go makes the IPFS node fetch the data.
//   - watch.go: each member that has fetched the data tells the peer whose user is waiting.
//   - statusreport.go: each member publishes signed reports of the pins that it holds.
//   - status.go: Status asks the connected members for their copies of a CID, and reads the
//     reports of the others.
//   - survey.go: the survey finds the pins with missing copies, and overview.go shows them.
//
// The package guarantees:
//
//   - An acknowledged pin is on this peer's disk.
//   - A pin is shown as pinned only if the member that holds it has reported this.
//   - Added data is protected from garbage collection before its CID is returned.
//   - Every request to another member has a timeout.
package cluster

import (
	"context"
	"io"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/cluster/internal/events"
	"github.com/pinfold/pinfold/cluster/internal/membership"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Config configures a cluster. Zero durations mean the default.
type Config struct {
	Key      identity.Key
	Secret   identity.Secret
	Founding *identity.Founding
	Version  string // version of pinfold, shown to other members

	State State
	Node  Node
	Store ds.Datastore // stores status reports, offline times, events and the history

	OnlineTimeout time.Duration // time without a message after which a member counts as offline, 90 s by default
	Outage        time.Duration // offline time after which other members make temporary copies of a member's pins, 10 min by default

	Log *slog.Logger
}

// Cluster is this peer's membership in one cluster. It is safe for concurrent use.
type Cluster struct {
	*copies.Coverage

	cfg   Config
	self  peer.ID
	state State
	node  Node
	now   func() time.Time

	ready         atomic.Bool // whether Connect has set the fields below
	network       Network
	tracker       Tracker
	feed          Feed
	healthSources []HealthSource
	exchange      func() *pinset.Exchange
	below         func(ctx context.Context, passed []string) []pinset.TreeCluster

	// what this peer knows about the members
	statusReports *copies.Store
	nodes         knownNodes
	presence      *presence
	timeouts      sync.Map // maps each member to the time at which a request to it last timed out
	total         atomic.Pointer[totals]
	wasEvicted    atomic.Bool // whether this peer was evicted when followEvictions last ran; also stored on disk
	linksSeen     sync.Map    // maps the peer ID of each link to the time of its last request to this peer

	// pins and their copies
	changing   pinLocks
	removals   removalGuard
	salts      allocation.Balancer
	sizes      sizes
	watches    watches
	changed    changedItems           // changes that the survey does not contain yet
	survey     atomic.Pointer[survey] // nil until the first scan of the pinset
	surveyUsed chan struct{}          // tells watchCopies that somebody looks at the survey
	fetches    fetches
	catalog    catalog
	held       atomic.Pointer[heldItems]

	// records of past changes and events
	history *history
	events  *events.Recorder
	samples *events.Journal[pinset.Sample]

	copying     chan struct{} // limits the number of concurrent copies to maxCopies
	interrupted sync.Map      // maps the CID of each interrupted copy to the position in the CAR file at which to continue

	recordLock sync.Mutex // held while this peer changes its member record

	mu              sync.Mutex
	statusReportErr error // error of the last attempt to publish a status report, or nil

	left    context.Context // cancelled when this peer has left the cluster
	leave   context.CancelFunc
	running context.Context // context of background tasks; cancelled when Run returns
	stop    context.CancelFunc
	work    sync.WaitGroup
}

// New returns a Cluster. The network and the tracker need the Cluster, so they are
// created after it and passed to Connect.
func New(ctx context.Context, cfg Config) (*Cluster, error) {
	if cfg.OnlineTimeout <= 0 {
		cfg.OnlineTimeout = 90 * time.Second
	}
	if cfg.Outage <= 0 {
		cfg.Outage = 10 * time.Minute
	}
	cfg.Outage = max(cfg.Outage, cfg.OnlineTimeout)
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.Log = cfg.Log.With("component", "cluster")
	c := &Cluster{
		cfg: cfg, self: cfg.Key.ID(), state: cfg.State, node: cfg.Node, now: time.Now,
		sizes: sizes{waiting: map[cid.Cid]foundSize{}}, copying: make(chan struct{}, maxCopies), surveyUsed: make(chan struct{}, 1), nodes: knownNodes{nodes: map[peer.ID]knownNode{}},
		watches: watches{running: map[*watch]struct{}{}, followed: map[peer.ID]*followed{}, listeners: map[*listener]struct{}{}},
	}
	c.left, c.leave = context.WithCancel(context.Background())
	c.running, c.stop = context.WithCancel(context.Background())
	if err := c.readStore(ctx); err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the stored data about the members")
	}
	return c, nil
}

func (c *Cluster) readStore(ctx context.Context) (err error) {
	store := c.cfg.Store
	if c.statusReports, err = copies.OpenStore(ctx, store, c.cfg.Key, c.cfg.Founding.ID(), c.IsMember); err != nil {
		return err
	}
	c.Coverage = copies.NewCoverage(c.state, c.statusReports, membership.NewViews(c.self, c.state.Authority))
	if c.presence, err = openPresence(ctx, store, c.cfg.Outage, c.now()); err != nil {
		return err
	}
	evicted, err := store.Has(ctx, evictedKey)
	if err != nil {
		return err
	}
	c.wasEvicted.Store(evicted)
	if c.events, err = events.Open(ctx, store, c.now()); err != nil {
		return err
	}
	if c.samples, err = events.OpenJournal[pinset.Sample](ctx, store, "/samples", maxSamples); err != nil {
		return err
	}
	c.history, err = openHistory(ctx, store)
	return err
}

// Parts contains the parts of the program that are created after the Cluster.
type Parts struct {
	Network  Network
	Tracker  Tracker
	Feed     Feed
	Health   []HealthSource
	Exchange func() *pinset.Exchange // returns how much data the IPFS node has exchanged with other nodes; the result is nil if the node does not count this

	// Below describes the clusters that this peer uses as its IPFS node, directly or through
	// another cluster. passed contains the IDs of the clusters that have forwarded the
	// request.
	Below func(ctx context.Context, passed []string) []pinset.TreeCluster
}

// Connect sets the network, the tracker and the other parts that the Cluster needs. Call
// it once, before Run.
func (c *Cluster) Connect(p Parts) {
	c.network, c.tracker, c.feed, c.healthSources, c.exchange, c.below = p.Network, p.Tracker, p.Feed, p.Health, p.Exchange, p.Below
	c.ready.Store(true)
}

// Run runs the background tasks until ctx ends or one of them fails.
func (c *Cluster) Run(ctx context.Context) error {
	defer c.stopBackground()
	g, gctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{
		c.followState, c.monitorMembers, c.publishStatusReports, c.publishSizes, c.removeExpired, c.watchCopies, c.recordHistory, c.recordEvents,
	} {
		g.Go(func() error { return run(gctx) })
	}
	err := g.Wait()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// inBackground is like startBackground, but the function has a timeout, and continues after
// ctx has ended.
func (c *Cluster) inBackground(ctx context.Context, f func(context.Context)) {
	c.startBackground(context.WithoutCancel(ctx), func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout+nodeTimeout)
		defer cancel()
		f(ctx)
	})
}

// startBackground runs a function in the background, and cancels its context when ctx ends
// or stopBackground is called.
func (c *Cluster) startBackground(ctx context.Context, f func(context.Context)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running.Err() != nil {
		return
	}
	c.work.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.running, cancel)()
		f(ctx)
	})
}

// stopBackground cancels the functions that run in the background, and waits until they have
// returned.
func (c *Cluster) stopBackground() {
	c.mu.Lock()
	c.stop()
	c.mu.Unlock()
	c.work.Wait()
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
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
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	// Size returns the published size of a CID in bytes, or 0 if there is none.
	Size(ctx context.Context, c cid.Cid) (uint64, error)

	// Commit returns once the changes are on this peer's disk. After an error, they may still
	// take effect, and it is safe to commit them again.
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	// SizeOp returns the change that publishes the size of a CID.
	SizeOp(c cid.Cid, bytes uint64) pinset.Op
	// Origin returns the author and the sequence number of the change that has set the
	// current value of a key.
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	// Vector returns the sequence number of each member's latest known change.
	Vector() map[peer.ID]uint64
	// Sync returns once all changes that Vector includes are on disk.
	Sync(ctx context.Context) error

	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	// History yields the effects of each change on the pins, starting at a position in the log.
	History(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error]
	// BeforeCompaction sets a function that runs before a compaction deletes old log entries.
	BeforeCompaction(func(context.Context))
	// DescendsFrom reports whether the author of the later change knew the earlier one. The
	// arguments are the positions of both changes in the log.
	DescendsFrom(ctx context.Context, later, earlier uint64) (bool, error)
	Known(ctx context.Context, delta cid.Cid) (bool, error) // reports whether the log contains a delta
}

// Feed reports changes of the replicated state. If Next fails, the cluster stops.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// Network connects this peer to the other members.
type Network interface {
	Addrs() []ma.Multiaddr
	InviteAddrs(context.Context) []ma.Multiaddr
	Peers() []pinset.PeerState
	// Connected returns the IDs of the connected peers. It is much faster than Peers.
	Connected() []peer.ID
	// Connectivity leaves the field Members of the result empty.
	Connectivity() pinset.Connectivity
	Ping(context.Context, peer.ID) (time.Duration, error)
	// Evicted returns the evicted members that the state still shows as members. This peer
	// can be one of them.
	Evicted() []peer.ID
	// Ask sends a request to a connected member and yields the frames of the answer.
	Ask(ctx context.Context, to peer.ID, request []byte) iter.Seq2[[]byte, error]
	// ShareStatusReport sends a new status report to the others. It does not block.
	ShareStatusReport(statusReport []byte)
	// NodeTunnel returns a local address that leads to the IPFS node of a member.
	NodeTunnel(peer.ID) (ma.Multiaddr, error)
}

// Tracker pins content on this peer's IPFS node.
type Tracker interface {
	Local(ctx context.Context, c cid.Cid) (pinset.Local, error)
	// All yields the status of this peer's CIDs, in the order of the pinset.
	All(ctx context.Context) iter.Seq2[pinset.Local, error]
	// Fetches returns the running fetches and then the next ones, up to the given number.
	Fetches(ctx context.Context, most int) ([]pinset.Local, error)
	Recover(ctx context.Context, c cid.Cid) error
	RecoverAll(ctx context.Context) error

	// Protect keeps data that was just pinned on the IPFS node, until enough members hold it.
	// Call settled once the pin is in the pinset, or has failed. pinName comes from PinName.
	Protect(ctx context.Context, c cid.Cid, pinName string, size uint64) (settled func(), err error)
	PinName(name string) string
	// AwaitUnpins waits up to ten seconds until the IPFS node has unpinned all removed pins.
	AwaitUnpins(ctx context.Context)
	Report() pinset.HoldingReport
	Usage() pinset.Usage
}

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error]
	PinAdded(ctx context.Context, root cid.Cid, pinName string) error
	Sync(ctx context.Context) error

	Open(ctx context.Context, path string) (files.Node, error)
	List(ctx context.Context, path string) iter.Seq2[pinset.Link, error]
	DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error)
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
	ExportCAR(ctx context.Context, root cid.Cid) (io.ReadCloser, error)
	ImportCAR(ctx context.Context, data io.Reader) error
	GC(ctx context.Context) iter.Seq2[cid.Cid, error]
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
	Verify(ctx context.Context) iter.Seq2[cid.Cid, error]

	Identity(ctx context.Context) (pinset.NodeID, error)
	Connect(ctx context.Context, addrs ...string) error
}

// HealthSource is another part of the program that has its own health checks.
type HealthSource interface{ Health() []health.Finding }
