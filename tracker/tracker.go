package tracker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/planner"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/tracker/internal/trash"
)

// Tracker pins the items that the cluster has assigned to this peer. It is safe for
// concurrent use.
type Tracker struct {
	room      room
	holders   *holders.Holders
	node      *node.Node
	account   *account.Account
	scheduler *scheduler.Scheduler
	searches  *scheduler.Searches
	trash     *trash.Trash
	planner   *planner.Planner

	cfg     Config
	deps    Deps
	prefix  ledger.PinPrefix
	fetched atomic.Uint64 // number of successful fetches since the start
	failed  atomic.Uint64 // number of failed fetches since the start

	leavesByChoice atomic.Bool // see ConsentToLeave

	sweepNow chan struct{} // requests an immediate comparison of the ledger with the node's pins

	mu        sync.Mutex      // guards the fields below
	importing map[cid.Cid]int // maps a CID to the number of its imports whose pin is not in the pinset yet
}

// New returns a tracker that does nothing until Run is called.
func New(ctx context.Context, cfg Config, deps Deps) (*Tracker, error) {
	cfg.Log = cfg.Log.With("component", "tracker")
	led, err := ledger.Open(ctx, deps.Ledger, cfg.Cluster)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	t := &Tracker{
		cfg: cfg, deps: deps, prefix: ledger.PinPrefix(cfg.PinPrefix),
		room:     room{turn: make(chan struct{}, 1)},
		sweepNow: make(chan struct{}, 1), importing: map[cid.Cid]int{},
	}

	t.holders = holders.New(holders.Config{
		Self: cfg.Self, Cluster: cfg.Cluster, Prefix: t.prefix, Keep: cfg.Keep, ConfirmSplit: cfg.ConfirmSplit,
		State: deps.State, CaughtUp: deps.CaughtUp, Views: deps.Views, Coverage: deps.Coverage, Members: deps.Holders, Absence: deps.Absence,
		Store: deps.Ledger,
	})

	t.node, err = node.Open(ctx, node.Config{
		Client: deps.Node, Ledger: led, Store: deps.Ledger, Prefix: t.prefix, Resync: t.sweepNow,
		NodeID: cfg.NodeID, KeepsUnpinned: cfg.KeepsUnpinned, DiskError: cfg.DiskError, Log: cfg.Log,
	})
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	t.account, err = account.Open(ctx, account.Config{
		Ledger: led, Store: deps.Ledger, Node: t.node, MayCollect: cfg.CollectGarbage != nil,
		Lent: cfg.Lent, Reserve: cfg.Reserve, TrafficLimits: cfg.TrafficLimits, Restored: cfg.Restored, Suspect: cfg.Suspect, Log: cfg.Log,
	})
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	t.scheduler = scheduler.New(scheduler.Config{
		Holders: t.holders, Node: t.node, Account: t.account, Fetches: cfg.Fetches, RecheckInterval: cfg.RecheckInterval, Log: cfg.Log,
	})
	t.searches = scheduler.NewSearches(t.scheduler, deps.Connector)

	t.trash, err = trash.Open(ctx, trash.Config{
		Holders: t.holders, Node: t.node, Account: t.account, Scheduler: t.scheduler, State: deps.State, History: led, Store: deps.Ledger,
		TrashPeriod: cfg.TrashPeriod, Keep: cfg.Keep, Stale: cfg.Stale, AwaitsParts: cfg.AwaitsParts, UnneededParts: cfg.UnneededParts, Log: cfg.Log,
	})
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	t.planner = planner.New(planner.Config{
		Holders: t.holders, Account: t.account, Scheduler: t.scheduler, Searches: t.searches, Trash: t.trash,
		State: deps.State, Feed: deps.Feed, Views: deps.Views, Absence: deps.Absence, Sizes: deps.Sizes,
	})

	if err := t.trash.FindUnlisted(ctx); err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "compare the list of pins on this peer with the pinset")
	}

	led.RecordHeads(func() []cid.Cid { return deps.State.Summary().Heads })
	return t, nil
}

// PinName returns the name that a pin gets on the IPFS node. name is the pin's name in
// the cluster.
func (t *Tracker) PinName(name string) string { return t.prefix.PinName(name) }

// PinName returns the name that a pin gets on the IPFS node. The prefix is
// Config.PinPrefix.
func PinName(prefix, name string) string { return ledger.PinPrefix(prefix).PinName(name) }

// Run runs the tracker until ctx is cancelled. It returns an error if the feed or the
// ledger fails.
func (t *Tracker) Run(ctx context.Context) error {
	if err := t.account.Count(ctx); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}
	t.node.Start(ctx)

	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.planner.Run(gctx) })
	g.Go(func() error { return t.scheduler.Run(gctx, t.work) })
	g.Go(func() error { return t.sweepAlways(gctx) })
	g.Go(func() error { return t.trash.WatchDownloads(gctx) })
	g.Go(func() error { return t.searches.WatchReports(gctx) })
	g.Go(func() error { return t.searches.QueryReturned(gctx) })
	g.Go(func() error { return t.probe(gctx) })
	g.Go(func() error { return t.watchOutages(gctx) })
	g.Go(func() error { return t.account.RecordUploads(gctx) })
	g.Go(func() error { return t.keepRoom(gctx) })
	err := g.Wait()

	// If the flush fails, some successful fetches are not recorded. The next start then asks
	// the node about them.
	t.trash.SaveUptime(context.WithoutCancel(ctx), time.Second)
	flushed := t.account.Flush(context.WithoutCancel(ctx))
	saved := t.account.Traffic.Save(context.WithoutCancel(ctx))
	if ctx.Err() != nil {
		return saved
	}
	return errors.Join(err, flushed, saved)
}

// Recover checks an item and retries it now, even if it is postponed. It returns
// KindNotFound if the item is neither held nor assigned here.
func (t *Tracker) Recover(ctx context.Context, c cid.Cid) error {
	k := pinset.V1(c)
	e, err := t.account.Get(ctx, k)
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "recover %s", c)
	}
	if !e.Exists() {
		return pinset.NotFound("recover %s: this peer has no copy, and does not need one", c)
	}
	t.scheduler.Check(k)
	return nil
}

// RecoverAll retries all failed and postponed items, and compares the IPFS node with the
// ledger.
func (t *Tracker) RecoverAll(context.Context) error {
	t.scheduler.RetryAll()
	wait.Signal(t.sweepNow)
	return nil
}

// BaseOf returns the base for pinning a DAG that has the given place. It is zero if this peer has no
// other version.
func (t *Tracker) BaseOf(c cid.Cid, place pinset.Place) pinset.Base {
	return t.account.BaseOf(c, place)
}

// Measure returns the size of a DAG on the IPFS node, in the field Distinct. If the DAG is a version
// of the given place, Measure reads only the change. Distinct is then an upper bound, and Size is
// the declared size. The error is KindNotFound if the node lacks a block.
func (t *Tracker) Measure(ctx context.Context, c cid.Cid, place pinset.Place) (pinset.Added, error) {
	return t.account.Measure(ctx, c, place)
}

// Relayed counts data that this peer relays for other members. It reports whether the
// traffic limits allow more.
func (t *Tracker) Relayed(bytes uint64) bool { return t.account.Traffic.Relayed(time.Now(), bytes) }

// Room returns how many bytes of the disk quota are neither used nor reserved.
func (t *Tracker) Room() uint64 { return t.account.Left() }

// Subscribe makes the tracker call a function when the status or the measured size of a CID
// on this peer changes. It is not called when a new pin is only queued, or assigned to other
// members. It must not block or call the tracker.
func (t *Tracker) Subscribe(changed func(cid.Cid)) { t.scheduler.Subscribe(changed) }

// AwaitUnpins waits at most ten seconds until the IPFS node has unpinned everything that
// was removed from the cluster. A garbage collection can then delete this data.
func (t *Tracker) AwaitUnpins(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	t.scheduler.AwaitEvaluation(ctx, t.deps.State.Vector())
	t.scheduler.AwaitUnpins(ctx)
}

// watchOutages withdraws the copies of a node that has been offline for too long. Unlike probe, it
// never calls the node, which may hang.
func (t *Tracker) watchOutages(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	for wait.Sleep(ctx, probeInterval) == nil {
		_ = t.node.StoreOutage(ctx) // the next round tries again
		if err := t.scheduler.ReportOutage(ctx); err != nil && ctx.Err() == nil {
			t.cfg.Log.Warn("cannot report that the IPFS node does not work, will retry", "err", err)
		}
	}
	return ctx.Err()
}

const uptimeInterval = 10 * time.Minute // minimum time between two saves of the uptime while the peer runs
