package scheduler

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/pinset"
)

// Reading is what the pinset said about a CID at some time.
type Reading struct {
	Pins     []pinset.Pin // by all owners
	Assigned holders.Assignment
	View     *allocation.View
	At       time.Time // time before the pins were read
}

// cached saves the worker of a new fetch from reading the pins and the ledger again.
type cached struct {
	Reading
	entry ledger.Entry
}

const (
	maxCached = 100_000          // they need about 60 MB of memory
	cacheTime = 30 * time.Second // without this limit, slow fetches would keep them in memory for days
)

// isCurrent reports whether a cached reading is still valid. If the pinset may have changes
// that were not evaluated, it is valid for only one second.
func (s *Scheduler) isCurrent(c *cached) bool {
	return c.View == s.cfg.Holders.View() && (time.Since(c.At) < time.Second || s.IsUpToDate())
}

// dropCached empties the cache if its oldest reading was added at least cacheTime ago.
func (s *Scheduler) dropCached() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cachedSince.IsZero() || time.Since(s.cachedSince) < cacheTime {
		return
	}
	s.cachedSince = time.Time{}
	for j := range s.queue.All() {
		j.Cached = nil
	}
}

// Plan is the new entry of a leased CID after its pins or the members have changed.
type Plan struct {
	Update
	Reading
}

// Enqueue writes the entries of the plans in one step, releases their leases, also after an error, and queues
// the CIDs that need work. isNew is false if the copies only move to this peer, or are repaired.
func (s *Scheduler) Enqueue(ctx context.Context, plans []Plan, isNew bool) error {
	updates := make([]Update, len(plans))
	existed := make([]bool, len(plans))
	for i, p := range plans {
		updates[i] = p.Update
		existed[i] = p.Lease.entry.Exists()
	}
	if err := s.Write(ctx, account.Synced, updates...); err != nil {
		for _, p := range plans {
			p.Lease.ReleaseAfterError()
		}
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	mayCache := s.queue.Ready() < maxCached && !s.node.IsOffline()
	for i, p := range plans {
		j := p.Lease.job
		e := p.Entry
		suspect := j.Suspect
		s.end(p.Lease)
		s.finishJob(j, Outcome{Entry: e, Assigned: p.Assigned, isNew: isNew, quiet: !existed[i] && len(p.Pins) > 0})
		if suspect && e.Held() > ledger.Nothing && e.Held() >= e.Desired {
			s.queueCheck(j.CID) // finishJob has cleared Suspect, but no worker has checked the pin yet
		}

		fetchesSoon := e.Desired > ledger.Nothing && e.Held() == ledger.Nothing && j.Due().IsZero()
		if mayCache && fetchesSoon {
			j.Cached = &cached{p.Reading, e}
			if s.cachedSince.IsZero() {
				s.cachedSince = time.Now()
			}
		}
	}
	return nil
}

// NoteChange is for a CID whose assignment has changed while somebody else had its lease. This peer reports
// it as missing until a worker has checked it again. A fetch that is no longer wanted ends.
func (s *Scheduler) NoteChange(k cid.Cid, r Reading) {
	s.mu.Lock()
	isLeased := s.queue.IsBusy(k)
	j := s.queue.GetOrAdd(k)
	s.report.update(j, func() {
		j.Assigned = r.Assigned.Depth > ledger.Nothing
		j.Suspect = true
	})
	if isLeased {
		j.Changed = true
	} else { // the lease has just ended, perhaps with the old assignment
		s.scheduleNow(j)
	}

	var unwanted Fetch
	if l := s.running[k]; l != nil {
		l.isHandoff = l.isHandoff && len(r.Pins) > 0
		if l.isUnwanted() {
			unwanted = l.fetch
		}
	}
	s.mu.Unlock()

	if unwanted != nil {
		unwanted.Abandon()
	}
}

// UpdateWaiting gives a newer reading to a job that waits. It returns false if the CID needs a Plan.
func (s *Scheduler) UpdateWaiting(k cid.Cid, r Reading) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.queue.Find(k)
	if j == nil || s.queue.IsBusy(k) || j.Lane == queue.Excess && r.Assigned.Required {
		return false
	}
	// NoteChange sets Job.Assigned without writing the ledger. So the job can be out of date although the
	// ledger entry is right, and only a Plan corrects the job.
	if isAssigned := r.Assigned.Depth > ledger.Nothing; j.Assigned != isAssigned {
		return false
	}

	if c, ok := j.Cached.(*cached); ok {
		c.Reading = r
	}
	return true
}

// evaluated identifies the members and the pins that the jobs reflect.
type evaluated struct {
	complete bool          // whether all CIDs were evaluated for these members
	digest   [32]byte      // hash of the members; see allocation.View.Digest
	vector   pinset.Vector // sequence number of each author's latest change that was taken into account
	backlog  int           // number of pinset.Changes that were received, but not evaluated yet
	advanced chan struct{} // closed and replaced when vector changes
}

// setVector records which changes the jobs reflect. s.mu must be held.
func (s *Scheduler) setVector(vector pinset.Vector) {
	s.evaluated.vector = vector
	s.report.version++
	close(s.evaluated.advanced)
	s.evaluated.advanced = make(chan struct{})
}

// BeginEvaluation announces an evaluation of all CIDs. If it is for other members, there is no report until its end.
func (s *Scheduler) BeginEvaluation(members [32]byte, vector pinset.Vector) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.evaluated.digest != members {
		s.evaluated.digest = members
		s.evaluated.complete = false
		s.setVector(vector)
	}
}

// EndEvaluation records that the jobs reflect the members of BeginEvaluation, and the given changes.
func (s *Scheduler) EndEvaluation(vector pinset.Vector) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evaluated.complete = true
	s.setVector(vector)
}

// NoteEvaluated records that the jobs reflect some further changes.
func (s *Scheduler) NoteEvaluated(c pinset.Changes) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range c.Sized {
		if j := s.queue.Find(pinset.V1(k)); j != nil {
			j.Cached = nil // it contains the old size
		}
	}
	s.setVector(c.Vector)
}

// AddBacklog changes the number of pinset.Changes that were received, but not evaluated yet.
func (s *Scheduler) AddBacklog(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.evaluated.backlog += n
}

// IsUpToDate reports whether that number is 0.
func (s *Scheduler) IsUpToDate() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.evaluated.backlog == 0
}

// AwaitEvaluation waits until the jobs reflect the given changes, or until ctx ends.
func (s *Scheduler) AwaitEvaluation(ctx context.Context, vector pinset.Vector) {
	for {
		s.mu.Lock()
		now := s.evaluated
		s.mu.Unlock()

		isBehind := false
		for author, p := range vector {
			isBehind = isBehind || now.vector[author].Seq < p.Seq
		}
		if !isBehind {
			return
		}

		select {
		case <-now.advanced:
		case <-ctx.Done():
			return
		}
	}
}
