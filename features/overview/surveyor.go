// Package overview tells whether the collection is safe. It keeps the state of each
// pin in a catalog (see package catalog), of which requests read snapshots. Its index
// lets people search and sort the items.
//
// An item counts as safe only if enough members have reported that they hold it.
package overview

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/catalog"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the parts of the program that a Surveyor uses.
type Config struct {
	State   State
	Feed    Feed
	Tracker Tracker
	Status  Status
	Sizes   Sizes

	// Observe returns a text that changes with everything else that people see, such as the
	// members. Revision calls it. It may be nil.
	Observe func(context.Context) string

	// IsVolunteer reports whether the peer keeps a part of another cluster's list. It may be nil.
	IsVolunteer func() bool
}

// Surveyor counts the copies of all items. It is safe for concurrent use.
type Surveyor struct {
	members      *members.Members
	helpsArchive func() bool // Config.IsVolunteer
	reports      *members.Reports
	self         peer.ID
	log          *slog.Logger
	state        State
	feed         Feed
	tracker      Tracker
	status       Status
	sizes        Sizes
	observe      func(context.Context) string
	tasks        *wait.Tasks

	reading   sync.Mutex   // held by readFeed
	changed   changedItems // changes that the catalog does not contain yet
	rounds    rounds
	counter   counter
	snapshot  atomic.Pointer[snapshot]  // nil until the first count
	confirmed atomic.Pointer[time.Time] // when the snapshot was last found to be current
	snapshots atomic.Uint64             // number of snapshots so far
	fetches   fetches
	index     index
	held      atomic.Pointer[heldItems]
}

// New returns a Surveyor. Call Run to keep its results up to date.
func New(ms *members.Members, cfg Config) *Surveyor {
	sv := &Surveyor{
		members: ms, helpsArchive: cfg.IsVolunteer, reports: ms.Reports(), self: ms.ID(), log: ms.Log(), state: cfg.State, feed: cfg.Feed, tracker: cfg.Tracker, status: cfg.Status, sizes: cfg.Sizes,
		observe: cfg.Observe, tasks: wait.NewTasks(),
	}
	watcher := catalog.NewWatcher(ms, cfg.State.Vector, cfg.Status.NodeOf)
	sv.counter = counter{watcher: watcher, catalog: catalog.New[entry](cfg.State, watcher)}

	cfg.Tracker.Subscribe(func(k cid.Cid) { sv.index.changed.add(pinset.Changes{CIDs: []cid.Cid{k}}) })
	ask.Handle(ms.Mux(), fetchesRequest, sv.answerFetches)
	return sv
}

// Metrics returns the metrics about the collection.
func (sv *Surveyor) Metrics() []metrics.Metric {
	return []metrics.Metric{
		{Name: "cluster_items", Help: "Items in the cluster, by state. A list of addresses is one item. An older version counts only while it lacks copies. Items that are short, failed or lost need attention now. Those that are fetching or waiting also have too few copies, and need attention if that lasts for an hour. " +
			"Items are unknown, and not safe, while this peer hears no other member or is counting them.", Labels: []string{"state"},
			Read: sv.readItemStates},
		{Name: "cluster_items_age_seconds", Help: "Age of the counts in pinfold_cluster_items. It grows beyond two seconds only while this peer is counting.",
			Read: func(add metrics.Add) { add(uint64(sv.age().Seconds())) }},
		{Name: "cluster_bytes", Help: "Total size of the items in the cluster, each with its newest version. Equal data counts once, and items of unknown size do not count.",
			Read: func(add metrics.Add) {
				add(cmp.Or(sv.snapshot.Load(), &snapshot{}).bytes)
			}},
	}
}

func (sv *Surveyor) readItemStates(add metrics.Add) {
	all, counted := sv.Collection()
	unknown := 0
	switch {
	case all.Counts == nil:
		unknown = int(sv.state.Summary().Count)
	case !counted || sv.isCutOff():
		unknown = all.Counts[ItemSafe]
		all.Counts[ItemSafe] = 0
	}

	if all.NotFound > 0 { // these are no alarm
		all.Counts[ItemFailed] -= all.NotFound
		add(uint64(all.NotFound), string(SafetyNotFound))
	}
	for _, s := range ItemStates() {
		add(uint64(all.Counts[s]), string(s))
	}
	add(uint64(unknown), string(SafetyUnknown))
}

// State is the replicated state. Its errors have a pinset.Kind.
type State interface {
	pinset.RecordReader
	Pin(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// Pins yields all pins with a higher key than the given one, sorted by key.
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	// SizedPins is like Pins, but the pins also contain the sizes that members have published.
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	// Size returns the published size of a CID in bytes, or 0 if there is none.
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	pinset.SizeKeys
	// Vector returns which changes of each member are known.
	Vector() pinset.Vector
	Authority() *identity.Authority // members, roles and policy
	Summary() pinset.StateSummary
	// SigningPaused returns an error while this peer may lack some of its own changes.
	SigningPaused() error
}

// Feed reports changes of the replicated state.
type Feed interface {
	Pending() pinset.Changes
}

// Tracker pins content on this peer's IPFS node.
type Tracker interface {
	Local(ctx context.Context, c cid.Cid) (pinset.Local, error)
	// All yields the status of this peer's CIDs, in the order of the pinset.
	All(ctx context.Context) iter.Seq2[pinset.Local, error]
	// Fetches returns the running fetches and then the next ones, up to the given number.
	Fetches(ctx context.Context, most int) ([]pinset.Local, error)
	// Subscribe calls a function whenever the status or the measured size of a CID changes.
	Subscribe(changed func(cid.Cid))
}

// Status tells which members have a copy of a CID; see package status.
type Status interface {
	Status(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	ReportedCopies(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	AddEachPart(ctx context.Context, s pinset.Summary) error
	RemnantsOf(ctx context.Context, pins []pinset.Pin) ([]pinset.Summary, error)
	ExplainCopies(s *pinset.Summary, offline []peer.ID)
	FetchReports(ctx context.Context)
	NodeOf(id peer.ID) peer.ID
	LateManifests() uint64
}

// Sizes knows the sizes that this peer has measured; see package fetch.
type Sizes interface {
	UnpublishedSize(c cid.Cid) uint64
}
