package identity

import (
	"math"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Original returns the first of the members that have replaced each other, up to and including a peer.
// That rests on Record.Replaces, which each member writes itself, so it gives no right.
func (a *Authority) Original(id peer.ID) peer.ID {
	for range a.peers { // hostile records can form a cycle
		r, _ := a.LastRecord(id)
		if r.Replaces == "" {
			break
		}
		id = r.Replaces
	}
	return id
}

// StewardHasNewComputer reports whether the current steward is the previous one on a new computer,
// according to their own records.
func (a *Authority) StewardHasNewComputer() bool {
	terms := len(a.succession)
	return terms > 1 && a.Original(a.succession[terms-1]) == a.Original(a.succession[terms-2])
}

// JoinHeight returns the height of the first entry that has let a peer in, or 0 for the founder. It
// orders the members in the same way on all peers, and without a clock.
func (a *Authority) JoinHeight(id peer.ID) uint64 {
	switch {
	case id == a.founding.founder:
		return 0
	case len(a.admitted[id]) > 0:
		return a.admitted[id][0].Priority
	case a.confirmed[id] != nil:
		return a.confirmed[id].Priority
	}
	return math.MaxUint64
}

// ConfirmLike returns the changes that confirm a peer with the role of another one. Only a charter
// makes an admin, so they give at most RoleWriter.
func (a *Authority) ConfirmLike(id, model peer.ID) []Element {
	role := min(a.chosenRole(model), RoleWriter)
	elems := []Element{Confirmation(id, role)}
	if a.given[id] != RoleDefault && !a.IsAdmin(id) && !a.IsAdmin(model) { // an earlier RoleChange would override the role in the confirmation
		elems = append(elems, RoleChange(id, role))
	}
	return elems
}

// GuestsOf returns the guests that a member has invited or admitted, with those that are absent.
func (a *Authority) GuestsOf(member peer.ID) (out []peer.ID) {
	for _, m := range slices.Concat(a.Members(), a.Absentees()) {
		if a.IsGuest(m.Peer) && (a.InvitedBy(m.Peer) == member || a.guests[m.Peer].Author == member) {
			out = append(out, m.Peer)
		}
	}
	return out
}

// DecisionKind says what a Decision does to a peer.
type DecisionKind uint8

const (
	Confirms DecisionKind = iota + 1
	GivesRole
	Evicts
	RemovesAsAbsent
)

// Decision is an admin's entry about a peer.
type Decision struct {
	ID           EntryID
	Kind         DecisionKind
	Author, Peer peer.ID
	Height       uint64
}

// SharesBlock reports whether an admin has made two decisions in one change.
func (d Decision) SharesBlock(o Decision) bool { return d.Author == o.Author && d.Height == o.Height }

// Decisions returns the decisions that count, the oldest first.
func (a *Authority) Decisions() (out []Decision) {
	for _, g := range a.counting {
		d := Decision{ID: g.id, Author: g.Author, Peer: g.target, Height: g.Priority}
		switch g.what.(type) {
		case confirmation:
			d.Kind = Confirms
		case givenRole:
			d.Kind = GivesRole
		case eviction:
			d.Kind = Evicts
		case absence:
			d.Kind = RemovesAsAbsent
		default:
			continue
		}
		out = append(out, d)
	}
	return out
}
