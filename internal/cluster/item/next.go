package item

import (
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Way says where the files of a new version come from.
type Way uint8

// The ways to a new version. Each has a row in the table ways.
const (
	Disk        Way = iota + 1 // a person adds a file or folder
	Source                     // a scan of a followed source
	Edit                       // single files change, or the sides of a conflict are merged
	CID                        // a DAG that exists already becomes the newest version
	Replacement                // a version loses what was withdrawn
	Drop                       // files wait in the inbox of a followed folder

	wayCount
)

// rules has a way's answer to each question. No answer is zero, so a test finds one that is missing.
type rules struct {
	position  position
	options   options
	filter    filter
	whenLate  whenLate
	toABackup toABackup
}

// position says which number a version gets.
type position uint8

const (
	afterAll position = iota + 1 // one above all others
	ofBase                       // that of Intent.Base
	ownItem                      // it is the first version of an item of its own
)

// options says from where a version has its options, such as its number of copies.
type options uint8

const (
	inherited options = iota + 1 // from Intent.Base, as Intent.Options changes them
	asked                        // from the caller
)

// filter says how withdrawn files stay out.
type filter uint8

const (
	beforeImport filter = iota + 1 // by their content, and in the item's own folder by their paths, too
	afterEdit                      // by their content, with a search in the result
	byHolders                      // pinfold cannot change the DAG, so its holders report it
)

// whenLate says what happens if the item has got another version since the draft began.
type whenLate uint8

const (
	passes      whenLate = iota + 1 // it gets a higher number, and does not count as including that one
	beginsAgain                     // the error is ErrOvertaken
	staysPut                        // its number does not depend on that, or was chosen just now
)

// toABackup says whether the way is open if the item is another member's backup.
type toABackup uint8

const (
	open toABackup = iota + 1
	closed
)

var ways = [wayCount]rules{
	Disk:        {afterAll, inherited, beforeImport, passes, closed},
	Source:      {afterAll, asked, beforeImport, staysPut, open},     // package follow decides who scans
	Edit:        {afterAll, inherited, afterEdit, beginsAgain, open}, // its next scan moves what is new to the inbox
	CID:         {afterAll, inherited, byHolders, staysPut, closed},
	Replacement: {ofBase, inherited, afterEdit, staysPut, open},
	Drop:        {ownItem, asked, afterEdit, staysPut, open},
}

// Intent describes a version that somebody wants to make.
type Intent struct {
	Way Way

	// Base is the version from which it inherits. Zero means the newest one.
	Base pinset.Pin
	// Options combines the options that it inherits with those that were asked for. Without it, it inherits all.
	Options func(inherited, asked pinset.Pin) pinset.Pin

	// If IsPartial is set, it counts as including only the Heads, and what these include. Other sides stay in conflict.
	IsPartial bool
	Heads     []pinset.Pin
	// IsShared says that all writers make the same versions, as for an IPNS name. These never conflict.
	IsShared bool

	// These describe what is added from a disk.
	Name      string
	Folder    Folder
	Namesakes []pinset.ItemKey // all items with that name
	IsPrivate bool
}

// Next returns the pin of the next version of an item. root is the pin that the new data would get without that item.
func Next(it Item, in Intent, root pinset.Pin, now time.Time) pinset.Pin {
	base := baseOf(it, in)
	switch r := ways[in.Way]; {
	case r.position == ofBase:
		return replacementOf(base, root)
	case r.position == ownItem:
		return root.AsDrop(pinset.Drop{For: it.Key.ID, Files: root.Drop().Files}).After(nil, "", now)
	case it.Key.ID == 0:
		return withFrom(root, in.Folder.String(), root.AddedFrom())
	case r.options == asked:
		root.Item = it.Key.ID
		return it.numbered(root, in, now)
	case in.Way == Disk && base.Key() == root.Key(): // the data has not changed, so it makes no new version
		return withFrom(root, in.Folder.String(), base.AddedFrom())
	}

	p := base.WithoutFormerMembers(it.isMember).ForCID(root.CID)
	if in.Options != nil {
		p = in.Options(p, root)
	}
	p = it.numbered(p, in, now)

	// With the same placement key, the same members hold both versions, and store their common blocks once.
	p.PlacementKey = allocation.PlacementKeyOf(base)
	return withFrom(p, in.Folder.String(), base.AddedFrom())
}

func baseOf(it Item, in Intent) pinset.Pin {
	if in.Base.CID.Defined() {
		return in.Base
	}
	return it.Newest()
}

// numbered returns a pin that comes after all versions, and includes those that its intent has seen.
func (it Item) numbered(p pinset.Pin, in Intent, now time.Time) pinset.Pin {
	included := slices.Clone(it.Versions)
	if in.IsPartial {
		included = slices.DeleteFunc(included, func(v pinset.Pin) bool {
			return !slices.ContainsFunc(in.Heads, func(head pinset.Pin) bool { return Knows(head, v) })
		})
	}

	// This pin has no field Seen, so it only raises the number.
	if it.unused > 0 {
		included = append(included, pinset.Pin{Item: it.Key.ID, Number: it.unused - 1})
	}

	maker := it.self.ID()
	if in.IsShared {
		maker = ""
	}
	return p.After(included, maker, now)
}

// Knows reports whether a version is a side of its item, or comes before that.
func Knows(side, v pinset.Pin) bool {
	if v.Key() == side.Key() {
		return true
	}
	return v.Number < side.Number && side.Includes(v)
}

// Again returns an older version in the position of a result of Next, because its content has returned.
func Again(older, next pinset.Pin) pinset.Pin {
	older.Item = next.Item
	older.Number = next.Number
	older.Seen = next.Seen
	older.Created = next.Created
	return older
}

// AtLeast returns a version of an IPNS name whose number is not below that of its record. All writers then
// agree on the order of the versions, whichever of them they have seen.
func AtLeast(p pinset.Pin, sequence uint64) pinset.Pin {
	p.Number = max(p.Number, sequence)
	return p
}

// maxFrom is the number of hashes in pinset.Notes.From that a new version keeps.
const maxFrom = 16

// withFrom returns a pin whose pinset.Notes.From has the hashes in some lists. With that, the next add from
// one of these folders finds the item.
func withFrom(p pinset.Pin, lists ...string) pinset.Pin {
	var hashes []string
	for hash := range strings.FieldsSeq(strings.Join(lists, " ")) {
		if len(hashes) < maxFrom && !slices.Contains(hashes, hash) {
			hashes = append(hashes, hash)
		}
	}

	if len(hashes) == 0 {
		return p
	}
	return p.WithNotes(func(n *pinset.Notes) { n.From = strings.Join(hashes, " ") })
}
