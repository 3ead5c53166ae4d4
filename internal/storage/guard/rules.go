package guard

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Rules say what one job must keep back. A job adds one file or folder to one item.
type Rules struct {
	Item    pinset.ItemKey // zero if it is new
	IsFirst bool           // whether the item has got nothing from there so far

	IsPrivate    bool
	Readers      []string        // IDs of the other readers' keys
	HasNewReader bool            // whether one of them cannot open the newest version, so that its files are judged again
	Open         []pinset.ItemID // the private items that all its readers may read, with the item itself

	Withdrawn pinset.Withdrawals // whose content the item must not get
	Paths     pinset.Withdrawals // those of them whose paths stay out, too
	Answers   Answers

	Shared
}

// Shared is the part of Rules that all jobs of a user have.
type Shared struct {
	Withdrawals pinset.Withdrawals // hers, from all items, with Answers.Edits
	Unknown     []string           // names of her private items whose files this computer cannot recognise
}

// IsOnlyHers reports whether nobody but the user can read the item.
func (r *Rules) IsOnlyHers() bool { return r.IsPrivate && len(r.Readers) == 0 }

// Digest changes whenever a file that the guard has let pass must be judged again. What becomes private or is withdrawn
// elsewhere is no part of it, because the item has that file by then.
func (r *Rules) Digest() string {
	text := fmt.Append(nil, r.IsPrivate, r.Readers)
	for _, w := range r.Withdrawn {
		text = fmt.Append(text, w.ID, " ", len(w.Files), " ") // a withdrawal can only gain files
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(text))
}

// WantsHash reports whether the content of a file with some size decides anything.
func (r *Rules) WantsHash(v View, size uint64) bool {
	if r.Withdrawn.HasSize(size) || r.Answers.edited(r.Withdrawn).HasSize(size) {
		return true
	}
	return !r.IsOnlyHers() && (r.Withdrawals.HasSize(size) || v.HasSize(size))
}

// WantsText reports whether a file of some size must be given to HasKey.
func (r *Rules) WantsText(size uint64) bool { return MayBeKey(size) && !r.IsOnlyHers() }

// Largest returns the size of the largest file that was withdrawn and counts for the job, in bytes.
func (r *Rules) Largest() (size uint64) {
	all := slices.Concat(r.Withdrawn, r.Answers.edited(r.Withdrawn))
	if !r.IsOnlyHers() {
		all = append(all, r.Withdrawals...)
	}
	for _, w := range all {
		if len(w.Files) > 0 {
			size = max(size, w.Files[len(w.Files)-1].Size())
		}
	}
	return size
}

// Root has the private items whose places are the root of a job, or contain it.
type Root struct{ At, Above []pinset.ItemID }

// RootAt describes the root at a result of Resolved.
func (v View) RootAt(path string) Root { return Root{v.ItemsAt(path), v.ItemsAbove(path)} }

// Facts is what was found out about one entry.
type Facts struct {
	Path    string // below the root, with slashes; "" for the root
	IsKey   bool
	Content Content // zero unless Rules.WantsHash

	Place    string          // the entry itself or a folder above it, below the root, that is a private place
	PlacedBy []pinset.ItemID // the items of that place
}

// Reason says why an entry may have to stay on this computer.
type Reason string

// The reasons. No answer overrules the first two.
const (
	Key       Reason = "key"
	Withdrawn Reason = "withdrawn" // from this item

	Private            Reason = "private"
	WithdrawnElsewhere Reason = "withdrawn-elsewhere"
	Mount              Reason = "mount"
)

// Finding is an entry that may have to stay on this computer.
type Finding struct {
	Reason Reason
	Path   string
	Stamp  string // changes when the entry does; the caller of Judge sets it
	From   string // name of the item that the file belongs to, or was withdrawn from
	Place  string // see Facts; "" if the file is known by its content

	IsInside bool // whether it is private only because the root is
	IsDisk   bool // whether a mount is a disk or a network share
	HasFiles bool // whether the item's newest version has files of a mount
	MayStay  bool // whether it is no finding if the item's newest version has the file
}

// Judge returns the most serious finding for an entry, if there is one.
func (r *Rules) Judge(v View, root Root, f Facts) (_ Finding, found bool) {
	finding := func(why Reason, from string) Finding {
		return Finding{Reason: why, Path: f.Path, From: from, MayStay: !r.HasNewReader}
	}
	isHashed := f.Content.Size > 0

	switch {
	case isHashed && r.Withdrawn.Has(f.Content.Content):
		return Finding{Reason: Withdrawn, Path: f.Path}, true
	case isHashed && r.Answers.edited(r.Withdrawn).Has(f.Content.Content): // she may have kept a copy under another name
		return Finding{Reason: Withdrawn, Path: f.Path, MayStay: true}, true
	case r.IsOnlyHers():
		return Finding{}, false
	case f.IsKey:
		return Finding{Reason: Key, Path: f.Path}, true
	}

	var items []pinset.ItemID
	if isHashed {
		isElsewhere := func(w pinset.Withdrawal) bool { return w.Item != r.Item && w.Has(f.Content.Content) }
		if i := slices.IndexFunc(r.Withdrawals, isElsewhere); i >= 0 {
			return finding(WithdrawnElsewhere, r.Withdrawals[i].Name), true
		}
		items = v.ItemsWith(f.Content)
	}

	if closed := without(f.PlacedBy, r.Open); len(closed) > 0 {
		placed := finding(Private, v.nameOf(closed))
		placed.Place = f.Place
		return placed, true
	}

	// A photo reaches a private home before its plain album, so the question about the root covers all files of these items.
	enclosing := slices.Concat(root.At, root.Above)
	if closed := without(without(items, r.Open), enclosing); len(closed) > 0 {
		return finding(Private, v.nameOf(closed)), true
	}
	if len(enclosing) == 0 || r.isAgreed(root) {
		return Finding{}, false
	}
	inside := finding(Private, v.nameOf(enclosing))
	inside.IsInside = true
	return inside, true
}

// isAgreed reports whether the user has said that the item gets this root, although it lies in a private place.
func (r *Rules) isAgreed(root Root) bool {
	switch {
	case r.Answers.IsInside:
		return true
	case r.IsPrivate: // she has named the readers for it
		return true
	case r.IsFirst:
		return false
	}
	return len(root.At) == 0 // the item is older than the private folder around it
}

func without(ids, others []pinset.ItemID) []pinset.ItemID {
	return slices.DeleteFunc(slices.Clone(ids), func(id pinset.ItemID) bool { return slices.Contains(others, id) })
}
