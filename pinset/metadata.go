package pinset

import (
	"github.com/ipfs/go-cid"
)

// pinfold keeps some facts about a pin among the user's metadata. Only this file reads them. Users
// can set the same keys, so expect any value.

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
