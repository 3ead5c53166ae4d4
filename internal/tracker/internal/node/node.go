// Package node is the tracker's only way to the IPFS node. It knows whether the node works, and
// whether it is the one that has this peer's pins.
//
// It removes the pin of a copy only with a verdict of package deletion.
package node

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Timeouts of requests to the IPFS node.
const (
	RequestTimeout = 30 * time.Second
	WalkTimeout    = time.Hour // for a request that reads a whole DAG
)

// ErrOffline means that the IPFS node does not answer, or that the wrong node
// answers. The CID is retried without a delay.
var ErrOffline = errors.New("the IPFS node is offline")

// Reader contains the requests that change nothing. See ipfsclient.Node.
type Reader interface {
	PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error)
	Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error]
	DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error)
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
	LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error)
	HasOwner() bool
	TakesGroups() bool
}

// Client is everything that the tracker needs from the IPFS node. See ipfsclient.Node.
type Client interface {
	Reader
	ipfsclient.Importer
	Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error
	FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block]
	PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) error
	Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
	Identity(ctx context.Context) (pinset.NodeID, error)
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error]
}

// Ledger lists the copies of this cluster and of former ones.
type Ledger interface {
	All(ctx context.Context) iter.Seq2[ledger.Replica, error]
	AllOthers(ctx context.Context) iter.Seq2[ledger.Replica, error]
}

// Config is what a Node needs. tracker.Config describes the fields of the same name.
type Config struct {
	Client        Client
	Ledger        Ledger
	Store         ds.Datastore // for the node's ID and for outages
	Prefix        ledger.PinPrefix
	NodeID        string
	KeepsUnpinned bool
	Dedicated     bool
	Checks        interface{ DiskError() error }
	Resync        chan struct{} // gets a signal when the node is back online
	Log           *slog.Logger
}

// Node is the IPFS node with its state. It is safe for concurrent use. It calls nobody while it
// holds its lock, so callers may hold theirs.
type Node struct {
	Reader
	cfg Config

	usable         chan struct{}
	writable       chan struct{}
	isCluster      atomic.Bool
	outageIsStored atomic.Bool

	mu       sync.Mutex
	status   Status
	answered time.Time // when the node last answered, or when Start was called
}

// Open returns a Node, and sends no request yet. An outage from before the start goes on, so that a
// restart of this peer does not give the node another restartTime.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	n := &Node{Reader: cfg.Client, cfg: cfg, usable: make(chan struct{}, 1), writable: make(chan struct{}, 1)}
	found, err := cfg.Store.Has(ctx, outageKey)
	if err != nil {
		return nil, err
	}

	if found {
		n.outageIsStored.Store(true)
		n.status.Outage.Set(errors.New("the IPFS node does not work: it has not answered since pinfold started"))
	}
	return n, nil
}

// Start checks the node for the first time, and ends an earlier outage if it answers.
func (n *Node) Start(ctx context.Context) {
	n.noteAnswer()
	if err := n.CheckIdentity(ctx); err != nil && !errors.Is(err, ErrOffline) && ctx.Err() == nil {
		n.cfg.Log.Warn("cannot check whether this is still the same IPFS node, will retry", "err", err)
	}
	if !n.IsOffline() && ctx.Err() == nil {
		n.set(&n.status.Outage, nil)
	}
}

// Prefix returns the mark in the names of this peer's pins.
func (n *Node) Prefix() ledger.PinPrefix { return n.cfg.Prefix }

// KeepsUnpinned reports whether the node keeps unpinned data until the next garbage collection.
func (n *Node) KeepsUnpinned() bool { return n.cfg.KeepsUnpinned }

// RepoStat asks the node for its disk space.
func (n *Node) RepoStat(ctx context.Context) (pinset.RepoStat, error) {
	stat, err := n.cfg.Client.RepoStat(ctx)
	if err == nil {
		n.isCluster.Store(stat.Cluster != "")
	}
	return stat, err
}

// IsCluster reports whether another cluster serves as the node, according to the last RepoStat.
func (n *Node) IsCluster() bool { return n.isCluster.Load() }
