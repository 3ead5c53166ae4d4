package item

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Restored returns a removed version as it comes back. If another version has taken its number meanwhile, the
// later ones would seem to include it. It then gets an entry in Seen that no other version has, so that it shows
// as a conflict. All versions of a folder have one name, so it also gets the name that its item has now.
func Restored(it pinset.Item, p pinset.Pin) pinset.Pin {
	if p.Withdrawal() != "" { // the withdrawal has ended, or else this would be its replacement
		p = p.NotReplaced()
	}
	if isOfFolder := p.IsPersonal() || p.Type().Purpose == pinset.PurposeSource; isOfFolder && len(it.Versions) > 0 {
		p.Name = it.Name
	}

	hasItsNumber := func(v pinset.Pin) bool {
		isOther := !pinset.SameCID(v.CID, p.CID) && !v.IsRewritten()
		return isOther && v.Number == p.Number && maps.Equal(v.Seen, p.Seen)
	}
	if len(p.Seen) > 0 && slices.ContainsFunc(it.Versions, hasItsNumber) {
		p.Seen = maps.Clone(p.Seen)
		p.Seen[fmt.Sprintf("%.4x", sha256.Sum256(p.CID.Hash()))] = p.Number
	}
	return p
}
