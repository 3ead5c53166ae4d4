package folder

import (
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// HiddenFiles says which hidden entries are read; see IsHidden. Any other value means NoHidden.
type HiddenFiles string

const (
	NoHidden  HiddenFiles = "none"
	NoSecrets HiddenFiles = "no-secrets" // all but the known secrets
	AllHidden HiddenFiles = "all"
)

// ChooseHidden returns what the flag --hidden means. It is nil if nobody has given the flag.
func ChooseHidden(flag *bool) HiddenFiles {
	switch {
	case flag == nil:
		return NoSecrets
	case *flag:
		return AllHidden
	}
	return NoHidden
}

// CheckHidden returns an error that wraps pinset.ErrHiddenFiles if a person must decide about the hidden entries
// of the tree. That is so if strangers can read them, or if the last version has none of them.
func (t *Tree) CheckHidden(strangersRead bool, last *Version) error {
	if len(t.hidden) == 0 {
		return nil
	}

	why := "strangers can read the files of this cluster"
	if !strangersRead {
		if root, err := last.Root(); err == nil && !root.Defined() || t.SharesHiddenWith(last) {
			return nil
		}
		why = "its last version was added without them"
	}

	var o Omission
	var examples []string
	for _, e := range t.hidden {
		examples = o.add(e.path, e, examples)
	}
	return pinset.Errorf(pinset.KindConflict, "%s has hidden files, such as %s, and %s", t.path, strings.Join(examples, ", "), why).WithCause(pinset.ErrHiddenFiles).
		WithHint("to leave them out, add --hidden=false. To store all but secrets, add --no-secrets. To store secrets such as .ssh, too, add --hidden")
}

// DropHidden leaves out the hidden entries after all. Call it before Open.
func (t *Tree) DropHidden() {
	t.drop(Hidden, t.hidden)
}

// drop leaves out some entries after the scan.
func (t *Tree) drop(why Reason, entries []*entry) {
	if len(entries) == 0 {
		return
	}
	for _, e := range entries {
		e.leftOut = why
		e.entries = nil
	}

	t.hidden = nil
	for e := range t.all() {
		if e.isHidden && e.leftOut == "" && e != t.root {
			t.hidden = append(t.hidden, e)
		}
	}
	t.resolveLinks()
}

// HasHidden reports whether the tree includes a hidden entry.
func (t *Tree) HasHidden() bool { return len(t.hidden) > 0 }

// SharesHiddenWith reports whether a version is known to have one of the tree's hidden entries.
func (t *Tree) SharesHiddenWith(v *Version) bool {
	for _, e := range t.hidden {
		if l, err := v.Find(e.path); err != nil || l.CID.Defined() {
			return err == nil
		}
	}
	return false
}
