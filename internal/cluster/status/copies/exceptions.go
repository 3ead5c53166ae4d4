package copies

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// ItemHash returns the short hash of a CID in Exceptions. Different CIDs can share a hash.
// The codec counts, because a member can have the raw block of a folder and lack the folder's DAG.
func ItemHash(k cid.Cid) uint64 {
	sum := sha256.Sum256(append([]byte("pinfold/exception/1"), pinset.V1(k).KeyString()...))
	return binary.BigEndian.Uint64(sum[:])
}

// Kind is what a status report says about a pin that it names.
type Kind uint64

const (
	Waiting          Kind = iota // the pin is missing, and the member will fetch it
	NotFound                     // the pin is missing, and the member has searched for it in vain
	Refused                      // the pin is missing, and the member refuses it, for example for lack of space
	RefusedTemporary             // the member refuses to hold the pin in place of another member
	HeldTemporary                // the member holds the pin in place of another member
	NoNetwork                    // in addition to NotFound: the search could not reach the public IPFS network
	Surplus                      // the pin is not assigned to the member, who has all that any pin of the CID needs; only LastKnown reads it
)

// The last byte of an entry has the Kind in its upper three bits, and a pinset.Reason in the others.
const (
	reasonBits = 5
	reasonMask = 1<<reasonBits - 1
	lastByte   = 0xff
)

// Entry returns the entry of Exceptions that names a pin, without a reason.
func (k Kind) Entry(hash uint64) uint64 { return hash&^lastByte | uint64(k)<<reasonBits }

// Because is like Entry, with the reason why the pin is missing or refused.
func (k Kind) Because(hash uint64, why pinset.Reason) uint64 {
	return k.Entry(hash) | uint64(why)&reasonMask
}

// Exceptions is the exact set of pins for which a member's copies differ from what is assigned
// to it. It is never modified. The zero value is the empty set.
//
// A status report contains only the digest of a large set. Until the entries have arrived,
// the set is not known, and its member counts as holding nothing.
type Exceptions struct {
	digest  [32]byte // SHA-256 of the entries; zero for the empty set
	size    uint64
	entries []uint64 // sorted; nil if the set is not known
}

// NewExceptions returns the set of the given entries. It keeps and changes the slice.
func NewExceptions(entries ...uint64) Exceptions {
	slices.Sort(entries)
	return exceptionsOf(slices.Compact(entries))
}

func exceptionsOf(sorted []uint64) Exceptions {
	if len(sorted) == 0 {
		return Exceptions{}
	}
	return Exceptions{sha256.Sum256(EncodeEntries(sorted)), uint64(len(sorted)), sorted}
}

// Digest identifies the set. It is zero for the empty set.
func (x Exceptions) Digest() [32]byte { return x.digest }

// Len returns the number of entries, even if they are not known.
func (x Exceptions) Len() uint64 { return x.size }

// Bytes returns the encoded entries.
func (x Exceptions) Bytes() []byte { return EncodeEntries(x.entries) }

// IsKnown reports whether this peer has the entries.
func (x Exceptions) IsKnown() bool { return uint64(len(x.entries)) == x.size }

// FitsInReport reports whether a status report contains the whole set.
func (x Exceptions) FitsInReport() bool { return x.size <= maxDifference }

// Equal reports whether two sets are the same, and either both or none of them are known.
func (x Exceptions) Equal(y Exceptions) bool {
	return x.digest == y.digest && x.size == y.size && x.IsKnown() == y.IsKnown()
}

// find returns a pin's first entry among those of a range of kinds.
func (x Exceptions) find(hash uint64, first, last Kind) (entry uint64, found bool) {
	i, _ := slices.BinarySearch(x.entries, first.Entry(hash))
	if i == len(x.entries) || x.entries[i] > last.Entry(hash)|reasonMask {
		return 0, false
	}
	return x.entries[i], true
}

// Has reports whether the set is known to have an entry of this kind for a pin.
func (x Exceptions) Has(hash uint64, k Kind) bool {
	_, found := x.find(hash, k, k)
	return found
}

// Why returns the member's reason for lacking or refusing a pin, or ReasonUnreported if the set has no such entry.
func (x Exceptions) Why(hash uint64) pinset.Reason {
	entry, found := x.find(hash, Waiting, RefusedTemporary)
	why := pinset.Reason(entry & reasonMask)
	switch {
	case !found:
		return pinset.ReasonUnreported
	case entry == Waiting.Entry(hash):
		return pinset.ReasonQueued
	case why > pinset.ReasonFilestore: // from a newer version
		return pinset.NoReason
	}
	return why
}

// Lacks reports whether a pin is missing, or may be missing because the set is not known.
func (x Exceptions) Lacks(hash uint64) bool {
	_, found := x.find(hash, Waiting, Refused)
	return found || !x.IsKnown()
}

// HasUnassigned reports whether the member is known to have a copy that is not assigned to it.
func (x Exceptions) HasUnassigned(hash uint64) bool {
	return x.Has(hash, Surplus) || x.Has(hash, HeldTemporary)
}

// Refuses reports whether the member is known to refuse a permanent or temporary copy of a pin.
func (x Exceptions) Refuses(hash uint64) bool {
	return x.Has(hash, Refused) || x.Has(hash, RefusedTemporary)
}

// only returns the set of the entries of the given kinds.
func (x Exceptions) only(kinds ...Kind) Exceptions { return exceptionsOf(x.entriesOf(kinds...)) }

// entriesOf returns the entries of the given kinds, without their reasons.
func (x Exceptions) entriesOf(kinds ...Kind) (entries []uint64) {
	for _, e := range x.entries {
		if slices.Contains(kinds, Kind(e&lastByte>>reasonBits)) {
			entries = append(entries, e&^reasonMask)
		}
	}
	return slices.Compact(entries)
}

// Rebuild returns x with its entries, given another set and the encoded difference between the two.
// It fails unless the result has the digest of x.
func (x Exceptions) Rebuild(base Exceptions, encoded []byte) (Exceptions, error) {
	diff, err := parseEntries(encoded)
	if err != nil {
		return x, err
	}

	rebuilt := exceptionsOf(difference(base.entries, diff))
	if rebuilt.digest != x.digest || rebuilt.size != x.size {
		return x, errors.New("the list of missing items does not match its digest")
	}
	return rebuilt, nil
}

// Difference returns the known entries that are in exactly one of two sets.
func (x Exceptions) Difference(y Exceptions) []uint64 {
	if x.Equal(y) {
		return nil
	}
	return difference(x.entries, y.entries)
}

// difference returns the entries that are in exactly one of two sorted lists. The difference of
// one list and the result is the other list.
func difference(a, b []uint64) []uint64 {
	out := make([]uint64, 0, max(len(a)-len(b), len(b)-len(a)))
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] < b[0]:
			out = append(out, a[0])
			a = a[1:]
		case a[0] > b[0]:
			out = append(out, b[0])
			b = b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	return append(append(out, a...), b...)
}

// EntryBytes is the size of an encoded entry.
const EntryBytes = 8

// EncodeEntries returns entries as they are hashed, sent and saved.
func EncodeEntries(entries []uint64) []byte {
	b := make([]byte, 0, EntryBytes*len(entries))
	for _, e := range entries {
		b = binary.BigEndian.AppendUint64(b, e)
	}
	return b
}

func parseEntries(b []byte) ([]uint64, error) {
	if len(b)%EntryBytes != 0 {
		return nil, fmt.Errorf("the list of CID hashes has an invalid length of %d bytes", len(b))
	}

	entries := make([]uint64, len(b)/EntryBytes)
	for i := range entries {
		entries[i] = binary.BigEndian.Uint64(b[i*EntryBytes:])
		if i > 0 && entries[i] <= entries[i-1] {
			return nil, errors.New("the CID hashes are not sorted")
		}
	}
	return entries, nil
}
