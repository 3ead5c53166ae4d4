package overview

import (
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// sharedSizes keeps the blocks that versions share from counting again and again. Only their holders
// know how many these are, so each sum of bytes counts an item with its largest version.
type sharedSizes struct {
	items   map[cid.Cid]pinset.ItemKey // for each version that lacks copies, unless its CID has several listed pins
	largest map[itemInSum]uint64
}

// sumKey names one sum of an Overview.
type sumKey struct {
	field  string
	cause  judge.Cause
	reason pinset.Reason
	member peer.ID
}

type itemInSum struct {
	item pinset.ItemKey
	sum  sumKey
}

func newSharedSizes() sharedSizes {
	return sharedSizes{items: map[cid.Cid]pinset.ItemKey{}, largest: map[itemInSum]uint64{}}
}

// growth returns how much a sum grows through the given bytes of a CID.
func (s sharedSizes) growth(sum sumKey, k cid.Cid, bytes uint64) uint64 {
	item, isVersion := s.items[pinset.V1(k)]
	if !isVersion {
		return bytes
	}

	key := itemInSum{item, sum}
	before := s.largest[key]
	s.largest[key] = max(before, bytes)
	return s.largest[key] - before
}
