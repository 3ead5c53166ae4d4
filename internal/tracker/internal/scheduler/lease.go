package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A Lease is the only right to change a CID's ledger entry or pin. A CID has one lease at a time, and its job
// does not start meanwhile. Whoever has acquired a lease must call one of its Release methods, once.
type Lease struct {
	// What is reserved for the CID. The reservations end with the lease.
	Space   quota.Reservation
	Traffic quota.TrafficReservation

	s     *Scheduler
	job   *queue.Job
	entry ledger.Entry
	due   time.Time // until when the job was postponed before the lease, or zero

	// The following fields are set only in the lease of a worker.
	slot     *queue.Slot
	began    time.Time
	reading  *Reading
	mayFetch bool
	suspect  bool

	// Scheduler.mu guards the following fields.
	family    cid.Cid
	activity  activity
	fetch     Fetch // the latest fetch, or nil
	isHandoff bool  // that fetch is wanted although the CID is not assigned to this peer
	paused    bool  // see Scheduler.pause
}

// Acquire waits until it has the lease of a CIDv1. It fails if ctx ends first, or if the ledger cannot be read.
func (s *Scheduler) Acquire(ctx context.Context, k cid.Cid) (*Lease, error) {
	for {
		s.mu.Lock()
		if l := s.take(k); l != nil {
			s.mu.Unlock()
			return l, s.load(ctx, l)
		}
		released := s.nextRelease(k)
		s.mu.Unlock()

		select {
		case <-released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// TryAcquire returns the lease of each CID, or nil in its place if somebody else has it. After an
// error, the caller has none.
func (s *Scheduler) TryAcquire(ctx context.Context, cids ...cid.Cid) ([]*Lease, error) {
	leases := make([]*Lease, len(cids))
	s.mu.Lock()
	for i, k := range cids {
		leases[i] = s.take(k)
	}
	s.mu.Unlock()
	return leases, s.load(ctx, leases...)
}

// TryAcquireFamily is like TryAcquire and ClaimFamily in one step, for the parent of remnants.
func (s *Scheduler) TryAcquireFamily(ctx context.Context, parent cid.Cid) (*Lease, error) {
	s.mu.Lock()
	l := s.takeFamily(parent)
	s.mu.Unlock()
	return l, s.load(ctx, l)
}

// takeFamily is like take, and also claims the family.
func (s *Scheduler) takeFamily(parent cid.Cid) *Lease {
	if s.families[parent] != nil {
		return nil
	}
	l := s.take(parent)
	if l != nil {
		l.family = parent
		s.families[parent] = l
	}
	return l
}

// Withdraw is like TryAcquire for copies that this peer wants to delete although they are pinned. Their CIDs
// are the keys of isAssigned. In the same step, IsWithdrawn becomes true for them, and the report lists the
// assigned ones as refused.
func (s *Scheduler) Withdraw(ctx context.Context, isAssigned map[cid.Cid]bool) (map[cid.Cid]*Lease, error) {
	leases := map[cid.Cid]*Lease{}
	s.mu.Lock()
	for k, assigned := range isAssigned {
		l := s.take(k)
		if l == nil {
			continue
		}

		leases[k] = l
		s.withdrawn[k] = true
		if assigned {
			j := l.job
			s.report.update(j, func() {
				j.Assigned = true
				j.Confirmed = false
				j.Refused = true
			})
			j.Reason = pinset.ReasonLentSpace
		}
	}
	s.mu.Unlock()
	return leases, s.load(ctx, slices.Collect(maps.Values(leases))...)
}

// IsWithdrawn reports whether a CID has a lease from Withdraw. This peer must not confirm such a copy to others.
func (s *Scheduler) IsWithdrawn(k cid.Cid) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.withdrawn[k]
}

// take returns the lease of a CID without its entry, or nil if somebody has it. s.mu must be held.
func (s *Scheduler) take(k cid.Cid) *Lease {
	if s.queue.IsBusy(k) {
		return nil
	}
	j := s.queue.GetOrAdd(k)
	l := &Lease{s: s, job: j, due: j.Due()}
	s.queue.Take(j)
	return l
}

// load reads the entries of those leases that are not nil. If that fails, it releases them all.
func (s *Scheduler) load(ctx context.Context, leases ...*Lease) (err error) {
	for _, l := range leases {
		if l != nil && err == nil {
			l.entry, err = s.account.Get(ctx, l.CID())
		}
	}
	for _, l := range leases {
		if l != nil && err != nil {
			l.ReleaseAfterError()
		}
	}
	return err
}

// nextRelease returns a channel that closes when a lease of a CID ends. The CID must have a job, and
// s.mu must be held.
func (s *Scheduler) nextRelease(k cid.Cid) <-chan struct{} {
	if s.released[k] == nil {
		s.released[k] = make(chan struct{})
	}
	return s.released[k]
}

// CID returns the leased CID, in version 1.
func (l *Lease) CID() cid.Cid { return l.job.CID }

// Entry returns the CID's entry as it is in the ledger. It is zero if there is none.
func (l *Lease) Entry() ledger.Entry { return l.entry }

// MayFetch reports whether the lease comes with a slot for a fetch.
func (l *Lease) MayFetch() bool { return l.mayFetch }

// IsSuspect reports whether somebody has asked for a check, because the node may lack the pin.
func (l *Lease) IsSuspect() bool { return l.suspect }

// TakeReading returns the CID's pins if they were just read, but only once. Otherwise it returns nil.
func (l *Lease) TakeReading() *Reading {
	r := l.reading
	l.reading = nil
	return r
}

// LatePinDeadline returns until when a cancelled or failed request can still create a pin. If there was
// no such request, that is the Unix epoch.
func (l *Lease) LatePinDeadline() time.Time { return time.UnixMilli(l.job.LatePinDeadline) }

// ClaimFamily reports whether the holder of the lease may fetch now. Only one of a DAG and its remnants is
// fetched at a time, because their blocks would otherwise arrive and count twice.
func (l *Lease) ClaimFamily(family cid.Cid) bool {
	s := l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.families[family]; other != nil && other != l {
		return false
	}

	delete(s.families, l.family)
	l.family = family
	s.families[family] = l
	return true
}

// Write replaces the CID's entry. It waits for the disk, unless the change only records a successful fetch.
func (l *Lease) Write(ctx context.Context, to ledger.Entry) error {
	return l.s.WriteAll(ctx, Update{l, to})
}

// WriteAll is like Lease.Write for several CIDs in one step.
func (s *Scheduler) WriteAll(ctx context.Context, updates ...Update) error {
	if slices.ContainsFunc(updates, func(u Update) bool { return !onlyRecordsFetch(u.Lease.entry, u.Entry) }) {
		return s.Write(ctx, account.Synced, updates...)
	}
	return s.Write(ctx, account.Buffered, updates...)
}

// WriteBuffered is like Write, but a crash can undo the change.
func (l *Lease) WriteBuffered(ctx context.Context, to ledger.Entry) error {
	return l.s.Write(ctx, account.Buffered, Update{l, to})
}

// onlyRecordsFetch reports whether a change only records a successful fetch. Such a
// change need not be on disk immediately.
func onlyRecordsFetch(from, to ledger.Entry) bool {
	return to.State == pinset.StatusPinned && from.State != pinset.StatusPinned && !from.Unpinning() && from.Held() == ledger.Nothing &&
		from.Name == to.Name && from.V0 == to.V0 && from.Wrapped == to.Wrapped && from.Desired == to.Desired && to.External == ledger.Nothing && to.Handoff == ledger.Nothing
}

// Update is a new entry for a leased CID.
type Update struct {
	Lease *Lease
	Entry ledger.Entry
}

// Write replaces the entries of several CIDs in one step.
func (s *Scheduler) Write(ctx context.Context, d account.Durability, updates ...Update) error {
	changes := make([]ledger.Change, 0, len(updates))
	for _, u := range updates {
		if l := u.Lease; u.Entry != l.entry {
			changes = append(changes, ledger.Change{CID: l.CID(), Old: l.entry, New: u.Entry, Reservation: &l.Space})
		}
	}
	if len(changes) == 0 {
		return nil
	}

	for _, u := range updates {
		if isNewCopy(u.Lease.entry, u.Entry) {
			if err := s.cfg.Unsynced.Begin(ctx, u.Lease.CID(), cmp.Or(u.Lease.began, time.Now())); err != nil {
				return err
			}
		}
	}
	if err := s.account.Write(ctx, d, changes...); err != nil {
		return err
	}
	for _, u := range updates {
		u.Lease.entry = u.Entry
	}
	return nil
}

// isNewCopy reports whether a change records blocks that the node may have written just now.
func isNewCopy(from, to ledger.Entry) bool {
	return to.State == pinset.StatusPinned && to.Actual > ledger.Nothing && !to.Beside && (from.State != pinset.StatusPinned || from.Actual < to.Actual)
}

// Release ends the lease. The outcome decides what the report says, and when the job runs again.
func (l *Lease) Release(o Outcome) {
	l.release(func(j *queue.Job) { l.s.finishJob(j, o) })
}

// ReleaseForCheck ends the lease, and lets a worker look at the CID at once.
func (l *Lease) ReleaseForCheck() { l.release(l.s.recheck) }

// ReleaseAfterError ends the lease, and lets a worker look at the CID after a moment.
func (l *Lease) ReleaseAfterError() {
	l.release(func(j *queue.Job) { l.s.queue.Schedule(j, time.Now(), time.Now().Add(errorDelay)) })
}

// ReleaseToWait ends the lease. The job waits as before, unless its pins have changed meanwhile, or
// it was refused and may fit now.
func (l *Lease) ReleaseToWait() {
	l.release(func(j *queue.Job) {
		due := l.due
		if j.Changed || l.entry.State == pinset.StatusRefused {
			j.Changed = false
			due = time.Time{}
		}
		l.s.queue.Schedule(j, time.Now(), due)
	})
}

// release ends the lease. In the same step, next puts the job back into the queue or removes it.
func (l *Lease) release(next func(*queue.Job)) {
	s := l.s
	s.account.Release(&l.Space)
	s.account.Traffic.Release(&l.Traffic)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.end(l)
	next(l.job)
}

// end forgets a lease, and wakes those who wait for it. s.mu must be held.
func (s *Scheduler) end(l *Lease) {
	k := l.CID()
	if l.slot != nil {
		s.queue.Free(l.slot)
		delete(s.running, k)
	}
	delete(s.families, l.family)
	delete(s.withdrawn, k)

	if released := s.released[k]; released != nil {
		close(released)
		delete(s.released, k)
	}
	wait.Signal(s.dispatchNow)
}
