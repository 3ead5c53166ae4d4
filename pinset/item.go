package pinset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"
)

// An item is what people see in a list: a file or folder with all its versions. Each version is a
// pin. This file alone says which pins form an item, and version.go says in which order.

// ItemID is what the versions of an item have in common. It is never 0.
type ItemID uint64

// ItemIDFor returns an ID that depends only on a text, so that members can choose the same one
// without knowing each other's pins.
func ItemIDFor(text string) ItemID { return hashID([]byte("pinfold item " + text)) }

func hashID(data []byte) ItemID {
	sum := sha256.Sum256(data)
	return ItemID(max(1, binary.BigEndian.Uint64(sum[:])))
}

// String returns 16 hexadecimal digits.
func (id ItemID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// MarshalText returns the result of String, because JavaScript would round a number.
func (id ItemID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

func (id *ItemID) UnmarshalText(text []byte) error {
	n, err := strconv.ParseUint(string(text), 16, 64)
	*id = ItemID(n)
	if err != nil {
		return Invalid("item %q: want 16 hexadecimal digits", text)
	}
	return nil
}

// ID returns the ID of the pin's item. Most pins do not store one. Their ID is a hash of the CID,
// the owner and Created, so a pin must store its ID before one of these changes.
func (p Pin) ID() ItemID {
	if p.Item != 0 {
		return p.Item
	}
	data := binary.BigEndian.AppendUint64(make([]byte, 0, 128), uint64(unix(p.Created)))
	data = append(data, V1(p.CID).KeyString()...)
	return hashID(append(data, p.Owner...))
}

// AsNewItem returns p as the first version of the item with the given ID.
func (p Pin) AsNewItem(id ItemID) Pin {
	p.Item = id
	p.Number = 0
	p.Seen = nil
	return p
}

// ItemKey names an item. It contains the user, so that a token cannot add a version to the item of
// another owner.
type ItemKey struct {
	User string // the owner, but "" for further pins and for those of sources
	ID   ItemID
}

// ItemKey returns the key of the pin's item.
func (p Pin) ItemKey() ItemKey {
	if p.Type().Purpose == PurposeSource {
		return ItemKey{ID: p.ID()}
	}
	return ItemKey{User: UserOf(p.Owner), ID: p.ID()}
}

// Item contains the pins of an item.
type Item struct {
	Key        ItemKey
	Name       string // of the newest version, or else of an unfinished add
	Versions   []Pin  // the oldest first; empty while the first one is still being added
	Conflicts  []int  // indexes of the older versions whose changes no later version includes
	Unfinished []Pin  // placeholders of adds that have not ended
}

// Newest returns the newest version, or the zero Pin if there is none.
func (it Item) Newest() Pin {
	if len(it.Versions) == 0 {
		return Pin{}
	}
	return it.Versions[len(it.Versions)-1]
}

// Index returns the position of a pin among the versions, or -1.
func (it Item) Index(p Pin) int {
	return slices.IndexFunc(it.Versions, func(v Pin) bool { return v.Owner == p.Owner && V1(v.CID) == V1(p.CID) })
}

// IsInConflict reports whether a version has changes that no other one includes, and lacks the
// changes of another one. That holds for the newest version, too, if the item has conflicts.
func (it Item) IsInConflict(p Pin) bool {
	i := it.Index(p)
	return len(it.Conflicts) > 0 && (i == len(it.Versions)-1 || slices.Contains(it.Conflicts, i))
}

// GroupItems returns the items that pins form, in the order of their first pins. Derived pins
// belong to no item.
func GroupItems(pins []Pin) []Item {
	var items []Item
	index := map[ItemKey]int{}
	for _, p := range pins {
		if !p.Type().Listed() {
			continue
		}
		key := p.ItemKey()
		if _, known := index[key]; !known {
			index[key] = len(items)
			items = append(items, Item{Key: key})
		}

		it := &items[index[key]]
		if p.IsPlaceholder() {
			it.Unfinished = append(it.Unfinished, p)
		} else {
			it.Versions = append(it.Versions, p)
		}
	}

	for i := range items {
		it := &items[i]
		slices.SortFunc(it.Versions, CompareVersions)
		it.Conflicts = conflictsOf(it.Versions)
		it.Name = it.Newest().Name
		if len(it.Versions) == 0 {
			it.Name = it.Unfinished[0].Name
		}
	}
	return items
}

// PinFinder is the part of the state that FindItem and FindItems need.
type PinFinder interface {
	QueryPins(ctx context.Context, q PinQuery) iter.Seq2[Pin, error]
}

// FindItem returns an item. It has no versions if none is pinned.
func FindItem(ctx context.Context, state PinFinder, key ItemKey) (Item, error) {
	var pins []Pin
	for p, err := range state.QueryPins(ctx, PinQuery{Item: key.ID}) {
		if err != nil {
			return Item{}, err
		}
		if p.ItemKey() == key {
			pins = append(pins, p)
		}
	}
	return append(GroupItems(pins), Item{Key: key})[0], nil
}

// FindItems returns the whole items of which a query selects at least one pin. It looks up each of
// them, so use Items for a query that selects many.
func FindItems(ctx context.Context, state PinFinder, q PinQuery) ([]Item, error) {
	var pins []Pin
	for p, err := range state.QueryPins(ctx, q) {
		if err != nil {
			return nil, err
		}
		pins = append(pins, p)
	}

	var items []Item
	for _, selected := range GroupItems(pins) {
		it, err := FindItem(ctx, state, selected.Key)
		if err != nil {
			return nil, err
		}
		if len(it.Versions)+len(it.Unfinished) > 0 { // it may have just been removed
			items = append(items, it)
		}
	}
	return items, nil
}

// Items yields the items that a long sequence of pins forms, in no particular order. It reads the
// sequence twice. Only the first version of an item can lack the field Item, so items with a single
// such pin need no memory.
func Items(pins iter.Seq2[Pin, error]) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		kept, keys, err := withStoredID(pins)
		if err != nil {
			yield(Item{}, err)
			return
		}

		for p, err := range pins {
			switch {
			case err != nil:
				yield(Item{}, err)
				return
			case p.Item != 0 || !p.Type().Listed():
			case len(keys) > 0 && keys[p.ItemKey()]:
				kept = append(kept, p)
			case !yield(GroupItems([]Pin{p})[0], nil):
				return
			}
		}

		for _, it := range GroupItems(kept) {
			if !yield(it, nil) {
				return
			}
		}
	}
}

// Counter counts items as people do, for whom all rows of a list are one.
type Counter map[string]bool

// IsNew reports whether an item adds to the count.
func (lists Counter) IsNew(it Item) bool {
	p := it.Newest()
	if p.Type().Purpose != PurposeList {
		return true
	}
	isNew := !lists[p.Owner]
	lists[p.Owner] = true
	return isNew
}

// withStoredID returns the pins that have the field Item, and the keys of their items.
func withStoredID(pins iter.Seq2[Pin, error]) (found []Pin, keys map[ItemKey]bool, err error) {
	keys = map[ItemKey]bool{}
	for p, err := range pins {
		if err != nil {
			return nil, nil, err
		}
		if p.Item != 0 {
			found = append(found, p)
			keys[p.ItemKey()] = true
		}
	}
	return found, keys, nil
}

// Newest knows the newest version of each item that can have several.
type Newest map[ItemKey]Pin

// FindNewest finds the newest versions among pins.
func FindNewest(pins iter.Seq2[Pin, error]) (Newest, error) {
	later, _, err := withStoredID(pins) // a first version never replaces another one
	n := Newest{}
	for _, it := range GroupItems(later) {
		if len(it.Versions) > 0 {
			n[it.Key] = it.Newest()
		}
	}
	return n, err
}

// Replaces reports whether a pin is a version, and has a newer one.
func (n Newest) Replaces(p Pin) bool {
	if len(n) == 0 {
		return false
	}
	newest, known := n[p.ItemKey()]
	return known && CompareVersions(p, newest) < 0 && !p.IsPlaceholder()
}
