package cli

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/ipfs/boxo/files"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// upload is one request of `pinfold add`. Its entries come from the same folder.
type upload struct {
	entries []files.DirEntry
	options url.Values
}

// planUploads divides the entries, one for each argument, among requests. It asks the user about
// names that another member or another folder has used.
func planUploads(c *cli.Context, running *client.Client, entries []files.DirEntry, sizes []uint64, options url.Values) ([]upload, error) {
	names, err := newNames(c, entries)
	if err != nil {
		return nil, err
	}
	conflicts, err := nameConflicts(c, running, names)
	if err != nil {
		return nil, err
	}
	var uploads []upload
	for i, n := range names {
		u := upload{entries[i : i+1 : i+1], maps.Clone(options)}
		if c.Bool("wrap-with-directory") {
			u.entries = entries
			for _, more := range sizes[1:] {
				sizes[0] += more
			}
		}
		if wantsWhole := c.IsSet("split") && !c.Bool("split"); sizes[i] >= largeFile && !wantsWhole {
			u.options.Set("size", strconv.FormatUint(sizes[i], 10))
		}
		u.options.Set("from", n.From)
		if other, taken := conflicts[n.Name]; taken && wantsVersion(c, other) {
			u.options.Set("name", n.Name)
			u.options.Set("version-of", other.CID.String())
		}
		if last := len(uploads) - 1; last >= 0 && uploads[last].options.Encode() == u.options.Encode() {
			uploads[last].entries = append(uploads[last].entries, u.entries...)
		} else {
			uploads = append(uploads, u)
		}
	}
	return uploads, nil
}

// newNames returns the name of each pin that `pinfold add` will make, and where its data comes
// from. Both together identify the path.
func newNames(c *cli.Context, entries []files.DirEntry) (names []cluster.NewName, err error) {
	var paths []string
	for i, path := range c.Args().Slice() {
		if path != "-" {
			if path, err = filepath.Abs(path); err != nil {
				return nil, err
			}
		}
		paths = append(paths, path)
		names = append(names, cluster.NameAt(cmp.Or(c.String("name"), shorten(entries[i].Name(), pinset.MaxName)), path))
	}
	if c.Bool("wrap-with-directory") {
		names = []cluster.NewName{{Name: c.String("name"), From: cluster.HashPaths("wrap", paths...)}}
	}
	return names, nil
}

// nameConflicts returns the newest pin of each name that only another member or folder has used.
func nameConflicts(c *cli.Context, running *client.Client, names []cluster.NewName) (map[string]pinset.Pin, error) {
	conflicts := map[string]pinset.Pin{}
	for part := range slices.Chunk(names, 1000) {
		q := cluster.NameQuery{Names: part}
		if c.IsSet("owner") {
			q.Owner = new(c.String("owner"))
		}
		if c.Bool("only-hash") || part[0].Name == "" && len(names) == 1 {
			break
		}
		pins, err := client.Call(c.Context, running, cluster.FindNameConflicts, q)
		if err != nil && pinset.KindOf(err) != pinset.KindForbidden { // a token that may only add cannot read names
			return nil, err
		}
		for _, p := range pins {
			conflicts[p.Name] = p
		}
	}
	return conflicts, nil
}

// wantsVersion reports whether new data should become a version of an item that another member or
// another folder has added. Without a terminal, both are kept.
func wantsVersion(c *cli.Context, other pinset.Pin) bool {
	if c.Bool("new-version") {
		return true
	}
	taken := fmt.Sprintf("%q was added by another member or from another folder, on %s", other.Name, other.Created.Local().Format("2006-01-02"))
	if ask := asker(c); ask != nil {
		return ask(taken + ".\nMake a new version of it? With no, both keep the name.")
	}
	printProblem(c.App.ErrWriter, "note", taken+"; both keep the name")
	printProblem(c.App.ErrWriter, "hint", "to make a new version of it, use --new-version; to choose another name, use --name")
	return false
}

// uploadAll sends the requests one after the other.
func uploadAll(c *cli.Context, running *client.Client, uploads []upload) iter.Seq2[api.Added, error] {
	return func(yield func(api.Added, error) bool) {
		for _, u := range uploads {
			for a, err := range running.Add(c.Context, files.NewSliceDirectory(u.entries), u.options) {
				if !yield(a, err) || err != nil {
					return
				}
			}
		}
	}
}
