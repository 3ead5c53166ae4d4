package pinset

import (
	"bytes"
	"context"
	"slices"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// These fields say what a version is for. They are newer than version 1 of the format, and name their CID, like omittedField.
const (
	dropField   = "drop"
	diskField   = "disk"
	hiddenField = "hidden"
)

// roleRecord is the value of each of these fields.
type roleRecord struct {
	CID     []byte `cbor:"cid"`
	Item    ItemID `cbor:"item,omitempty"`
	Files   uint64 `cbor:"files,omitempty"`
	By      Adders `cbor:"by,omitempty"`
	Carried string `cbor:"carried,omitempty"`
}

func (p Pin) role(field string) (r roleRecord, isSet bool) {
	raw, exists := p.extra[field]
	if !exists || cbor.Unmarshal(raw, &r) != nil || !bytes.Equal(r.CID, V1(p.CID).Bytes()) {
		return roleRecord{}, false
	}
	return r, true
}

func (p Pin) withRole(field string, r roleRecord, isSet bool) Pin {
	if _, wasSet := p.role(field); !isSet && !wasSet {
		return p
	}
	r.CID = nil
	if isSet {
		r.CID = V1(p.CID).Bytes()
	}
	raw, _ := cbor.Marshal(r) // cannot fail for bytes and numbers
	p.extra = withField(p.extra, field, raw)
	return p
}

// WithRolesOf returns a copy of p that stands in for a version with another CID.
func (p Pin) WithRolesOf(old Pin) Pin {
	for _, field := range []string{dropField, diskField, hiddenField} {
		r, isSet := old.role(field)
		p = p.withRole(field, r, isSet)
	}
	return p
}

// Drop describes an item whose files wait in the inbox of a followed folder.
type Drop struct {
	For   ItemID // the followed item
	Files uint64 // that still wait, as its maker or the follower says
}

// Drop returns zero unless the pin is a drop.
func (p Pin) Drop() Drop {
	r, _ := p.role(dropField)
	return Drop{r.Item, r.Files}
}

// AsDrop returns a copy of p for which Drop returns d. Set the CID first.
func (p Pin) AsDrop(d Drop) Pin {
	return p.withRole(dropField, roleRecord{Item: d.For, Files: d.Files}, d.For != 0)
}

// FromDisk returns who has made a version from a folder on their disk; nobody for the result of an edit. If
// the version also has files of others, carried is not empty. Only its maker can tell from that which they are.
func (p Pin) FromDisk() (by Adders, carried string) {
	r, _ := p.role(diskField)
	return r.By, r.Carried
}

// IsEditOfDisk reports whether a version has not come from a disk, but an earlier one has. It has inherited the field.
func (p Pin) IsEditOfDisk() bool {
	_, isSet := p.role(diskField)
	return !isSet && p.extra[diskField] != nil
}

// AsFromDisk returns a copy of p with the results of FromDisk. Set the CID first.
func (p Pin) AsFromDisk(by Adders, carried string) Pin {
	return p.withRole(diskField, roleRecord{By: by, Carried: carried}, true)
}

// IsLockedForHidden reports whether the retention lock of a version only keeps hidden files.
func (p Pin) IsLockedForHidden() bool {
	_, isSet := p.role(hiddenField)
	return isSet && p.Noted().Locked != ""
}

// WithLockForHidden returns a copy of p that says whether its retention lock only keeps hidden files.
func (p Pin) WithLockForHidden(is bool) Pin { return p.withRole(hiddenField, roleRecord{}, is) }

// BelongsTo reports whether a pin is a version of an item, or a drop for it.
func (p Pin) BelongsTo(item ItemKey) bool {
	return p.ItemKey() == item || item.ID != 0 && item == ItemKey{ID: p.Drop().For}
}

// FindDrops returns the drops for an item, the oldest first.
func FindDrops(ctx context.Context, state PinFinder, item ItemKey) (drops []Pin, err error) {
	for p, err := range state.QueryPins(ctx, PinQuery{Kind: DropPins}) {
		if err != nil {
			return nil, err
		}
		if p.BelongsTo(item) && p.ItemKey() != item {
			drops = append(drops, p)
		}
	}
	slices.SortStableFunc(drops, func(a, b Pin) int { return a.Created.Compare(b.Created) })
	return drops, nil
}
