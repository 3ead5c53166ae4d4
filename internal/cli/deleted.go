package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func deletedCommand() *cli.Command {
	return &cli.Command{
		Name: "deleted", Usage: "list or restore files that only older versions have", ArgsUsage: "NAME[/PATH]",
		Description: "Lists the files that older versions of an item have and the newest one lacks,\n" +
			"without those that were moved. With --restore, it saves each one as it last\n" +
			"was, at its path in the item. Name the item's folder to put them back.\n\n" +
			"Examples:\n  pinfold pin deleted Photos\n  pinfold pin deleted Photos/2019 --restore ~/Photos",
		Flags: []cli.Flag{ownerFlag(),
			&cli.StringFlag{Name: "restore", Usage: "save the files in `DIR`, which can exist"},
			&cli.BoolFlag{Name: "force", Usage: "with --restore, replace existing files that have other content"}},
		Action: withPeer(listDeleted),
	}
}

// findFileQuery returns the item and the path in it that an argument stands for.
func findFileQuery(c *cli.Context, running *restclient.Client, s selection, arg string) (q items.FileQuery, err error) {
	path, named, err := findVersions(c, running, s.toRead(arg))
	if err != nil {
		return q, err
	}
	q.Owner = s.owner
	if len(named) > 0 {
		q.Owner = &named[len(named)-1].Owner
	}

	root, below, _ := strings.Cut(storedPath(c, running, path, named...), "/")
	q.Path = below
	q.CID, err = cid.Decode(root)
	return q, err
}

// listFileVersions lists the versions of an item in which a file has changed.
func listFileVersions(c *cli.Context, running *restclient.Client, q items.FileQuery) error {
	versions, err := running.Call(c.Context, items.ListFileVersions, q)
	if err != nil {
		return err
	}

	versions = slices.DeleteFunc(versions, func(v items.FileVersion) bool { return v.Change == "absent" || v.Change == "same" })
	if len(versions) == 0 {
		item := strings.TrimSuffix(strings.TrimRight(c.Args().First(), "/"), "/"+q.Path)
		return pinset.NotFound("no version has %q", q.Path).WithHint("list the deleted files: %s", pinset.DoPinDeleted.With(shell.Quote(item)))
	}

	return show(c, versions, func(c *cli.Context, versions []items.FileVersion) {
		last := 0
		for _, v := range versions {
			bytes := "-"
			what := v.Change
			if v.File != nil {
				bytes = pinset.FormatSize(v.File.Size)
				last = v.Version
			}
			if v.Change == "unknown" {
				what = "unknown, because the data could not be read"
			}
			fmt.Fprintf(c.App.Writer, "%3d  %s  %10s  %s\n", v.Version, v.Created.Local().Format("2006-01-02 15:04"), bytes, what)
		}

		if last > 0 && !strings.Contains(c.Args().First(), q.CID.String()) {
			fmt.Fprint(c.App.ErrWriter, advise(c, "to fetch one: %s\n", pinset.DoGet.With(shell.Quote(c.Args().First()), "--version", last)))
		}
	})
}

func listDeleted(c *cli.Context, running *restclient.Client) error {
	q, err := findFileQuery(c, running, selectionOf(c), c.Args().First())
	if err != nil {
		return err
	}

	versions, _ := allVersionsOf(c, running, q.CID, q.Owner) // the next request reports a missing pin
	warnOfConflicts(c, running, itemOf(versions))

	options := saveOptionsOf(c, running)
	found, err := running.Call(c.Context, items.ListDeleted, q)
	if err != nil {
		return err
	}
	if to := c.String("restore"); to != "" && len(found.Files) > 0 {
		var files []save.File
		var paths []string
		for i, f := range found.Files {
			files = append(files, save.File{Root: f.Pin.CID, Link: f.File})
			paths = append(paths, f.Pin.CID+"/"+cmp.Or(string(f.File.RawName), f.File.Name))
			if i == 0 || f.Pin != found.Files[i-1].Pin {
				options.IsForeign = options.IsForeign || isForeign(c, running, f.Pin.CID)
			}
		}

		if slices.ContainsFunc(files, func(f save.File) bool { return private.IsMadeUp(parseCID(f.Link.CID)) }) {
			if err := checkTarget(c, to); err != nil {
				return err
			}
		}
		var result save.Result
		result, err = save.Files(c.Context, running, files, to, options)
		err = cmp.Or(err, rememberDecrypted(c, result, decryptedBy(c, running)))
		err = cmp.Or(printSaved(c, c.Args().First(), to, result, err), checkSteady(c, running, paths...))
	} else {
		err = show(c, found.Files, printDeleted)
	}
	if err == nil && len(found.Unread) > 0 {
		return pinset.NotFound("more files may have been deleted: %s could not be compared", count(len(found.Unread), "version")).
			WithHint("see which members are offline: %s. Then run the same command again", pinset.DoPeers)
	}
	return err
}

func printDeleted(c *cli.Context, files []items.DeletedFile) {
	if len(files) == 0 {
		fmt.Fprintln(c.App.ErrWriter, "no deleted files were found")
		return
	}
	fmt.Fprintf(c.App.Writer, "%-16s  %10s  %10s  %s\n", "GONE SINCE", "IN VERSION", "SIZE", "FILE")
	for _, f := range files {
		fmt.Fprintf(c.App.Writer, "%s  %10d  %10s  %s\n", f.Gone.Local().Format("2006-01-02 15:04"), f.Version, pinset.FormatSize(f.File.Size), oneLine(f.File.Name))
	}
	fmt.Fprint(c.App.ErrWriter, advise(c, "to bring %s back: %s\n", count(len(files), "file"), pinset.DoPinDeleted.With(shell.Quote(c.Args().First()), "--restore", "DIR")))
}
