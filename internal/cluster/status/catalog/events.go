package catalog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// Key is the hash by which status reports name a CID. Different CIDs can share one.
type Key uint64

// KeyOf returns the key of a CID.
func KeyOf(k cid.Cid) Key { return keyOfHash(copies.ItemHash(k)) }

// keyOfHash takes the hash of a CID, or an entry of copies.Exceptions. It clears the last byte, in which an entry
// has its kind and reason.
func keyOfHash(hash uint64) Key { return Key(copies.Waiting.Entry(hash)) }

// memberSet has a bit for each member. In a large cluster members share bits, which only causes needless lookups.
type memberSet uint32

const (
	memberBits = 32
	everybody  = ^memberSet(0)
)

// Found is what a lookup has found out about the holders of a CID.
type Found struct {
	Have, Lack []peer.ID // members whose copies count, and holders whose copies do not
	Behind     []peer.ID // see copies.Proofs
	IsShort    bool      // whether it has too few copies, so that any member may have to step in
	HasRemnant bool
}

// FoundIn returns the holders in the status of a CID.
func FoundIn(s *pinset.Summary) Found {
	if s.Path != nil { // it shows the holders of its target
		return Found{HasRemnant: s.Remnant != nil}
	}

	f := Found{Behind: s.Behind, IsShort: s.Short > 0, HasRemnant: s.Remnant != nil}
	for i := range s.Holdings {
		switch h := &s.Holdings[i]; {
		case h.Status == pinset.StatusPinned:
			f.Have = append(f.Have, h.Peer)
		case h.Assigned:
			f.Lack = append(f.Lack, h.Peer)
		}
	}
	return f
}

// Inputs says which events can change the copies of a CID.
type Inputs struct {
	key     Key
	members memberSet // those who have it or should have it
	awaited memberSet // those whose next report can show a copy without naming the CID
}

// Events is what has happened to the members and their reports.
type Events struct {
	all      bool
	keys     map[Key]bool
	members  memberSet // any of their copies may have changed
	reported memberSet // they may know more pins
}

// IsEmpty reports whether nothing has happened.
func (e *Events) IsEmpty() bool { return !e.all && len(e.keys) == 0 && e.members|e.reported == 0 }

// Affect reports whether a CID must be looked up again.
func (e *Events) Affect(in Inputs) bool {
	return e.all || in.members&e.members != 0 || in.awaited&e.reported != 0 || e.keys[in.key]
}

func (e *Events) touch(key Key) {
	if e.keys == nil {
		e.keys = map[Key]bool{}
	}
	e.keys[key] = true
}

func (e *Events) touchDifference(a, b copies.Exceptions) {
	for _, entry := range a.Difference(b) {
		e.touch(keyOfHash(entry))
	}
}

// Watcher finds events by comparing the members and their reports with its last inputs.
// It is not safe for concurrent use.
type Watcher struct {
	members *members.Members
	reports *members.Reports
	vector  func() pinset.Vector
	nodeOf  func(peer.ID) peer.ID

	isLastKnown bool // whether the lookups read the reports with copies.LastKnown

	last    inputs
	authors []peer.ID // the order of knowledge.upTo
	pending Events
}

// inputs is all that a count of copies depends on, besides the pins and their sizes.
type inputs struct {
	version   uint64 // see copies.Store.Version
	authority *identity.Authority
	view      *allocation.View
	vector    pinset.Vector
	offline   map[peer.ID]time.Time
	disputes  map[copies.HeldBy]bool
	members   map[peer.ID]member
}

type member struct {
	condition
	bit                         memberSet
	counted, latest             knowledge // temporary copies count by the latest report
	except, refusing, temporary copies.Exceptions
}

// condition is what matters for all copies of a member.
type condition struct {
	view                               *allocation.View     // that of its report; nil if the report can show no copy
	outdated                           *copies.StatusReport // such a report of an offline member still says what it had
	node                               peer.ID
	lastSeen                           int64 // in Unix seconds, if it is offline
	offline, away, uncounted, diskAway bool
	isLoose                            bool // see copies.LastKnown.ViewOf
}

// knowledge says which changes the author of a report knew.
type knowledge struct {
	report *copies.StatusReport
	upTo   []uint64 // a sequence number for each of Watcher.authors
	policy bool
}

func (k knowledge) equal(o knowledge) bool {
	return k.report == o.report && slices.Equal(k.upTo, o.upTo)
}

func (k knowledge) includes(earlier knowledge) bool {
	for i, seq := range earlier.upTo {
		if i >= len(k.upTo) || k.upTo[i] < seq {
			return false
		}
	}
	return true
}

// NewWatcher returns a Watcher whose first events affect everything. vector returns the known changes
// of the state, and nodeOf a member's IPFS node.
func NewWatcher(ms *members.Members, vector func() pinset.Vector, nodeOf func(peer.ID) peer.ID) *Watcher {
	return &Watcher{members: ms, reports: ms.Reports(), vector: vector, nodeOf: nodeOf}
}

// NewLastKnownWatcher is like NewWatcher, for lookups that use copies.LastKnown.
func NewLastKnownWatcher(ms *members.Members, vector func() pinset.Vector, nodeOf func(peer.ID) peer.ID) *Watcher {
	w := NewWatcher(ms, vector, nodeOf)
	w.isLastKnown = true
	return w
}

// Take returns the events since the last call.
func (w *Watcher) Take(ctx context.Context) Events {
	w.readInputs(ctx)
	events := w.pending
	w.pending = Events{}
	return events
}

// Offline returns the members that were offline in the last inputs. Lookups must use it, so that they
// see no state that the Watcher has missed.
func (w *Watcher) Offline() map[peer.ID]time.Time { return w.last.offline }

// InputsOf returns the inputs of a CID. Call it right after each lookup.
func (w *Watcher) InputsOf(ctx context.Context, k cid.Cid, f Found) Inputs {
	in := Inputs{key: KeyOf(k)}

	// The lookup has read the newest reports, which can be newer than w.last. If the next report undid what the
	// lookup saw, comparing it with w.last would show no change, and the entry would stay wrong. So read the inputs
	// now, and look the CID up again in the next update.
	if w.reports.Version() != w.last.version {
		w.readInputs(ctx)
		w.pending.touch(in.key)
	}

	if f.IsShort {
		in.members = everybody
	}
	for _, id := range f.Have {
		in.members |= w.last.members[id].bit
	}
	for _, id := range f.Lack {
		m := w.last.members[id]
		in.members |= m.bit
		if m.view != nil && !m.except.Lacks(uint64(in.key)) {
			in.awaited |= m.bit
		}
	}
	for _, id := range f.Behind {
		in.awaited |= w.last.members[id].bit
	}
	for _, id := range w.reports.TemporaryHolders(uint64(in.key)) {
		if !slices.Contains(f.Have, id) {
			in.awaited |= w.last.members[id].bit
		}
	}
	return in
}

// readInputs adds what has changed since the last inputs to w.pending.
func (w *Watcher) readInputs(ctx context.Context) {
	ctx = context.WithoutCancel(ctx) // later callers rely on the result
	for id := range w.last.members {
		w.reports.Counted(id) // a report that begins to count changes the version
	}

	now := inputs{version: w.reports.Version(), authority: w.members.Authority(), view: w.reports.View(), vector: w.vector(), disputes: w.reports.Disputes(), members: map[peer.ID]member{}}
	now.offline, _ = w.members.OfflineSince()
	away, uncounted, _ := w.members.Away()

	if now.authority != w.last.authority {
		w.pending.all = true
		w.last = inputs{}
		w.authors = nil
	}
	for id := range now.vector {
		if _, known := w.last.vector[id]; !known {
			w.authors = append(w.authors, id)
		}
	}

	sameState := maps.Equal(now.vector, w.last.vector)
	for i, record := range now.authority.Members() {
		id := record.Peer
		old := w.last.members[id]
		m := member{bit: 1 << (i % memberBits)}
		if sameState {
			m.counted = old.counted
		}
		m.counted = w.knowledgeOf(ctx, w.reports.Counted(id), m.counted)
		m.latest = w.knowledgeOf(ctx, w.reports.Latest(id), m.counted)
		m.refusing, m.temporary = w.reports.RefusedAndTemporary(id)

		lastSeen, isOffline := now.offline[id]
		m.condition = condition{node: w.nodeOf(id), lastSeen: lastSeen.Unix(), offline: isOffline, away: away[id], uncounted: uncounted[id], diskAway: w.members.DiskAway(id)}
		if r := m.counted.report; r != nil {
			m.except = r.Except
			switch {
			case !r.Except.IsKnown():
			case w.isLastKnown:
				m.view, m.isLoose = w.reports.LastKnown(ctx).ViewOf(id)
			case m.counted.policy:
				m.view = w.reports.ByDigest(r.View)
			}
			if m.view == nil && isOffline {
				m.outdated = r
			}
		}

		now.members[id] = m
		if w.isLastKnown && m.mayProveOthers(old, now.view) {
			w.pending.all = true
		}
		if !w.pending.all {
			w.pending.compare(old, m)
		}
	}

	for _, disputes := range []map[copies.HeldBy]bool{now.disputes, w.last.disputes} {
		for d := range disputes {
			if now.disputes[d] != w.last.disputes[d] {
				w.pending.touch(keyOfHash(d.Item))
			}
		}
	}
	w.last = now
}

// mayProveOthers reports whether a member's report may newly prove copies that are neither assigned to it nor named
// in the report. Their entries do not know of the member.
func (m member) mayProveOthers(old member, current *allocation.View) bool {
	isReadAnew := m.view != old.view || m.isLoose != old.isLoose
	countsAgain := old.uncounted && !m.uncounted || old.counted.report != nil && !old.except.IsKnown() && m.except.IsKnown()
	return isReadAnew && m.view != nil && m.view != current || countsAgain
}

// knowledgeOf returns known if that is about the same report.
func (w *Watcher) knowledgeOf(ctx context.Context, r *copies.StatusReport, known knowledge) knowledge {
	switch r {
	case nil:
		return knowledge{}
	case known.report:
		return known
	}

	k := knowledge{report: r, policy: w.reports.KnowsPolicy(ctx, r)}
	for _, author := range w.authors {
		k.upTo = append(k.upTo, w.reports.KnownUpTo(r, author))
	}
	return k
}

// compare adds the events between the old and new inputs of a member.
func (e *Events) compare(old, now member) {
	e.touchDifference(old.except, now.except)
	e.touchDifference(old.refusing, now.refusing)
	e.touchDifference(old.temporary, now.temporary)

	if !now.counted.equal(old.counted) || !now.latest.equal(old.latest) {
		e.reported |= now.bit
	}
	if now.condition != old.condition || !now.counted.includes(old.counted) {
		e.touchMember(now)
	}
	if !now.latest.includes(old.latest) {
		e.touchDifference(now.temporary, copies.Exceptions{})
	}
}

// touchMember affects the CIDs that a member should hold, and those that it holds or refuses in place of others.
func (e *Events) touchMember(m member) {
	e.members |= m.bit
	e.touchDifference(m.refusing, copies.Exceptions{})
	e.touchDifference(m.temporary, copies.Exceptions{})
}
