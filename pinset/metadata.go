package pinset

import (
	"fmt"
	"maps"

	"github.com/ipfs/go-cid"
)

// pinfold keeps some facts about a pin among the user's metadata. Only this file reads them. Users
// can set the same keys, so expect any value.

// FromMetadata is the metadata key that says from which members and folders the versions of an
// item were added. The value is a list of keyed hashes, separated by spaces.
const FromMetadata = "pinfold-from"

// AddedFrom returns the value of FromMetadata, or "".
func (p Pin) AddedFrom() string { return p.Metadata[FromMetadata] }

// ReplacedByMetadata is the metadata key of a split pin that `pin update` has replaced. The value
// is the new CID. The old pin stays until the new one has its copies, because they share blocks.
const ReplacedByMetadata = "pinfold-replaced-by"

// ReplacedBy returns the value of ReplacedByMetadata, or "".
func (p Pin) ReplacedBy() string { return p.Metadata[ReplacedByMetadata] }

// NotReplaced returns p without ReplacedByMetadata.
func (p Pin) NotReplaced() Pin {
	if p.Metadata[ReplacedByMetadata] != "" {
		p.Metadata = maps.Clone(p.Metadata)
		delete(p.Metadata, ReplacedByMetadata)
	}
	return p
}

// IndexMetadata is the metadata key of a part that contains folders or the list of the parts.
const IndexMetadata = "pinfold-index"

// IsIndex reports whether a pin is a part without which the other parts cannot be read.
func (p Pin) IsIndex() bool { return p.IsPart() && p.Shard == 0 && p.Metadata[IndexMetadata] != "" }

// RootMetadata is the metadata key of a manifest's pin, and of the parts of data that no member has
// had completely. The value is the CID of the data in the parts.
const RootMetadata = "pinfold-root"

// PartOf returns the value of RootMetadata, or "".
func (p Pin) PartOf() string { return p.Metadata[RootMetadata] }

// Metadata keys of pins that have an Address.
const (
	// NotFoundMetadata says why the search for a lookup has failed. It is missing before the first search.
	NotFoundMetadata = "pinfold-not-found"
	// FileMetadata marks an alias, and contains the CID to which its Address leads. An alias is the
	// pin of a further address of a file that the owner has pinned already. Its CID is that of the way.
	FileMetadata = "pinfold-file"
)

// WhyNotFound returns the value of NotFoundMetadata, or "".
func (p Pin) WhyNotFound() string { return p.Metadata[NotFoundMetadata] }

func (p *Pin) isMarkedAsAlias() bool { return p.Address != "" && p.Metadata[FileMetadata] != "" }

// AliasOf returns the CID of the file if a pin is an alias, and otherwise cid.Undef.
func (p Pin) AliasOf() cid.Cid {
	if !p.isMarkedAsAlias() {
		return cid.Undef
	}
	file, err := ParseCID(p.Metadata[FileMetadata])
	if err != nil {
		return cid.Undef
	}
	return file
}

// Metadata keys of remnants and ways.
const (
	ParentMetadata = "pinfold-parent" // CID of the parent
	KeptMetadata   = "pinfold-kept"   // see Kept; ways do not have it
)

// ParentCID returns the CID of the parent of a remnant or a way. It is undefined for other pins.
func (p Pin) ParentCID() cid.Cid {
	if !p.HasParent() {
		return cid.Undef
	}
	c, err := ParseCID(p.Metadata[ParentMetadata])
	if err != nil {
		return cid.Undef
	}
	return V1(c)
}

// Kept returns what the author of a remnant's pin has counted, or zero if the pin does not say.
func (p Pin) Kept() (k Kept) {
	if _, err := fmt.Sscanf(p.Metadata[KeptMetadata], keptFormat, &k.Have, &k.Total, &k.Blocks, &k.AtLeast); err != nil {
		return Kept{}
	}
	return k
}
