package api

import (
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// FolderPage is a part of a folder, or of the results of a search in it.
type FolderPage struct {
	Entries    []Link `json:"entries"`              // in a search, the name of an entry is its path below the folder
	Offset     int    `json:"offset"`               // number of entries before this page
	Total      int    `json:"total"`                // number of entries on all pages
	Incomplete bool   `json:"incomplete,omitempty"` // whether there may be more, because data is missing or the search has ended early
}

// FolderChange names the file or folder that a request changes.
type FolderChange struct {
	CID   cid.Cid `path:"cid"`    // the version of the item that the client has seen
	Path  string  `query:"path"`  // path inside the item, such as 2019/beach.jpg
	Owner string  `query:"owner"` // owner of the pin, if several items have this CID
}

// FolderAdd says where uploaded files go.
type FolderAdd struct {
	FolderChange
	Replace bool // whether they take the place of files with the same paths

	IsPlain   bool // whether all members may read files that are private, or withdrawn elsewhere
	IsChecked bool // whether the client has shown the files to the guard itself
}

// NewVersion is the result of a change to a folder.
type NewVersion struct {
	CID         string    `json:"cid"`                    // the newest version; the same as before if nothing had to change
	Before      string    `json:"before"`                 // the version that was the newest until now
	Owner       string    `json:"owner,omitempty"`        // owner of the newest version's pin
	BeforeOwner string    `json:"before_owner,omitempty"` // the same for the version before
	ExpireAt    time.Time `json:"expire_at,omitzero"`     // when the newest version expires
	Number      int       `json:"number,omitempty"`       // of the newest version, if it is new
	WasNumber   int       `json:"was_number,omitempty"`   // the number that it had, if its content has returned
	Renamed     []string  `json:"renamed,omitempty"`      // paths of added files that got another name, because their own was taken
	Replaced    []string  `json:"replaced,omitempty"`     // paths of the files that added ones have replaced
	WaitsFor    string    `json:"waits_for,omitempty"`    // for a followed folder: the member that has yet to accept the files; cid is then the item in which they wait
	LeftOut     []string  `json:"left_out,omitempty"`     // paths of files that it lacks, because they were withdrawn
	BrokenLinks []string  `json:"broken_links,omitempty"` // after a move: names of the share links that no longer open
}

// VersionRef names the pin of a version.
type VersionRef struct {
	CID   string `json:"cid"`
	Owner string `json:"owner,omitempty"`
}

// RefOf returns the VersionRef of a pin.
func RefOf(p pinset.Pin) VersionRef { return VersionRef{p.CID.String(), p.Owner} }
