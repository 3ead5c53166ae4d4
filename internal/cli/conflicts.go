package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// An item has a conflict if two of its versions were made at the same time. No command hides that.

// itemOfPin returns the item of a version that can be in conflict. For other pins it is zero, and
// also if the peer fails, which the command's own request reports.
func itemOfPin(c *cli.Context, running *restclient.Client, p pinset.Pin) pinset.Item {
	if p.Number == 0 { // all later versions include the first one
		return pinset.Item{}
	}
	versions, _ := allVersionsOf(c, running, p.CID, &p.Owner)
	return itemOf(versions)
}

// warnOfConflicts names the versions whose changes the newest one lacks. For `pinfold get`, it also
// names the files, which can take some seconds.
func warnOfConflicts(c *cli.Context, running *restclient.Client, item pinset.Item) {
	for _, i := range item.Conflicts {
		text := conflictText(item, i)
		if c.Command.Name == "get" {
			text += unmergedFiles(c, running, item.Versions[i], ". Left out: ")
		}
		printProblem(c.App.ErrWriter, "warning", text)
		if c.Command.Name != "get" { // its error has the advice
			printProblem(c.App.ErrWriter, "hint", layOut(c.App, overview.ConflictAdvice(item, i)))
		}
	}
}

// conflictError returns the error with which `pinfold get` ends after it has saved the newest version of
// an item, or nil. Pass the item as it was before, because a peer can merge it while the command runs.
func conflictError(c *cli.Context, item pinset.Item) error {
	if len(item.Conflicts) == 0 || c.Command.Name != "get" {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "only the newest version of %q was saved, so files can be missing", item.Newest().Title()).
		WithHint("%s", overview.ConflictAdvice(item, item.Conflicts[0]))
}

func conflictText(item pinset.Item, i int) string {
	name := cmp.Or(item.Name, item.Newest().CID.String())
	return fmt.Sprintf("the newest version of %q lacks the changes of version %d, which was made at the same time", name, item.Versions[i].VersionNumber())
}

// unmergedFiles names the files of a version that the newest one lacks, after an introduction. It
// returns "" if none are known.
func unmergedFiles(c *cli.Context, running *restclient.Client, v pinset.Pin, introduction string) string {
	files, err := running.Call(c.Context, items.ListOnlyFiles, items.OnlyQuery{CID: v.CID, Owner: &v.Owner, Unmerged: true})
	if err != nil || files.Count == 0 {
		return ""
	}
	return introduction + pinset.NamePaths(files.Paths, files.Count)
}

// warnOfReplacedConflicts says so if new data comes after versions that nobody has merged.
func warnOfReplacedConflicts(c *cli.Context, running *restclient.Client, item pinset.Item) {
	for _, i := range item.Conflicts {
		text := fmt.Sprintf("two versions of %q were made at the same time. The new version replaces both, and they stay as older versions", item.Name)
		text += unmergedFiles(c, running, item.Versions[i], fmt.Sprintf(". Of the two, only %s has ", item.Versions[i].CID))
		printProblem(c.App.ErrWriter, "warning", text)
	}
}

// conflictMarks returns a function that reports whether a pin is in conflict. It asks the peer once
// for each item that has versions.
func conflictMarks(c *cli.Context, running *restclient.Client) func(pinset.Pin) bool {
	keys := map[pinset.ItemKey][]string{} // of the pins that are in conflict
	return func(p pinset.Pin) bool {
		if p.Number == 0 || p.IsPlaceholder() {
			return false
		}
		if _, known := keys[p.ItemKey()]; !known {
			item := itemOfPin(c, running, p)
			keys[p.ItemKey()] = nil
			for _, v := range item.Versions {
				if item.IsInConflict(v) {
					keys[p.ItemKey()] = append(keys[p.ItemKey()], v.Key())
				}
			}
		}
		return slices.Contains(keys[p.ItemKey()], p.Key())
	}
}

// itemsInConflict returns the items that have conflicts, sorted by name.
func itemsInConflict(c *cli.Context, running *restclient.Client) (items []pinset.Item, err error) {
	var later []pinset.Pin
	for p, err := range running.Pins(c.Context) {
		if err != nil {
			return nil, err
		}
		if p.Number > 0 {
			later = append(later, p)
		}
	}

	for _, item := range pinset.GroupItems(later) {
		if len(item.Conflicts) > 0 {
			items = append(items, itemOfPin(c, running, item.Newest())) // the numbers also count the first version
		}
	}
	slices.SortFunc(items, func(a, b pinset.Item) int { return strings.Compare(a.Name, b.Name) })
	return items, nil
}
