package cli

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// reportChanged records in a new version which of its files changed while they were read. is chooses among the pins of the CID.
func reportChanged(c *cli.Context, running *restclient.Client, root string, paths []string, is func(pinset.Pin) bool) error {
	if len(paths) == 0 || c.Bool("only-hash") {
		return nil
	}
	r := folders.ChangedReport{CID: parseCID(root)}
	for _, at := range paths {
		r.Paths = append(r.Paths, []byte(at))
	}

	status, err := running.Status(c.Context, r.CID, true)
	if i := slices.IndexFunc(status.Pins, is); i >= 0 {
		r.Owner = &status.Pins[i].Owner
	}
	if err == nil {
		_, err = running.Call(c.Context, folders.ReportChanged, r)
	}
	return pinset.Wrap(pinset.KindOf(err), err, "record that %q changed while it was read", path.Join(root, paths[0]))
}

// checkSteady names the files at or below some IPFS paths that changed while they were read, and then fails.
func checkSteady(c *cli.Context, running *restclient.Client, saved ...string) error {
	var roots []cid.Cid
	paths := map[cid.Cid][]string{}
	for _, text := range saved {
		first, below, _ := strings.Cut(text, "/")
		root := parseCID(first)
		if root.Defined() && paths[root] == nil { // the folder of a list has no CID
			roots = append(roots, root)
		}
		paths[root] = append(paths[root], strings.Trim(below, "/"))
	}

	mixed := 0
	for _, root := range roots {
		changed, err := running.Call(c.Context, folders.ListChanged, folders.ChangedQuery{CID: root})
		if err != nil {
			return fmt.Errorf("check that no file changed while it was stored: %w", err)
		}
		mixed += printChanged(c, changed, paths[root])
	}
	if mixed == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "everything was saved, but %s can be a mix of old and new", count(mixed, "file"))
}

// printChanged warns of the changed files at or below the saved paths, and returns their number.
func printChanged(c *cli.Context, changed folders.ChangedFiles, saved []string) (n int) {
	for _, f := range changed.Files {
		at := string(f.Path)
		if !slices.ContainsFunc(saved, func(dir string) bool { return dir == "" || strings.HasPrefix(at+"/", dir+"/") }) {
			continue
		}

		n++
		steady := "no earlier version is known in which it was steady"
		if f.Version > 0 {
			steady = advise(c, "it was last steady in version %d: %s", f.Version, pinset.DoGet.With(path.Join(f.Pin.CID, at), "-o", "FILE"))
		}
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q changed while it was read; %s", path.Join(changed.Item, at), steady))
	}

	if changed.Unnamed > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%s of %q changed while being read, too many to name", count(changed.Unnamed, "further file"), changed.Item))
	}
	return n + changed.Unnamed
}
