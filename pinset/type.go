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
	Purpose Purpose
	Form    Form
}

// Purpose says why a pin exists.
type Purpose uint8

const (
	PurposeUser    Purpose = iota // a person, a token or a link has asked for it
	PurposeItem                   // another item of the default owner has the same CID; see IsFurtherOwner
	PurposeSource                 // it belongs to a followed source
	PurposeList                   // it belongs to a list of addresses
	PurposeState                  // it is a version of the published list
	PurposeRule                   // it adds copies to another pin of the same CID
	PurposePart                   // it is a part or a shard of a split pin
	PurposeRemnant                // it keeps what exists of its parent's DAG
	PurposeTarget                 // it keeps the data at the end of the paths of some aliases
	PurposeFolder                 // it keeps one block on the paths of some addresses
	NumPurposes                   // the number of purposes
)

// Form says how a pin's CID relates to its data.
type Form uint8

const (
	FormWhole       Form = iota // each holder keeps the data of the CID
	FormSplit                   // the data is in parts
	FormPlaceholder             // a split pin whose data a user is still adding, so its real CID is not known
	FormAlias                   // it stands for its Address, and a target keeps the data
	NumForms                    // the number of forms
)

// Quota says against which quota of a token or a link a pin counts.
type Quota uint8

const (
	NoQuota      Quota = iota + 1
	OwnersQuota        // that of Pin.Owner, if it has one
	FamilysQuota       // that of the owner of its aliases; see FamilyOf
)

// answer is a cell in the tables of traits. Zero means that the answer is missing.
type answer uint8

const (
	no answer = iota + 1
	yes
)

// purposeTraits says what each purpose means. The methods of Type explain the columns.
var purposeTraits = [NumPurposes]struct {
	prefix                                                string // of the owner
	derived, fragment, listed, trash, exported, published answer
	quota                                                 Quota
}{
	PurposeUser:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota},
	PurposeItem:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: ItemOwner},
	PurposeSource:  {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: FollowOwner},
	PurposeList:    {derived: no, fragment: no, listed: yes, trash: yes, exported: yes, published: yes, quota: OwnersQuota, prefix: ListOwner},
	PurposeState:   {derived: no, fragment: no, listed: yes, trash: yes, exported: no, published: no, quota: OwnersQuota, prefix: StateOwner},
	PurposeRule:    {derived: yes, fragment: no, listed: no, trash: no, exported: no, published: no, quota: NoQuota, prefix: RuleOwner},
	PurposePart:    {derived: yes, fragment: yes, listed: no, trash: yes, exported: no, published: no, quota: NoQuota, prefix: PartOwner},
	PurposeRemnant: {derived: yes, fragment: yes, listed: no, trash: yes, exported: no, published: yes, quota: NoQuota, prefix: RemnantOwner},
	PurposeTarget:  {derived: yes, fragment: yes, listed: no, trash: yes, exported: yes, published: yes, quota: FamilysQuota, prefix: TargetOwner},
	PurposeFolder:  {derived: yes, fragment: yes, listed: no, trash: yes, exported: yes, published: yes, quota: FamilysQuota, prefix: FolderOwner},
}

// formTraits says what each form means. If both tables have a column, both must say yes.
var formTraits = [NumForms]struct{ holders, exported, published answer }{
	FormWhole:       {holders: yes, exported: yes, published: yes},
	FormSplit:       {holders: no, exported: yes, published: yes},
	FormPlaceholder: {holders: no, exported: yes, published: yes},
	FormAlias:       {holders: no, exported: yes, published: yes},
}

// Derived reports whether a pin exists only because of another one. Users cannot make such a pin.
func (t Type) Derived() bool { return purposeTraits[t.Purpose].derived == yes }

// KeepsDAG reports whether a pin's CID is that of data for which a user has asked. Such a pin can be
// split, and gets remnants and the copies of rules.
func (t Type) KeepsDAG() bool {
	return t.Form != FormAlias && (!t.Derived() || t.Purpose == PurposeTarget)
}

// Fragment reports whether a pin keeps some blocks for another CID, whose status includes it.
func (t Type) Fragment() bool { return purposeTraits[t.Purpose].fragment == yes }

// Listed reports whether lists, counts and the history show a pin. It depends only on the Purpose,
// because the state counts pins by their keys, without decoding them.
func (t Type) Listed() bool { return purposeTraits[t.Purpose].listed == yes }

// HasHolders reports whether the allocation assigns a pin's CID to members.
func (t Type) HasHolders() bool { return formTraits[t.Form].holders == yes }

// UsesTrash reports whether copies go through the trash when a pin is removed or weakened.
func (t Type) UsesTrash() bool { return purposeTraits[t.Purpose].trash == yes }

// Exported reports whether an export contains a pin. The cluster makes the others again by itself.
func (t Type) Exported() bool {
	return purposeTraits[t.Purpose].exported == yes && formTraits[t.Form].exported == yes
}

// Published reports whether the published list contains a pin. If the list contained its own pins,
// each version would cause the next one.
func (t Type) Published() bool {
	return purposeTraits[t.Purpose].published == yes && formTraits[t.Form].published == yes
}

// Quota returns whose quota a pin uses.
func (t Type) Quota() Quota { return purposeTraits[t.Purpose].quota }

// Type returns the type of a pin. It allocates no memory.
func (p Pin) Type() Type { return typeOf(&p) }

func typeOf(p *Pin) Type {
	t := Type{Purpose: PurposeOf(p.Owner)}
	switch {
	case IsAliasCID(p.CID): // its field Split is meant for the target
		t.Form = FormAlias
	case p.Split && p.Manifest == "" && strings.HasPrefix(p.CID.KeyString(), placeholderCIDs):
		t.Form = FormPlaceholder
	case p.Split:
		t.Form = FormSplit
	}
	return t
}

// IsDerived is short for p.Type().Derived().
func (p Pin) IsDerived() bool { return IsDerivedOwner(p.Owner) }

// IsPart reports whether a pin has PurposePart.
func (p Pin) IsPart() bool { return PurposeOf(p.Owner) == PurposePart }

// IsHole reports whether a pin is a part that stands for a link which could not be read when the DAG
// was cut. Its CID is that of the link.
func (p Pin) IsHole() bool { return p.IsPart() && p.PlacementKey == 0 }

// MayHaveRemnant reports whether the members keep what exists of a pin's DAG if it has holes. A
// part with a size was complete when it was cut.
func (p Pin) MayHaveRemnant() bool {
	return p.Mode == Recursive && (p.Type().KeepsDAG() || p.IsPart() && p.Size == 0)
}

// IsRemnant reports whether a pin has PurposeRemnant.
func (p Pin) IsRemnant() bool { return PurposeOf(p.Owner) == PurposeRemnant }

// IsSplit reports whether the data of a pin's own CID is in parts.
func (p Pin) IsSplit() bool { return p.Split && !p.IsAlias() }

// IsPlaceholder reports whether a pin has FormPlaceholder.
func (p Pin) IsPlaceholder() bool { return typeOf(&p).Form == FormPlaceholder }

// IsAlias reports whether a pin has FormAlias.
func (p Pin) IsAlias() bool { return IsAliasCID(p.CID) }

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

// PurposeOf returns the purpose of an owner's pins.
func PurposeOf(owner string) Purpose {
	if owner == "" {
		return PurposeUser
	}
	for r := PurposeUser + 1; r < NumPurposes; r++ {
		prefix := purposeTraits[r].prefix
		if owner[0] == prefix[0] && strings.HasPrefix(owner, prefix) { // the first test saves most calls
			return r
		}
	}
	return PurposeUser
}

// NameOf returns the name of the source, list or rule, or the ID, for which an owner of this purpose
// stands. For an owner of another purpose, it returns the owner and false.
func (r Purpose) NameOf(owner string) (name string, ok bool) {
	if PurposeOf(owner) != r {
		return owner, false
	}
	return owner[len(purposeTraits[r].prefix):], true
}

// IsDerivedOwner reports whether the pins of an owner are derived; see Type.Derived.
func IsDerivedOwner(owner string) bool { return purposeTraits[PurposeOf(owner)].derived == yes }

// IsListedKey reports whether a key belongs to a pin that is listed; see Type.Listed.
func IsListedKey(key string) bool {
	if !strings.HasPrefix(key, PinPrefix) {
		return false
	}
	owner, _ := ParseOwner(key[strings.LastIndexByte(key, '/')+1:]) // the state has only valid keys
	return purposeTraits[PurposeOf(owner)].listed == yes
}

// aliasPrefix begins the binary CID of each alias: version 1, and the codec 0x300000, which is for private use.
const aliasPrefix = "\x01\x80\x80\xc0\x01"

// AliasCID returns the CID of the alias of an address, which is given as ROOT/PATH. It is the same
// for all spellings of ROOT.
func AliasCID(address string) cid.Cid {
	sum := sha256.Sum256([]byte(splitAddress(address).V1().String()))
	c, _ := cid.Cast(slices.Concat([]byte(aliasPrefix), []byte{multihash.SHA2_256, sha256.Size}, sum[:])) // the bytes are always valid
	return c
}

// IsAliasCID reports whether a CID has the codec of aliases, so that no data has it.
func IsAliasCID(c cid.Cid) bool { return strings.HasPrefix(c.KeyString(), aliasPrefix) }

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
