// Package overview tells whether everything is all right. It keeps the judge's answer for each
// pin in a catalog (see package catalog), of which requests read snapshots. Its index
// lets people search and sort the items.
//
// An item counts as safe only if enough members have reported that they hold it.
package overview

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that an Aggregator uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	State   State
	Feed    Feed
	Tracker Tracker
	Status  Status
	Counter Counter
	Sizes   Sizes
	Store   ds.Datastore // for the longest waits, and the problems

	// Checks returns the findings of all other components of the peer. Probe returns those for which it has
	// to ask somebody, so only a request for the overview calls it.
	Checks func() []health.Finding
	Probe  func(context.Context) []health.Finding

	// Observe returns a text that changes with everything else that people see, such as the
	// members. Revision calls it. It may be nil.
	Observe func(context.Context) string

	// IsVolunteer reports whether the peer keeps a part of another cluster's list. It may be nil.
	IsVolunteer func() bool

	CatchUps *catchup.Counter // may be nil
}

// Aggregator counts the copies of all items. It is safe for concurrent use.
type Aggregator struct {
	members      *members.Members
	helpsArchive func() bool // Config.IsVolunteer
	reports      *members.Reports
	self         peer.ID
	clock        wait.Clock
	log          *slog.Logger
	state        State
	feed         Feed
	tracker      Tracker
	status       Status
	lastKnown    Counter
	sizes        Sizes
	checks       func() []health.Finding
	probe        func(context.Context) []health.Finding
	observe      func(context.Context) string
	tasks        *wait.Tasks
	catchUps     *catchup.Counter

	reading   sync.Mutex // held by readFeed
	fed       catchup.Feed
	changed   changedItems // changes that the catalog does not contain yet
	rounds    rounds
	counter   counter
	snapshot  atomic.Pointer[snapshot]  // nil until the first count
	confirmed atomic.Pointer[time.Time] // when the snapshot was last found to be current
	snapshots atomic.Uint64             // number of snapshots so far
	index     index
	problems  *problems
	pace      pace
	held      atomic.Pointer[heldItems]
}

// New returns an Aggregator. Call Run to keep its results up to date.
func New(ms *members.Members, cfg Config) *Aggregator {
	ag := &Aggregator{
		members: ms, helpsArchive: cfg.IsVolunteer, reports: ms.Reports(), self: cfg.Self, clock: cfg.Clock, log: cfg.Log, state: cfg.State, feed: cfg.Feed, tracker: cfg.Tracker, status: cfg.Status, lastKnown: cfg.Counter, sizes: cfg.Sizes,
		checks: cfg.Checks, probe: cfg.Probe, observe: cfg.Observe, tasks: wait.NewTasks(), catchUps: cfg.CatchUps,
	}
	ag.changed.limit = MaxChanges
	ag.problems = openProblems(ag.tasks.Context(), cfg.Store)
	watcher := catalog.NewLastKnownWatcher(ms, cfg.State.Vector, cfg.Status.NodeOf)
	ag.counter = counter{watcher: watcher, catalog: catalog.New[entry](cfg.State, watcher), waiting: newWaitRecord(cfg.Store)}

	cfg.Tracker.Subscribe(func(k cid.Cid) { ag.index.changed.add(pinset.Changes{CIDs: []cid.Cid{k}}) })
	return ag
}

// Metrics returns the verdict, and the metrics about the collection.
func (ag *Aggregator) Metrics() []metrics.Metric {
	current := func() Overview {
		o, _ := ag.overview(ag.tasks.Context(), time.Minute) // if the peer is stopping, the verdict is unknown
		return o
	}

	return []metrics.Metric{
		{Name: "verdict", Help: "1 for the current verdict, and 0 for the others. It is no alarm if it is ok, noted or busy. It can be busy for as long as a problem is pending.", Labels: []string{"verdict"},
			Read: func(add metrics.Add) {
				counts := map[pinset.Verdict]uint64{current().Verdict: 1}
				for _, v := range pinset.Verdicts() {
					add(counts[v], v.String())
				}
			}},
		{Name: "health", Help: "Health findings by severity.", Labels: []string{"severity"},
			Read: func(add metrics.Add) {
				counts := map[health.Severity]uint64{}
				for _, f := range current().Findings {
					counts[f.Severity]++
				}
				for _, s := range health.Severities() {
					add(counts[s], string(s))
				}
			}},
		{Name: "problems", Labels: []string{"code", "state"},
			Help: "Present problems, from their first moment. The state is pending, firing or muted, or note for what cannot become an alarm on this computer. A hidden alarm is firing. Missing for a problem that is not present.",
			Read: func(add metrics.Add) {
				for labels, n := range countProblems(current().Findings) {
					add(n, labels.code, labels.state)
				}
			}},
		{Name: "cluster_items", Help: "Items in the cluster, by state. A list of addresses is one item. An older version counts only while it lacks copies. " +
			"Items are unknown, and not safe, while this computer hears no other member, or until it has counted a change that concerns them.", Labels: []string{"state"},
			Read: func(add metrics.Add) {
				counts := current().Counts
				for _, s := range pinset.States() {
					add(uint64(counts[s]), s.String())
				}
			}},
		{Name: "cluster_copies_coming", Help: "Assigned copies that members who are online still have to make, but at least one for each item that has to move. The items can be safe meanwhile. Wait for 0 before the next host goes.",
			Read: func(add metrics.Add) { add(uint64(current().Coming)) }},
		{Name: "cluster_items_next_expiry_timestamp_seconds", Help: "When the next item will go, in Unix seconds. Older versions do not count. Missing if no item has a date.",
			Read: func(add metrics.Add) {
				if e := ag.last().sum.Ending; e.Items > 0 {
					add(uint64(max(e.First.Unix(), 0)))
				}
			}},
		{Name: "cluster_items_age_seconds", Help: "Age of the counts in pinfold_cluster_items. It grows beyond two seconds only while this computer is counting.",
			Read: func(add metrics.Add) { add(uint64(ag.age().Seconds())) }},
		{Name: "cluster_bytes", Help: "Total size of the items in the cluster, each with its newest version. Equal data counts once, and items of unknown size do not count.",
			Read: func(add metrics.Add) { add(ag.last().bytes) }},
	}
}

// problemLabels leaves out the subject of a problem, because there is no limit to their number.
type problemLabels struct{ code, state string }

func countProblems(findings []health.Finding) map[problemLabels]uint64 {
	counts := map[problemLabels]uint64{}
	for _, f := range findings {
		state := string(f.State)
		switch f.State {
		case health.Hidden: // it only spares a person a second message
			state = string(health.Firing)
		case "":
			state = string(health.Note)
		}
		counts[problemLabels{f.Code, state}]++
	}
	return counts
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
	// Subscribe calls a function whenever the status or the measured size of a CID changes.
	Subscribe(changed func(cid.Cid))
}

// Counter counts the copies that people see; see status.LastKnown.
type Counter interface {
	Copies(ctx context.Context, c cid.Cid) (pinset.Summary, error)
	Status(ctx context.Context, c cid.Cid, local bool) (pinset.Summary, error)
	Facts(ctx context.Context, s pinset.Summary, offline map[peer.ID]time.Time) (*judge.Facts, error)
	Judge(ctx context.Context, s pinset.Summary, c judge.Circumstances) (judge.Answer, error)
	LastingFacts(ctx context.Context, k cid.Cid, offline map[peer.ID]time.Time) (*judge.Facts, error)
	IsLasting(a copies.Assignment, id peer.ID) bool
	FormerHolders(ctx context.Context, f *judge.Facts) []peer.ID
}

// Status knows the members and their reports; see package status.
type Status interface {
	OnlyOn(ctx context.Context, leavers []peer.ID) (pinset.OnlyCopies, error)
	ExplainCopies(s *pinset.Summary, offline []peer.ID)
	FetchReports(ctx context.Context)
	NodeOf(id peer.ID) peer.ID
	LateManifests() uint64

	// What the judge needs
	IsCutOff() bool
	CircumstancesNow() judge.Circumstances
	Spares(s pinset.Summary, size uint64, offline map[peer.ID]time.Time) int
	Fetches(ctx context.Context, maxAge time.Duration) judge.Fetches
	KnownFetches() judge.Fetches
}

// Sizes knows the sizes that this peer has measured; see package fetch.
type Sizes interface {
	UnpublishedSize(c cid.Cid) uint64
}
