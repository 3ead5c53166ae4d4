package pinset

import (
	"github.com/libp2p/go-libp2p/core/peer"
)

// An owner has one pin for each CID. But people add the same data under several names, and each is
// an item of its own. So the default owner can have further pins of a CID: a version whose CID
// another item has under the owner "" gets the owner item:ID.

// FurtherOwner returns the owner of an item's further pins.
func (id ItemID) FurtherOwner() string { return ItemOwner + id.String() }

// IsFurtherOwner reports whether an owner stands for a further pin of the default owner.
func IsFurtherOwner(owner string) bool { return PurposeOf(owner) == PurposeItem }

// UserOf returns the owner as users and tokens know it, which is "" for further pins.
func UserOf(owner string) string {
	if IsFurtherOwner(owner) {
		return ""
	}
	return owner
}

// SharedOwner is the further owner of the pin that the clients of Kubo and ipfs-cluster share, for a CID
// whose first pin is a person's item. No item has the ID 0.
const SharedOwner = ItemOwner + "0000000000000000"

// IsPersonal reports whether a person has added the pin's item from files. Only a request that names
// such an item may change it.
func (p Pin) IsPersonal() bool { return p.AddedFrom() != "" }

// ClientPin returns the pin that a client finds for its owner among those of a CID, or nil.
func ClientPin(pins []Pin, owner string) (found *Pin) {
	for i, p := range pins {
		if p.Owner == owner && found == nil || p.Owner == SharedOwner && owner == "" {
			found = &pins[i]
		}
	}
	return found
}

// IsFollowedFolder reports whether a pin is a version that a source has made of a folder. The
// default owner can add versions to the same item.
func (p Pin) IsFollowedFolder() bool {
	return p.Type().Purpose == PurposeSource && p.AddedFrom() != ""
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

// IsReservedOwner reports whether pinfold itself makes the pins of an owner. Tokens and links cannot
// have such an owner.
func IsReservedOwner(owner string) bool { return PurposeOf(owner) != PurposeUser }

// ValidateUserOwner returns an error if a token or a link cannot have this owner.
func ValidateUserOwner(owner string) error {
	if IsReservedOwner(owner) {
		return Invalid("owner %q: pinfold uses this name for its own items", owner).WithHint("choose another name")
	}
	return ValidateOwner(owner)
}

// Keeper says who looks after the versions of a source, which can have been stopped; see package follow.
type Keeper struct {
	Name      string
	Follower  peer.ID // "" if no single member follows it
	IsRunning bool    // whether some computer scans it, or will when it is online again

	Maker     peer.ID // the member whose backup it is, or ""
	IsOthers  bool    // whether that is another member
	MayChange bool    // whether this member may end the life of its versions
}
