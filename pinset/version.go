package pinset

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// SeqMetadata is the metadata key of the sequence number that the publisher of an IPNS
// name gave to a version.
const SeqMetadata = "seq"

// FromMetadata is the metadata key that says from which members and folders the versions of an
// item were added. The value is a list of keyed hashes, separated by spaces.
const FromMetadata = "pinfold-from"

// BasesMetadata is the metadata key that says from which versions a changed folder was made. The
// value is the pin's own CID, followed by the CIDs of those versions, separated by spaces.
const BasesMetadata = "pinfold-bases"

// CompareVersions orders the versions of an item from the oldest to the newest: by
// sequence number, then by time of creation, then by CID. All peers get the same order.
func CompareVersions(a, b Pin) int {
	return cmp.Or(cmp.Compare(a.Seq(), b.Seq()), a.Created.Compare(b.Created), cmp.Compare(V1(a.CID).KeyString(), V1(b.CID).KeyString()))
}

// Seq returns the sequence number of a version, or 0 if it has none.
func (p Pin) Seq() uint64 {
	n, err := strconv.ParseUint(p.Metadata[SeqMetadata], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// NextCreated returns the time of creation for the version after p. It is later than that of p,
// even within the same second or if the clocks of the members differ.
func (p Pin) NextCreated(now time.Time) time.Time {
	if next := p.Created.Add(time.Second); next.After(now) {
		return next
	}
	return now
}

// FileChanges counts the files in which a version differs from the one before.
type FileChanges struct {
	Added   uint64 `json:"added"`
	Changed uint64 `json:"changed"`
	Removed uint64 `json:"removed"`
	Moved   uint64 `json:"moved,omitempty"` // files whose content has another path now; they do not count as added or removed
}

// String returns a text such as "2 files added, 1 removed".
func (c FileChanges) String() string {
	var parts []string
	for i, n := range []uint64{c.Added, c.Changed, c.Removed, c.Moved} {
		noun := ""
		switch {
		case n == 0:
			continue
		case len(parts) == 0 && n == 1:
			noun = " file"
		case len(parts) == 0:
			noun = " files"
		}
		parts = append(parts, fmt.Sprintf("%d%s %s", n, noun, [...]string{"added", "changed", "removed", "moved"}[i]))
	}
	return cmp.Or(strings.Join(parts, ", "), "the same files")
}
