package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/unsynced"
)

const (
	// MaxSearches is how many fetches search for a provider at a time.
	MaxSearches = 32
	// Tick is the time between two checks of the limits. Each also flushes the ledger.
	Tick = 5 * time.Second

	errorDelay = 5 * time.Second // time until a job runs again whose ledger entry or pins could not be read
)

// Config is what a Scheduler needs. tracker.Config describes the fields of the same name.
type Config struct {
	Holders  *holders.Holders
	Node     *node.Node
	Account  *account.Account
	Unsynced *unsynced.Copies

	Fetches         int
	RecheckInterval time.Duration
	Log             *slog.Logger
}

// Work reconciles the CID of a lease. The scheduler releases the lease afterwards.
type Work func(context.Context, *Lease) (Outcome, error)

// Scheduler owns the queue of jobs. It is safe for concurrent use.
type Scheduler struct {
	cfg         Config
	node        *node.Node
	account     *account.Account
	subscribers subscribers
	network     network

	idle        chan *Lease   // passes jobs to idle workers
	dispatchNow chan struct{} // wakes Run
	diskLow     chan struct{} // tells Run that the free disk space could be below the reserve

	mu          sync.Mutex // a Fetch calls the scheduler under its own lock, so never call one under this lock
	queue       *queue.Queue
	running     map[cid.Cid]*Lease        // the leases of the workers
	released    map[cid.Cid]chan struct{} // see nextRelease
	families    map[cid.Cid]*Lease        // see Lease.ClaimFamily
	withdrawn   map[cid.Cid]bool          // see Withdraw
	cachedSince time.Time                 // when the first Reading was added to the empty cache; zero while the cache is empty
	holds       int                       // see Hold
	evaluated   evaluated
	report      report
}

// New returns a Scheduler. It hands out leases at once, but starts no job until Run is called.
func New(cfg Config) *Scheduler {
	return &Scheduler{
		cfg: cfg, node: cfg.Node, account: cfg.Account,

		idle:        make(chan *Lease),
		dispatchNow: make(chan struct{}, 1),
		diskLow:     make(chan struct{}, 1),

		queue:     queue.New(queue.Limits{Downloading: cfg.Fetches, Searching: MaxSearches, Checking: cfg.Fetches}),
		running:   map[cid.Cid]*Lease{},
		released:  map[cid.Cid]chan struct{}{},
		families:  map[cid.Cid]*Lease{},
		withdrawn: map[cid.Cid]bool{},
		evaluated: evaluated{advanced: make(chan struct{})},
	}
}

// Run calls work for each job that is due and has a slot. It returns when ctx and all work have ended.
func (s *Scheduler) Run(ctx context.Context, work Work) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	ticker := time.NewTicker(Tick)
	defer ticker.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		started, next := s.start()
		for _, l := range started {
			select {
			case s.idle <- l:
			default:
				workers.Go(func() { s.runJobs(ctx, work, l) })
			}
		}

		timer.Stop()
		if !next.IsZero() {
			timer.Reset(time.Until(next))
		}

		select {
		case <-s.dispatchNow:
		case <-timer.C:
		case <-s.node.Usable():
		case <-s.node.Writable():
			s.retryNow((*queue.Job).Failed)
		case <-s.diskLow:
			s.account.Expire()
			s.checkLimits(ctx)
		case <-ticker.C:
			s.dropCached()
			s.checkLimits(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// start returns a lease for each job that can start now, and the time at which the next postponed
// job is due, or zero.
func (s *Scheduler) start() (started []*Lease, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	next, _ = s.queue.WakeDue(now)

	if status := s.node.Status(); status.Offline.Present() || status.Identity.Present() {
		return nil, time.Time{} // Node.Usable wakes Run
	}
	if s.holds > 0 {
		return nil, time.Time{}
	}
	if !s.cfg.Holders.HasPinset() {
		return nil, time.Time{} // a worker would unpin copies whose pins have not arrived yet
	}

	allowed := queue.AllFetches
	if s.account.Traffic.May(now, nil, quota.FetchRequest{}).Reason != "" {
		allowed = queue.NoFetches
	} else if s.account.Traffic.May(now, nil, quota.FetchRequest{Bulk: true}).Reason != "" {
		allowed = queue.NoBulk
	}

	for slot := s.queue.Start(allowed); slot != nil; slot = s.queue.Start(allowed) {
		j := slot.Job
		l := &Lease{s: s, job: j, slot: slot, began: now, mayFetch: slot.Class != queue.Checking, suspect: j.Suspect}
		l.Traffic.Bulk = j.Lane.CanWait()
		s.running[j.CID] = l
		started = append(started, l)
	}
	return started, next
}

// runJobs runs a job, and then others until there has been none for a second. This is
// faster than a new goroutine for each job.
func (s *Scheduler) runJobs(ctx context.Context, work Work, l *Lease) {
	for {
		s.runJob(ctx, work, l)
		select {
		case l = <-s.idle:
		case <-time.After(time.Second):
			return
		case <-ctx.Done():
			return
		}
	}
}

func (s *Scheduler) runJob(ctx context.Context, work Work, l *Lease) {
	var err error
	if c, ok := l.slot.Cached.(*cached); ok && s.isCurrent(c) {
		l.entry = c.entry
		l.reading = &c.Reading
	} else {
		l.entry, err = s.account.Get(ctx, l.CID())
	}

	var out Outcome
	if err == nil {
		out, err = work(ctx, l)
	}

	switch {
	case err == nil:
		l.release(func(j *queue.Job) {
			if s.cfg.Holders.WasBeingRead(j.CID) { // that holder can confirm its copy soon, so the pauses begin anew
				j.Checks = 0
			}
			out.At = nextRecheck(j, out, time.Now(), s.cfg.RecheckInterval)
			s.finishJob(j, out)
		})
	case errors.Is(err, node.ErrOffline), errors.Is(err, context.Canceled):
		l.release(s.scheduleNow)
	case errors.Is(err, ErrLeftGroup): // it may have no provider, and must not hold up those that have
		l.release(func(j *queue.Job) { s.queue.ScheduleAsOldest(j, time.Now()) })
	default:
		s.node.NoteFailedCheck(err)
		s.cfg.Log.Debug("cannot check or change a pin, will retry", "cid", l.CID(), "err", err)
		l.ReleaseAfterError()
	}
}

// checkLimits ends fetches when disk space or traffic runs out, and wakes waiting jobs
// when more is available. It also writes the traffic counters and the ledger to disk.
func (s *Scheduler) checkLimits(ctx context.Context) {
	s.account.Save(ctx)
	if s.node.IsOffline() {
		return
	}

	if _, _, belowReserve := s.account.BelowReserve(); belowReserve || s.Stats().Running > 0 {
		s.account.RefreshDiskIfOld(ctx)
	}
	left := s.account.Left()
	left -= min(left, s.account.Awaited(nil))

	for _, f := range s.fetches() {
		f.CheckLimits()
	}
	if _, _, belowReserve := s.account.BelowReserve(); belowReserve {
		s.noteShortage()
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.queue.WakeWaiting(queue.Space, left, now)
	s.queue.WakeWaiting(queue.Traffic, s.account.Traffic.May(now, nil, quota.FetchRequest{Bulk: true}).Left, now)
}

// Subscribe adds a function that is called when the status of a CID changes, at times under the lock.
func (s *Scheduler) Subscribe(changed func(cid.Cid)) {
	s.subscribers.mu.Lock()
	defer s.subscribers.mu.Unlock()
	s.subscribers.list = append(s.subscribers.list, changed)
}

type subscribers struct {
	mu   sync.RWMutex
	list []func(cid.Cid)
}

func (s *subscribers) notify(c cid.Cid) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, changed := range s.list {
		changed(c)
	}
}
