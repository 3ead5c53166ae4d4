package pinset

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/go-cid"
)

// A remnant is a complete DAG that links to some blocks of an incomplete one. It has an ordinary
// recursive pin, which is derived from another pin, its parent. There are two kinds, each with owners
// of its own:
//
//   - The remnant proper has all that exists of the parent's DAG. It goes when the parent has its copies.
//   - A way has the blocks between the root of the parent's Address and the parent. It stays as long as the parent.
//
// Both can be the only copy of their blocks, so both go through the trash like their parent. Package cluster/remnants
// removes both when the parent is gone.

// MaxAddress is the maximum length of Pin.Address, in bytes.
const MaxAddress = 2048

// OwnerOfRemnants returns the owner of a pin's remnants.
func (p Pin) OwnerOfRemnants() string { return RemnantOwner + p.keyHash() }

// OwnerOfWays returns the owner of a pin's ways.
func (p Pin) OwnerOfWays() string { return WayOwner + p.keyHash() }

func (p Pin) keyHash() string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(p.Key()))) }

// IsParentOf reports whether another pin is a remnant or a way of p.
func (p Pin) IsParentOf(other Pin) bool {
	return other.Owner == p.OwnerOfRemnants() || other.Owner == p.OwnerOfWays()
}

// Remnant returns the pin of a remnant of p. place is p's place in the allocation, so that both have
// the same holders.
func (p Pin) Remnant(c cid.Cid, size uint64, place Place, kept Kept) Pin {
	r := p.child(p.OwnerOfRemnants(), c, size, place)
	r.Replication, r.Include = p.PlainCopies()
	r.Notes.Kept = kept
	return r
}

// Way is like Remnant, but returns the pin of a way.
func (p Pin) Way(c cid.Cid, size uint64, place Place) Pin {
	return p.child(p.OwnerOfWays(), c, size, place)
}

func (p Pin) child(owner string, c cid.Cid, size uint64, place Place) Pin {
	return Pin{
		CID: c, Owner: owner, Size: size, Place: place, Name: p.Name, Created: p.Created,
		Replication: p.Replication, Tags: p.Tags, Include: p.Include, By: p.By, Priority: p.Priority, Rescued: p.Rescued,
		Notes: &Notes{Parent: CIDText(p.CID)},
	}
}

// Kept says how much of a DAG a remnant has.
type Kept struct {
	Have    uint64 `json:"have"`               // number of complete files, or of blocks
	Total   uint64 `json:"total"`              // that number, plus those that are known to be missing or incomplete
	Blocks  bool   `json:"blocks,omitempty"`   // whether the numbers count blocks, because the data is no folder
	AtLeast bool   `json:"at_least,omitempty"` // whether Total can be too low, because a missing block can have links
}

// String returns a text such as "298 of 300 files" or "12 of at least 15 blocks".
func (k Kept) String() string {
	unit, total := "files", humanize.Comma(int64(k.Total))
	if k.Blocks {
		unit = "blocks"
	}
	if k.AtLeast {
		total = "at least " + total
	}
	return fmt.Sprintf("%s of %s %s", humanize.Comma(int64(k.Have)), total, unit)
}

// validateAddress returns an error unless Address is empty or has the form ROOT/PATH.
func (p Pin) validateAddress() error {
	if p.Address == "" {
		return nil
	}
	if err := text("address", p.Address, MaxAddress); err != nil {
		return err
	}

	root, below, _ := strings.Cut(p.Address, "/")
	if !isCID(root) || below == "" {
		return Invalid("address %q: want a CID, a slash and a path", p.Address)
	}
	return nil
}
