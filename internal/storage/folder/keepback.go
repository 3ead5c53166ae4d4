package folder

import (
	"path"

	"github.com/pinfold/pinfold/internal/storage/guard"
)

// KeepBack leaves out what the guard has not taken. Call it before Open.
func (t *Tree) KeepBack(all []guard.Ruled) {
	byReason := map[Reason][]*entry{}
	hadPrivate := map[string]bool{} // the folders above private files
	for _, f := range all {
		e := t.find(f.Path)
		if f.Ruling == guard.Taken || e == nil {
			continue
		}

		why := Reason(f.Reason)
		if f.Ruling == guard.Declined && why != Withdrawn {
			why = Declined
		}
		byReason[why] = append(byReason[why], e)

		for dir := path.Dir(f.Path); f.Reason == guard.Private && dir != "."; dir = path.Dir(dir) {
			hadPrivate[dir] = true
		}
	}
	for why, entries := range byReason {
		t.drop(why, entries)
	}

	// The names of a private item's folders are private, too.
	for at := range hadPrivate {
		if dir := t.find(at); dir != nil && dir.walk((*entry).hasNoContent) {
			dir.walk(func(e *entry) bool {
				if e.leftOut == "" {
					e.leftOut = emptied
				}
				return true
			})
		}
	}
}

// hasNoContent reports whether an entry is left out, or is a folder that could be read.
func (e *entry) hasNoContent() bool {
	return e.leftOut != "" || e.err == nil && e.info.IsDir()
}

// IsEmptied reports whether the guard has left nothing but folders.
func (t *Tree) IsEmptied() bool {
	isGuarded := false
	for e := range t.all() {
		if !e.hasNoContent() {
			return false
		}
		isGuarded = isGuarded || e.leftOut.isOfGuard() && e.leftOut != Withdrawn
	}
	return isGuarded
}
