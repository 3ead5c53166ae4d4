package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxOnlyFiles  = 10               // maximum length of OnlyFiles.Paths
	onlyFilesTime = 10 * time.Second // somebody waits for the answer
)

// OnlyFiles describes the files that one version of an item has, and others lack.
type OnlyFiles struct {
	Paths  []string `json:"paths,omitempty"`  // paths of the first files
	Count  int      `json:"count"`            // number of all files
	Unread bool     `json:"unread,omitempty"` // whether a version could not be read in time, so that the files are not known
}

// String returns a text such as `"a.jpg", "b.jpg" and 3 more`.
func (o OnlyFiles) String() string {
	var names []string
	for _, path := range o.Paths {
		names = append(names, strconv.Quote(path))
	}

	text := strings.Join(names, ", ")
	if more := o.Count - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// Warning says what goes if the version is removed, or returns "".
func (o OnlyFiles) Warning() string {
	switch {
	case o.Unread:
		return "the versions could not be compared, so this one may have files that no other has"
	case o.Count > 0:
		return "no other version has " + o.String()
	}
	return ""
}

// OnlyFiles returns the files of a version that no other version has, neither at the same path nor
// with the same content. An item with a single version has none.
//
// With unmerged, it returns the files that the version has added or changed, and whose content the
// newest version lacks.
func (c *Cluster) OnlyFiles(ctx context.Context, k cid.Cid, owner *string, unmerged bool) (OnlyFiles, error) {
	item, p, err := c.itemOfCID(ctx, k, owner)
	i := item.Index(p)
	if err != nil || i < 0 {
		return OnlyFiles{}, err
	}

	// A neighbour most likely has the files, and then no further version is read.
	var others []cid.Cid
	for distance := 1; distance < len(item.Versions); distance++ {
		for _, j := range []int{i + distance, i - distance} {
			if j >= 0 && j < len(item.Versions) {
				others = append(others, item.Versions[j].CID)
			}
		}
	}
	if unmerged {
		others = []cid.Cid{item.Newest().CID}
		if base := item.CommonBase(i); base.Defined() {
			others = append(others, base)
		}
	}

	limited, cancel := context.WithTimeout(ctx, onlyFilesTime)
	defer cancel()
	paths, err := c.pathsMissingIn(limited, others, p, unmerged)
	return OnlyFiles{Paths: paths[:min(len(paths), maxOnlyFiles)], Count: len(paths), Unread: err != nil}, ctx.Err()
}

// warningFor names the files that other members have added to an item, and that its new version lacks.
// It also says if an older version gets a new number. It returns "" if there is nothing to say.
func (a *adder) warningFor(ctx context.Context, root pinset.Added) string {
	item, found := a.itemToContinue(a.newPin(root).Name)
	if !found || sameCID(item.Newest().CID, root.CID) {
		return ""
	}
	warnings := []string{a.foreignFilesWarning(ctx, item, root)}
	if was := numberOf(item, root.CID); was > 0 {
		warnings = append(warnings, Renumbered(was, item.Newest().VersionNumber()+1))
	}
	return strings.Trim(strings.Join(warnings, ". "), ". ")
}

// numberOf returns the number of an item's version with a CID, or 0.
func numberOf(item pinset.Item, k cid.Cid) int {
	if i := slices.IndexFunc(item.Versions, func(v pinset.Pin) bool { return sameCID(v.CID, k) }); i >= 0 {
		return item.Versions[i].VersionNumber()
	}
	return 0
}

// Renumbered says that the content of an older version has returned.
func Renumbered(was, is int) string {
	return fmt.Sprintf("this is the content of version %d, which is version %d from now on", was, is)
}

func (a *adder) foreignFilesWarning(ctx context.Context, item pinset.Item, root pinset.Added) string {
	if !slices.ContainsFunc(item.Versions, a.c.isForeign) {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, onlyFilesTime)
	defer cancel()
	paths, err := a.c.foreignPathsMissingIn(ctx, root.CID, item)
	switch {
	case err != nil:
		return fmt.Sprintf("the new version of %q could not be compared with the older ones, and may lack files that other members have added", item.Name)
	case len(paths) == 0:
		return ""
	}
	files := OnlyFiles{Paths: paths[:min(len(paths), maxOnlyFiles)], Count: len(paths)}
	return fmt.Sprintf("the new version of %q lacks files that other members have added: %s. They stay in the older versions", item.Name, files)
}

func (c *Cluster) isForeign(version pinset.Pin) bool {
	return !version.IsMadeBy(c.self, c.members.AsAdder())
}

// foreignPathsMissingIn returns the sorted paths of the files that other members have added to an item,
// that it still has, and that next lacks.
func (c *Cluster) foreignPathsMissingIn(ctx context.Context, next cid.Cid, item pinset.Item) (paths []string, err error) {
	missing := map[string]bool{}
	for _, i := range append(slices.Clone(item.Conflicts), len(item.Versions)-1) {
		found, err := c.pathsMissingIn(ctx, []cid.Cid{next}, item.Versions[i], false)
		if err != nil {
			return nil, err
		}
		for _, path := range found {
			missing[path] = true
		}
	}

	for i, v := range slices.Backward(item.Versions) {
		if len(missing) == 0 || !c.isForeign(v) {
			continue
		}
		// A version without a base has added all its files. Only those that next lacks matter, and a comparison
		// with next lists them as added.
		base := next
		for _, older := range item.Versions[:i] {
			if v.Includes(older) {
				base = older.CID
			}
		}

		d, err := dagwalk.Compare(ctx, c.tree(ctx, pinset.Pin{CID: base}), c.tree(ctx, v))
		if err != nil {
			return nil, err
		}
		for _, f := range d.Added {
			if missing[f.Name] {
				delete(missing, f.Name)
				paths = append(paths, f.Name)
			}
		}
	}
	slices.Sort(paths)
	return paths, nil
}

// pathsMissingIn returns the sorted paths of the files that a version has, and all others lack.
func (c *Cluster) pathsMissingIn(ctx context.Context, others []cid.Cid, p pinset.Pin, withChanged bool) (paths []string, err error) {
	for i, other := range others {
		d, err := dagwalk.Compare(ctx, c.tree(ctx, pinset.Pin{CID: other}), c.tree(ctx, p))
		if err != nil {
			return nil, err
		}

		missing := newPaths(d, withChanged)
		if i > 0 {
			missing = slices.DeleteFunc(missing, func(path string) bool {
				_, found := slices.BinarySearch(paths, path)
				return !found
			})
		}

		paths = missing
		if len(paths) == 0 {
			break
		}
	}
	return paths, nil
}

// newPaths returns the sorted paths of the files that were added, but not moved.
func newPaths(d dagwalk.Difference, withChanged bool) (paths []string) {
	files := d.Added
	if withChanged {
		files = slices.Concat(d.Added, d.Changed)
	}

	moved := dagwalk.Contents{}
	moved.Add(d.Removed)
	for _, f := range files {
		if f.Name != "" && !moved.Take(f) {
			paths = append(paths, f.Name)
		}
	}
	slices.Sort(paths)
	return paths
}
