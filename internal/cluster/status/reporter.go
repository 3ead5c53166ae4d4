// Package status tells which members have a copy of a CID. It asks the connected members,
// and reads the signed status reports of the others. It also publishes this peer's reports,
// wakes clients that wait for copies, and gathers the facts for package judge.
//
// A pin is shown as pinned only if the member that holds it has reported this. Reports are read in two ways.
// Reporter is for all that deletes or lets others delete, and LastKnown for what people see.
package status

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// The requests of this package.
const (
	itemRequest    ask.Kind[ask.Item, ask.Statuses] = "item"    // returns the member's status of one CID
	allRequest     ask.Kind[ask.None, ask.Statuses] = "all"     // returns the member's status of all its CIDs, in the order of the pinset
	changesRequest ask.Kind[ask.None, ask.Statuses] = "changes" // sends the member's status of a CID whenever this status changes; the answer ends after some seconds
	recoverRequest ask.Kind[recoverArgs, ask.None]  = "recover" // retries one failed CID, or all failed CIDs
)

type recoverArgs struct {
	CID cid.Cid `cbor:"c,omitempty"` // undefined for all CIDs
}

// Config contains the components that a Reporter uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	State   State
	Tracker Tracker
	Network Network
	Nodes   Nodes
	Feed    Feed

	// Repairs returns how many copies this peer has ever repaired, and the latest of them with its time. It can be nil.
	Repairs func() (count uint64, latest cid.Cid, at time.Time)

	// FormerPins yields the removed pins that this peer remembers, also those that were pinned again.
	FormerPins func(context.Context) iter.Seq2[pinset.Pin, error]

	// Block reads a block from this peer or another member; see fetch.Blocks.Get.
	Block func(ctx context.Context, root, k cid.Cid) ([]byte, error)
}

// Reporter reports the status of CIDs. It is safe for concurrent use.
type Reporter struct {
	*common
	reading  reading
	counts   partCounts
	blocking blockingFolders
}

// common is what the Reporters of all readings share.
type common struct {
	forPeople LastKnown
	members   *members.Members
	reports   *members.Reports
	self      peer.ID
	clock     wait.Clock
	log       *slog.Logger
	state     State
	tracker   Tracker
	network   Network
	nodes     Nodes
	repairs   func() (uint64, cid.Cid, time.Time)
	tasks     *wait.Tasks
	watches   watches
	feed      Feed
	sets      partSets
	manifests manifests
	fresh     freshReports
	fetches   fetches

	formerPins func(context.Context) iter.Seq2[pinset.Pin, error]

	publishing sync.Mutex // held by Publish, so that an older state never gets a higher sequence number
	onRequest  sync.Mutex // held while publishOnRequest publishes

	mu              sync.Mutex
	statusReportErr error     // error of the last attempt to publish a status report, or nil
	nextOnRequest   time.Time // time from which publishOnRequest may publish again
}

// New returns a Reporter, which answers the requests of other members at once.
func New(ms *members.Members, cfg Config) *Reporter {
	both := &common{
		members: ms, reports: ms.Reports(), self: cfg.Self, clock: cfg.Clock, log: cfg.Log, state: cfg.State, tracker: cfg.Tracker, network: cfg.Network, nodes: cfg.Nodes, feed: cfg.Feed, tasks: wait.NewTasks(),
		repairs: cfg.Repairs, formerPins: cfg.FormerPins,
		manifests: manifests{block: cfg.Block, known: map[string]manifest{}},
		watches:   watches{running: map[*watch]struct{}{}, followed: map[peer.ID]*followed{}, listeners: map[*listener]struct{}{}},
	}

	rp := newReporter(both, upToDate)
	both.forPeople = LastKnown{newReporter(both, lastKnown), newReporter(both, lasting)}

	cfg.Tracker.Subscribe(rp.statusChanged)
	ms.Mux().Handle(itemRequest, rp.answerItem)
	ms.Mux().HandleStream(allRequest, rp.sendAll)
	ms.Mux().HandleStream(changesRequest, rp.sendChanges)
	ms.Mux().HandleStream(exceptionsRequest, rp.sendExceptions)
	ms.Mux().Handle(reportRequest, rp.answerReport)
	ms.Mux().Handle(fetchesRequest, rp.answerFetches)
	ms.Mux().Handle(recoverRequest, rp.answerRecover)
	ms.Mux().Handle(fetch.KeptRequest, func(ctx context.Context, _ peer.ID, items ask.Items) (ask.Statuses, error) {
		return cfg.Tracker.Kept(ctx, items.CIDs)
	})
	return rp
}

func newReporter(both *common, r reading) *Reporter {
	rp := &Reporter{common: both, reading: r}
	newWatcher := catalog.NewWatcher
	if r != upToDate {
		newWatcher = catalog.NewLastKnownWatcher
	}
	rp.blocking.watcher = newWatcher(both.members, both.state.Vector, rp.NodeOf)
	rp.counts.watcher = newWatcher(both.members, both.state.Vector, rp.NodeOf)
	return rp
}

func (rp *Reporter) answerItem(ctx context.Context, _ peer.ID, item ask.Item) (ask.Statuses, error) {
	l, err := rp.tracker.Local(ctx, item.CID)
	return ask.Statuses{l}, err
}

func (rp *Reporter) answerRecover(ctx context.Context, _ peer.ID, r recoverArgs) (ask.None, error) {
	return ask.None{}, rp.recoverHere(ctx, r.CID)
}

// recoverHere retries a CID on this peer, or all if it is undefined.
func (rp *Reporter) recoverHere(ctx context.Context, k cid.Cid) error {
	if k.Defined() {
		return rp.tracker.Recover(ctx, k)
	}
	return rp.tracker.RecoverAll(ctx)
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.RecordReader
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// SizedPins is like Pins, but the pins also contain the sizes that members have published.
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// Size returns the published size of a CID in bytes, or 0 if there is none.
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	pinset.SizeKeys
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	// Vector returns which changes of each member are known.
	Vector() pinset.Vector
	// Sync returns once all changes that Vector includes are on disk.
	Sync(ctx context.Context) error
	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	// SigningPaused returns an error while this peer may lack some of its own changes.
	SigningPaused() error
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
	Report() pinset.HoldingReport
	// Kept returns those of the given CIDs that this peer holds and intends to keep.
	Kept(ctx context.Context, cids []cid.Cid) ([]pinset.Local, error)
	// Subscribe calls a function whenever the status or the measured size of a CID changes.
	Subscribe(changed func(cid.Cid))
}

// Network connects this peer to the other members.
type Network interface {
	// ShareStatusReport sends a new status report to the others. It does not block.
	ShareStatusReport(statusReport []byte)
}

// Nodes knows the IPFS nodes of the members; see package fetch.
type Nodes interface {
	KnownNode(id peer.ID) pinset.NodeID
}
