package identity

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Authority contains the members of a cluster, their roles and the policy. It is
// immutable and safe for concurrent use.
//
// It is computed from entries in blocks that Check has accepted. Their order does not
// matter, so all members get the same result. New fields must not depend on the order,
// either. Entries that cannot be decoded are ignored.
//
// Reinstated and FromEvidence set fields directly, so their results do not follow from any entries.
// Only read from such an Authority: With and Without would undo some of those changes.
type Authority struct {
	// founding is never nil, and is the same in every Authority that is derived from this one.
	founding *Founding

	// peers has each peer that a member record, a departure or a vote is about. With never removes
	// one. A peer in it need not be a member, or even have a record; see EverMember.
	//
	// Invariant: no value is nil. Authorities share the map and its values, so clone both before a
	// change.
	peers map[peer.ID]*peerInfo

	// outvoted has the peers that more than half of the voters call absent. It follows from peers and
	// rights, and is computed anew when either changes. Outvoted peers still count as voters, so no
	// result depends on another one.
	//
	// Invariant: each key is in peers, and each value is true.
	outvoted map[peer.ID]bool

	// height is the greatest height of an entry that With has seen. Without does not lower it.
	//
	// Invariant: no entry is higher, so the entries that After adds are the newest.
	height uint64

	// rights never depends on peers or outvoted. So a member keeps its role when it is absent or
	// leaves.
	rights

	// members caches the result of Members, and only that method may read it. These are the only
	// fields that change after construction. So never copy an Authority, or compare these fields.
	membersOnce sync.Once
	members     []Record
}

// peerInfo contains what a peer has said about itself, and the votes that it is absent. Call clone to change it.
type peerInfo struct {
	record         register[Record]
	maxSeq         uint64 // highest sequence number of the peer's records
	maxIncarnation uint64 // highest incarnation in the peer's records; this number rises when the peer joins again
	leftBelow      uint64 // records with an incarnation below this number are invalid, because the peer has left the cluster
	absenceVotes   map[absenceVote]struct{}
}

// absenceVote is a vote that a peer is absent. It expires when the peer returns.
type absenceVote struct {
	voter       peer.ID
	incarnation uint64
}

// clone returns a copy that may be changed. If p is nil, the copy is empty.
func (p *peerInfo) clone() *peerInfo {
	if p == nil {
		return &peerInfo{}
	}
	c := *p
	c.absenceVotes = maps.Clone(p.absenceVotes)
	return &c
}

func (p *peerInfo) addVote(v absenceVote) {
	if p.absenceVotes == nil {
		p.absenceVotes = make(map[absenceVote]struct{})
	}
	p.absenceVotes[v] = struct{}{}
}

// minIncarnation returns the lowest valid incarnation of the peer's member record. A
// removed peer needs a higher incarnation to join again.
func (a *Authority) minIncarnation(id peer.ID) uint64 {
	p := a.peers[id]
	below := max(p.leftBelow, a.absentBelow[id], a.evictedBelow[id])
	if a.outvoted[id] {
		below = max(below, p.record.value.Incarnation+1)
	}
	return below
}

// register holds the current value of a key in the cluster's state, for example the role
// of a member.
type register[T any] struct {
	value    T
	raw      []byte // nil if the key was never written
	priority uint64 // height of the block that has set the value
}

// update stores the value of an entry if the entry has a greater height in the log than
// the current value. If the heights are equal, the greater encoding wins.
func (r *register[T]) update(v T, e Entry) {
	if r.raw == nil || e.Priority > r.priority ||
		e.Priority == r.priority && bytes.Compare(e.Value, r.raw) > 0 {
		*r = register[T]{v, e.Value, e.Priority}
	}
}

// NewAuthority computes the members, roles and policy of a cluster from member records,
// settings and removals in the replicated state.
func NewAuthority(f *Founding, entries ...Entry) *Authority {
	a := &Authority{founding: f, peers: map[peer.ID]*peerInfo{}}
	a.derive(nil)
	return a.With(entries...)
}

// With returns a new Authority that also takes the given entries into account. They can
// contain member records, removals, charters, roles, invites, admissions, links and policies.
func (a *Authority) With(entries ...Entry) *Authority {
	if len(entries) == 0 {
		return a
	}
	b := &Authority{founding: a.founding, peers: maps.Clone(a.peers), height: a.height, rights: a.rights}
	cloned := make(map[peer.ID]bool, len(entries))
	edit := func(id peer.ID) *peerInfo {
		if !cloned[id] {
			b.peers[id] = b.peers[id].clone()
			cloned[id] = true
		}
		return b.peers[id]
	}

	var added []*grant
	for _, e := range entries {
		b.height = max(b.height, e.Priority)
		if g := decodeGrant(e); g != nil {
			added = append(added, g)
		} else if prefix(e.Key) == 'm' {
			addRecord(e, edit)
		} else if prefix(e.Key) == 'x' {
			addRemoval(e, edit)
		}
	}

	if len(added) > 0 {
		all := slices.Concat(a.grants, added)
		slices.SortFunc(all, compareGrants)
		b.derive(slices.CompactFunc(all, func(x, y *grant) bool { return x.id == y.id }))
	}

	b.findOutvoted()
	return b
}

// findOutvoted sets a.outvoted. Call it after a.peers and a.rights are final, because they decide who
// may vote.
func (a *Authority) findOutvoted() {
	var outvoted map[peer.ID]bool
	for id, p := range a.peers {
		if len(p.absenceVotes) == 0 {
			continue
		}
		if votes, voters := a.countVotes(id); 2*votes > voters {
			if outvoted == nil {
				outvoted = map[peer.ID]bool{}
			}
			outvoted[id] = true
		}
	}
	a.outvoted = outvoted
}

// hasValidRecord reports whether a peer is a member, or would be without votes that it is absent.
func (a *Authority) hasValidRecord(id peer.ID) bool {
	if !a.EverMember(id) || !a.IsEntitled(id) {
		return false
	}
	p := a.peers[id]
	return p.record.value.Incarnation >= max(p.leftBelow, a.absentBelow[id], a.evictedBelow[id])
}

// IsVoter reports whether a peer has a vote on the absence of others.
func (a *Authority) IsVoter(id peer.ID) bool {
	return a.IsConfirmed(id) && a.hasValidRecord(id) && a.peers[id].record.value.State == Active
}

// countVotes counts the voters, and their votes that a peer's current incarnation is absent.
func (a *Authority) countVotes(id peer.ID) (votes, voters int) {
	p := a.peers[id]
	for v := range p.absenceVotes {
		if v.incarnation == p.record.value.Incarnation && v.voter != id && a.IsVoter(v.voter) {
			votes++
		}
	}
	for other := range a.peers {
		if a.IsVoter(other) {
			voters++
		}
	}
	return votes, voters
}

func addRecord(e Entry, edit func(peer.ID) *peerInfo) {
	if MemberKey(e.Author) != e.Key {
		return
	}
	r, err := decodeAcceptedRecord(e.Value)
	if err != nil || r.Peer != e.Author || r.Validate() != nil {
		return
	}
	p := edit(r.Peer)
	p.record.update(r, e)
	p.maxSeq = max(p.maxSeq, r.Seq)
	p.maxIncarnation = max(p.maxIncarnation, r.Incarnation)
}

// addRemoval adds a departure, or a vote that a peer is absent.
func addRemoval(e Entry, edit func(peer.ID) *peerInfo) {
	switch r, cause, ok := decodeRemoval(e); {
	case ok && cause == CauseSelf && r.removed == e.Author:
		p := edit(r.removed)
		p.leftBelow = max(p.leftBelow, r.validFrom())
	case ok && cause == CauseAbsent:
		edit(r.removed).addVote(absenceVote{r.signer, r.incarnation})
	}
}

// Founding returns the cluster's founding record.
func (a *Authority) Founding() *Founding { return a.founding }

// Members returns all members, sorted by peer id. The caller must not change the slice.
func (a *Authority) Members() []Record {
	a.membersOnce.Do(func() {
		for id, p := range a.peers {
			if a.IsMember(id) {
				a.members = append(a.members, p.record.value)
			}
		}
		slices.SortFunc(a.members, func(x, y Record) int { return cmp.Compare(x.Peer, y.Peer) })
	})
	return a.members
}

// Member returns a peer's record. It returns false if the peer is not a member.
func (a *Authority) Member(id peer.ID) (Record, bool) {
	if a.IsMember(id) {
		return a.peers[id].record.value, true
	}
	return Record{}, false
}

// IsMember reports whether a peer is a member now.
func (a *Authority) IsMember(id peer.ID) bool { return a.hasValidRecord(id) && !a.outvoted[id] }

// EverMember reports whether a peer is or was a member.
func (a *Authority) EverMember(id peer.ID) bool {
	p := a.peers[id]
	return p != nil && p.record.raw != nil
}

// EverMembers returns the peers for which EverMember is true, sorted by peer id.
func (a *Authority) EverMembers() []peer.ID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.peers)), func(id peer.ID) bool { return !a.EverMember(id) })
}

// LastRecord returns the latest record of a member or former member. It returns false if the
// peer has never been a member.
func (a *Authority) LastRecord(id peer.ID) (Record, bool) {
	if !a.EverMember(id) {
		return Record{}, false
	}
	return a.peers[id].record.value, true
}

// CanWrite reports whether a peer is a member that may write pins.
func (a *Authority) CanWrite(id peer.ID) bool { return a.IsMember(id) && a.Role(id) >= RoleWriter }

// Policy returns the settings of the whole cluster.
func (a *Authority) Policy() Policy {
	if a.policy.raw == nil {
		return a.founding.policy
	}
	return a.policy.value
}

// Level returns the cluster's feature level. Above OwnLevel, this peer needs an update.
func (a *Authority) Level() uint64 { return a.level }

// IsEvicted reports whether an admin has removed a peer permanently.
func (a *Authority) IsEvicted(id peer.ID) bool { return a.evictedBelow[id] == LastIncarnation }

// MayReturn reports whether a peer was removed only because it was absent. It can then
// return without a new invite.
func (a *Authority) MayReturn(id peer.ID) bool {
	if !a.MayRejoin(id) {
		return false
	}
	return max(a.peers[id].leftBelow, a.evictedBelow[id]) < a.minIncarnation(id)
}

// AcceptsHeadsOf reports whether a peer's deltas are accepted without a member's delta on top. That includes
// absent members, because two sides of a partition can have removed each other.
func (a *Authority) AcceptsHeadsOf(id peer.ID) bool {
	return a.IsMember(id) || a.level >= ConvergeLevel && a.MayReturn(id)
}

// HasLeft reports whether a peer has left the cluster, and has not joined again.
func (a *Authority) HasLeft(id peer.ID) bool {
	return a.EverMember(id) && a.peers[id].record.value.Incarnation < a.peers[id].leftBelow
}

// Absentees returns the last records of the peers that were removed for absence, sorted by peer id.
func (a *Authority) Absentees() (out []Record) {
	for id, p := range a.peers {
		if a.MayReturn(id) {
			out = append(out, p.record.value)
		}
	}
	slices.SortFunc(out, func(x, y Record) int { return cmp.Compare(x.Peer, y.Peer) })
	return out
}

// IsOutvoted reports whether only the votes on its absence keep a peer from being a member. It is a
// member again if these votes lose their majority, unless the removal was confirmed with
// LastingAbsence.
func (a *Authority) IsOutvoted(id peer.ID) bool { return a.outvoted[id] && a.hasValidRecord(id) }

// AnyMayReturn reports whether MayReturn is true for at least one peer.
func (a *Authority) AnyMayReturn() bool {
	for id := range a.peers {
		if a.MayReturn(id) {
			return true
		}
	}
	return false
}

// AbsenceVotes counts the members that have a vote, and their votes to remove an absent member.
// It also returns whether the given voter has voted.
func (a *Authority) AbsenceVotes(id, voter peer.ID) (votes, voters int, voted bool) {
	if !a.IsMember(id) {
		return 0, 0, false
	}
	p := a.peers[id]
	_, voted = p.absenceVotes[absenceVote{voter, p.record.value.Incarnation}]
	votes, voters = a.countVotes(id)
	return votes, voters, voted
}

// NextIncarnation returns the lowest number that a peer's new member record may have in
// the field Incarnation. A former member needs a higher number to become a member again.
func (a *Authority) NextIncarnation(id peer.ID) uint64 {
	if p := a.peers[id]; p != nil {
		return max(p.maxIncarnation, a.minIncarnation(id))
	}
	return 0
}

// NextSeq returns the lowest sequence number that a new record of a peer may have.
func (a *Authority) NextSeq(id peer.ID) uint64 {
	if p := a.peers[id]; p != nil {
		return p.maxSeq + 1
	}
	return 1
}

// Reinstated returns an Authority in which the given former member is a member again.
func (a *Authority) Reinstated(id peer.ID) *Authority {
	if !a.EverMember(id) || a.IsMember(id) {
		return a
	}
	b := &Authority{founding: a.founding, peers: maps.Clone(a.peers), outvoted: maps.Clone(a.outvoted), height: a.height, rights: a.rights}
	b.peers[id] = b.peers[id].clone()
	b.peers[id].leftBelow = 0
	b.absentBelow = maps.Clone(a.absentBelow)
	b.evictedBelow = maps.Clone(a.evictedBelow)
	b.confirmed = maps.Clone(a.confirmed)
	delete(b.outvoted, id)
	delete(b.absentBelow, id)
	delete(b.evictedBelow, id)
	if !b.IsEntitled(id) {
		b.confirmed[id] = &grant{what: confirmation(RoleDefault)}
	}
	return b
}
