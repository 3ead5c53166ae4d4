package swarm

import (
	"cmp"
	"container/heap"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// A holder's window is what it sends in this time. The other blocks wait, because it is not yet known
	// who will be free first.
	copyWindow = 2 * time.Second
	readWindow = 300 * time.Millisecond

	// One request asks for half of the window of a copy, within these limits in bytes.
	minBatch = 512 << 10
	maxBatch = 64 << 20

	// The assumed sizes of a block whose link does not tell, in bytes.
	usualBlock = 256 << 10
	smallBlock = 32 << 10

	// A request must fit into 64 KiB.
	maxCIDs  = 56 << 10 // total size of the CIDs in bytes
	maxReach = 128      // number of members

	searchLife = 10 * time.Second // how long a search for the root is good for
)

var searchBackoff = wait.Backoff{First: time.Second / 2, Max: searchLife}

// Ready returns what has to be done after the events since the last call.
func (s *Scheduler) Ready(now time.Time) Ready {
	for _, j := range slices.Clone(s.jobs) {
		for len(j.queue) > 0 {
			w := heap.Pop(&j.queue).(*Want)
			if w.isOpen() && !s.assign(now, w) {
				heap.Push(&j.queue, w)
				break
			}
		}
		s.search(now, j)
	}
	for s.sendNext(now) {
	}

	ready := s.ready
	s.ready = Ready{}
	return ready
}

// assign finds the next place for a block, and reports whether there is room for it.
func (s *Scheduler) assign(now time.Time, w *Want) bool {
	j := w.Job
	best := w.fastest(func(src *source) bool { return src.isHolder })
	switch {
	case j.Class.IsRead() && !w.IsAhead && len(w.tried) > 0: // somebody has waited long enough
		best = nil
	case best == nil && w.Among[cmp.Or(j.latest, s.latest)] && len(w.tried) == 0: // or else one miss would send all blocks to all members
		best = s.source(j, cmp.Or(j.latest, s.latest))
	}

	switch {
	case best != nil && len(w.tried) == 0 && !best.hasRoom(w):
		return false
	case best != nil:
		best.take(w)
	case s.askOthers(w):
	case j.Searches && !j.Class.IsRead() && now.Sub(j.searchedAll) > searchLife:
		j.parked = append(j.parked, w)
	default:
		w.IsUnavailable = w.IsUnavailable || slices.ContainsFunc(j.sources, func(src *source) bool {
			return src.isLost && !slices.Contains(w.tried, src.id)
		})
		s.ready.Failed = append(s.ready.Failed, w)
		s.Drop(now, w)
	}
	return true
}

// askOthers gives a block to members that may lack it: a read to all, and a copy to one. It reports whether any was left.
func (s *Scheduler) askOthers(w *Want) bool {
	before := w.places
	for _, id := range slices.Sorted(maps.Keys(w.Among)) {
		if src := s.source(w.Job, id); w.mayAsk(src) {
			src.take(w)
		}
	}
	if next := w.fastest(func(*source) bool { return true }); next != nil {
		next.take(w)
	}
	return w.places > before
}

func (w *Want) mayAsk(src *source) bool {
	if w.Job.Class.IsRead() && !w.Among[src.id] || !w.Job.Class.IsRead() && !src.hasRoot {
		return false
	}
	return !slices.Contains(w.tried, src.id)
}

// fastest returns the source that would send a block first, or nil. Those nearby come before all others.
func (w *Want) fastest(counts func(*source) bool) (best *source) {
	for _, src := range w.Job.sources {
		switch {
		case !counts(src) || !w.mayAsk(src):
		case best == nil, src.isNearby && !best.isNearby:
			best = src
		case src.isNearby == best.isNearby && src.timeFor(w) < best.timeFor(w):
			best = src
		}
	}
	return best
}

func (w *Want) size() uint64 {
	switch {
	case w.Size == 0 && w.Job.Class.IsRead():
		return smallBlock
	case w.Size == 0 || w.Size > pinset.MaxBlock: // the size of a DAG
		return usualBlock
	}
	return w.Size
}

// timeFor returns when a block would arrive if the member were asked for it now.
func (m *member) timeFor(w *Want) time.Duration { return m.rate.TimeFor(m.load + w.size()) }

func (j *Job) window() time.Duration {
	if j.Class.IsRead() {
		return readWindow
	}
	return copyWindow
}

func (src *source) hasRoom(w *Want) bool {
	least := uint64(2*minBatch - 1)
	if w.Job.Class.IsRead() {
		if !w.IsAhead || src.isNearby {
			return true
		}
		least = w.size()
	}
	return src.jobLoad <= max(least, min(src.rate.BytesIn(w.Job.window()), 2*maxBatch))
}

// take puts a block into the list of a member that may have it.
func (src *source) take(w *Want) {
	w.tried = append(w.tried, src.id)
	src.waiting = append(src.waiting, w)
	src.count(w)
}

func (src *source) count(w *Want) {
	w.places++
	w.newest = src
	src.load += w.size()
	src.jobLoad += w.size()
}

// release ends the part of a source in a block, and queues the block if nobody else is asked for it.
func (src *source) release(w *Want) {
	w.places--
	if w.newest == src {
		w.newest = nil
	}
	src.load -= w.size()
	src.jobLoad -= w.size()
	if w.places == 0 && w.isOpen() {
		heap.Push(&w.Job.queue, w)
	}
}

// untry lets a member be asked for a block again.
func (w *Want) untry(id peer.ID) {
	w.tried = slices.DeleteFunc(w.tried, func(other peer.ID) bool { return other == id })
}

// returnWaiting takes back the blocks that have not been requested yet.
func (src *source) returnWaiting() {
	for _, w := range src.waiting {
		w.untry(src.id)
		src.release(w)
	}
	for _, w := range src.named {
		src.release(w)
	}
	src.waiting, src.named = nil, nil
}

// sendNext begins a request of the job that has waited longest, and reports whether there was one.
func (s *Scheduler) sendNext(now time.Time) bool {
	for i, j := range s.jobs {
		for _, src := range j.sources {
			if len(src.named)+len(src.waiting) > 0 && src.slots.HasFree(j.Class) {
				s.send(now, j, src)
				s.jobs = append(slices.Delete(s.jobs, i, i+1), j)
				return true
			}
		}
	}
	return false
}

// send makes a request of the first blocks in a list of a source. All of them follow names, or none does.
func (s *Scheduler) send(now time.Time, j *Job, src *source) {
	r := &Request{To: src.id, Job: j, IsNamed: len(src.named) > 0, source: src, answered: now}
	list := &src.waiting
	if r.IsNamed {
		list = &src.named
	}

	maxNames := 2*bits.Len(uint(len(s.reach))) + 1 // a way down the tree, and another after a fault
	followsNames := func(w *Want) bool { return j.Shares && !src.isNearby && w.names < maxNames }
	budget := min(max(src.rate.BytesIn(copyWindow/2), minBatch), maxBatch)
	var bytes, cids uint64
	for ; len(*list) > 0; *list = (*list)[1:] {
		w := (*list)[0]
		if !w.isOpen() {
			src.release(w)
			continue
		}
		cids += uint64(w.CID.ByteLen()) + 8
		isFull := len(r.Wants) == j.MaxBlocks || cids > maxCIDs || bytes >= budget && !j.Class.IsRead()
		if len(r.Wants) > 0 && (isFull || followsNames(w) != followsNames(r.Wants[0])) {
			break
		}
		r.Wants = append(r.Wants, w)
		bytes += w.size()
	}
	if len(r.Wants) == 0 {
		return
	}

	if followsNames(r.Wants[0]) {
		r.Reach = s.reachFor(now, src.id)
	}
	r.rest = r.Wants
	src.countTime(now)
	src.slots[j.Class]++
	src.requests = append(src.requests, r)
	s.ready.Send = append(s.ready.Send, r)
}

func (s *Scheduler) reachFor(now time.Time, asked peer.ID) []peer.ID {
	ids := []peer.ID{asked} // so that the list is never empty
	for _, id := range s.reach {
		if id != asked && len(ids) < maxReach && !now.Before(s.member(id).lateUntil) {
			ids = append(ids, id)
		}
	}
	return ids
}

// search looks for members that have connected, or have finished their own copy. A single read is not worth that.
func (s *Scheduler) search(now time.Time, j *Job) {
	if !j.Searches || j.isSearching || j.open == 0 {
		return
	}
	hasNearby := slices.ContainsFunc(j.sources, func(src *source) bool { return src.isHolder && src.isNearby })
	isDue := !now.Before(j.nextSearch) && !hasNearby && (j.open > 1 || !j.Class.IsRead())
	if isDue || len(j.parked) > 0 {
		j.isSearching = true
		s.ready.Search = append(s.ready.Search, Search{j, j.anyBlock(), len(j.parked) > 0})
	}
}

// anyBlock returns a block that is wanted, if it finds one.
func (j *Job) anyBlock() cid.Cid {
	for _, src := range j.sources {
		if len(src.waiting) > 0 {
			return src.waiting[0].CID
		}
		for _, r := range src.requests {
			return r.Wants[0].CID
		}
	}
	return cid.Undef
}
