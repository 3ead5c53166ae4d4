package pinset

import (
	"reflect"

	"github.com/ipfs/go-cid"
)

// Notes are the facts that pinfold records about a pin for its own use. Unlike Pin.Metadata, which
// pinfold never reads, they are no options of a request. Only import and restore accept them. Any
// writer can have stored them, so expect any value.
type Notes struct {
	From       string `cbor:"from,omitempty" json:"from,omitempty"`            // keyed hashes of the members and folders from which the item's versions were added, separated by spaces
	ReplacedBy string `cbor:"replaced,omitempty" json:"replaced_by,omitempty"` // CID by which `pin update` has replaced this pin, which stays until the new one is kept well enough
	LinkName   string `cbor:"link,omitempty" json:"link_name,omitempty"`       // full name that a linked cluster has given to its pin, with the prefix by which it knows its pins

	// Parts and remnants.

	Index  bool   `cbor:"index,omitempty" json:"index,omitempty"`   // whether a part contains folders or the list of the parts
	Root   string `cbor:"root,omitempty" json:"root,omitempty"`     // CID of the data, for a manifest and for the parts of a pin that was split by its CID
	Parent string `cbor:"parent,omitempty" json:"parent,omitempty"` // CID of a remnant's parent
	Kept   Kept   `cbor:"kept,omitzero" json:"kept,omitzero"`       // how much of its parent a remnant has

	// The pins of followed sources.

	Locked   string  `cbor:"held,omitempty" json:"held,omitempty"`         // why the pin never expires by itself
	Compared bool    `cbor:"compared,omitempty" json:"compared,omitempty"` // whether the version was compared with the next one
	Loss     bool    `cbor:"loss,omitempty" json:"loss,omitempty"`         // whether an earlier version was locked because of this one
	Damaged  bool    `cbor:"damaged,omitempty" json:"damaged,omitempty"`   // whether the version comes after a loss that nobody has accepted
	Ends     int64   `cbor:"ends,omitempty" json:"ends,omitempty"`         // when a version that is no longer kept may go, in Unix seconds
	Earlier  []int64 `cbor:"earlier,omitempty" json:"earlier,omitempty"`   // the times of creation that the version has had before, in Unix seconds
	IPNS     string  `cbor:"ipns,omitempty" json:"ipns,omitempty"`         // the IPNS key that has led to the version
	Record   []byte  `cbor:"record,omitempty" json:"record,omitempty"`     // the best known IPNS record of a followed or published version

	// Published lists, and a volunteer's share of one.

	List     bool   `cbor:"list,omitempty" json:"list,omitempty"`         // whether a volunteer's pin keeps the published list itself
	Archive  string `cbor:"archive,omitempty" json:"archive,omitempty"`   // name of the cluster that has published the list
	Items    uint64 `cbor:"items,omitempty" json:"items,omitempty"`       // number of items in the list
	Digest   string `cbor:"digest,omitempty" json:"digest,omitempty"`     // hash of everything in a published version but its time
	Manifest string `cbor:"manifest,omitempty" json:"manifest,omitempty"` // for a part that a volunteer keeps, the manifest that lists it

	Volunteers VolunteerSums `cbor:"volunteers,omitzero" json:"volunteers,omitzero"` // what volunteers had reported when the version was published
}

// VolunteerSums adds up what the volunteers of an archive say that they have. Anybody can lie
// about that, so the numbers are only shown, and decide nothing.
type VolunteerSums struct {
	Count       uint64 `cbor:"count,omitempty" json:"count"`                       // number of volunteers
	Bytes       uint64 `cbor:"bytes,omitempty" json:"bytes"`                       // size of the archive
	Once        uint64 `cbor:"once,omitempty" json:"once"`                         // bytes with at least one reported copy
	Twice       uint64 `cbor:"twice,omitempty" json:"twice"`                       // bytes with at least two
	Unreachable bool   `cbor:"unreachable,omitempty" json:"unreachable,omitempty"` // whether the publisher has no address at which volunteers can check in
}

// Equal reports whether two pins have the same notes.
func (n Notes) Equal(other Notes) bool { return reflect.DeepEqual(n, other) }

// Noted returns a copy of the pin's notes. Most pins have none.
func (p Pin) Noted() Notes {
	if p.Notes == nil {
		return Notes{}
	}
	return *p.Notes
}

// WithNotes returns a copy of p with changed notes.
func (p Pin) WithNotes(change func(*Notes)) Pin {
	notes := p.Noted()
	change(&notes)

	p.Notes = &notes
	if notes.Equal(Notes{}) {
		p.Notes = nil
	}
	return p
}

// keepForNextVersion drops the notes that are about one CID, and not about its item.
func (n *Notes) keepForNextVersion() { *n = Notes{From: n.From, LinkName: n.LinkName} }

// AddedFrom returns Notes.From.
func (p Pin) AddedFrom() string { return p.Noted().From }

// ReplacedBy returns Notes.ReplacedBy.
func (p Pin) ReplacedBy() string { return p.Noted().ReplacedBy }

// NotReplaced returns p without Notes.ReplacedBy.
func (p Pin) NotReplaced() Pin {
	if p.ReplacedBy() == "" {
		return p
	}
	return p.WithNotes(func(n *Notes) { n.ReplacedBy = "" })
}

// IsIndex reports whether a pin is a part without which the other parts cannot be read.
func (p Pin) IsIndex() bool { return p.IsPart() && p.Shard == 0 && p.Noted().Index }

// PartOf returns Notes.Root.
func (p Pin) PartOf() string { return p.Noted().Root }

// ParentCID returns the CID of the parent of a remnant. It is undefined for pins without a parent.
func (p Pin) ParentCID() cid.Cid {
	if !p.IsRemnant() {
		return cid.Undef
	}
	c, err := ParseCID(p.Noted().Parent)
	if err != nil {
		return cid.Undef
	}
	return V1(c)
}

// Kept returns what the author of a remnant's pin has counted, or zero if the pin does not say.
func (p Pin) Kept() Kept { return p.Noted().Kept }
