package queue

import "cmp"

// Class is the kind of work that a slot is for.
type Class uint8

const (
	Starting    Class = iota // fetches that have not received any data yet
	Downloading              // fetches that receive data
	Searching                // fetches that receive no data, and continue to search for a provider
	Asking                   // fetches that have no data yet, and wait for the answer of members or a gateway
	Idle                     // fetches that have a part of their data, and look for the rest
	Grouped                  // small fetches in a group, which has one download slot for all
	Finishing                // successful fetches whose data is being written to disk and checked
	Checking                 // checks of CIDs, and removal of pins
	classes
)

// Limits is the maximum number of running jobs of each class.
type Limits struct {
	Downloading int // fetches that receive data, or have just started
	Searching   int // also the limit of the class Asking
	Checking    int
}

// finishing is the number of Finishing slots for each download slot. A slow disk can
// write the data of many fetches together.
const finishing = 32

// idle is the number of Idle slots for each download slot. An attempt to get past holes takes
// about half a minute.
const idle = 4

// maxGrouped is the number of Grouped slots. It is enough for two groups that run, and one that gathers.
const maxGrouped = 300

// maxRepeats is how many jobs from the lane NoProvider run at a time, however many wait.
const maxRepeats = 2

// maxOvertaking is how many jobs from the lane Urgent download even if all download slots are taken. If
// downloads use up the bandwidth, it can take hours until a slot is free.
const maxOvertaking = 4

// Slot is the permission to run a job.
type Slot struct {
	Job    *Job
	Class  Class
	Cached any // copy of Job.Cached

	lane Lane // from which the job came
}

// Allowed says which fetches the traffic limits allow now.
type Allowed uint8

const (
	NoFetches Allowed = iota // no fetches may start, only checks
	NoBulk                   // only fetches that can start outside of the hours for large downloads
	AllFetches
)

// Start gives the next job a slot. It returns nil if there is no job or no free slot.
func (q *Queue) Start(allowed Allowed) *Slot {
	if q.runs[Checking] < q.limits.Checking {
		if j := q.next(Recheck); j != nil {
			return q.begin(j, Checking)
		}
	}
	if allowed == NoFetches {
		return nil
	}
	if q.runs[Starting]+q.runs[Downloading] < q.limits.Downloading {
		for _, l := range q.order() {
			if allowed == NoBulk && l.CanWait() {
				continue
			}
			if j := q.next(l); j != nil {
				return q.begin(j, Starting)
			}
		}
	}
	if j := q.next(Urgent); j != nil && q.urgent[Starting]+q.urgent[Downloading] < min(maxOvertaking, q.limits.Downloading) {
		return q.begin(j, Starting)
	}
	if q.runs[Asking] < q.limits.Searching {
		if j := q.next(Unasked); j != nil {
			return q.begin(j, Asking)
		}
	}
	if q.runs[Searching] < q.limits.Searching {
		if j := q.next(NoProvider); j != nil && q.repeats < maxRepeats {
			return q.begin(j, Searching)
		}
		for _, l := range q.searchOrder() {
			if j := q.next(l); j != nil {
				return q.begin(j, Searching)
			}
		}
	}
	return nil
}

// searchOrder is like order, for searches. Data that has had a copy comes first. But in each 32 starts, Search
// and Assist each come first once, and Confirm comes before these two once.
func (q *Queue) searchOrder() [4]Lane {
	switch q.started % 32 {
	case 15:
		return [...]Lane{Search, Assist, Confirm, HadCopy}
	case 31:
		return [...]Lane{Assist, Search, Confirm, HadCopy}
	case 23:
		return [...]Lane{HadCopy, Confirm, Search, Assist}
	}
	return [...]Lane{HadCopy, Search, Assist, Confirm}
}

// order returns the lanes in the order of their urgency. In some starts, Repair or Bulk comes before NewPin,
// so that new pins cannot hold them back for ever. Urgent is always first, and Excess always last.
func (q *Queue) order() [6]Lane {
	first := NewPin
	switch {
	case q.started%16 == 15:
		first = Bulk
	case q.started%4 == 3:
		first = Repair
	}
	return [...]Lane{Urgent, first, NewPin, Repair, Bulk, Excess}
}

// next returns the next job to start in a lane, or nil. It prefers owners with few running jobs, and usually
// their newest job. One start in 16 takes the oldest job instead, so that this gets its turn, too. Searches
// always start from the front of their lane.
func (q *Queue) next(l Lane) *Job {
	var best *owner
	for _, o := range q.owners {
		if o.lanes[l].Len() > 0 && (best == nil || cmp.Or(cmp.Compare(o.running, best.running), cmp.Compare(o.served, best.served)) < 0) {
			best = o
		}
	}

	switch {
	case best == nil:
		return nil
	case l.IsSearch() || q.started%16 == 0:
		return best.lanes[l].Front().Value.(*Job)
	}
	return best.lanes[l].Back().Value.(*Job) // the newest job, because the oldest ones may wait for data that no node has
}

func (q *Queue) begin(j *Job, c Class) *Slot {
	s := &Slot{j, c, j.Cached, j.Lane}
	q.count(s, 1)

	q.Take(j)
	q.started++
	o := q.ownerOf(j)
	o.running++
	o.served = q.started
	return s
}

func (q *Queue) move(s *Slot, to Class) {
	q.count(s, -1)
	s.Class = to
	q.count(s, 1)
}

// count adds n to each number of running jobs that includes the slot.
func (q *Queue) count(s *Slot, n int) {
	q.runs[s.Class] += n
	switch s.lane {
	case Urgent:
		q.urgent[s.Class] += n
	case NoProvider:
		q.repeats += n
	}
}

// Progressed records that a fetch has received data.
func (q *Queue) Progressed(s *Slot) {
	if s.Class != Finishing && s.Class != Checking {
		q.move(s, Downloading)
	}
}

// StepAside moves a fetch from its download slot to the class Asking, Idle or Grouped. It returns false if
// that class has no free slot. A fetch without a download slot stays where it is.
func (q *Queue) StepAside(s *Slot, to Class) bool {
	if s.Class != Starting && s.Class != Downloading {
		return true
	}

	limit := q.limits.Searching
	switch to {
	case Idle:
		limit = idle * q.limits.Downloading
	case Grouped:
		limit = maxGrouped
	}
	if q.runs[to] >= limit {
		return false
	}
	q.move(s, to)
	return true
}

// Fetched records that all data of a fetch has arrived. The next fetch can start while
// the node still writes this data to disk.
func (q *Queue) Fetched(s *Slot) {
	if s.Class != Finishing && q.runs[Finishing] < finishing*q.limits.Downloading {
		q.move(s, Finishing)
	}
}

// Stalled moves a fetch that receives no data to the class Searching. It returns false if
// the fetch must end.
func (q *Queue) Stalled(s *Slot) (goesOn bool) {
	if s.Class == Searching || q.runs[Searching] >= q.limits.Searching {
		return false
	}
	q.move(s, Searching)
	return true
}

// Free releases the slot of a job that has ended. Call Free before changing Job.Owner.
func (q *Queue) Free(s *Slot) {
	q.count(s, -1)
	q.ownerOf(s.Job).running--
}

// Runs returns the number of running jobs of a class.
func (q *Queue) Runs(c Class) int { return q.runs[c] }
