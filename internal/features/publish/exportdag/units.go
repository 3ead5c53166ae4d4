package exportdag

import (
	"encoding/binary"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Unit is everything in a published list that has one placement key: an item with its versions and remnants,
// or a part with its data shards. Volunteers keep whole units.
type Unit struct {
	PlacementKey pinset.PlacementKey
	Size         uint64 // bytes of the largest version; 0 if no member has had any of the data
}

const (
	unitBytes   = 16      // a placement key and a size
	maxUnitSize = 1 << 50 // larger sizes count as this
)

// storeUnits writes the table of units. Placement keys are hashes, so one in 256 ends a page.
func (w *writer) storeUnits(units []Unit) cid.Cid {
	pages := []cid.Cid{}
	var page []byte
	for i, u := range units {
		page = binary.BigEndian.AppendUint64(page, uint64(u.PlacementKey))
		page = binary.BigEndian.AppendUint64(page, u.Size)
		if u.PlacementKey%256 == 0 || len(page) >= maxChunk || i+1 == len(units) {
			pages = append(pages, w.storeBlock(cid.Raw, page))
			page = nil
		}
	}
	return w.storeValue(pages)
}

// Units returns the table of a published list, sorted by placement key. The error is KindInvalid if the
// export has no valid table.
func Units(get Getter, root Root) (units []Unit, err error) {
	invalid := pinset.Invalid("the list has no valid table of what volunteers can keep")
	if !root.Units.Defined() {
		return nil, invalid
	}
	var pages []cid.Cid
	if err := get.value(root.Units, &pages); err != nil {
		return nil, err
	}

	for _, k := range pages {
		page, err := get(k)
		if err != nil {
			return nil, err
		}
		if len(page)%unitBytes != 0 || len(units)+len(page)/unitBytes > MaxPins {
			return nil, invalid
		}

		for ; len(page) > 0; page = page[unitBytes:] {
			placementKey := pinset.PlacementKey(binary.BigEndian.Uint64(page))
			if len(units) > 0 && placementKey <= units[len(units)-1].PlacementKey {
				return nil, invalid
			}
			units = append(units, Unit{PlacementKey: placementKey, Size: min(binary.BigEndian.Uint64(page[8:]), maxUnitSize)})
		}
	}
	return units, nil
}
