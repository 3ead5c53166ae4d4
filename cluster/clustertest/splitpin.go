package clustertest

import (
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/pinset"
)

// PinSplit writes a split pin and n parts of 1000 bytes. The pin gets a manifest unless it is a
// placeholder. With a code, the parts are shards.
func (r *Rig) PinSplit(parent pinset.Pin, n int) (pinset.Pin, []cid.Cid) {
	parent.Split = true
	if !parent.IsPlaceholder() {
		parent.Parts, parent.Manifest, parent.Size = uint32(n), memberstest.CID(999).String(), uint64(n)*1000
	}

	ops, cids := []pinset.Op{memberstest.PinOpOf(parent)}, []cid.Cid{}
	for i := range n {
		l := parts.Listing{CID: memberstest.CID(1000 + i), Size: 1000, Place: pinset.Place(i + 1)}
		if shards := parent.Raid.Shards(); shards > 0 {
			l.Shard, l.Place = uint8(i%shards+1), pinset.Place(i/shards+1)
		}
		ops, cids = append(ops, memberstest.PinOpOf(l.Pin(parent))), append(cids, l.CID)
	}

	memberstest.Value(r.Shared.Write(r.IDs.ID(0), ops...))
	return parent, cids
}
