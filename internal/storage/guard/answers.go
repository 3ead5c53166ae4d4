package guard

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Answers is what the guard remembers for an item. A yes for a file is needed only until a version has that file.
type Answers struct {
	IsInside     bool         `cbor:"inside,omitempty"` // whether she has said yes to a plain folder inside a private one
	HasSaidPlain bool         `cbor:"plain,omitempty"`  // whether a run has had --private=false
	Mounts       []TakenMount `cbor:"mounts,omitempty"`
	Declined     []Mark       `cbor:"declined,omitempty"` // sorted; of the paths to which she has said no
	Edits        []Edits      `cbor:"edits,omitempty"`

	Taken []Mark `cbor:"taken,omitempty"` // sorted; of the files to which she has said yes, as they were then
}

// TakenMount is a file system whose files the item has.
type TakenMount struct {
	Path []byte `cbor:"path"`

	IsUnasked bool `cbor:"unasked,omitempty"` // whether it is taken only because nobody else reads the item
}

// Edits has what a scan has found at a withdrawn path, and the withdrawal lacks.
type Edits struct {
	Withdrawal string               `cbor:"of"`
	Files      []pinset.Fingerprint `cbor:"files"` // sorted
}

// Mark is a short hash.
type Mark uint64

func markOf(text string) Mark {
	sum := sha256.Sum256([]byte(text))
	return Mark(binary.BigEndian.Uint64(sum[:]))
}

func has(sorted []Mark, m Mark) bool {
	_, found := slices.BinarySearch(sorted, m)
	return found
}

// takenMark does not fit the file after a change.
func (f Finding) takenMark() Mark { return markOf(f.Path + "\x00" + f.Stamp) }

// declinedMark also fits what is later put into the same private place.
func (f Finding) declinedMark() Mark {
	if f.Place != "" {
		return markOf(f.Place)
	}
	return markOf(f.Path)
}

// TakenMounts returns the paths of the mounts that the item takes.
func (r *Rules) TakenMounts() (paths []string) {
	for _, m := range r.Answers.Mounts {
		if !m.IsUnasked || r.IsOnlyHers() {
			paths = append(paths, string(m.Path))
		}
	}
	return paths
}

// edited returns those of some withdrawals that have edits, with only these as their files.
func (a Answers) edited(all pinset.Withdrawals) (found pinset.Withdrawals) {
	for _, e := range a.Edits {
		if i := slices.IndexFunc(all, func(w pinset.Withdrawal) bool { return w.ID == e.Withdrawal }); i >= 0 {
			w := all[i]
			w.Files = e.Files
			found = append(found, w)
		}
	}
	return found
}

// WithEdits returns some withdrawals, and further ones with the same IDs that have the edits.
func (a Answers) WithEdits(all pinset.Withdrawals) pinset.Withdrawals {
	return slices.Concat(all, a.edited(all))
}

// NoteEdit remembers the content of a file at a withdrawn path, so that it also stays out under another name.
func (r *Rules) NoteEdit(path string, c pinset.Content) {
	at := slices.IndexFunc(r.Paths, func(w pinset.Withdrawal) bool { return w.Covers(path) })
	if at < 0 || c.Size == 0 || r.Paths[at].Has(c) {
		return
	}
	w := r.Paths[at]

	all := slices.Clone(r.Answers.Edits)
	i := slices.IndexFunc(all, func(e Edits) bool { return e.Withdrawal == w.ID })
	if i < 0 {
		i = len(all)
		all = append(all, Edits{Withdrawal: w.ID})
	}

	print := w.FingerprintOf(c)
	if j, isKnown := slices.BinarySearchFunc(all[i].Files, print, pinset.CompareFingerprints); !isKnown && len(all[i].Files) < pinset.MaxWithdrawnFiles {
		all[i].Files = slices.Insert(slices.Clip(all[i].Files), j, print)
		r.Answers.Edits = all
	}
}

// ForgetMount lets the path of a mount be an ordinary folder again.
func (r *Rules) ForgetMount(path string) {
	r.Answers.Mounts = slices.DeleteFunc(slices.Clone(r.Answers.Mounts), func(m TakenMount) bool { return string(m.Path) == path })
}

func (a *Answers) takeMount(m TakenMount) {
	a.Mounts = slices.DeleteFunc(slices.Clone(a.Mounts), func(old TakenMount) bool { return bytes.Equal(old.Path, m.Path) })
	a.Mounts = append(a.Mounts, m)
	slices.SortFunc(a.Mounts, func(x, y TakenMount) int { return bytes.Compare(x.Path, y.Path) })
}

// IsZero reports whether there is nothing to remember.
func (a Answers) IsZero() bool {
	return !a.IsInside && !a.HasSaidPlain && len(a.Mounts)+len(a.Declined)+len(a.Edits)+len(a.Taken) == 0
}
