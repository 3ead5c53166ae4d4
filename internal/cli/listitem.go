package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// findInList returns the path in package listfolder for an argument that begins with the name of a
// list, and otherwise "". Another item with that name comes first, but a row does not: a stranger has named it.
func findInList(c *cli.Context, running *restclient.Client, arg string) (string, error) {
	arg = strings.TrimRight(arg, "/")
	list, isExplicit := listfolder.ListOf(arg)
	if _, err := pinset.ParseExactAddress(arg); err == nil || list.Validate() != nil || c.IsSet("version") {
		return "", nil
	}

	exists := false
	for p, err := range running.QueryPins(c.Context, url.Values{"owner": {listfolder.Path(list)}, "limit": {"1"}}, nil) {
		if err != nil && pinset.KindOf(err) != pinset.KindForbidden { // the token of an owner sees no lists
			return "", err
		}
		exists = p.Owner == listfolder.Path(list)
	}
	if !exists {
		return "", nil
	}
	if isExplicit {
		return arg, nil
	}

	for _, name := range slices.Compact([]string{list.Name, arg}) {
		for p, err := range running.QueryPins(c.Context, url.Values{"name": {name}}, nil) {
			if err != nil {
				return "", err
			}
			if p.Name == name && (name != list.Name || p.Type().Purpose != pinset.PurposeList) {
				printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q stands for the item with this name. For the list, type %s", name, listfolder.Path(list)))
				return "", nil
			}
		}
	}
	return pinset.ListOwner + arg, nil
}

func describeList(l lists.List) string {
	return fmt.Sprintf("list %s: %s; %s", oneLine(l.Name), l.Progress(), pinset.FormatSize(l.Bytes))
}

// printListItems prints one line for each list.
func printListItems(c *cli.Context, running *restclient.Client) error {
	all, err := running.Get(c.Context, lists.All)
	for _, l := range all {
		fmt.Fprintln(c.App.Writer, wrap(describeList(l), 2))
	}
	return err
}

// statusOfList prints the summary of a list, and the first rows that need attention. With --files, it
// prints all rows that are not safe.
func statusOfList(c *cli.Context, running *restclient.Client, path string) error {
	list, _ := listfolder.ListOf(path)
	if path != listfolder.Path(list) || c.Bool("local") {
		return pinset.Invalid("status: the name of a list does not work with a path or with --local").
			WithHint("give the name or the address of one row. To see them: %s", pinset.DoListShow.With(list.Name))
	}

	printRow := func(r lists.Row) error {
		return printResult(c, r, fmt.Sprintf("  %-15s  %s", r.State.Words(), oneLine(cmp.Or(r.Name, r.Address))))
	}
	if c.Bool("files") {
		_, err := forEach(running.Stream(c.Context, lists.Show, lists.ShowQuery{ByName: list}), func(r lists.Row) error {
			if r.State == pinset.StateSafe {
				return nil
			}
			return printRow(r)
		})
		return err
	}

	all, err := running.Get(c.Context, lists.All)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(l lists.List) bool { return l.Name == list.Name })
	if i < 0 {
		return pinset.NotFound("there is no list %q", list.Name)
	}
	if err := printResult(c, all[i], wrap(describeList(all[i]), 2)); err != nil || c.Bool("json") {
		return err
	}

	printed := 0
	for _, state := range []pinset.State{pinset.StateNoCopyOnline, pinset.StateLost, pinset.StateRefused, pinset.StateShortOfCopies} {
		if all[i].Counts[state] == 0 {
			continue
		}
		for r, err := range running.Stream(c.Context, lists.Show, lists.ShowQuery{ByName: list, State: state.String()}) {
			if err != nil {
				return err
			}
			if printed == shortListed {
				break
			}
			if err := printRow(r); err != nil {
				return err
			}
			printed++
		}
	}
	_, err = fmt.Fprintln(c.App.Writer, advise(c, "to see all addresses: %s", pinset.DoListShow.With(list.Name)))
	return err
}
