package clustertest

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// PinSplit writes a split pin and n parts of 1000 bytes. The pin gets a manifest unless it is a
// placeholder. With a code, the parts are shards.
func (r *Rig) PinSplit(parent pinset.Pin, n int) (pinset.Pin, []cid.Cid) {
	parent.Split = true
	if !parent.IsPlaceholder() {
		parent.Parts = uint32(n)
		parent.Manifest = memberstest.CID(999).String()
		parent.Size = uint64(n) * 1000
	}

	ops := []pinset.Op{memberstest.PinOpOf(parent)}
	cids := []cid.Cid{}
	for i := range n {
		l := parts.Listing{CID: memberstest.CID(1000 + i), Size: 1000, PlacementKey: pinset.PlacementKey(i + 1)}
		if shards := parent.Raid.Shards(); shards > 0 {
			l.Shard = uint8(i%shards + 1)
			l.PlacementKey = pinset.PlacementKey(i/shards + 1)
		}
		ops = append(ops, memberstest.PinOpOf(l.Pin(parent)))
		cids = append(cids, l.CID)
	}

	memberstest.Value(r.Shared.Write(r.IDs.ID(0), ops...))
	return parent, cids
}

// NewVersion returns a finished split pin with the given parts, and the pin of its manifest. Only
// this peer can read the manifest.
func (p *Peer) NewVersion(parent pinset.Pin, listed []parts.Listing) (version, manifest pinset.Pin) {
	cutter := parts.NewCutter(parent, func(unit []parts.Part) error {
		for _, part := range unit {
			p.manifests.Store(part.CID, part.Block)
			for _, e := range part.Entries {
				p.manifests.Store(e.CID, e.Data)
			}
		}
		return nil
	})
	cutter.Keep(listed)
	all := memberstest.Value(cutter.Finish())
	last := all[len(all)-1]

	parent.Split = true
	parent.Parts = uint32(len(all))
	parent.Manifest = last.CID.String()
	return parent, last.Pin(parent)
}

func (p *Peer) block(ctx context.Context, root, k cid.Cid) ([]byte, error) {
	if data, ok := p.manifests.Load(k); ok {
		return data.([]byte), nil
	}
	return p.Fetcher.Blocks().Get(ctx, root, k)
}
