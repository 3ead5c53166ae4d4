package queue

import (
	"cmp"
	"container/heap"
	"container/list"
	"hash/fnv"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Lane is one of the queues in which jobs wait.
type Lane uint8

const (
	Urgent     Lane = iota // fetches for pins with high priority
	NewPin                 // fetches for new pins
	Repair                 // fetches for existing pins; for example, to replace a lost copy
	Bulk                   // fetches for pins with low priority
	Excess                 // fetches of copies beyond the pin's minimum number
	Recheck                // checks of existing copies, and unpinning
	Unasked                // fetches that have had to end before the members or a gateway have answered
	HadCopy                // searches for data that has had a copy, which a member probably still has
	Search                 // first searches for data that no member has ever had, if this peer is its first holder
	Assist                 // the same for the other holders
	Confirm                // first searches for which no report waits, usually because another holder has searched in vain
	NoProvider             // repeated searches for data that no member has ever had
	NumLanes
)

func (l Lane) String() string {
	return [...]string{"urgent", "new", "repair", "bulk", "extra copy", "recheck", "not asked yet", "had a copy", "search", "search for others", "search again", "no provider"}[l]
}

// LaneFor returns the lane for fetching a copy. Excess replicas are not required.
func LaneFor(p pinset.Priority, isNew, required bool) Lane {
	switch {
	case !required:
		return Excess
	case p == pinset.PriorityBulk:
		return Bulk
	case p == pinset.PriorityHigh:
		return Urgent
	case isNew:
		return NewPin
	}
	return Repair
}

// FirstSearchLane returns the lane of a peer's first search for data that no member has ever had. The
// search of one holder is enough to call it not found, so each holder begins with other CIDs.
func FirstSearchLane(rank int, searchedElsewhere bool) Lane {
	switch {
	case searchedElsewhere, rank < 0:
		return Confirm
	case rank > 0:
		return Assist
	}
	return Search
}

// CanWait reports whether fetches in the lane wait for the hours scheduled for large
// downloads.
func (l Lane) CanWait() bool { return l != Urgent && l != NewPin && !l.IsSearch() }

// IsSearch reports whether the jobs in the lane wait for a provider.
func (l Lane) IsSearch() bool { return l >= Unasked }

// Unrationed returns Search in place of NoProvider, so that maxRepeats does not limit the job. It
// returns other lanes as they are.
func (l Lane) Unrationed() Lane {
	if l == NoProvider {
		return Search
	}
	return l
}

type phase uint8

const (
	later phase = iota // waits until the time in Job.due
	ready              // waits in its lane for a slot
	busy               // taken by a worker
)

// Resource is something that a postponed fetch waits for.
type Resource uint8

const (
	Nothing Resource = iota
	Space            // disk space
	Traffic          // bytes that the traffic limits allow
)

// Job is a CID that needs work. There can be millions, so the struct is small. Call
// Queue.Take before changing Owner or Lane.
//
// The scheduler sets most of the booleans from the ledger when a lease ends.
//
// Assigned, Confirmed and Suspect say whether this peer has its copy:
//
//	Assigned  Confirmed  Suspect
//	false     any        any      no copy is due; Confirmed means nothing
//	true      false      any      Missing: the copy is not fetched yet, or is being withdrawn
//	true      true       false    the copy is there; the job has other work, such as finding its size
//	true      true       true     Missing: the copy was there, but may be lost or no longer enough
//
// So Suspect does not clear Confirmed, but overrules it until a worker has checked the CID.
//
// Changed is set only together with Suspect, and only while the job is taken. The worker may have
// looked too early, so the end of its lease clears Changed, keeps Suspect, and runs the job again.
// A lease that ends with an error, or asks for a check, leaves both to the next one.
//
// Refused, Handoff and Surplus are what else this peer reports:
//
//   - Refused with Assigned refuses this peer's own copy. Without Assigned, it refuses a handoff replica.
//   - Handoff excludes Assigned, except until a worker has seen a change of the assignment. If
//     Refused is also set, the report has only the refusal.
//   - Surplus can come with Handoff, and with Assigned if only the root block is assigned, or the
//     assignment has just changed. It does not count while Suspect is set; see HasSurplus.
//
// Excess and Mirrored are copied from the assignment, in any combination. They say how much a refusal matters.
//
// NotFound, NoNetwork and Unasked describe the last search. NoNetwork implies NotFound, and both are
// reported only while the CID is Missing. Unasked is independent of them, and only chooses the lane.
type Job struct {
	CID       cid.Cid       // always a CIDv1
	Owner     string        // owner of the pin in the cluster; owners take turns
	Need      uint64        // size of the DAG in bytes, 0 if unknown
	place     *list.Element // position of a ready job in its lane
	due       int64         // time at which a postponed job becomes ready, in Unix milliseconds
	index     int32         // position in the heap of postponed jobs
	Lane      Lane
	phase     phase
	Priority  pinset.Priority
	Lacks     Resource      // what the fetch waits for
	Reason    pinset.Reason // as in the ledger entry
	Kept      pinset.Reason // why a copy stays that is not assigned to this peer
	Checks    uint8         // how many times in a row this peer has checked whether the unassigned copy can be removed
	Assigned  bool          // the CID is assigned to this peer
	Confirmed bool          // the node has confirmed the pin
	Refused   bool          // this peer cannot hold the CID, and tells the cluster so
	Excess    bool          // the holders that are ranked before this peer make enough copies
	Mirrored  bool          // this peer has asked for the copy as a mirror
	Handoff   bool          // this peer holds the CID as a handoff replica, in place of other members
	Surplus   bool          // this peer has all that the pins need, although less or nothing is assigned to it
	Suspect   bool          // the pin is perhaps missing on the node, so a worker must check the CID
	Changed   bool          // the CID has changed since a worker took the job
	NotFound  bool          // a whole search for the data has failed
	NoNetwork bool          // that search could not reach the public network
	Unasked   bool          // the last fetch has ended before the members or a gateway have answered
	Rank      int8          // this peer's position among the holders, starting at 0, or -1 if it is none
	Lacking   uint8         // 1 + the number of members that lacked the CID when their reports were last read, or 0
	Cached    any           // data about the CID that its next worker can use; nil for most jobs, to save memory

	NextCheck       int64 // end of the pause after the last of the Checks, in Unix milliseconds
	LatePinDeadline int64 // a cancelled or failed request can still create a pin until this time, in Unix milliseconds
}

// Missing reports whether the CID is assigned to this peer, but perhaps not pinned on
// the node.
func (j *Job) Missing() bool { return j.Assigned && (!j.Confirmed || j.Suspect) }

// HasSurplus reports whether the CID is Surplus, and certainly pinned on the node.
func (j *Job) HasSurplus() bool { return j.Surplus && !j.Suspect }

// AwaitsFirstSearch reports whether the job is ready, and stands in a lane of FirstSearchLane.
func (j *Job) AwaitsFirstSearch() bool {
	hasSearched := j.NotFound && !j.NoNetwork
	return j.phase == ready && j.Lane >= Search && j.Lane <= Confirm && !hasSearched
}

// Failed reports whether the job is postponed because a request to the node failed.
func (j *Job) Failed() bool {
	return j.phase == later && j.Lacks == Nothing && !j.Lane.IsSearch() && (j.Missing() || j.Lane == Recheck)
}

// Due returns the time until which the job is postponed, or the zero time.
func (j *Job) Due() time.Time {
	if j.phase != later {
		return time.Time{}
	}
	return time.UnixMilli(j.due)
}

type owner struct {
	lanes   [NumLanes]list.List // jobs by lane, the oldest first
	running int                 // number of running jobs
	served  int                 // value of Queue.started when the owner last got a slot
}

// Queue holds all jobs, and counts the running ones. It is not safe for concurrent use.
type Queue struct {
	limits  Limits
	jobs    map[cid.Cid]*Job
	later   laterHeap
	owners  map[string]*owner
	runs    [classes]int
	urgent  [classes]int        // those of them that came from the lane Urgent
	repeats int                 // running jobs from the lane NoProvider
	started int                 // number of jobs that have got a slot
	free    [Traffic + 1]uint64 // for each resource, the number of bytes passed to the last call of WakeWaiting
}

// New returns an empty queue.
func New(l Limits) *Queue {
	return &Queue{limits: l, jobs: map[cid.Cid]*Job{}, owners: map[string]*owner{}}
}

// Find returns a CID's job, or nil if the CID needs no work.
func (q *Queue) Find(c cid.Cid) *Job { return q.jobs[c] }

// GetOrAdd returns a CID's job, or a new one. A new job counts as busy until the caller
// passes it to Schedule or Remove.
func (q *Queue) GetOrAdd(c cid.Cid) *Job {
	j := q.jobs[c]
	if j == nil {
		j = &Job{CID: c, phase: busy}
		q.jobs[c] = j
	}
	return j
}

// All returns all jobs in no particular order.
func (q *Queue) All() iter.Seq[*Job] { return maps.Values(q.jobs) }

// IsBusy reports whether the CID's job is taken (see Take).
func (q *Queue) IsBusy(c cid.Cid) bool {
	j := q.jobs[c]
	return j != nil && j.phase == busy
}

// Ready returns the number of jobs that are neither running nor postponed.
func (q *Queue) Ready() (n int) {
	for _, o := range q.owners {
		for l := range NumLanes {
			n += o.lanes[l].Len()
		}
	}
	return n
}

// ReadyIn returns the number of ready jobs in a lane.
func (q *Queue) ReadyIn(l Lane) (n int) {
	for _, o := range q.owners {
		n += o.lanes[l].Len()
	}
	return n
}

// Later returns the number of postponed jobs.
func (q *Queue) Later() int { return len(q.later) }

func (q *Queue) ownerOf(j *Job) *owner {
	o := q.owners[j.Owner]
	if o == nil {
		o = &owner{}
		q.owners[j.Owner] = o
	}
	return o
}

// Schedule puts a job back into the queue. The job becomes ready at the given time.
func (q *Queue) Schedule(j *Job, now, due time.Time) {
	q.Take(j)
	if j.Lacks == Traffic && due.After(now.Add(maxDelay/2)) {
		due = now.Add(maxDelay / 2) // retry at least twice a day, because the limits can change
	}
	if due.After(now) {
		j.phase = later
		j.due = due.UnixMilli()
		heap.Push(&q.later, j)
		return
	}

	// Searches start from the front of their lane. The second holder adds its jobs at the front, and the third
	// at the back. If the first holder is slow or gone, these two then work through its searches from opposite
	// ends, and do not both begin with the same CIDs.
	lane := &q.ownerOf(j).lanes[j.Lane]
	j.phase, j.place = ready, lane.PushBack(j)
	if j.Lane == Assist && j.Rank == 1 {
		lane.MoveToFront(j.place)
	}
}

// ScheduleAsOldest makes a job ready, and lets newer ones go first.
func (q *Queue) ScheduleAsOldest(j *Job, now time.Time) {
	q.Schedule(j, now, time.Time{})
	q.ownerOf(j).lanes[j.Lane].MoveToFront(j.place)
}

// Take marks a job as busy, so that it does not start. The caller must then pass it to
// Schedule, which queues it again, or to Remove.
func (q *Queue) Take(j *Job) {
	switch j.phase {
	case later:
		heap.Remove(&q.later, int(j.index))
	case ready:
		q.ownerOf(j).lanes[j.Lane].Remove(j.place)
		j.place = nil
	}
	j.phase = busy
	j.Cached = nil
}

// Remove deletes a job that was taken from the queue.
func (q *Queue) Remove(j *Job) {
	delete(q.jobs, j.CID)
	if len(q.jobs) == 0 {
		q.jobs = map[cid.Cid]*Job{} // frees memory, because Go maps never shrink
	}
}

const maxDelay = 24 * time.Hour

// MaxSearchPause is the longest time between two searches in the lane NoProvider.
const MaxSearchPause = 7 * 24 * time.Hour

// WakeDue makes all jobs ready that are due. It returns the time at which the next one is
// due, or false if none is postponed.
func (q *Queue) WakeDue(now time.Time) (next time.Time, ok bool) {
	for len(q.later) > 0 {
		// A job that is due later than the limit becomes ready now, because somebody has set the
		// clock back.
		limit := maxDelay
		if q.later[0].Lane == NoProvider {
			limit += MaxSearchPause
		}
		if at := time.UnixMilli(q.later[0].due); at.After(now) && at.Before(now.Add(limit)) {
			return at, true
		}
		q.Schedule(q.later[0], now, time.Time{})
	}
	return time.Time{}, false
}

// RetryNow makes all postponed jobs ready for which match returns true.
func (q *Queue) RetryNow(now time.Time, match func(*Job) bool) {
	var jobs []*Job
	for _, j := range q.later {
		if match(j) {
			jobs = append(jobs, j)
		}
	}
	for _, j := range jobs {
		q.Schedule(j, now, time.Time{})
	}
}

// Wake moves a job that waits for a provider to the given lane, and makes it ready. It leaves
// other jobs as they are. j can be nil.
func (q *Queue) Wake(j *Job, l Lane, now time.Time) {
	if j == nil || j.phase == busy || !j.Lane.IsSearch() {
		return
	}
	q.Take(j)
	j.Lane = l
	q.Schedule(j, now, time.Time{})
}

// WakeWaiting retries fetches that wait for disk space or traffic, as many as fit into
// the free bytes. It does nothing unless more bytes are free than at the last call.
func (q *Queue) WakeWaiting(r Resource, free uint64, now time.Time) {
	grown := free > q.free[r]
	q.free[r] = free
	if !grown {
		return
	}

	jobs := slices.DeleteFunc(slices.Clone(q.later), func(j *Job) bool { return j.Lacks != r })
	slices.SortFunc(jobs, func(a, b *Job) int { return cmp.Or(cmp.Compare(a.Lane, b.Lane), cmp.Compare(a.due, b.due)) })
	for _, j := range jobs {
		if need := max(j.Need, 1); need <= free {
			free -= need
			q.Schedule(j, now, time.Time{})
		}
	}
}

type laterHeap []*Job

func (h laterHeap) Len() int           { return len(h) }
func (h laterHeap) Less(a, b int) bool { return h[a].due < h[b].due }
func (h laterHeap) Swap(a, b int) {
	h[a], h[b] = h[b], h[a]
	h[a].index = int32(a)
	h[b].index = int32(b)
}

func (h *laterHeap) Push(x any) {
	j := x.(*Job)
	j.index = int32(len(*h))
	*h = append(*h, j)
}

func (h *laterHeap) Pop() any {
	old := *h
	j := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return j
}

// First returns the first ready jobs, and the first postponed ones. Each list has at most
// the given length.
func (q *Queue) First(limit int) (ready, postponed []*Job) {
	for l := range NumLanes {
		for _, name := range slices.Sorted(maps.Keys(q.owners)) {
			for e := q.owners[name].lanes[l].Front(); e != nil && len(ready) < limit; e = e.Next() {
				ready = append(ready, e.Value.(*Job))
			}
		}
	}

	for _, j := range q.later { // do not sort them all, because there can be millions
		at, _ := slices.BinarySearchFunc(postponed, j, func(a, b *Job) int { return cmp.Or(cmp.Compare(a.due, b.due), pinset.CompareCIDs(a.CID, b.CID)) })
		if at < limit {
			postponed = slices.Insert(postponed, at, j)
			postponed = postponed[:min(len(postponed), limit)]
		}
	}
	return ready, postponed
}

// Backoff returns the delay before the next attempt, which doubles each time, up to the
// given maximum.
func Backoff(c cid.Cid, attempts uint64, base, most time.Duration) time.Duration {
	d := wait.Backoff{First: base, Max: most}.After(int(attempts))
	return Jitter(c, attempts, d)
}

// Jitter changes a delay by up to a quarter. The result depends only on the arguments.
func Jitter(c cid.Cid, attempts uint64, d time.Duration) time.Duration {
	h := fnv.New32a()
	h.Write(c.Bytes())
	h.Write([]byte{byte(attempts), byte(attempts >> 8)})
	return d*3/4 + time.Duration(uint64(d/2)*uint64(h.Sum32()>>16)>>16)
}
