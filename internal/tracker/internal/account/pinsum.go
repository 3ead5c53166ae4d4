package account

import (
	"hash/maphash"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

var pinSeed = maphash.MakeSeed()

// PinHash returns the same number for equal pins, until the program ends. Its seed is secret, so
// nobody can choose two sets of pins with the same sum.
func PinHash(p ledger.PinKey) uint64 { return maphash.Comparable(pinSeed, p) }

// PinSum lets a resync compare the node's pins with the ledger without reading the ledger.
type PinSum struct {
	Hashes  uint64    // sum of PinHash over the pins that pinfold has made on the node
	Special int       // number of entries that a resync must read even if the node has all those pins
	Garbage []cid.Cid // entries with nothing but garbage; those beyond maxListedGarbage count as Special
}

// maxListedGarbage is enough for what the batches of a million pins leave on Kubo.
const maxListedGarbage = 1024

// count adds an entry if n is 1, and subtracts it if n is -1.
func (s *PinSum) count(k cid.Cid, e ledger.Entry, n int) {
	if e.State == pinset.StatusUndefined {
		return
	}
	if e.Actual > ledger.Nothing {
		s.Hashes += uint64(n) * PinHash(e.PinKey(k))
	}

	if e.IsGarbage() && e.Held() == ledger.Nothing && s.listGarbage(k, n) {
		return
	}
	hasOtherPin := e.Beside || e.External > ledger.Nothing
	if hasOtherPin || e.HasGarbage() || e.InTrash() {
		s.Special += n
	}
}

// listGarbage is like count for s.Garbage. It reports whether it has changed that list.
func (s *PinSum) listGarbage(k cid.Cid, n int) bool {
	before := len(s.Garbage)
	if n < 0 {
		s.Garbage = slices.DeleteFunc(s.Garbage, k.Equals)
	} else if before < maxListedGarbage {
		s.Garbage = append(s.Garbage, k)
	}
	return len(s.Garbage) != before
}

// PinSum returns the present sum.
func (a *usage) PinSum() PinSum {
	a.mu.Lock()
	defer a.mu.Unlock()
	sum := a.pins
	sum.Garbage = slices.Clone(sum.Garbage)
	return sum
}
