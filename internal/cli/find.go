package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func findFilesCommand() *cli.Command {
	return &cli.Command{
		Name: "find", Usage: "find files and folders inside all items", ArgsUsage: "PATTERN",
		Description: "A plain word matches a part of a name, in any case and with or without accents.\n" +
			"Wildcards work as in .pinfoldignore, in any case. What this computer does not\n" +
			"hold is read from the other members.\n\n" +
			"Examples:\n  pinfold find minutes\n  pinfold find '*.pem' --all-versions\n  pinfold find '*' --item Photos --larger 100MB",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "item", Usage: "search only the item with this `NAME` or CID"},
			allVersionsFlag("also search the older versions"),
			&cli.StringFlag{Name: "larger", Usage: "list only files that are larger than `SIZE`, as in 100MB"},
			ownerFlag(),
		},
		Action: withPeer(findFiles),
	}
}

func findFiles(c *cli.Context, running *restclient.Client) error {
	q := items.FindQuery{Pattern: c.Args().First(), AllVersions: c.Bool("all-versions"), Larger: c.String("larger")}
	if c.IsSet("owner") {
		q.Owner = new(c.String("owner"))
	}
	if c.IsSet("item") {
		path, named, err := findVersions(c, running, selectionOf(c).toRead(c.String("item")))
		if err != nil {
			return err
		}
		if strings.Contains(path, "/") {
			return pinset.Invalid("--item needs an item without a path").WithHint("put the folder into the pattern, as in '2019/**/*.jpg'")
		}
		q.Item = path
		if len(named) > 0 {
			q.Owner = &named[len(named)-1].Owner
		}
	}

	var files, unread int
	_, err := forEach(running.Stream(c.Context, items.FindFiles, q), func(f items.Found) error {
		if f.IsPrivate {
			printProblem(c.App.ErrWriter, "note", oneLine(fmt.Sprintf("%q is %s", f.Item, f.Unread)))
		} else if f.File == nil {
			unread++
			printProblem(c.App.ErrWriter, "warning", oneLine(fmt.Sprintf("cannot search all of %q, version %s: %s", f.Item, f.VersionRanges(), f.Unread)))
		} else {
			files++
		}
		return printFound(c, f, files == 1)
	})

	switch {
	case err != nil:
		return err
	case unread > 0:
		return pinset.NotFound("the list may be incomplete: %s could not be searched in full", count(unread, "item")).
			WithHint("see which members are offline: %s. Then run the same command again", pinset.DoPeers)
	case files == 0 && q.AllVersions:
		fmt.Fprintln(c.App.ErrWriter, "nothing was found")
	case files == 0:
		fmt.Fprintln(c.App.ErrWriter, "nothing was found; to search the older versions, too, add --all-versions")
	}
	return nil
}

func printFound(c *cli.Context, f items.Found, isFirst bool) error {
	if c.Bool("json") {
		return printJSON(c, f)
	}
	if f.File == nil {
		return nil
	}

	const row = "%9s  %-16s  %-8s  %s\n"
	if isFirst && onTerminal(c.App.Writer) {
		fmt.Fprintf(c.App.Writer, row, "SIZE", "DATE", "VERSIONS", "NAME")
	}
	link := *f.File
	link.Name = f.Path()
	_, err := fmt.Fprintf(c.App.Writer, row, listedSize(link), listedDate(f.Date()), f.VersionRanges(), listedName(link))
	return err
}
