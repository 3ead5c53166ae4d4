package cli

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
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

func versionFlag() *cli.IntFlag {
	return &cli.IntFlag{Name: "version", Usage: "use version `N` of the name, as `pinfold pin versions` lists it", DefaultText: "none"}
}

func allVersionsFlag(usage string) cli.Flag { return &cli.BoolFlag{Name: "all-versions", Usage: usage} }

func listVersions(c *cli.Context, running *restclient.Client) error {
	at, err := findFileQuery(c, running, selectionOf(c), c.Args().First())
	if err != nil {
		return err
	}
	if at.Path != "" {
		return listFileVersions(c, running, at)
	}

	q := items.VersionQuery{CID: at.CID, Owner: at.Owner, Compare: c.Duration("compare")}
	versions, err := running.Call(c.Context, items.ListVersions, q)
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
			cost := v.Cost()
			if v.By != "" {
				cost = "made by " + oneLine(v.By) + "; " + cost
			}
			_, _ = fmt.Fprintf(c.App.Writer, "     %s\n", cost)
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
	versions, err := running.Call(c.Context, items.ListVersions, items.VersionQuery{CID: id, Owner: owner})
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
	at, _, err := findFolder(c, running, selectionOf(c), arg)
	if err != nil {
		return err
	}
	if at.Path != "" {
		return pinset.Invalid("%s: this command needs an item without a path", arg)
	}

	made, err := running.Call(c.Context, folders.MergeVersion, folders.MergeQuery{CID: at.CID, Owner: at.Owner})
	if err != nil {
		return err
	}

	printRenamed(c, made)
	return printVersion(c, made, fmt.Sprintf("merged %s; the new version is %s", arg, made.CID))
}

// newestOnly returns the value of the API's query parameter newest.
func newestOnly(c *cli.Context) string { return strconv.FormatBool(!c.Bool("all-versions")) }
