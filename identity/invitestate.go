package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// A member creates an invite by writing its terms under InvitePrefix. The newcomer signs a
// Ticket with the invite's key. A writer compares the terms with its own state and clock, and
// writes an admission under AdmissionPrefix. Only then may the newcomer write its record.
//
// The newcomer's own block cannot prove that an invite is open. Its author chooses its
// parents, and would choose those from before the invite was closed.

// InviteState is what the members know about an invite.
type InviteState struct {
	Terms
	Key     peer.ID
	Maker   peer.ID
	Joined  []peer.ID // peers that were admitted with the invite, sorted
	Removed bool      // whether a member has closed the invite with CloseInvite

	// Closed is also true if the maker was evicted or may no longer invite, and if a peer that
	// came with the invite was evicted. So an eviction closes invites that its author did not know.
	Closed bool
}

// InviteID returns the short name by which users know the invite with the given key.
func InviteID(key peer.ID) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:3])
}

// Check returns nil if one more peer can join with the invite. Errors are ErrInviteClosed,
// ErrInviteUsedUp and ErrInviteExpired.
func (s InviteState) Check(now time.Time) error {
	switch {
	case s.Closed:
		return ErrInviteClosed
	case s.Uses > 0 && uint64(len(s.Joined)) >= s.Uses:
		return ErrInviteUsedUp
	case s.expired(now):
		return ErrInviteExpired
	}
	return nil
}

// Invites returns all invites that were ever made, oldest first.
func (a *Authority) Invites() (out []InviteState) {
	joined := map[peer.ID][]peer.ID{}
	for id, admissions := range a.admitted {
		for _, g := range admissions {
			key := g.what.(admission).Invite
			joined[key] = append(joined[key], id)
		}
	}

	for key, i := range a.invites {
		slices.Sort(joined[key])
		s := InviteState{Terms: i.terms, Key: key, Maker: i.entry.Author, Joined: slices.Compact(joined[key]), Removed: i.closed}
		s.Closed = i.closed || !i.counts || slices.ContainsFunc(s.Joined, a.IsEvicted)
		if s.IsSecret() && !s.Closed {
			s.Closed = a.hasOutlivedItsKey(i)
		}
		out = append(out, s)
	}

	slices.SortFunc(out, func(x, y InviteState) int {
		return cmp.Or(cmp.Compare(a.invites[x.Key].entry.Priority, a.invites[y.Key].entry.Priority), cmp.Compare(x.Key, y.Key))
	})
	return out
}

func (a *Authority) invite(key peer.ID) (InviteState, bool) {
	if _, ok := a.invites[key]; ok {
		for _, s := range a.Invites() {
			if s.Key == key {
				return s, true
			}
		}
	}
	return InviteState{}, false
}
