package folder

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// No list of names has all secrets. So besides the known ones, a secret is what its owner has made private:
// a topmost hidden entry with something that only its owner may read, and each one in a tree with a home folder.

// knownSecret matches the names of known secrets. choose.js has the same pattern.
var knownSecret = regexp.MustCompile(`(?is)^\.(ssh|gnupg|aws|kube|env(rc)?([^a-z].*)?|secret.*|netrc|pgpass|git-credentials|ipfs|ipfs-cluster)$`)

// IsSecret reports whether a file or folder has the name of a known secret.
func IsSecret(name string) bool { return knownSecret.MatchString(name) }

// homeMarks has names by which a home folder is known, also that of another user or computer. choose.js has the same list.
var homeMarks = []string{".bashrc", ".bash_history", ".zshrc", ".zsh_history", ".profile", ".Xauthority", ".CFUserTextEncoding", "NTUSER.DAT"}

// MarksHome reports whether an entry with this name shows that it is in a home folder.
func MarksHome(name string) bool { return slices.Contains(homeMarks, name) }

// IsPrivate reports whether only the owner may read an entry.
func IsPrivate(mode fs.FileMode) bool { return mode&0o044 == 0 && mode&fs.ModeSymlink == 0 }

// targetNames returns the names on the way to the target of a symbolic link. The user has chosen
// the tree's own path, so the names on that do not count.
func (t *Tree) targetNames(link *entry) []string {
	root, _ := filepath.EvalSymlinks(t.path) // after an error, the whole target counts
	target, _ := filepath.EvalSymlinks(t.onDisk(link.path))
	root, _ = filepath.Abs(root)
	target, _ = filepath.Abs(target)
	if below, err := filepath.Rel(root, target); err == nil {
		target = below
	}
	return strings.Split(filepath.ToSlash(target), "/")
}

// Private returns the paths of the included entries that their owner has made private. The root has the path "".
func (t *Tree) Private() (paths []string) {
	if t.opts.Hidden == AllHidden || !t.hasCandidates {
		return nil
	}
	hasHome := t.hasHome()
	isOpen := func(e *entry) bool { return e.leftOut != "" || e.err != nil || !IsPrivate(ModeOf(e.info)) }

	var visit func(e *entry)
	visit = func(e *entry) {
		switch {
		case e.leftOut != "":
		case e.isHidden || e.leadsToHidden:
			if hasHome || !e.walk(isOpen) {
				paths = append(paths, e.path)
			}
		default:
			for _, child := range e.entries {
				visit(child)
			}
		}
	}
	visit(t.root)
	return paths
}

// hasHome reports whether the tree is a home folder, or contains one.
func (t *Tree) hasHome() bool {
	name, _ := os.UserHomeDir() // after an error, only the marks count
	home, _ := os.Stat(name)
	for e := range t.all() {
		if e.leftOut == "" && e.info != nil && e.info.IsDir() && home != nil && os.SameFile(e.info, home) || MarksHome(path.Base(e.path)) {
			return true
		}
	}
	return false
}

// DropPrivate leaves out some results of Private. Call it before Open.
func (t *Tree) DropPrivate(paths []string) {
	if len(paths) == 0 {
		return
	}
	paths = slices.Sorted(slices.Values(paths))
	var entries []*entry
	for e := range t.all() {
		if _, found := slices.BinarySearch(paths, e.path); found {
			entries = append(entries, e)
		}
	}
	t.drop(Secret, entries)
}

// Lacks returns those of some paths at which the version has nothing.
func (v *Version) Lacks(paths []string) (lacking []string, err error) {
	for _, at := range paths {
		l, err := v.Find(at)
		if err != nil {
			return nil, err
		}
		if !l.CID.Defined() {
			lacking = append(lacking, at)
		}
	}
	return lacking, nil
}

// PrivateError returns the question about some results of Private, as an error that wraps pinset.ErrSecrets.
func (t *Tree) PrivateError(paths []string, isEncrypted bool) error {
	who, offer := "Everybody who can read the cluster", ". To keep others from reading, use --private"
	if isEncrypted {
		who, offer = "Each reader of the item", ""
	}

	err := pinset.Errorf(pinset.KindConflict, "%s has hidden files that can be secrets, because they are private or in a home folder: %s. %s would get them%s",
		t.path, pinset.NamePaths(paths, len(paths)), who, offer).WithHint("to leave secrets out, add --no-secrets. To store them all, add --hidden")
	if paths[0] == "" {
		err = pinset.Errorf(pinset.KindConflict, "%s is hidden and private, so it can be a secret. %s would get it%s", t.path, who, offer).
			WithHint("to store it, add --hidden")
	}
	return err.WithCause(pinset.ErrSecrets)
}
