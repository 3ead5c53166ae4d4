package dav

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// folder is a list of entries with distinct names. It does not change.
type folder struct {
	entries []entry // sorted by name
	missing error   // not nil if blocks of the folder are missing, and with them some entries
}

func newFolder(entries []entry) *folder {
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.name, b.name) })
	return &folder{entries: entries}
}

func (f *folder) find(name string) (entry, bool) {
	i, ok := slices.BinarySearchFunc(f.entries, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
	if !ok {
		return entry{}, false
	}
	return f.entries[i], true
}

// claim is something that needs a name in a folder.
type claim struct {
	name   string
	id     string // tells it from others with the same name
	tagged bool   // whether the name gets a tag even if it is free
}

// distinctNames returns a name for each claim. Of equal names, the first stays as it is. The others
// get a tag that depends only on their claim, as in "scan (3fa2c1d0).pdf". So do names that a path
// cannot contain. Two names are equal if key returns the same for them.
func distinctNames(claims []claim, key func(string) string) []string {
	names := make([]string, len(claims))
	taken := make(map[string]bool, len(claims))
	isFree := func(name string) bool { return !taken[key(name)] }
	take := func(i int, name string) { names[i], taken[key(name)] = name, true }
	attempts := map[claim]int{} // a folder can have any number of equal claims
	takeTagged := func(i int) {
		c := claims[i]
		for !isFree(withTag(c, attempts[c])) {
			attempts[c]++
		}
		take(i, withTag(c, attempts[c]))
	}

	for i, c := range claims { // these come first, so that nobody can take their names away
		if c.tagged || !isFileName(c.name) {
			takeTagged(i)
		}
	}

	for i, c := range claims {
		switch {
		case names[i] != "":
		case isFree(c.name):
			take(i, c.name)
		default:
			takeTagged(i)
		}
	}
	return names
}

func exactly(name string) string { return name }

func isFileName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00")
}

var (
	separators = strings.NewReplacer("/", "_", "\x00", "_")
	extension  = regexp.MustCompile(`^\.[A-Za-z0-9]{1,5}$`)
)

func withTag(c claim, attempt int) string {
	name := separators.Replace(c.name)
	ext := path.Ext(name)
	if ext == name || !extension.MatchString(ext) {
		ext = ""
	}
	tag := sha256.Sum256(fmt.Appendf(nil, "%q %q %d", c.name, c.id, attempt))
	return strings.TrimSpace(fmt.Sprintf("%s (%x)%s", strings.TrimSuffix(name, ext), tag[:4], ext))
}
