package identity

import (
	"cmp"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// From ConvergeLevel on, hosts with a shared secret need no admin. While the secret is open, it confirms
// whoever was admitted with it, and their removals for absence count: they could make any number of
// voters anyway. Both rights end when the secret closes, so nothing is gained by dating an entry back.

// HasSecret reports whether a peer has the rights that an open secret gives.
func (a *Authority) HasSecret(id peer.ID) bool { return a.hasSecret[id] }

// IsConfirmedByAdmin reports whether a peer needs no open secret to be confirmed. It may be evicted.
func (a *Authority) IsConfirmedByAdmin(id peer.ID) bool {
	return a.IsAdmin(id) || a.confirmed[id] != nil && a.confirmed[id].Author != ""
}

// adminSecrets returns the open secrets whose maker is an admin, or whose invite the charter keeps.
// A demoted admin can have dated any other one back.
func (a *Authority) adminSecrets() []InviteState {
	return slices.DeleteFunc(a.Invites(), func(i InviteState) bool {
		return !i.IsSecret() || i.Closed || !a.hasAdminBehind(a.invites[i.Key].entry)
	})
}

// deriveSecret adds the rights that an open secret gives. It adds nothing to a.counting, because a
// charter would then keep these entries after the secret has closed.
func (a *Authority) deriveSecret() {
	if a.level < ConvergeLevel {
		return
	}

	roles := map[peer.ID]Role{}
	for _, i := range a.adminSecrets() {
		roles[i.Key] = i.Role
	}

	// A host's own admission comes before those that it writes. If `--since` undoes it, they go, too.
	for _, g := range a.grants {
		j, _ := g.what.(admission)
		role, isOpen := roles[j.Invite]
		if !isOpen || !a.IsEntitled(g.Author) {
			continue
		}

		a.hasSecret[g.target] = true
		if a.confirmed[g.target] == nil {
			a.confirmed[g.target] = &grant{what: confirmation(role)}
		}
	}

	for _, g := range a.grants {
		if _, ok := g.what.(absence); ok && a.hasSecret[g.Author] {
			a.apply(g)
		}
	}
}

// maxRatified keeps a flood of members from making the block of an eviction too large.
const maxRatified = 400

// Ratify returns the confirmations and removals that an admin adds to a block that closes the secret,
// so that the members stay as they are. after is the state with that block. If there are too many,
// it prefers present members, and among them the oldest.
func (a *Authority) Ratify(admin peer.ID, after *Authority) (elems []Element) {
	if len(a.hasSecret) == 0 || !after.IsAdmin(admin) {
		return nil
	}

	byJoining := func(x, y Record) int { return cmp.Compare(a.JoinHeight(x.Peer), a.JoinHeight(y.Peer)) }
	present := slices.SortedStableFunc(slices.Values(a.Members()), byJoining)
	for _, m := range slices.Concat(present, a.FormerMembers()) {
		id := m.Peer
		if after.IsEvicted(id) {
			continue
		}

		// The removal comes first, so that the limit never leaves a dead host with a vote.
		losesRemoval := m.Incarnation < a.absentBelow[id] && m.Incarnation >= after.absentBelow[id]
		if losesRemoval && id != admin {
			elems = append(elems, removalElement(id, admin, m.Incarnation, CauseMajority))
		}
		if a.hasSecret[id] && !after.IsConfirmed(id) {
			elems = append(elems, a.Confirm(id))
		}
	}
	return elems[:min(len(elems), maxRatified)]
}
