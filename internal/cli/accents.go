package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// The peer compares the names of files and sources as bytes. The functions here turn what a person has typed into the stored
// spelling; see spelling.Names. After an error they change nothing, and the command's own request reports it.

// storedSourceName respells the name of a followed source.
func storedSourceName(c *cli.Context, running *restclient.Client, name string) string {
	names := spelling.Names{}
	if spelling.CanVary(name) {
		sources, _ := running.Get(c.Context, follow.List)
		for _, s := range sources {
			names.Add(s.Name)
		}
	}
	return names.Find(name)
}

// storedPath respells the names in a path that begins with a CID. It also looks into the given
// versions, from the last to the first. If no version has the whole path, it stays as it is.
func storedPath(c *cli.Context, running *restclient.Client, path string, versions ...pinset.Pin) string {
	root, below, _ := strings.Cut(path, "/")
	if !spelling.CanVary(below) {
		return path
	}
	roots := []string{root}
	for _, v := range slices.Backward(versions) {
		roots = append(roots, v.CID.String())
	}
	roots = slices.Compact(roots)

	ctx := browse.Mark(c.Context, browse.Files) // the command itself waits for members that are offline
	if slices.ContainsFunc(roots, func(r string) bool { return !lacksPath(ctx, running, r+"/"+below) }) {
		return path
	}
	for _, r := range roots {
		at := r
		for name := range strings.SplitSeq(below, "/") {
			at += "/" + storedEntry(ctx, running, at, name)
		}
		if !lacksPath(ctx, running, at) {
			return root + at[len(r):]
		}
	}
	return path
}

// storedEntry respells one name in a folder.
func storedEntry(ctx context.Context, running *restclient.Client, folder, name string) string {
	if !spelling.CanVary(name) || !lacksPath(ctx, running, folder+"/"+name) {
		return name
	}
	names := spelling.Names{}
	for l, err := range running.List(ctx, folder) {
		if err != nil {
			return name
		}
		names.Add(cmp.Or(string(l.RawName), l.Name))
	}
	return names.Find(name)
}

// lacksPath reports whether a path certainly leads nowhere.
func lacksPath(ctx context.Context, running *restclient.Client, path string) bool {
	_, err := running.Stat(ctx, path)
	return errors.Is(err, pinset.ErrNoSuchPath)
}
