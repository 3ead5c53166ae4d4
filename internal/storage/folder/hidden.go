package folder

import (
	"path"
	"path/filepath"
	"slices"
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

// secrets contains the patterns for the names of known secrets. choose.js has the same list.
var secrets = []string{".ssh", ".gnupg", ".aws", ".kube", ".env*", ".secret*", ".netrc", ".pgpass", ".git-credentials", ".ipfs", ".ipfs-cluster"}

// IsSecret reports whether a file or folder has the name of a known secret.
func IsSecret(name string) bool {
	return slices.ContainsFunc(secrets, func(pattern string) bool {
		matches, _ := path.Match(pattern, strings.ToLower(name)) // the patterns are valid
		return matches
	})
}

// leadsToSecret reports whether a symbolic link leads to a known secret, or into one. The user has chosen
// the tree's own path, so the names on that do not count.
func (t *Tree) leadsToSecret(link *entry) bool {
	root, _ := filepath.EvalSymlinks(t.path) // after an error, the whole target counts
	target, _ := filepath.EvalSymlinks(t.onDisk(link.path))
	if below, err := filepath.Rel(root, target); err == nil {
		target = below
	}
	return slices.ContainsFunc(strings.Split(filepath.ToSlash(target), "/"), IsSecret)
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
		WithHint("to leave them out, add --hidden=false. To store them all, even secrets such as .ssh, add --hidden")
}

// DropHidden leaves out the hidden entries after all. Call it before Open.
func (t *Tree) DropHidden() {
	for _, e := range t.hidden {
		e.leftOut = Hidden
		e.entries = nil
	}
	t.hidden = nil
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
