package allocation

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// VersionKey is what all versions of an item have in common.
type VersionKey struct {
	Owner, Name string
	Place       pinset.Place
}

// VersionKeyOf returns the key of the item that a pin is a version of. It returns false for
// direct pins and pins without a name, which have no other versions.
func VersionKeyOf(p pinset.Pin) (VersionKey, bool) {
	if p.Name == "" || p.Mode != pinset.Recursive || p.Shard > 0 { // the shards of a stripe have the same name and place
		return VersionKey{}, false
	}
	if IsFollowedVersion(p) {
		return VersionKey{"", p.Name, p.Place}, true
	}
	return VersionKey{pinset.VersionsOwner(p.Owner), p.Name, PlaceOf(p)}, true
}

// IsFollowedVersion reports whether a pin is a version of a followed folder. It forms one item with
// the default owner's pins that have the same name and place.
func IsFollowedVersion(p pinset.Pin) bool {
	isFolder := p.Metadata[pinset.FromMetadata] != ""
	return isFolder && p.Place != 0 && strings.HasPrefix(p.Owner, pinset.FollowOwner)
}

// GroupVersions returns the items that the pins belong to, in the order of their first pins. Each
// item is a list of its versions, the oldest first.
func GroupVersions(pins []pinset.Pin) (items [][]pinset.Pin) {
	index := map[VersionKey]int{}
	for _, p := range pins {
		k, ok := VersionKeyOf(p)
		i, known := index[k]
		if !ok || !known {
			i, items = len(items), append(items, nil)
			index[k] = i
		}
		items[i] = append(items[i], p)
	}

	for _, versions := range items {
		slices.SortFunc(versions, pinset.CompareVersions)
	}
	return items
}

// NextVersion returns a pin of another CID with the options and the holders of an old pin. It
// is newer than the old pin.
func NextVersion(old pinset.Pin, to cid.Cid, now time.Time) pinset.Pin {
	p := old.ForCID(to)
	p.Place, p.Created = PlaceOf(old), old.NextCreated(now)
	return p
}

// PlaceFor returns a place that depends only on a text, so that members can choose the same
// place without knowing each other's pins.
func PlaceFor(text string) pinset.Place {
	return pinset.Place(max(1, key("pinfold place ", []byte(text))))
}

// Newest knows the newest version of each item that can have several.
type Newest map[VersionKey]pinset.Pin

// FindNewest finds the newest versions among pins. It reads the sequence up to two times. Only the
// first version of an item can lack a place, so items without one need no memory.
func FindNewest(pins iter.Seq2[pinset.Pin, error]) (Newest, error) {
	n := Newest{}
	for _, placed := range []bool{true, false} {
		for p, err := range pins {
			if err != nil {
				return nil, err
			}
			if (p.Place != 0) != placed {
				continue
			}
			k, ok := VersionKeyOf(p)
			if newest, known := n[k]; ok && (known && pinset.CompareVersions(p, newest) > 0 || !known && placed) {
				n[k] = p
			}
		}

		if len(n) == 0 {
			break
		}
	}
	return n, nil
}

// Replaces reports whether a pin has a newer version.
func (n Newest) Replaces(p pinset.Pin) bool {
	if len(n) == 0 {
		return false
	}
	k, _ := VersionKeyOf(p)
	newest, known := n[k]
	return known && pinset.CompareVersions(p, newest) < 0
}
