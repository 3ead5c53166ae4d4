package dagwalk

import (
	"hash/maphash"

	"github.com/ipfs/go-cid"
)

// Set is a set of CIDs that needs about 20 bytes for each, however long it is. It keeps hashes with a
// secret seed, so collisions are extremely unlikely, and nobody can provoke them.
type Set map[key]struct{}

type key uint64

var seed = maphash.MakeSeed()

func keyOf(k cid.Cid) key { return key(maphash.String(seed, k.KeyString())) }

// Visit adds a CID, and reports whether it is new.
func (s Set) Visit(k cid.Cid) bool {
	before := len(s)
	s[keyOf(k)] = struct{}{}
	return len(s) > before
}

// Has reports whether a CID is in the set.
func (s Set) Has(k cid.Cid) bool {
	_, ok := s[keyOf(k)]
	return ok
}
