// Package swarm decides whom to ask for which block, and whom to name in place of a block.
//
// A Scheduler is a state machine without a clock, a lock or a goroutine. Its methods tell it of events, and Ready
// returns what to do. It gives each block to the holder that would send it first (assign.go), and asks a second
// one if the first is late or silent (review.go). A block is a hole only if everybody who has the root lacks it.
//
// A busy holder names a member that has got the block from it, and that member names those to whom it has passed the
// block on (names.go). So a block spreads as a tree. A named member can only delay a block, which then goes
// back to the holders.
package swarm

import (
	"container/heap"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
)

// Job is one copy, or the reads of one DAG. A request has only blocks of one job.
type Job struct {
	Class     lines.Class
	MaxBlocks int  // in one request; 0 means as many as fit
	Shares    bool // whether it follows names
	Searches  bool // whether it asks for a Search
	Data      any  // for the caller

	sources []*source
	queue   queue   // blocks for which no holder has room yet
	parked  []*Want // blocks that wait for a Search for the root
	open    int     // number of blocks that are wanted
	latest  peer.ID // who has sent the latest block

	isSearching bool
	searchPause time.Duration
	nextSearch  time.Time
	searchedAll time.Time // when the last Search for the root has ended
}

// Want is a block that a job needs.
type Want struct {
	CID   cid.Cid
	Size  uint64 // declared size in bytes, or 0
	Order uint64 // the least comes first

	// For a read:
	IsAhead bool             // whether nobody waits for it yet
	Among   map[peer.ID]bool // the members that can be asked
	Data    any              // for the caller

	Job *Job // set by Add
	// IsUnavailable is set if the block has failed, and a member that may have it has not answered.
	IsUnavailable bool

	isDone  bool
	places  int       // number of the sources that have it in a list or a request
	newest  *source   // the one of them that has got it last, or nil
	tried   []peer.ID // members that are asked for it now, or will not send it
	names   int       // number of the names that it has followed
	namedAt time.Time
}

// Request asks a member for blocks, which it answers in order.
type Request struct {
	To      peer.ID
	Job     *Job
	Wants   []*Want
	IsNamed bool      // whether another member has named this one
	Reach   []peer.ID // the members that it may name

	source   *source
	rest     []*Want   // not answered yet
	answered time.Time // when the latest answer came, or the request began
	isHeld   bool
}

// Search asks for more holders of a job. The caller must answer with Searched.
type Search struct {
	Job     *Job
	Block   cid.Cid // one that is wanted
	ForRoot bool    // whether each member counts that has the root
}

// Ready is what the caller has to do. It must call End for each request, also after a cancellation.
type Ready struct {
	Send, Cancel []*Request
	Search       []Search
	Failed       []*Want // nobody is left to ask for them
}

// member is what all jobs know about a member.
type member struct {
	id       peer.ID
	isNearby bool
	slots    lines.Slots
	rate     lines.Rate
	load     uint64 // bytes that it has yet to send

	held    int       // number of requests that wait for this peer
	counted time.Time // up to when rate has counted the waiting
	quiet   time.Time // since when this peer has waited in vain
	heard   time.Time // when bytes last came

	lateUntil time.Time // until when it must not be named
	lateFor   time.Duration
}

// source is a member in one job.
type source struct {
	*member
	isHolder bool // whether it probably has any block
	hasRoot  bool
	hasSent  bool
	isLost   bool // whether it had the root when a request failed

	waiting, named []*Want // not requested yet
	requests       []*Request
	jobLoad        uint64
}

// Scheduler belongs to one peer. The zero value is ready to use.
type Scheduler struct {
	members []*member
	reach   []peer.ID
	jobs    []*Job  // those that want blocks; the one that has waited longest for a slot is first
	latest  peer.ID // who has sent the latest block
	ready   Ready

	inflow lines.Rate // of all members together, on a time scale that is longer by inflowScale
}

func (s *Scheduler) member(id peer.ID) *member {
	if i := slices.IndexFunc(s.members, func(m *member) bool { return m.id == id }); i >= 0 {
		return s.members[i]
	}
	s.members = append(s.members, &member{id: id})
	return s.members[len(s.members)-1]
}

func (s *Scheduler) source(j *Job, id peer.ID) *source {
	if i := slices.IndexFunc(j.sources, func(src *source) bool { return src.id == id }); i >= 0 {
		return j.sources[i]
	}
	j.sources = append(j.sources, &source{member: s.member(id)})
	return j.sources[len(j.sources)-1]
}

// SetReach says to which members this peer has a direct connection.
func (s *Scheduler) SetReach(ids []peer.ID) { s.reach = ids }

// SetNearby says whether a member is in this computer's network.
func (s *Scheduler) SetNearby(id peer.ID, is bool) { s.member(id).isNearby = is }

// AddHolders says that some members have the DAG of a job.
func (s *Scheduler) AddHolders(now time.Time, j *Job, ids []peer.ID) {
	for _, id := range ids {
		src := s.source(j, id)
		src.isHolder, src.hasRoot, src.isLost = true, true, false
	}
	j.searchPause = searchBackoff.Following(j.searchPause)
	j.nextSearch = now.Add(j.searchPause)
}

// Searched ends a search.
func (s *Scheduler) Searched(now time.Time, search Search, found []peer.ID) {
	j := search.Job
	j.isSearching = false
	s.AddHolders(now, j, found)
	if search.ForRoot {
		j.searchedAll = now
		for _, w := range j.parked {
			heap.Push(&j.queue, w)
		}
		j.parked = nil
	}
}

// Add wants a block, until Received reports it, it fails, or the caller drops it.
func (s *Scheduler) Add(j *Job, w *Want) {
	if j.open == 0 {
		s.jobs = slices.Insert(s.jobs, 0, j)
	}
	j.open++
	w.Job = j
	heap.Push(&j.queue, w)
}

// Drop ends the want of a block, and cancels the requests that have no others left.
func (s *Scheduler) Drop(now time.Time, w *Want) {
	if w.isDone {
		return
	}
	w.isDone = true
	j := w.Job
	j.open--
	if j.open == 0 {
		s.Close(now, j)
		return
	}

	for _, src := range j.sources {
		for _, r := range src.requests {
			if w.places > 0 && len(r.rest) > 0 && !slices.ContainsFunc(r.rest, (*Want).isOpen) {
				s.cancel(now, r)
			}
		}
	}
}

func (w *Want) isOpen() bool { return !w.isDone && w.Job.open > 0 }

// Close drops all blocks of a job.
func (s *Scheduler) Close(now time.Time, j *Job) {
	j.open = 0
	for _, src := range j.sources {
		for _, r := range src.requests {
			if len(r.rest) > 0 {
				s.cancel(now, r)
			}
		}
		src.returnWaiting()
	}
	j.queue, j.parked = nil, nil
	s.jobs = slices.DeleteFunc(s.jobs, func(other *Job) bool { return other == j })
}

// IsIdle reports whether no block is wanted. Otherwise, the caller must call Tick every TickInterval.
func (s *Scheduler) IsIdle() bool { return len(s.jobs) == 0 }

// IsAlive reports whether a job can expect data soon, although it may wait behind other jobs now.
func (j *Job) IsAlive(now time.Time) bool {
	return len(j.parked) > 0 || slices.ContainsFunc(j.sources, func(src *source) bool {
		awaitsNamed := len(src.named) > 0 || slices.ContainsFunc(src.requests, func(r *Request) bool { return r.IsNamed })
		return awaitsNamed || src.jobLoad > 0 && now.Sub(src.heard) < time.Second
	})
}

// HasSent reports whether a member has sent a block of a job, and has not lacked one since.
func (j *Job) HasSent(id peer.ID) bool {
	return slices.ContainsFunc(j.sources, func(src *source) bool { return src.id == id && src.hasSent })
}

// Heard returns when a member has last sent bytes, and whether it has been silent since for longer than usual.
func (s *Scheduler) Heard(now time.Time, id peer.ID) (at time.Time, isSilent bool) {
	m := s.member(id)
	return m.heard, m.silence(now) > SilentTime
}

// queue is a heap. Blocks for which somebody waits come first.
type queue []*Want

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(w any)   { *q = append(*q, w.(*Want)) }

func (q queue) Less(i, j int) bool {
	if q[i].IsAhead != q[j].IsAhead {
		return q[j].IsAhead
	}
	return q[i].Order < q[j].Order
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	w := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	return w
}
