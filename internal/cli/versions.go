package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/shell"
	"github.com/pinfold/pinfold/pinset"
)

func versionsCommand() *cli.Command {
	return &cli.Command{
		Name: "versions", Usage: "list the versions of an item, or of one of its files", ArgsUsage: "NAME[/PATH]",
		Description: "Adding the same file or folder again makes a new version. A name means the\n" +
			"newest one. For an older one, use its CID, or its number with --version.\n\n" +
			"Examples:\n  pinfold pin versions Photos\n  pinfold pin versions Photos/2019/a.jpg",
		Flags: []cli.Flag{ownerFlag(),
			durationFlag("compare", 30*time.Second, "spend at most this `TIME` on finding out what has changed, as in 5m")},
		Action: withPeer(listVersions),
	}
}

func versionFlag() cli.Flag {
	return &cli.IntFlag{Name: "version", Usage: "use version `N` of the name, as `pinfold pin versions` lists it", DefaultText: "none"}
}

func allVersionsFlag(usage string) cli.Flag { return &cli.BoolFlag{Name: "all-versions", Usage: usage} }

func listVersions(c *cli.Context, running *restclient.Client) error {
	at, err := findFileQuery(c, running)
	if err != nil {
		return err
	}
	if at.Path != "" {
		return listFileVersions(c, running, at)
	}

	q := items.VersionQuery{CID: at.CID, Owner: at.Owner, Compare: c.Duration("compare")}
	versions, err := restclient.Call(c.Context, running, items.ListVersions, q)
	if err != nil {
		return err
	}

	return show(c, versions, func(c *cli.Context, versions []items.Version) {
		for i, v := range versions {
			what := "changes unknown"
			if i == 0 {
				what = "oldest version"
			} else if v.Changes != nil {
				what = v.Changes.String()
			}

			fmt.Fprintf(c.App.Writer, "%3d  %s  %10s  %s\n     %s\n", v.Pin.VersionNumber(), v.Pin.Created.Local().Format("2006-01-02 15:04"), cmp.Or(size(v.Size), "-"), what, v.Pin.CID)
			_, _ = fmt.Fprintf(c.App.Writer, "     %s\n", v.Cost())
			if v.Conflict && versions[len(versions)-1].Pin.Type().Purpose == pinset.PurposeSource {
				fmt.Fprintln(c.App.Writer, "     the newest version lacks these changes; copy them to the source to keep both")
			} else if v.Conflict {
				fmt.Fprintln(c.App.Writer, advise(c, "     the newest version lacks these changes; to keep both: %s", pinset.DoPinMerge.With(v.Pin.CID)))
			}
			if !v.Pin.ExpireAt.IsZero() {
				fmt.Fprintf(c.App.Writer, "     expires on %s\n", v.Pin.ExpireAt.Local().Format("2006-01-02 15:04"))
			}
		}
	})
}

// itemOf returns the item that the result of findVersions forms.
func itemOf(versions []pinset.Pin) pinset.Item {
	return append(pinset.GroupItems(versions), pinset.Item{})[0]
}

// allVersionsOf returns all versions of a pin's item, the oldest first.
func allVersionsOf(c *cli.Context, running *restclient.Client, id cid.Cid, owner *string) (pins []pinset.Pin, err error) {
	versions, err := restclient.Call(c.Context, running, items.ListVersions, items.VersionQuery{CID: id, Owner: owner})
	for _, v := range versions {
		pins = append(pins, v.Pin)
	}
	return pins, err
}

func mergeCommand() *cli.Command {
	return &cli.Command{
		Name: "merge", Usage: "keep the files of versions that were made at the same time", ArgsUsage: "NAME",
		Description: "If two members change a folder while they do not hear each other, the newest\n" +
			"version lacks the changes of one of them. This makes a version with the files\n" +
			"of both. A file whose name is taken gets one such as \"a (2).jpg\".\n" +
			"A file that one of them has deleted can come back.\n\n" +
			"If both have only added files, under different names, pinfold merges by itself.\n\n" +
			"Example: pinfold pin merge Photos",
		Flags:  []cli.Flag{ownerFlag()},
		Action: withPeer(mergeVersions),
	}
}

func mergeVersions(c *cli.Context, running *restclient.Client) error {
	arg := c.Args().First()
	at, _, err := findFolder(c, running, arg)
	if err != nil {
		return err
	}
	if at.Path != "" {
		return pinset.Invalid("%s: this command needs an item without a path", arg)
	}

	made, err := restclient.Call(c.Context, running, folders.MergeVersion, folders.MergeQuery{CID: at.CID, Owner: at.Owner})
	if err != nil {
		return err
	}

	printRenamed(c, made)
	return printVersion(c, made, fmt.Sprintf("merged %s; the new version is %s", arg, made.CID))
}

// chosenVersion returns only the version in the option --version, or all without this option.
func chosenVersion(c *cli.Context, versions []pinset.Pin) ([]pinset.Pin, error) {
	if !c.IsSet("version") {
		return versions, nil
	}
	n := c.Int("version")
	name := versions[0].Name
	chosen := slices.DeleteFunc(slices.Clone(versions), func(v pinset.Pin) bool { return v.VersionNumber() != n })
	hint := pinset.DoPinVersions.With(shell.Quote(name))
	switch len(chosen) {
	case 0:
		return nil, pinset.NotFound("%q has no version %d", name, n).WithHint("%s", hint)
	case 1:
		return chosen, nil
	}
	return nil, pinset.Errorf(pinset.KindConflict, "%q has %d versions with the number %d", name, len(chosen), n).WithHint("name one by its CID. To list them: %s", hint)
}

// rename gives pins the name in the option --name.
func rename(c *cli.Context, running *restclient.Client, pins []pinset.Pin) error {
	for _, p := range pins {
		options := url.Values{"merge": {"true"}, "name": {c.String("name")}, "owner": {p.Owner}}
		if p.Owner == "" && !c.IsSet("owner") {
			options.Del("owner")
		}
		if _, err := running.PinWith(c.Context, p.CID.String(), options); err != nil {
			return err
		}
	}
	return nil
}

// findRemovals returns the pins that an argument of `pinfold pin rm` stands for. It asks before it
// returns several versions.
func findRemovals(c *cli.Context, running *restclient.Client, arg string) ([]pinset.Removal, error) {
	id, versions, err := findPinned(c, running, arg)
	if err != nil {
		return nil, err
	}

	owner := c.String("owner")
	if len(versions) == 0 {
		if versions, err = pinsToRemove(c, running, id); err != nil {
			return nil, err
		}
	} else if err := checkOnlyItem(c, running, versions[len(versions)-1]); err != nil {
		return nil, err
	}
	if len(versions) > 1 && !c.Bool("all-versions") {
		name := versions[0].Name
		if !agrees(c, fmt.Sprintf("Remove all %d versions of %q?", len(versions), name)) {
			return nil, pinset.Errorf(pinset.KindConflict, "nothing was removed: %q has %d versions", name, len(versions)).
				WithHint("add --all-versions to remove all, or --version N to remove one. To list them: %s", pinset.DoPinVersions.With(shell.Quote(name)))
		}
	}

	var removals []pinset.Removal
	for _, p := range versions {
		r := pinset.Removal{CID: p.CID, Owner: owner, AllVersions: len(versions) > 1}
		ofSourceOrList := p.Type().Purpose == pinset.PurposeSource || p.Type().Purpose == pinset.PurposeList
		if isOwnPin(c, p) || !c.IsSet("owner") && ofSourceOrList {
			r.Owner = p.Owner
		}
		removals = append(removals, r)
	}
	return removals, nil
}

// pinsToRemove returns the pins that a CID stands for in `pinfold pin rm`: all versions with
// --all-versions, and otherwise one pin. That is a source's or a list's pin if nobody else has one.
func pinsToRemove(c *cli.Context, running *restclient.Client, id cid.Cid) (pins []pinset.Pin, err error) {
	var owner *string
	if c.IsSet("owner") {
		owner = new(c.String("owner"))
	} else if s, err := running.Status(c.Context, id, true); err == nil && len(s.Pins) > 0 {
		items := pinset.DefaultPins(s.Pins)
		if len(items) > 1 {
			return nil, severalItems(items)
		}
		if first := append(items, s.Pins...)[0]; pinset.IsReservedOwner(first.Owner) {
			owner = &first.Owner
		}
	}
	if !c.Bool("all-versions") {
		return []pinset.Pin{{CID: id, Owner: *cmp.Or(owner, new(""))}}, nil
	}

	pins, err = allVersionsOf(c, running, id, owner)
	if err == nil && len(pins) == 0 {
		err = pinset.NotFound("%s is not pinned", id)
	}
	return pins, err
}

// newestOnly returns the value of the API's query parameter newest.
func newestOnly(c *cli.Context) string { return strconv.FormatBool(!c.Bool("all-versions")) }
