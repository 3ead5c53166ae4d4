package pinset

import (
	"cmp"
	"strconv"
)

// SeqMetadata is the metadata key of the sequence number that the publisher of an IPNS
// name gave to a version.
const SeqMetadata = "seq"

// CompareVersions orders the versions of an item from the oldest to the newest: by
// sequence number, then by time of creation, then by CID. All peers get the same order.
func CompareVersions(a, b Pin) int {
	return cmp.Or(cmp.Compare(a.Seq(), b.Seq()), a.Created.Compare(b.Created), cmp.Compare(a.CID.KeyString(), b.CID.KeyString()))
}

// Seq returns the sequence number of a version, or 0 if it has none.
func (p Pin) Seq() uint64 {
	n, err := strconv.ParseUint(p.Metadata[SeqMetadata], 10, 64)
	if err != nil {
		return 0
	}
	return n
}
