package compaction

import (
	"bytes"
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// A compaction starts if both limits for deltas are exceeded, or both limits for changes.
const (
	minBlocks     = 20_000
	blocksPerPin  = 4
	minChanges    = 100_000
	changesPerPin = 8 // an update of a pin counts as two changes: a removal and an addition
)

// IsLong reports whether the history is much longer than the current pins need. Both
// deltas and changes matter, because a delta can contain one change or a thousand.
func IsLong(blocks, changes, pins uint64) bool {
	return blocks > max(minBlocks, blocksPerPin*pins) || changes > max(minChanges, changesPerPin*pins)
}

// View is the information from which Decide computes the next step of a member.
type View struct {
	Self    peer.ID
	Epoch   uint64 // current epoch of this member
	Members []peer.ID
	Steward peer.ID // whom this member obeys; it may be absent
	Records *Records
	Start   bool // true if this member wants to start a compaction

	// The snapshot that this member has acknowledged for the next epoch, if there is one.
	Frontier []*Proposal // proposals on which the snapshot is based
	Root     [32]byte    // hash of the snapshot
}

// Step is the next step of a member in a compaction.
type Step int

// Steps of a compaction.
const (
	Wait    Step = iota
	Propose      // sign a proposal that contains Decision.Seq and Decision.Members
	Build        // compute the snapshot from the proposals in Decision.Frontier, and acknowledge it
	Install      // replace the old blocks by the snapshot, which all members have acknowledged
)

// Decision is the next step of a member, with the data that the step needs.
type Decision struct {
	Step         Step
	Seq          uint64
	Members      [32]byte
	Frontier     []*Proposal
	Proposed     []peer.ID // members that have signed a proposal for the next epoch and the current set of members
	Acknowledged []peer.ID // members that have acknowledged the same snapshot as this member
	Waiting      []peer.ID // members whose proposal or acknowledgement is missing; the steward counts even if it is absent
}

// Decide returns the next step of a member. The rules are:
//
//   - A member signs a proposal if it wants to start a compaction, or if another member has
//     signed one. When members were added or removed, it signs a new proposal with the next
//     sequence number.
//   - When each member has signed a proposal for the same set of members, and the steward is one
//     of them, these proposals form the frontier. Each member computes the snapshot of the frontier, and acknowledges it.
//   - After its acknowledgement, a member signs no more proposals for this epoch. There is one
//     exception: if the members and the steward can no longer all acknowledge one snapshot, they
//     propose again.
//   - A member installs the snapshot when all members of the frontier have acknowledged it.
//     It does not wait for members that were removed since then, except for the steward. New
//     members download the snapshot.
func Decide(v View) Decision {
	d := Decision{}
	if !slices.Contains(v.Members, v.Self) {
		return d
	}

	members := slices.Sorted(slices.Values(v.Members))
	d.Members = MembersDigest(members)
	if v.Frontier != nil && !v.abandoned() {
		return v.awaitAcks(d)
	}

	start := v.Start
	for _, id := range members {
		p := v.Records.Proposal(id, v.Epoch+1)
		if p == nil || p.Members != d.Members {
			d.Waiting = append(d.Waiting, id)
			continue
		}
		d.Proposed = append(d.Proposed, id)
		d.Frontier = append(d.Frontier, p)
		start = true // another member has started a compaction, so take part in it
	}

	if !slices.Contains(members, v.Steward) {
		d.Waiting = append(d.Waiting, v.Steward)
	}

	own := v.Records.Proposal(v.Self, v.Epoch+1)
	switch {
	case v.Frontier != nil || own != nil && own.Members != d.Members || own == nil && start:
		d.Step = Propose
		d.Seq = v.nextSeq()
	case own != nil && len(d.Waiting) == 0:
		d.Step = Build
	}
	return d
}

// abandoned reports whether the compaction can no longer get all acknowledgements.
func (v View) abandoned() bool {
	if !slices.ContainsFunc(v.Frontier, func(p *Proposal) bool { return p.Author == v.Steward }) {
		return true
	}

	isMember := func(p *Proposal) bool { return slices.Contains(v.Members, p.Author) }
	removed := slices.ContainsFunc(v.Frontier, func(p *Proposal) bool { return !isMember(p) })
	return slices.ContainsFunc(v.Frontier, func(p *Proposal) bool {
		if !isMember(p) {
			return false
		}
		if newer := v.Records.Proposal(p.Author, p.Epoch); newer != nil && newer.Seq > p.Seq {
			return true
		}
		ack := v.Records.Ack(p.Author, p.Epoch)
		return removed && ack != nil && ack.Proposal == p.Seq && ack.Root != v.Root
	})
}

func (v View) nextSeq() uint64 {
	if p := v.Records.proposals[v.Self]; p != nil && p.Epoch == v.Epoch+1 {
		return p.Seq + 1
	}
	return 1
}

// awaitAcks returns Install if all members and the steward have acknowledged the same
// snapshot, and otherwise Wait.
func (v View) awaitAcks(d Decision) Decision {
	d.Frontier = v.Frontier
	for _, p := range v.Frontier {
		d.Proposed = append(d.Proposed, p.Author)
		ack := v.Records.Ack(p.Author, p.Epoch)
		switch {
		case ack != nil && ack.Root == v.Root && ack.Proposal == p.Seq:
			d.Acknowledged = append(d.Acknowledged, p.Author)
		case p.Author == v.Steward, slices.Contains(v.Members, p.Author):
			d.Waiting = append(d.Waiting, p.Author)
		}
	}

	if len(d.Waiting) == 0 {
		d.Step = Install
	}
	return d
}

// Records holds the newest proposal of each member, and its last two acknowledgements.
// The zero Records is ready to use.
type Records struct {
	proposals map[peer.ID]*Proposal
	acks      map[peer.ID]*Ack
	earlier   map[peer.ID]*Ack   // each member's acknowledgement for an earlier compaction, which counts if that member becomes the steward
	conflicts map[peer.ID]string // describes the contradictory records of each member that has signed such records
}

func (r *Records) Clone() *Records {
	return &Records{maps.Clone(r.proposals), maps.Clone(r.acks), maps.Clone(r.earlier), maps.Clone(r.conflicts)}
}

// AddProposal adds a proposal, unless the same author has sent a newer one. It reports
// whether anything changed. If a member has signed two different proposals with the same
// sequence number, both are ignored until the member proposes again.
func (r *Records) AddProposal(p *Proposal) (changed bool) {
	if r.proposals == nil {
		r.proposals = map[peer.ID]*Proposal{}
	}
	old := r.proposals[p.Author]
	if old != nil && old.Epoch == p.Epoch && old.Seq == p.Seq && !bytes.Equal(old.Raw, p.Raw) {
		changed = r.addConflict(p.Author, "two different proposals for the same compaction")
		if bytes.Compare(p.Raw, old.Raw) > 0 { // keep the greater proposal, so that all peers keep the same one
			r.proposals[p.Author] = p
			changed = true
		}
		return changed
	}
	if old != nil && (p.Epoch < old.Epoch || p.Epoch == old.Epoch && p.Seq <= old.Seq) {
		return false
	}

	r.proposals[p.Author] = p
	delete(r.conflicts, p.Author) // the new proposal replaces the contradictory ones
	return true
}

// AddAck adds an acknowledgement, unless the same author has sent a newer one for the
// same epoch. It reports whether anything changed.
func (r *Records) AddAck(a *Ack) (changed bool) {
	if r.acks == nil {
		r.acks = map[peer.ID]*Ack{}
		r.earlier = map[peer.ID]*Ack{}
	}
	newest := r.acks[a.Author]
	switch {
	case newest == nil:
		r.acks[a.Author] = a
		return true
	case a.Epoch > newest.Epoch:
		r.acks[a.Author] = a
		r.earlier[a.Author] = newest
		return true
	case a.Epoch == newest.Epoch:
		return r.replaceAck(r.acks, a)
	}

	old := r.earlier[a.Author]
	if old == nil || a.Epoch > old.Epoch {
		r.earlier[a.Author] = a
		return true
	}
	return a.Epoch == old.Epoch && r.replaceAck(r.earlier, a)
}

// replaceAck replaces an author's acknowledgement by a newer one. If both are for the
// same proposal, it records a conflict.
func (r *Records) replaceAck(acks map[peer.ID]*Ack, a *Ack) (changed bool) {
	old := acks[a.Author]
	if old.Proposal == a.Proposal && !bytes.Equal(old.Raw, a.Raw) {
		changed = r.addConflict(a.Author, "two different results of the same compaction")
		if bytes.Compare(a.Raw, old.Raw) > 0 {
			acks[a.Author] = a
			changed = true
		}
		return changed
	}
	if a.Proposal <= old.Proposal {
		return false
	}

	acks[a.Author] = a
	return true
}

func (r *Records) addConflict(id peer.ID, what string) (isNew bool) {
	if r.conflicts == nil {
		r.conflicts = map[peer.ID]string{}
	}
	_, known := r.conflicts[id]
	r.conflicts[id] = what
	return !known
}

// Conflicts returns the members that have signed contradictory records, and what they
// signed.
func (r *Records) Conflicts() map[peer.ID]string { return maps.Clone(r.conflicts) }

// Proposal returns a member's valid proposal for an epoch, or nil.
func (r *Records) Proposal(id peer.ID, epoch uint64) *Proposal {
	p := r.proposals[id]
	if r.conflicts[id] != "" || p == nil || p.Epoch != epoch {
		return nil
	}
	return p
}

// Ack returns a member's valid acknowledgement for an epoch, or nil.
func (r *Records) Ack(id peer.ID, epoch uint64) *Ack {
	a := r.acks[id]
	if r.conflicts[id] != "" || a == nil || a.Epoch != epoch {
		return nil
	}
	if p := r.proposals[id]; p != nil && p.Epoch == epoch && p.Seq > a.Proposal {
		return nil // the member has proposed again, so its old acknowledgement no longer counts
	}
	return a
}

// LastAck returns a member's newest acknowledgement for an epoch, or nil. Unlike Ack, it also
// returns one that no longer counts for a running compaction.
func (r *Records) LastAck(id peer.ID, epoch uint64) *Ack {
	for _, a := range []*Ack{r.acks[id], r.earlier[id]} {
		if a != nil && a.Epoch == epoch {
			return a
		}
	}
	return nil
}

// All returns all signed records. Peers with the same records get the same order.
func (r *Records) All() [][]byte {
	var out [][]byte
	for _, id := range slices.Sorted(maps.Keys(r.proposals)) {
		out = append(out, r.proposals[id].Raw)
	}
	for _, acks := range []map[peer.ID]*Ack{r.acks, r.earlier} {
		for _, id := range slices.Sorted(maps.Keys(acks)) {
			out = append(out, acks[id].Raw)
		}
	}
	return out
}

// Digest returns a hash of all records, or nil if there are none.
func (r *Records) Digest() []byte {
	records := r.All()
	if len(records) == 0 {
		return nil
	}
	h := sha256.New()
	for _, raw := range records {
		one := sha256.Sum256(raw)
		h.Write(one[:])
	}
	return h.Sum(nil)[:16]
}
