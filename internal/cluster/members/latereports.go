package members

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// awaitedReports remembers for which reports this peer waits.
type awaitedReports struct {
	mu      sync.Mutex
	members map[peer.ID]awaitedReport
}

// awaitedReport is one that includes what this peer knew at some time. Later changes do not move the
// goal, so a member that keeps up with a stream of them is never late for long.
type awaitedReport struct {
	vector pinset.Vector
	since  time.Time
}

// LateReports returns the members that are not known to be offline, and whose status report is not
// current. Each has the time of the first call that has found this, so call it regularly.
func (ms *Members) LateReports() map[peer.ID]time.Time {
	now := ms.clock.Monotonic()
	vector := ms.state.Vector()
	awake := ms.AwakeSince()
	unheard := ms.Offline()
	offline, isolated := ms.OfflineSince()

	w := &ms.awaited
	w.mu.Lock()
	defer w.mu.Unlock()
	next := map[peer.ID]awaitedReport{}
	late := map[peer.ID]time.Time{}
	for _, m := range ms.state.Authority().Members() {
		id := m.Peer
		if slices.Contains(unheard, id) {
			if _, isOffline := offline[id]; !isOffline && !isolated { // this peer has just started
				late[id] = awake
			}
			continue
		}
		if ms.hasReported(id, vector) {
			continue
		}

		r, wasLate := w.members[id]
		if !wasLate || r.since.Before(awake) || ms.hasReported(id, r.vector) {
			r = awaitedReport{vector, now}
		}
		next[id] = r
		late[id] = r.since
	}

	w.members = next
	return late
}

// hasReported reports whether a member's latest status report is complete, and includes some changes.
func (ms *Members) hasReported(id peer.ID, changes pinset.Vector) bool {
	r := ms.reports.Latest(id)
	if r == nil || !r.Except.IsKnown() {
		return false
	}
	if maps.Equal(r.Vector, changes) {
		return true
	}

	for author, known := range changes {
		isAhead := r.Vector[author].Seq > known.Seq
		if !isAhead && ms.reports.KnownUpTo(r, author) < known.Seq {
			return false
		}
	}
	return true
}
