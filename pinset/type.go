package pinset

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"
)

// Type says what a pin is. Its two halves are independent: a list can contain a row, and a rule
// can add copies to a split pin.
//
// No pin stores its type. Only this file knows how the type follows from the owner and the CID.
// Where a method such as Listed answers your question, prefer it to comparing the fields.
type Type struct {
	Role Role
	Form Form
}

// Role says why a pin exists.
type Role uint8

const (
	RoleUser    Role = iota // a person, a token or a link has asked for it
	RoleItem                // another item of the default owner has the same CID; see IsFurtherOwner
	RoleSource              // it belongs to a followed source
	RoleList                // it belongs to a list of addresses
	RoleState               // it is a version of the published list
	RoleRule                // it adds copies to another pin of the same CID
	RolePart                // it is a part or a shard of a split pin
	RoleRemnant             // it keeps what exists of its parent's DAG
	RoleTarget              // it keeps the data at the end of the paths of some rows
	RoleFolder              // it keeps one block on the paths of some addresses
	NumRoles                // the number of roles
)

// Form says how a pin's CID relates to its data.
type Form uint8

const (
	FormWhole       Form = iota // each holder keeps the data of the CID
	FormSplit                   // the data is in parts
	FormPlaceholder             // a split pin whose data a user is still adding, so its real CID is not known
	FormRow                     // it stands for its Address, and a target keeps the data
	NumForms                    // the number of forms
)

// Quota says against which quota of a token or a link a pin counts.
type Quota uint8

const (
	NoQuota      Quota = iota + 1
	OwnersQuota        // that of Pin.Owner, if it has one
	FamilysQuota       // that of the owner of its rows; see FamilyOf
)

// answer is a cell in the tables of traits. Zero means that the answer is missing.
type answer uint8

const (
	no answer = iota + 1
	yes
)

// roleTraits says what each role means. The methods of Type explain the columns.
var roleTraits = [NumRoles]struct {
	prefix                                                string // of the owner
	derived, fragment, listed, trash, exported, published answer
	quota                                                 Quota
}{
	RoleUser:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota},
	RoleItem:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: ItemOwner},
	RoleSource:  {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: FollowOwner},
	RoleList:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: ListOwner},
	RoleState:   {derived: no, fragment: no, listed: yes, trash: yes, exported: no, published: no, quota: OwnersQuota, prefix: StateOwner},
	RoleRule:    {derived: yes, fragment: no, listed: no, trash: no, exported: no, published: no, quota: NoQuota, prefix: RuleOwner},
	RolePart:    {derived: yes, fragment: yes, listed: no, trash: yes, exported: no, published: no, quota: NoQuota, prefix: PartOwner},
	RoleRemnant: {derived: yes, fragment: yes, listed: no, trash: yes, exported: no, published: yes, quota: NoQuota, prefix: RemnantOwner},
	RoleTarget:  {derived: yes, fragment: yes, listed: no, trash: yes, exported: yes, published: yes, quota: FamilysQuota, prefix: TargetOwner},
	RoleFolder:  {derived: yes, fragment: yes, listed: no, trash: yes, exported: yes, published: yes, quota: FamilysQuota, prefix: FolderOwner},
}

// formTraits says what each form means. If both tables have a column, both must say yes.
var formTraits = [NumForms]struct{ holders, exported, published answer }{
	FormWhole:       {holders: yes, exported: yes, published: yes},
	FormSplit:       {holders: no, exported: yes, published: yes},
	FormPlaceholder: {holders: no, exported: yes, published: yes},
	FormRow:         {holders: no, exported: yes, published: yes},
}

// Derived reports whether a pin exists only because of another one. Users cannot make such a pin.
func (t Type) Derived() bool { return roleTraits[t.Role].derived == yes }

// KeepsDAG reports whether a pin's CID is that of data for which a user has asked. Such a pin can be
// split, and gets remnants and the copies of rules.
func (t Type) KeepsDAG() bool { return t.Form != FormRow && (!t.Derived() || t.Role == RoleTarget) }

// Fragment reports whether a pin keeps some blocks for another CID, whose status includes it.
func (t Type) Fragment() bool { return roleTraits[t.Role].fragment == yes }

// Listed reports whether lists, counts and the history show a pin. The form has no say, because the
// state counts pins by their keys.
func (t Type) Listed() bool { return roleTraits[t.Role].listed == yes }

// HasHolders reports whether the allocation assigns a pin's CID to members.
func (t Type) HasHolders() bool { return formTraits[t.Form].holders == yes }

// UsesTrash reports whether copies go through the trash when a pin is removed or weakened.
func (t Type) UsesTrash() bool { return roleTraits[t.Role].trash == yes }

// Exported reports whether an export contains a pin. The cluster makes the others again by itself.
func (t Type) Exported() bool {
	return roleTraits[t.Role].exported == yes && formTraits[t.Form].exported == yes
}

// Published reports whether the published list contains a pin. If the list contained its own pins,
// each version would cause the next one.
func (t Type) Published() bool {
	return roleTraits[t.Role].published == yes && formTraits[t.Form].published == yes
}

// Quota returns whose quota a pin uses.
func (t Type) Quota() Quota { return roleTraits[t.Role].quota }

// Type returns the type of a pin. It allocates no memory.
func (p Pin) Type() Type { return typeOf(&p) }

func typeOf(p *Pin) Type {
	t := Type{Role: RoleOf(p.Owner)}
	switch {
	case IsRowCID(p.CID): // its field Split is meant for the target
		t.Form = FormRow
	case p.Split && p.Manifest == "" && strings.HasPrefix(p.CID.KeyString(), placeholderCIDs):
		t.Form = FormPlaceholder
	case p.Split:
		t.Form = FormSplit
	}
	return t
}

// IsDerived is short for p.Type().Derived().
func (p Pin) IsDerived() bool { return IsDerivedOwner(p.Owner) }

// IsPart reports whether a pin has RolePart.
func (p Pin) IsPart() bool { return RoleOf(p.Owner) == RolePart }

// IsHole reports whether a pin is a part that stands for a link which could not be read when the DAG
// was cut. Its CID is that of the link.
func (p Pin) IsHole() bool { return p.IsPart() && p.Place == 0 }

// MayHaveRemnant reports whether the members keep what exists of a pin's DAG if it has holes. A
// part with a size was complete when it was cut.
func (p Pin) MayHaveRemnant() bool {
	return p.Mode == Recursive && (p.Type().KeepsDAG() || p.IsPart() && p.Size == 0)
}

// IsRemnant reports whether a pin has RoleRemnant.
func (p Pin) IsRemnant() bool { return RoleOf(p.Owner) == RoleRemnant }

// IsSplit reports whether the data of a pin's own CID is in parts.
func (p Pin) IsSplit() bool { return p.Split && !p.IsRow() }

// IsPlaceholder reports whether a pin has FormPlaceholder.
func (p Pin) IsPlaceholder() bool { return typeOf(&p).Form == FormPlaceholder }

// IsRow reports whether a pin has FormRow.
func (p Pin) IsRow() bool { return IsRowCID(p.CID) }

// The owners of pins that pinfold makes itself begin with these texts.
const (
	FollowOwner  = "follow:"  // followed by the name of a source
	RuleOwner    = "rule:"    // followed by the name of a rule
	ListOwner    = "list:"    // followed by the name of a list of addresses
	PartOwner    = "part-"    // followed by a hash; see Pin.OwnerOfParts
	RemnantOwner = "remnant:" // followed by a hash; see Pin.OwnerOfRemnants
	TargetOwner  = "target:"  // followed by a hash; see OwnerOfTargets
	FolderOwner  = "folder:"  // followed by two hashes; see OwnerOfFolders
	ItemOwner    = "item:"    // followed by an ItemID; see IsFurtherOwner
	StateOwner   = "state:"   // followed by the ID of the admin who publishes the state
)

// RoleOf returns the role of an owner's pins.
func RoleOf(owner string) Role {
	if owner == "" {
		return RoleUser
	}
	for r := RoleUser + 1; r < NumRoles; r++ {
		prefix := roleTraits[r].prefix
		if owner[0] == prefix[0] && strings.HasPrefix(owner, prefix) { // the first test saves most calls
			return r
		}
	}
	return RoleUser
}

// NameOf returns the name of the source, list or rule, or the ID, for which an owner of this role
// stands. For an owner of another role, it returns the owner and false.
func (r Role) NameOf(owner string) (name string, ok bool) {
	if RoleOf(owner) != r {
		return owner, false
	}
	return owner[len(roleTraits[r].prefix):], true
}

// IsDerivedOwner reports whether the pins of an owner are derived; see Type.Derived.
func IsDerivedOwner(owner string) bool { return roleTraits[RoleOf(owner)].derived == yes }

// IsListedKey reports whether a key belongs to a pin that is listed; see Type.Listed.
func IsListedKey(key string) bool {
	if !strings.HasPrefix(key, PinPrefix) {
		return false
	}
	owner, _ := ParseOwner(key[strings.LastIndexByte(key, '/')+1:]) // the state has only valid keys
	return roleTraits[RoleOf(owner)].listed == yes
}

// rowPrefix begins the binary CID of each row: version 1, and the codec 0x300000, which is for private use.
const rowPrefix = "\x01\x80\x80\xc0\x01"

// RowCID returns the CID of the row of an address, which is given as ROOT/PATH. It is the same
// for all spellings of ROOT.
func RowCID(address string) cid.Cid {
	sum := sha256.Sum256([]byte(splitAddress(address).V1().String()))
	c, _ := cid.Cast(slices.Concat([]byte(rowPrefix), []byte{multihash.SHA2_256, sha256.Size}, sum[:])) // the bytes are always valid
	return c
}

// IsRowCID reports whether a CID has the codec of rows, so that no data has it.
func IsRowCID(c cid.Cid) bool { return strings.HasPrefix(c.KeyString(), rowPrefix) }

// placeholderText begins the data in the identity CID of a placeholder. Its length makes it end
// at a letter of the CID's text.
const placeholderText = "pinfold-add"

// PlaceholderCID returns the CID of the pin that owns the parts while a user is adding data, whose
// own CID is not known yet. The same text gives the same CID, so the next attempt finds the parts.
func PlaceholderCID(text string) cid.Cid {
	sum := sha256.Sum256([]byte(text))
	return cid.NewCidV1(cid.Raw, slices.Concat([]byte{multihash.IDENTITY, byte(len(placeholderText) + 16)}, []byte(placeholderText), sum[:16]))
}

// placeholderCIDs is the beginning of the binary CIDs of all placeholders.
var placeholderCIDs = PlaceholderCID("").KeyString()[:4+len(placeholderText)]

// placeholderKeys is the beginning of the keys of all placeholders.
var placeholderKeys = Key(PlaceholderCID(""), "")[:len(PinPrefix)+1+24]

// IsPlaceholderKey reports whether a key belongs to a pin of a PlaceholderCID.
func IsPlaceholderKey(key string) bool { return strings.HasPrefix(key, placeholderKeys) }
