package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Fetch is a fetch that a worker has begun. Once it has ended, only State does anything.
type Fetch interface {
	State() FetchState
	// Abandon ends the fetch, because this peer no longer wants the data.
	Abandon()
	// Pause ends the fetch, so that the worker pins what has arrived.
	Pause()
	// CheckLimits ends the fetch if the disk is nearly full, or if the traffic limits say so.
	CheckLimits()
}

// FetchState describes a Fetch at one moment.
type FetchState struct {
	Running       bool
	Progress      pinset.Progress
	LastProgress  time.Time
	Rate          uint64 // in bytes per second
	WaitsFor      string // why no data arrives, or "" if it does
	Lost          bool   // nobody has sent the missing blocks when asked, and no new block has arrived since
	HasRareBlocks bool   // the node has unpinned blocks of it that may exist nowhere else
}

// Slot is the place of a fetch in one of the classes of package queue.
type Slot struct{ l *Lease }

// Slot returns the slot of a lease for which MayFetch is true.
func (l *Lease) Slot() Slot { return Slot{l} }

// ErrLeftGroup is the result of work on a CID that must be fetched alone. Its job waits for a slot of its own.
var ErrLeftGroup = errors.New("the fetch has left its group")

// MayJoinGroup reports whether the fetch can wait for others, and the node has never been asked for its pin. It
// also returns how many jobs are ready in its lane.
func (l *Lease) MayJoinGroup() (waiting int, ok bool) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	j := l.job
	isUntried := !l.suspect && j.LatePinDeadline == 0
	return l.s.queue.ReadyIn(j.Lane), l.mayFetch && isUntried && j.Lane != queue.Urgent && !j.Lane.IsSearch()
}

// with calls f under the scheduler's lock, unless the lease has ended. It wakes Run if another job can
// have the slot afterwards.
func (sl Slot) with(f func(*queue.Queue, *queue.Slot)) {
	l := sl.l
	s := sl.l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[l.CID()] != l {
		return
	}

	was := l.slot.Class
	f(s.queue, l.slot)
	if is := l.slot.Class; is != was && is != queue.Downloading {
		wait.Signal(s.dispatchNow)
	}
}

// Begin lets the scheduler show and end a fetch. isHandoff is true if the CID is not assigned to this peer.
func (sl Slot) Begin(f Fetch, isHandoff bool) {
	l := sl.l
	l.s.mu.Lock()
	l.fetch = f
	l.isHandoff = isHandoff
	unwanted, paused := l.isUnwanted(), l.paused
	l.s.mu.Unlock()

	if unwanted {
		f.Abandon()
	} else if paused {
		f.Pause()
	}
}

// isUnwanted reports whether the CID has lost its assignment during the lease. Scheduler.mu must be held.
func (l *Lease) isUnwanted() bool { return l.job.Changed && !l.job.Assigned && !l.isHandoff }

// IsSearching reports whether the fetch has one of the slots for searches.
func (sl Slot) IsSearching() (is bool) {
	sl.with(func(_ *queue.Queue, s *queue.Slot) { is = s.Class == queue.Searching })
	return is
}

// Progressed records that the fetch has received data.
func (sl Slot) Progressed() { sl.with((*queue.Queue).Progressed) }

// StepAside is like Queue.StepAside.
func (sl Slot) StepAside(to queue.Class) (ok bool) {
	sl.with(func(q *queue.Queue, s *queue.Slot) { ok = q.StepAside(s, to) })
	return ok
}

// Stalled is like Queue.Stalled. With suspend, a fetch that goes on gives its reserved space back, before
// another one gets its slot.
func (sl Slot) Stalled(suspend bool) (goesOn bool) {
	sl.with(func(q *queue.Queue, s *queue.Slot) {
		goesOn = q.Stalled(s)
		if goesOn && suspend {
			sl.l.s.account.Suspend(&sl.l.Space)
		}
	})
	return goesOn
}

// End records that the fetch receives no more data. unasked is true if it has had to end before the
// members or a gateway have answered.
func (sl Slot) End(complete, unasked bool) {
	sl.with(func(q *queue.Queue, s *queue.Slot) {
		s.Job.Unasked = unasked
		if complete {
			q.Fetched(s)
		} else {
			s.Job.LatePinDeadline = time.Now().Add(LatePinWindow).UnixMilli()
		}
	})
}

// DiskMayBeLow has the free disk space checked now.
func (sl Slot) DiskMayBeLow() { wait.Signal(sl.l.s.diskLow) }

// Crowded records that only the declared sizes of other fetches have kept this one out. Its job gets
// another turn once these end or stand still.
func (sl Slot) Crowded() { sl.l.s.noteShortage() }

// fetches returns the latest fetch of each worker that has begun one.
func (s *Scheduler) fetches() map[*Lease]Fetch {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[*Lease]Fetch{}
	for _, l := range s.running {
		if l.fetch != nil {
			all[l] = l.fetch
		}
	}
	return all
}

// Hold lets no job start until resume is called.
func (s *Scheduler) Hold() (resume func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.holds--
		wait.Signal(s.dispatchNow)
	}
}

// PauseRareFetches pauses the fetches that have rare blocks, and waits until their workers have made
// their remnants. It returns the CIDs of the other fetches, whose blocks can be had again.
func (s *Scheduler) PauseRareFetches(ctx context.Context) (others map[cid.Cid]bool, err error) {
	others = map[cid.Cid]bool{}
	var pending []<-chan struct{}
	for l, f := range s.fetches() {
		if f.State().HasRareBlocks {
			pending = append(pending, s.pause(l.CID()))
		} else {
			others[l.CID()] = true
		}
	}

	for _, released := range pending {
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return others, nil
}

// RestartFetches pauses the running fetches, and then makes them and all postponed jobs ready.
func (s *Scheduler) RestartFetches(ctx context.Context) error {
	defer s.Hold()()
	for l := range s.fetches() {
		select {
		case <-s.pause(l.CID()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	s.RetryAll()
	return nil
}

// Preempt takes the lease of a DAG and claims its family: the DAG and its remnants, of which only one
// is fetched at a time. Unlike TryAcquireFamily, it pauses the fetch that is in the way, and waits.
// Call Hold first, because the next attempt would begin at once.
func (s *Scheduler) Preempt(ctx context.Context, parent cid.Cid) (*Lease, error) {
	for {
		s.mu.Lock()
		l := s.takeFamily(parent)
		inTheWay := parent
		if other := s.families[parent]; other != nil {
			inTheWay = other.CID()
		}
		s.mu.Unlock()
		if l != nil {
			return l, s.load(ctx, l)
		}

		select {
		case <-s.pause(inTheWay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// pause pauses each fetch under the present lease of a CID, also one that has yet to begin. The
// channel is closed once that lease has ended.
func (s *Scheduler) pause(k cid.Cid) <-chan struct{} {
	s.mu.Lock()
	if !s.queue.IsBusy(k) {
		s.mu.Unlock()
		ended := make(chan struct{})
		close(ended)
		return ended
	}

	released := s.nextRelease(k)
	var fetch Fetch
	if l := s.running[k]; l != nil {
		l.paused = true
		fetch = l.fetch
	}
	s.mu.Unlock()

	if fetch != nil {
		fetch.Pause()
	}
	return released
}
