package identity

import (
	"crypto/ed25519"
	"errors"
)

// Directions find a cluster, and admit nobody. They are an invite without its key, which is all that a member with her
// own key needs.

const directionsWord = "pinfoldcluster"

var errNoDirections = errors.New("the text does not say where the cluster is")

// noInvite stands in for the key of directions. No cluster knows it.
var noInvite, _ = KeyFromSeed(make([]byte, ed25519.SeedSize)) // any 32 bytes are a key

// Directions returns the cluster, its stewards, its rendezvous key and the addresses of an invite as a text, or "" if
// there is no cluster.
func (i Invite) Directions() string {
	return encodeInvite(directionsWord, i.Cluster, i.Peers, inviteBody{Name: i.Name, RendezvousKey: i.RendezvousKey[:], Stewards: i.Stewards})
}

// ParseDirections finds the result of Directions in a text. It returns an invite for which IsDirections is true.
func ParseDirections(text string) (Invite, error) {
	i, body, err := parseInvite(text, directionsWord, errNoDirections)
	if err != nil {
		return Invite{}, err
	}
	if len(body.RendezvousKey) != len(i.RendezvousKey) || body.Stewards.Validate() != nil {
		return Invite{}, errNoDirections
	}

	i.Key = noInvite
	i.RendezvousKey = RendezvousKey(body.RendezvousKey)
	i.Stewards = body.Stewards
	return i, nil
}

// IsDirections reports whether an invite comes from ParseDirections.
func (i Invite) IsDirections() bool { return i.Key.ID() == noInvite.ID() }
