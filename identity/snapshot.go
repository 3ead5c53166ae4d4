package identity

import (
	"errors"
	"slices"
)

// Reasons why a peer does not take the snapshot that a member offers.
var (
	// ErrNotAcknowledged means that the steward whom this peer obeys has not acknowledged a snapshot.
	ErrNotAcknowledged = errors.New("the steward has not signed this list of items")
	// ErrLacksRights means that a snapshot would take away rights that this peer knows of.
	ErrLacksRights = errors.New("this list of items lacks changes to members or roles that this computer has")
)

// Indispensable returns the entries of a that no snapshot may take away: the charters of its steward,
// and the entries of admins that count. It first adds the snapshot's entries, because a newer charter
// among them can make older entries void.
func (a *Authority) Indispensable(snapshot []Entry) (out []Entry) {
	counting := a.With(snapshot...).counting
	for _, g := range a.grants {
		_, isCharter := g.what.(charter)
		_, counts := slices.BinarySearchFunc(counting, g, compareGrants)
		if counts || isCharter && g.Author == a.Steward() {
			out = append(out, g.Entry)
		}
	}
	return out
}
