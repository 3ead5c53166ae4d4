// Package reclaimer frees disk space for data that needs it. It only chooses the copies. Package reconciler
// decides whether each may go, and unpins it.
//
// When the disk quota has no space for a copy that a pin needs, or for data that a user adds, fresh trash is
// reclaimed (freshtrash.go). If that is not enough, excess replicas follow (excess.go): first those that are not
// assigned to this peer, without their grace period, and then those for which it is ranked after the required
// holders. An add must pass through this peer, so for it, other copies follow as well, if later holders can take their
// place. But an add never takes the last copy outside a household, and after a refused one, the required copies
// come back. In all cases, enough other members must confirm their copies at that moment.
package reclaimer

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/reconciler"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/tracker/internal/trash"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	Interval   = 2 * time.Second  // minimum time between two searches for excess replicas in the background
	maxBackoff = time.Minute      // time between two such searches if they find nothing
	youngPin   = 10 * time.Minute // age up to which the holders of a pin are probably still fetching it

	// reportWait is the maximum time until this peer's status report lists a refusal. It must be well
	// above statusReportInterval in package status.
	reportWait = 15 * time.Second

	refusalSettles = 20 * time.Second // time that a full member may need to make room for a new pin
	uploadRoomWait = 20 * time.Second // how long an upload waits for space that it may not need
	importRoomWait = time.Minute      // how long an import waits for space that it needs
)

// Config is what a Reclaimer needs.
type Config struct {
	Holders    *holders.Holders
	Node       *node.Node
	Account    *account.Account
	Scheduler  *scheduler.Scheduler
	Trash      *trash.Trash
	Reconciler *reconciler.Reconciler

	CollectGarbage  func(context.Context) error              // see tracker.Config
	ExplainShortage func(pinset.Todo) pinset.Todo            // likewise
	TrashKeepers    func(context.Context, cid.Cid) []peer.ID // likewise
	Resync          chan struct{}                            // gets a signal when the method CollectGarbage should be called soon
	Log             *slog.Logger
}

// Reclaimer frees disk space. It is safe for concurrent use.
type Reclaimer struct {
	cfg        Config
	holders    *holders.Holders
	node       *node.Node
	account    *account.Account
	scheduler  *scheduler.Scheduler
	trash      *trash.Trash
	reconciler *reconciler.Reconciler

	turn  chan struct{} // contains a value while a search for space runs
	waits waits

	tookRequired atomic.Bool // whether required copies have made room for the running uploads

	collecting logs.Retry // logs the results of CollectGarbage
}

// New returns a Reclaimer.
func New(cfg Config) *Reclaimer {
	return &Reclaimer{
		cfg: cfg, holders: cfg.Holders, node: cfg.Node, account: cfg.Account, scheduler: cfg.Scheduler, trash: cfg.Trash, reconciler: cfg.Reconciler,
		turn: make(chan struct{}, 1),
	}
}

// begin waits until no other search runs. The caller must call end afterwards.
func (r *Reclaimer) begin(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Reclaimer) end() { <-r.turn }

// Run makes space for fetches that were refused. It pauses after each search, and for longer
// if that has found nothing. But no copy waits for the end of a pause while only trash is in its way.
func (r *Reclaimer) Run(ctx context.Context) error {
	if !r.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	backoff := wait.Backoff{First: Interval, Max: maxBackoff}
	var earliest, next time.Time // the earliest next search, and its time if nothing changes
	var seen shortage
	for last := 0; wait.Sleep(ctx, Interval) == nil; {
		r.keepMargin(ctx)

		if r.node.IsOffline() {
			continue
		}

		current := r.shortage()
		urgent := current != seen && r.WouldFitWithout(current.fresh+current.garbage)
		seen = current
		if !urgent && time.Now().Before(earliest) {
			continue
		}

		refused := r.scheduler.Stats().Refused
		upload, due := r.account.Demand.TakeUpload()
		changed := urgent || refused != last
		if !due && !changed && time.Now().Before(next) {
			continue
		}

		began := time.Now()
		freed, err := r.reclaimForFetches(ctx)
		if due && err == nil {
			_, _, err = r.reclaim(ctx, []uint64{upload}, r.purposeOfDemand())
		}
		if err != nil && ctx.Err() == nil {
			r.cfg.Log.Debug("cannot give up extra copies, will retry", "err", err)
		}

		pause := backoff.Next()
		if freed > 0 || changed {
			backoff.Reset()
			pause = 0
		}

		last = refused
		next = time.Now().Add(pause)
		earliest = time.Now().Add(min(10*time.Since(began), maxBackoff))
	}
	return ctx.Err()
}

func (r *Reclaimer) purposeOfDemand() purpose {
	if r.account.Demand.UploadBytes() == 0 {
		return forRetry
	}
	return forUpload
}

// shortage is a summary that Run compares with the previous one. If it has changed, there may be a
// new way to make room for a refused copy.
type shortage struct {
	version uint64 // of the report
	fresh   uint64 // bytes of fresh trash
	garbage uint64 // bytes that pinfold can have collected
}

func (r *Reclaimer) shortage() shortage {
	return shortage{version: r.scheduler.Stats().Version, fresh: r.account.Totals().Fresh.Bytes, garbage: r.account.Collectable()}
}

// WouldFitWithout reports whether a refused copy, which is not an excess replica, would fit if some
// of the used bytes were deleted.
func (r *Reclaimer) WouldFitWithout(bytes uint64) bool {
	if bytes == 0 {
		return false
	}
	space := r.account.Now()
	roomNow, roomThen := space.Room(), space.Without(bytes).Room()

	return slices.ContainsFunc(r.scheduler.Refusals(), func(refused scheduler.Refusal) bool {
		return !refused.IsExcess && roomNow < refused.Need && refused.Need <= roomThen
	})
}

// reclaimForFetches makes space for refused copies that their pins need, and retries them.
func (r *Reclaimer) reclaimForFetches(ctx context.Context) (freed uint64, err error) {
	refused := map[cid.Cid]uint64{}
	for _, job := range r.scheduler.Refusals() {
		if !job.IsLeased {
			refused[job.CID] = job.Need
		}
	}

	var needs []uint64
	for k, need := range refused {
		_, w, err := r.holders.Read(ctx, r.holders.View(), k)
		if err != nil {
			return 0, err
		}
		if w.Excess || max(w.Depth, w.Handoff) == ledger.Nothing {
			delete(refused, k)
		} else {
			needs = append(needs, need)
		}
	}

	freed, _, err = r.reclaim(ctx, needs, forFetches)
	if r.account.Collectable() > 0 {
		return freed, err // a running fetch would put off the collection, which retries them anyway
	}

	left := r.account.Left()
	if len(refused) > 0 && (freed > 0 || r.account.Demand.Bytes() > 0) {
		r.scheduler.Retry(func(k cid.Cid) bool { return refused[k] > 0 && refused[k] <= left })
	}
	return freed, err
}

// reclaimUntil deletes fresh trash and excess replicas until left returns the given number of bytes, and
// reports whether it does. It waits for copies that other members are about to make, and for a
// garbage collection if that would help.
func (r *Reclaimer) reclaimUntil(ctx context.Context, bytes uint64, left func() uint64, timeout time.Duration) bool {
	if left() >= bytes || bytes > r.account.Now().Usable() || !r.holders.HasPinset() {
		return left() >= bytes
	}
	r.account.Demand.ForUpload(bytes)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer r.announceWait(ctx, timeout)()

	backoff := wait.Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for left() < bytes {
		freed, soon, err := r.reclaim(ctx, []uint64{bytes}, forUpload)
		collecting := left() < r.account.LeftAfterCollection()
		if err != nil || freed == 0 && !soon && !collecting || left() < bytes && wait.Sleep(ctx, backoff.Next()) != nil {
			break
		}
	}
	return left() >= bytes
}

// reclaim deletes fresh trash and excess replicas so that DAGs of the given sizes fit, as many as
// possible. It deletes nothing for a DAG that would still not fit, except for an upload, whose size
// is only a guess. soon is true if further copies will probably become excess replicas in a moment.
func (r *Reclaimer) reclaim(ctx context.Context, needs []uint64, why purpose) (freed uint64, soon bool, err error) {
	if err := r.begin(ctx); err != nil {
		return 0, false, err
	}
	defer r.end()

	upload := why != forFetches
	space := r.account.AfterCollection()
	// Excess replicas are deleted until target bytes fit, and fresh trash until forTrash bytes fit.
	target := fitting(needs, space.Usable())
	forTrash := target
	if upload {
		forTrash = min(needs[0], space.Usable())
	}

	var fresh []ledger.Replica
	if forTrash > 0 && space.Lacking(forTrash) > 0 {
		if fresh, err = r.findFresh(ctx, reconciler.FreshTrash); err != nil {
			return 0, false, err
		}
	}

	after := space.Without(usedBy(fresh))
	var excess []Candidate
	if target > 0 && after.Over(target) && r.holders.IsMember() {
		if excess, soon, err = r.findCopies(ctx, after.Used+target-after.Usable(), why); err != nil {
			return 0, false, err
		}
	}

	// Now that it is known how much can go, aim only at the DAGs that would then fit.
	if !upload {
		forTrash = fitting(needs, after.Without(totalBytes(excess)).Room())
		reachable := after.Usable() + totalBytes(excess)
		target = fitting(needs, reachable-min(reachable, after.Used))
		if reason, _ := after.Refusal(target); !r.account.Now().Over(target) && reason != pinset.NoReason {
			target = 0 // the disk is full, and not the quota
		}
		r.account.Demand.ForFetches(target)
	}

	if forTrash > 0 {
		freed = r.reclaimFresh(ctx, fresh, space.Lacking(forTrash), reconciler.FreshTrash)
	}

	n := 0
	for ; n < len(excess) && target > 0 && after.Over(target); n++ {
		after = after.Without(excess[n].bytes)
		if excess[n].kind == replaceable {
			r.tookRequired.Store(true)
		}
	}
	freed += r.reclaimExcess(ctx, excess[:n])
	if len(needs) > 0 { // garbage counts as free above, also that which was there before
		r.requestCollection()
	}
	return freed, soon || n > 0, nil
}

// fitting returns the total size of as many DAGs as fit into the given space.
func fitting(sizes []uint64, space uint64) (total uint64) {
	for _, size := range slices.Sorted(slices.Values(sizes)) {
		if size > space-total {
			break
		}
		total += size
	}
	return total
}
