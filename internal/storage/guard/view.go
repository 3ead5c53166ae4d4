package guard

import (
	"encoding/binary"
	"encoding/json"
	"path/filepath"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// View answers questions during Known.Read. Zero knows nothing.
type View struct{ tables Tables }

// IsEmpty reports whether this computer has never had a private file.
func (v View) IsEmpty() bool { return v.tables == nil }

func (v View) each(table string, prefix []byte, yield func(key, value []byte) bool) {
	if !v.IsEmpty() {
		v.tables.Each(table, prefix, yield)
	}
}

func (v View) itemsOf(table string, prefix []byte) (ids []pinset.ItemID) {
	v.each(table, prefix, func(key, _ []byte) bool {
		ids = append(ids, pinset.ItemID(binary.BigEndian.Uint64(key[len(key)-8:])))
		return true
	})
	return ids
}

// HasSize reports whether a file is worth hashing.
func (v View) HasSize(size uint64) (found bool) {
	v.each(filesTable, binary.BigEndian.AppendUint64(nil, size), func(_, _ []byte) bool {
		found = true
		return false
	})
	return found
}

// HasLargeFiles reports whether a private file has more than one piece.
func (v View) HasLargeFiles() bool { return v.HasSize(anyLargeSize) }

// HasFirstPiece reports whether a private file with several pieces begins with some content.
func (v View) HasFirstPiece(sum Sum) bool {
	return len(v.itemsOf(filesTable, fileKey(anyLargeSize, []Sum{sum}))) > 0
}

// ItemsWith returns the private items that have had some content.
func (v View) ItemsWith(c Content) []pinset.ItemID {
	return v.itemsOf(filesTable, fileKey(c.Size, c.Pieces))
}

// ItemsAt returns the private items whose place is a result of Resolved.
func (v View) ItemsAt(path string) (ids []pinset.ItemID) {
	if v.IsEmpty() {
		return nil
	}
	for _, key := range placeKeys(path, disk.BirthOf(path)) {
		ids = append(ids, v.itemsOf(placesTable, key)...)
	}
	return ids
}

// ItemsAbove is like ItemsAt for all folders that contain a path.
func (v View) ItemsAbove(path string) (ids []pinset.ItemID) {
	for filepath.Dir(path) != path {
		path = filepath.Dir(path)
		ids = append(ids, v.ItemsAt(path)...)
	}
	return ids
}

// Item returns only the ID if nothing else is known.
func (v View) Item(id pinset.ItemID) Item {
	item := Item{ID: id}
	v.each(itemsTable, itemKey(id), func(_, value []byte) bool {
		_ = json.Unmarshal(value, &item) // without its fields, the item is learned again
		return false
	})
	return item
}

// Items returns all private items.
func (v View) Items() (all []Item) {
	for _, id := range v.itemsOf(itemsTable, nil) {
		all = append(all, v.Item(id))
	}
	return all
}

// nameOf names one of some items, and prefers one that is pinned.
func (v View) nameOf(ids []pinset.ItemID) (name string) {
	for _, id := range ids {
		item := v.Item(id)
		name = item.Name
		if item.Version != "" {
			break
		}
	}
	return name
}
