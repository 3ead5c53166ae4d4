package tracker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/account"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/node"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// Tracker pins the items that the cluster has assigned to this peer. It is safe for
// concurrent use.
type Tracker struct {
	subscribers subscribers
	room        room
	holders     *holders.Holders
	node        *node.Node
	account     *account.Account

	cfg     Config
	deps    Deps
	prefix  ledger.PinPrefix
	ledger  *ledger.Ledger
	uptime  *uptime
	fetched atomic.Uint64 // number of successful fetches since the start
	failed  atomic.Uint64 // number of failed fetches since the start

	leavesByChoice atomic.Bool  // see ConsentToLeave
	markedDownload atomic.Value // the last result of State.LastDownload for which markVanished has finished

	changesReceived, changesEvaluated atomic.Uint64 // how many pinset.Changes the tracker has received, and how many of them it has evaluated

	work        chan *run     // passes jobs to idle workers
	dispatchNow chan struct{} // wakes the dispatcher
	sweepNow    chan struct{} // requests an immediate comparison of the ledger with the node's pins
	rescanned   chan struct{} // tells watchDownloads that any pin may have changed
	diskLow     chan struct{} // tells the dispatcher that the free disk space could be below the reserve
	returnedNow chan struct{} // wakes askReturned

	mu             sync.Mutex // guards the fields below
	queue          *queue.Queue
	cachedSince    time.Time // when the first item was added to the empty cache; zero while the cache is empty
	runs           map[cid.Cid]*run
	families       map[cid.Cid]bool // see claimFamily
	importing      map[cid.Cid]int  // maps a CID to the number of its imports whose pin is not in the pinset yet
	returned       []peer.ID        // members that are back online, and that askReturned has not asked yet
	evaluated      evaluated
	swept          bool
	missingCount   int    // number of items that this peer reports as missing
	refusedCount   int    // number of items that this peer reports as refused
	temporaryCount int    // number of items that this peer reports as temporary copies
	version        uint64 // increases when the result of Report changes
	problems       struct{ Pinset node.Problem }
}

// evaluated identifies the members and the pins that the tracker has last evaluated.
type evaluated struct {
	complete bool          // whether the tracker has checked all items for these members
	digest   [32]byte      // hash of the members; see allocation.View.Digest
	vector   pinset.Vector // sequence number of each author's latest change that was taken into account
}

// New returns a tracker that does nothing until Run is called.
func New(ctx context.Context, cfg Config, deps Deps) (*Tracker, error) {
	cfg.Log = cfg.Log.With("component", "tracker")
	led, err := ledger.Open(ctx, deps.Ledger, cfg.Cluster)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	up, err := openUptime(ctx, deps.Ledger)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}

	t := &Tracker{
		cfg: cfg, deps: deps, prefix: ledger.PinPrefix(cfg.PinPrefix), ledger: led, uptime: up,
		room: room{turn: make(chan struct{}, 1), givingUp: map[cid.Cid]bool{}},
		work: make(chan *run), dispatchNow: make(chan struct{}, 1), sweepNow: make(chan struct{}, 1), diskLow: make(chan struct{}, 1),
		rescanned: make(chan struct{}, 1), returnedNow: make(chan struct{}, 1),
		queue: queue.New(queue.Limits{Downloading: cfg.Fetches, Searching: searches, Checking: cfg.Fetches}), runs: map[cid.Cid]*run{}, importing: map[cid.Cid]int{},
		families: map[cid.Cid]bool{},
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

	marked, err := led.MarkedDownload(ctx)
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the list of pins on this peer")
	}
	t.markedDownload.Store(marked)

	if err := t.findUnlisted(ctx); err != nil {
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

	changes := make(chan pinset.Changes)
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.listen(gctx, changes) })
	g.Go(func() error { return t.evaluate(gctx, changes) })
	g.Go(func() error { return t.dispatch(gctx) })
	g.Go(func() error { return t.sweepAlways(gctx) })
	g.Go(func() error { return t.watchDownloads(gctx) })
	g.Go(func() error { return t.watchReports(gctx) })
	g.Go(func() error { return t.askReturned(gctx) })
	g.Go(func() error { return t.probe(gctx) })
	g.Go(func() error { return t.watchOutages(gctx) })
	g.Go(func() error { return t.account.RecordUploads(gctx) })
	g.Go(func() error { return t.keepRoom(gctx) })
	err := g.Wait()

	// If the flush fails, some successful fetches are not recorded. The next start then asks
	// the node about them.
	_ = t.uptime.save(context.WithoutCancel(ctx), time.Second) // after an error, the trash only stays for longer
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
	t.scheduleCheck(k)
	return nil
}

// RecoverAll retries all failed and postponed items, and compares the IPFS node with the
// ledger.
func (t *Tracker) RecoverAll(context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for j := range t.queue.All() {
		if j.Lane == queue.NoProvider {
			t.queue.Wake(j, queue.Search, time.Now())
		}
	}
	t.queue.RetryNow(time.Now(), func(*queue.Job) bool { return true })
	wait.Signal(t.dispatchNow)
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
