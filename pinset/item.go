package pinset

import "strings"

// An owner has one pin for each CID. But people add the same data under several names, and each is
// an item of its own. So the default owner can have further pins of a CID, whose owners are
//
//   - item:ID for all versions of a further item, and
//   - item:ID.N or item:.N for a version whose CID another item has under the owner item:ID or "".

// IsFurtherOwner reports whether an owner stands for a further pin of the default owner.
func IsFurtherOwner(owner string) bool { return strings.HasPrefix(owner, ItemOwner) }

// UserOf returns the owner as users and tokens know it, which is "" for further pins.
func UserOf(owner string) string {
	if IsFurtherOwner(owner) {
		return ""
	}
	return owner
}

// VersionsOwner returns the owner that all versions of a pin's item have in common.
func VersionsOwner(owner string) string {
	if !IsFurtherOwner(owner) {
		return owner
	}
	item, _, _ := strings.Cut(owner, ".")
	if item == ItemOwner {
		return ""
	}
	return item
}

// DefaultPins returns the pins of the default owner, with the further ones.
func DefaultPins(pins []Pin) (own []Pin) {
	for _, p := range pins {
		if UserOf(p.Owner) == "" {
			own = append(own, p)
		}
	}
	return own
}
