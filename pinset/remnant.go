package pinset

import (
	"crypto/sha256"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/go-cid"
)

// A remnant is a complete DAG that links to some blocks of an incomplete one. It has an ordinary
// recursive pin, which is derived from another pin, its parent. It has all that exists of
// the parent's DAG, and goes when the parent has its copies or is gone. It can be the only copy of its
// blocks, so it goes through the trash like its parent.

// OwnerOfRemnants returns the owner of a pin's remnants.
func (p Pin) OwnerOfRemnants() string { return RemnantOwner + p.keyHash() }

func (p Pin) keyHash() string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(p.Key()))) }

// IsParentOf reports whether another pin is a remnant of p.
func (p Pin) IsParentOf(other Pin) bool { return other.Owner == p.OwnerOfRemnants() }

// Remnant returns the pin of a remnant of p. placementKey is p's key in the allocation, so that both have
// the same holders.
func (p Pin) Remnant(c cid.Cid, size uint64, placementKey PlacementKey, kept Kept) Pin {
	r := Pin{
		CID: c, Owner: p.OwnerOfRemnants(), Size: size, PlacementKey: placementKey, Name: p.Name, Created: p.Created,
		Tags: p.Tags, By: p.By, Priority: p.Priority, Rescued: p.Rescued,
		Notes: &Notes{Parent: CIDText(p.CID), Kept: kept},
	}
	r.Replication, r.Include = p.PlainCopies()
	return r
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
	unit := "files"
	total := humanize.Comma(int64(k.Total))
	if k.Blocks {
		unit = "blocks"
	}
	if k.AtLeast {
		total = "at least " + total
	}
	return fmt.Sprintf("%s of %s %s", humanize.Comma(int64(k.Have)), total, unit)
}
