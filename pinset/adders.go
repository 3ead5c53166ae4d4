package pinset

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Adders is the set of members that have added a pin, as sorted 32-bit hashes of their IDs. A
// mirror of one of them holds the pin. If two hashes collide, a mirror only holds more.
type Adders []uint32

// AddersOf returns the set of the given members. It ignores empty IDs.
func AddersOf(ids ...peer.ID) (a Adders) {
	for _, id := range ids {
		if id != "" {
			sum := sha256.Sum256([]byte("pinfold/by/1" + id))
			a = a.With(Adders{binary.BigEndian.Uint32(sum[:])})
		}
	}
	return a
}

// With returns the union of two sets, and changes neither.
func (a Adders) With(b Adders) Adders {
	if a.Includes(b) {
		return a
	}
	return sortedSet(slices.Concat(a, b))
}

// Includes reports whether all members of b are in a.
func (a Adders) Includes(b Adders) bool {
	return !slices.ContainsFunc(b, func(hash uint32) bool { return !slices.Contains(a, hash) })
}

// Overlaps reports whether any member is in both sets.
func (a Adders) Overlaps(b Adders) bool {
	return slices.ContainsFunc(b, func(hash uint32) bool { return slices.Contains(a, hash) })
}

// AddedBy returns a copy of p that the given members have added, too.
func (p Pin) AddedBy(more Adders) Pin {
	p.By = p.By.With(more)
	return p
}
