package identity

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Authority contains the members of a cluster, their roles and the policy. It is
// immutable and safe for concurrent use.
//
// It is computed from entries in blocks that Check has accepted. Their order does not
// matter, so all members get the same result. New fields must not depend on the order,
// either. Entries that cannot be decoded are ignored.
type Authority struct {
	founding *Founding
	peers    map[peer.ID]*peerInfo
	policy   register[Policy]
	links    map[peer.ID]register[Link] // never changed; see addLink
	invites  map[peer.ID]inviteInfo     // never changed; see addInvite
	level    uint64
	secret   register[secretRecord]

	membersOnce sync.Once
	members     []Record
}

// peerInfo contains what an Authority knows about one peer. Call clone to change it.
type peerInfo struct {
	record         register[Record]
	role           register[Role]
	ballot         register[ballot] // the peer's vote for a new admin
	admissions     []admission      // sorted by height; never changed
	maxSeq         uint64           // highest sequence number of the peer's records
	maxIncarnation uint64           // highest incarnation in the peer's records; this number rises when the peer joins again
	leftBelow      uint64           // records with an incarnation below this number are invalid, because the peer has left the cluster
	absentBelow    uint64           // records with an incarnation below this number are invalid, because the peer was removed for absence
	absenceVotes   map[absenceVote]struct{}
	adminSince     uint64             // 1 + the height of the lowest block that made the peer an admin; 0 if there is none
	promotedBy     map[peer.ID]uint64 // like adminSince, for the blocks of each author
	evictedBy      map[peer.ID]uint64 // maps each admin who has evicted the peer to a number; the peer's records with an incarnation below this number are invalid
	evictedBelow   uint64             // records with an incarnation below this number are invalid, because an admin has evicted the peer (see settleEvictions)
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
	c.absenceVotes, c.evictedBy = maps.Clone(p.absenceVotes), maps.Clone(p.evictedBy)
	c.promotedBy = maps.Clone(p.promotedBy)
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
func (p *peerInfo) minIncarnation() uint64 { return max(p.leftBelow, p.absentBelow, p.evictedBelow) }

func (p *peerInfo) isMember() bool {
	return p != nil && p.record.raw != nil && p.record.value.Incarnation >= p.minIncarnation()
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
	a := &Authority{founding: f, peers: map[peer.ID]*peerInfo{}, level: 1}
	return a.With(entries...)
}

// With returns a new Authority that also takes the given entries into account. They can
// contain member records, removals, roles, invites, admissions, links and policies.
func (a *Authority) With(entries ...Entry) *Authority {
	if len(entries) == 0 {
		return a
	}
	b := a.clone()
	cloned := make(map[peer.ID]bool, len(entries))
	edit := func(id peer.ID) *peerInfo {
		if !cloned[id] {
			b.peers[id] = b.peers[id].clone()
			cloned[id] = true
		}
		return b.peers[id]
	}
	settle := false
	for _, e := range entries {
		settle = settle || strings.HasPrefix(e.Key, rolePrefix) || strings.HasPrefix(e.Key, RemovalPrefix)
		switch {
		case strings.HasPrefix(e.Key, MemberPrefix):
			addRecord(e, edit)
		case strings.HasPrefix(e.Key, rolePrefix):
			addRole(e, edit)
		case strings.HasPrefix(e.Key, InvitePrefix):
			b.addInvite(e)
		case strings.HasPrefix(e.Key, AdmissionPrefix):
			addAdmission(e, edit)
		case strings.HasPrefix(e.Key, linkPrefix):
			b.addLink(e)
		case strings.HasPrefix(e.Key, RemovalPrefix):
			addRemoval(e, edit)
		case strings.HasPrefix(e.Key, BallotPrefix):
			addBallot(e, edit)
		case e.Key == PolicyKey:
			if p, err := DecodePolicy(e.Value); err == nil {
				b.policy.update(p, e)
			}
		case e.Key == SecretKey:
			b.addSecret(e)
		case e.Key == FormatKey:
			if level, err := decodeFormat(e.Value); err == nil {
				b.level = max(b.level, level)
			}
		}
	}
	if settle {
		b.settleEvictions(edit)
	}
	return b
}

// settleEvictions decides which evictions are valid. Evictions by evicted admins are
// invalid. If admins have evicted each other, the one with the highest rank stays a
// member.
func (a *Authority) settleEvictions(edit func(peer.ID) *peerInfo) {
	undecided := map[peer.ID]bool{} // evicted peers, until it is known whether one of their evictions is valid
	for id, p := range a.peers {
		if len(p.evictedBy) > 0 {
			undecided[id] = true
		}
	}
	settle := func(id peer.ID, evicted bool) {
		delete(undecided, id)
		below := uint64(0)
		if evicted {
			below = slices.Max(slices.Collect(maps.Values(a.peers[id].evictedBy)))
		}
		if below != a.peers[id].evictedBelow {
			edit(id).evictedBelow = below
		}
	}
	for len(undecided) > 0 {
		count := len(undecided)
		for id := range undecided {
			evicted, unclear := false, false // evicted is true if one of the evictions is valid; unclear is true if one of them has not been checked yet
			for admin := range a.peers[id].evictedBy {
				evicted = evicted || !undecided[admin] && (a.peers[admin] == nil || a.peers[admin].evictedBelow == 0)
				unclear = unclear || undecided[admin]
			}
			if evicted || !unclear {
				settle(id, evicted)
			}
		}
		if len(undecided) < count {
			continue
		}
		circle := a.firstCircle(undecided) // not empty, because each undecided peer was evicted by another undecided peer
		senior := circle[0]
		for _, id := range circle {
			if a.outranks(id, senior) {
				senior = id
			}
		}
		for _, id := range circle {
			settle(id, id != senior)
		}
	}
}

// firstCircle returns admins who have evicted each other in a circle: A evicted B, B
// evicted C, and C evicted A.
func (a *Authority) firstCircle(undecided map[peer.ID]bool) (circle []peer.ID) {
	for id := range undecided {
		evictors, seen := []peer.ID{}, map[peer.ID]bool{} // undecided peers who have evicted id, their undecided evictors, and so on
		for next := []peer.ID{id}; len(next) > 0; next = next[1:] {
			for admin := range a.peers[next[0]].evictedBy {
				if undecided[admin] && !seen[admin] {
					seen[admin] = true
					evictors, next = append(evictors, admin), append(next, admin)
				}
			}
		}
		if circle == nil || len(evictors) < len(circle) {
			circle = evictors // the shortest list of evictors is one circle; a longer list can contain several
		}
	}
	return circle
}

// outranks reports whether the first admin has a higher rank than the second. The founder
// ranks highest, and then the admin who has had the role for longest.
func (a *Authority) outranks(admin, rival peer.ID) bool {
	switch founder := a.founding.founder; {
	case admin == founder || rival == founder:
		return admin == founder
	case a.peers[admin].adminSince != a.peers[rival].adminSince:
		return a.peers[admin].adminSince-1 < a.peers[rival].adminSince-1 // 0 (never an admin) comes last, because 0-1 overflows to the highest uint64
	}
	return admin < rival
}

func (a *Authority) clone() *Authority {
	return &Authority{
		founding: a.founding, invites: a.invites, peers: maps.Clone(a.peers), policy: a.policy, links: a.links, level: a.level,
		secret: a.secret,
	}
}

func addRecord(e Entry, edit func(peer.ID) *peerInfo) {
	if MemberKey(e.Author) != e.Key {
		return
	}
	r, err := decodeAcceptedRecord(e.Value)
	if err != nil || r.Peer != e.Author {
		return
	}
	p := edit(r.Peer)
	p.record.update(r, e)
	p.maxSeq, p.maxIncarnation = max(p.maxSeq, r.Seq), max(p.maxIncarnation, r.Incarnation)
}

func addRole(e Entry, edit func(peer.ID) *peerInfo) {
	id, err := parsePeerKey(e.Key, rolePrefix)
	if err != nil {
		return
	}
	role, err := decodeRole(e.Value)
	if err != nil {
		return
	}
	p := edit(id)
	p.role.update(role, e)
	if role == RoleAdmin && (p.adminSince == 0 || e.Priority+1 < p.adminSince) {
		p.adminSince = e.Priority + 1
	}
	if since := p.promotedBy[e.Author]; role == RoleAdmin && (since == 0 || e.Priority+1 < since) {
		if p.promotedBy == nil {
			p.promotedBy = map[peer.ID]uint64{}
		}
		p.promotedBy[e.Author] = e.Priority + 1
	}
}

func addRemoval(e Entry, edit func(peer.ID) *peerInfo) {
	r, err := parseRemovalKey(e.Key)
	if err != nil || r.signer != e.Author {
		return
	}
	cause, err := decodeCause(e.Value)
	if err != nil {
		return
	}
	p := edit(r.removed)
	next := max(r.incarnation, r.incarnation+1) // for LastIncarnation, adding 1 would overflow to 0
	switch cause {
	case CauseSelf:
		p.leftBelow = max(p.leftBelow, next)
	case CauseAdmin:
		if r.signer == r.removed {
			p.leftBelow = max(p.leftBelow, next)
			break
		}
		if p.evictedBy == nil {
			p.evictedBy = map[peer.ID]uint64{}
		}
		p.evictedBy[r.signer] = max(p.evictedBy[r.signer], next)
	case CauseMajority:
		p.absentBelow = max(p.absentBelow, next)
		p.addVote(absenceVote{r.signer, r.incarnation})
	case CauseAbsent:
		p.addVote(absenceVote{r.signer, r.incarnation})
	}
}

// Founding returns the cluster's founding record.
func (a *Authority) Founding() *Founding { return a.founding }

// Members returns all members, sorted by peer id. The caller must not change the slice.
func (a *Authority) Members() []Record {
	a.membersOnce.Do(func() {
		for _, p := range a.peers {
			if p.isMember() {
				a.members = append(a.members, p.record.value)
			}
		}
		slices.SortFunc(a.members, func(x, y Record) int { return cmp.Compare(x.Peer, y.Peer) })
	})
	return a.members
}

// Member returns a peer's record. It returns false if the peer is not a member.
func (a *Authority) Member(id peer.ID) (Record, bool) {
	if p := a.peers[id]; p.isMember() {
		return p.record.value, true
	}
	return Record{}, false
}

// IsMember reports whether a peer is a member now.
func (a *Authority) IsMember(id peer.ID) bool { return a.peers[id].isMember() }

// EverMember reports whether a peer is or was a member.
func (a *Authority) EverMember(id peer.ID) bool {
	p := a.peers[id]
	return p != nil && p.record.raw != nil
}

// Role returns the role of a peer. If no admin has chosen one, the founder is an admin,
// and other peers have the role from their invite. Without one, they are writers or keepers,
// depending on the policy.
func (a *Authority) Role(id peer.ID) Role {
	switch p := a.peers[id]; {
	case p != nil && p.role.value != RoleDefault:
		return p.role.value
	case id == a.founding.founder:
		return RoleAdmin
	case p.admitted().role != RoleDefault:
		return p.admitted().role
	case a.Policy().Writers == ListedWriters:
		return RoleKeeper
	}
	return RoleWriter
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
func (a *Authority) IsEvicted(id peer.ID) bool {
	p := a.peers[id]
	return p != nil && p.evictedBelow == LastIncarnation
}

// Rivals returns the higher-ranking admins whom the given admin has evicted.
func (a *Authority) Rivals(admin peer.ID) (out []peer.ID) {
	return slices.DeleteFunc(a.EvictedBy(admin), func(id peer.ID) bool { return !a.outranks(id, admin) })
}

// EvictedBy returns all peers that an admin has evicted, even if the eviction is invalid.
func (a *Authority) EvictedBy(admin peer.ID) (out []peer.ID) {
	for id, p := range a.peers {
		if p.evictedBy[admin] > 0 {
			out = append(out, id)
		}
	}
	return out
}

// Evictors returns the admins who have evicted a peer, in no particular order.
func (a *Authority) Evictors(id peer.ID) []peer.ID {
	if p := a.peers[id]; p != nil {
		return slices.Collect(maps.Keys(p.evictedBy))
	}
	return nil
}

// MayReturn reports whether a peer was removed only because it was absent. It can then
// return without a new invite.
func (a *Authority) MayReturn(id peer.ID) bool {
	return a.EverMember(id) && !a.IsMember(id) && max(a.peers[id].leftBelow, a.peers[id].evictedBelow) < a.peers[id].absentBelow
}

// AnyMayReturn reports whether MayReturn is true for at least one peer.
func (a *Authority) AnyMayReturn() bool {
	for id := range a.peers {
		if a.MayReturn(id) {
			return true
		}
	}
	return false
}

// AbsenceVotes counts the active members, and their votes to remove an absent member. It
// also returns whether the given voter has voted.
func (a *Authority) AbsenceVotes(id, voter peer.ID) (votes, active int, voted bool) {
	p := a.peers[id]
	if !p.isMember() {
		return 0, 0, false
	}
	_, voted = p.absenceVotes[absenceVote{voter, p.record.value.Incarnation}]
	votes, active = a.countVotes(id, p.record.value.Incarnation, "")
	return votes, active, voted
}

// NextIncarnation returns the lowest number that a peer's new member record may have in
// the field Incarnation. A former member needs a higher number to become a member again.
func (a *Authority) NextIncarnation(id peer.ID) uint64 {
	if p := a.peers[id]; p != nil {
		return max(p.maxIncarnation, p.minIncarnation())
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
	b := a.clone()
	b.peers[id] = b.peers[id].clone()
	b.peers[id].leftBelow, b.peers[id].absentBelow, b.peers[id].evictedBelow = 0, 0, 0
	return b
}

// Evidence returns the entries that prove the current membership, sorted by key.
func (a *Authority) Evidence() []Entry {
	var out []Entry
	for id, p := range a.peers {
		if !p.isMember() {
			continue
		}
		out = append(out, Entry{Author: id, Key: MemberKey(id), Value: p.record.raw})
		if role := p.admitted().role; role != RoleDefault && p.role.value == RoleDefault { // the role from the invite
			value, _ := role.Encode() // encoding a single string cannot fail
			out = append(out, Entry{Key: RoleKey(id), Value: value})
		} else if p.role.raw != nil {
			out = append(out, Entry{Key: RoleKey(id), Value: p.role.raw})
		}
	}
	if a.policy.raw != nil {
		out = append(out, Entry{Key: PolicyKey, Value: a.policy.raw})
	}
	slices.SortFunc(out, func(x, y Entry) int { return cmp.Compare(x.Key, y.Key) })
	return out
}
