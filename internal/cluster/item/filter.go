package item

import (
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// ObeyedBy returns those of some withdrawals that take files out of an item's versions and drops. A private item obeys
// only sealed ones, because any writer can make a plain record, and would learn from the result.
func ObeyedBy(it pinset.Item, all pinset.Withdrawals) pinset.Withdrawals {
	all = all.Of(it.Key)

	// Any writer can change the pins, so a sealed withdrawal shows as well that the item is private.
	isPrivate := slices.ContainsFunc(it.Versions, pinset.Pin.IsPrivate) || slices.ContainsFunc(all, pinset.Withdrawal.IsPrivate)
	return slices.DeleteFunc(all, func(w pinset.Withdrawal) bool { return w.IsPrivate() != isPrivate })
}

// Filter says what a new version must not have.
type Filter struct {
	Content pinset.Withdrawals // their files, under any name
	Paths   pinset.Withdrawals // whatever is at their paths
}

// Filter returns what some withdrawals keep out of the draft. They come from Store.Withdrawals, or for a Source
// from Store.ObeyedByFollower.
func (d *Draft) Filter(all pinset.Withdrawals) (f Filter) {
	switch {
	case ways[d.Intent.Way].filter == byHolders:
		return f
	case ways[d.Intent.Way].filter == afterEdit:
		return Filter{Content: ObeyedBy(d.Item.Item, all)}
	case d.Intent.Way == Source:
		return Filter{all, all}
	}

	for _, w := range all {
		switch d.relationTo(w).reach() {
		case contentAndPath:
			f.Paths = append(f.Paths, w)
			fallthrough
		case onlyContent:
			f.Content = append(f.Content, w)
		}
	}
	return f
}

// relation has what an add from a disk has to do with a withdrawal.
type relation struct {
	couldProbe  bool // whether the add is private, and the withdrawal is not
	continues   bool // whether the add continues the withdrawal's item
	hasItsName  bool // whether it has a name that this item has, or had then
	isOwnFolder bool // whether it comes from a folder that had fed this item by then
	isByMaker   bool // whether it may come from the user who has made the withdrawal
}

func (d *Draft) relationTo(w pinset.Withdrawal) relation {
	in := d.Intent
	return relation{
		couldProbe:  in.IsPrivate && !w.IsPrivate(),
		continues:   d.Continues() && w.Item == d.Item.Key,
		hasItsName:  w.Name == in.Name || slices.Contains(in.Namesakes, w.Item),
		isOwnFolder: in.Folder.IsIn(w.From),
		isByMaker:   d.Item.store.MayBeOwn(w),
	}
}

// reach says what a withdrawal keeps out of an add.
type reach uint8

const (
	nothing reach = iota
	onlyContent
	contentAndPath
)

func (r relation) reach() reach {
	switch {
	case r.couldProbe: // any writer can make a plain record, and would learn from the result
		return nothing
	case !r.continues && !r.hasItsName: // it is about another item
		return nothing
	case r.isOwnFolder: // also if that folder begins a new item
		return contentAndPath
	case r.continues && r.isByMaker: // her folder has moved
		return contentAndPath
	case r.continues: // another member's file at that path is another file
		return onlyContent
	case r.isByMaker: // it may be her folder on a new computer
		return onlyContent
	}
	return nothing // another member has only chosen the same name
}
