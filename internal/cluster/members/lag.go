package members

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// maxLag is how long two members that are online may come no closer to each other.
const maxLag = 10 * time.Minute

// lags distinguishes a member that is stuck from one that keeps up with a stream of changes. Digests
// cannot, because both members' digests always differ from this peer's.
type lags struct {
	mu      sync.Mutex
	members map[peer.ID]lag // those that are online, and have another digest
}

// lag describes how this peer and one member catch up with each other.
type lag struct {
	epochs      [2]uint64 // of this peer and of the member; a compaction makes the goals meaningless
	here, there goal
	sameHeads   time.Time // since when only the digests differ, or zero
}

// goal is what one side had at some time, and the other one has to reach. Later changes do not move it.
type goal struct {
	distance func(pinset.PeerState) uint64 // 0 once the goal is reached
	least    uint64                        // the shortest distance so far
	moved    time.Time                     // when that was measured
}

// advance measures the distance. If the goal is reached, next becomes the new one.
func (g *goal) advance(now time.Time, s pinset.PeerState, next func(pinset.PeerState) uint64) {
	var left uint64
	if g.distance != nil {
		left = g.distance(s)
	}

	if left == 0 {
		*g = goal{distance: next, least: next(s), moved: now}
	} else if left < g.least {
		g.least = left
		g.moved = now
	}
}

// since returns when the slower side last came closer, or zero if the member is offline or in sync.
func (ls *lags) since(id peer.ID) time.Time {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.members[id]
	return slices.MinFunc([]time.Time{l.here.moved, l.there.moved, cmp.Or(l.sameHeads, l.here.moved)}, time.Time.Compare)
}

// differing returns the members that are online, and have another digest. It includes the absent ones,
// because a member with a rival history cannot return.
func (ms *Members) differing(count pinset.Agreement) (out []pinset.PeerState) {
	for _, s := range ms.peerStates() {
		if slices.Contains(count.Behind, s.ID) {
			out = append(out, s)
		}
	}
	for _, s := range ms.network.Absentees() {
		if ms.isOnline(s, s.Connected) && s.Digest != ms.state.Summary().Digest {
			out = append(out, s)
		}
	}
	return out
}

// measureLags is a step of Monitor.
func (ms *Members) measureLags(differing []pinset.PeerState) {
	ms.lags.mu.Lock()
	before := ms.lags.members
	ms.lags.mu.Unlock()

	awake := ms.AwakeSince()
	now := ms.clock.Monotonic()
	own := ms.state.Summary()
	next := map[peer.ID]lag{}
	for _, s := range differing {
		id := s.ID
		l := before[id]
		if epochs := [2]uint64{ms.state.Epoch(), s.Epoch}; epochs != l.epochs || ms.lags.since(id).Before(awake) {
			l = lag{epochs: epochs}
		}

		l.here.advance(now, s, ms.distanceTo(s))
		l.there.advance(now, s, ms.distanceFrom(ms.state.Vector(), own.Blocks))
		if slices.Equal(s.Heads, own.Heads) {
			l.sameHeads = cmp.Or(l.sameHeads, now)
		} else {
			l.sameHeads = time.Time{}
		}
		next[id] = l
	}

	ms.lags.mu.Lock()
	defer ms.lags.mu.Unlock()
	ms.lags.members = next
}

// distanceTo measures how far this peer is from what a member has now.
func (ms *Members) distanceTo(target pinset.PeerState) func(pinset.PeerState) uint64 {
	isUnknown := func(head cid.Cid) bool {
		known, err := ms.state.Known(ms.tasks.Context(), head)
		return err != nil || !known
	}
	return func(pinset.PeerState) uint64 {
		if !slices.ContainsFunc(target.Heads, isUnknown) {
			return 0
		}
		return deltasLeft(ms.state.Summary().Blocks, target.Blocks)
	}
}

// distanceFrom measures how far a member is from what this peer has now.
func (ms *Members) distanceFrom(changes pinset.Vector, deltas uint64) func(pinset.PeerState) uint64 {
	return func(s pinset.PeerState) uint64 {
		unreported := ms.unreported(s.ID, changes)
		if unreported == 0 && s.Blocks >= deltas {
			return 0
		}
		return unreported + deltasLeft(s.Blocks, deltas)
	}
}

// deltasLeft returns how many deltas a log lacks at least, if it is known to lack some of another one.
func deltasLeft(have, want uint64) uint64 { return max(want, have+1) - have }
