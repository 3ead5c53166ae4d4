package attempt

import (
	"bytes"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// linkedCID returns the CID under which an attempt asks strangers and gateways for a raw block, because
// a service may know no other. It is undefined if that is the pinned CID. If the pins disagree, the attempts
// take turns, so that no pin can hide the block from the others.
func linkedCID(pinned cid.Cid, pins []pinset.Pin, attempts uint64) cid.Cid {
	if pinned.Type() != cid.Raw || len(pins) == 0 {
		return cid.Undef
	}

	var names []cid.Cid
	for _, p := range pins {
		k, err := cid.Decode(p.Linked)
		if err != nil || !bytes.Equal(k.Hash(), pinned.Hash()) {
			k = cid.Undef
		}
		if !slices.Contains(names, k) {
			names = append(names, k)
		}
	}
	return names[attempts%uint64(len(names))]
}

// pinAsksUnderOtherCID reports whether the node's Pin would ask for a block as raw data, although it is
// linked otherwise. The wrapper of a direct pin does that, too. Another cluster fetches only what it pins.
func (x *transfer) pinAsksUnderOtherCID() bool {
	isWrappedBlock := x.a.entry.Wrapped && x.a.Mode == pinset.Direct && x.a.pinnedCID().Type() != cid.Raw
	return (x.linked.Defined() || isWrappedBlock) && !x.a.Node.IsCluster()
}
