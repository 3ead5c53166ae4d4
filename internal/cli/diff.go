package cli

import (
	"cmp"
	"flag"
	"fmt"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/shell"
	"github.com/pinfold/pinfold/pinset"
)

func diffCommand() *cli.Command {
	return &cli.Command{
		Name: "diff", Usage: "list the files in which two versions differ", ArgsUsage: "NAME[/PATH] [A [B]]",
		Description: "Lists the files that were added, changed, moved and removed from version A to\n" +
			"version B. Give their numbers or CIDs. Without B, that is the newest version.\n" +
			"Without A, that is the version from which B was made.\n\n" +
			"Examples:\n  pinfold pin diff Photos\n  pinfold pin diff Photos/2019 1 3",
		Flags:  []cli.Flag{ownerFlag()},
		Action: withPeer(diffVersions),
	}
}

func diffVersions(c *cli.Context, running *restclient.Client) error {
	at, err := findFileQuery(c, running)
	if err != nil {
		return err
	}
	versions, err := allVersionsOf(c, running, at.CID, at.Owner)
	if err != nil {
		return err
	}

	q := items.DiffQuery{FileQuery: at}
	for i, arg := range c.Args().Tail() {
		v, err := versionNamed(c, versions, arg)
		switch {
		case err != nil:
			return err
		case i == 0:
			q.From = v.CID.String()
		default:
			q.CID = v.CID
			q.Owner = &v.Owner
		}
	}

	diff, err := restclient.Call(c.Context, running, items.DiffVersions, q)
	if err != nil {
		return err
	}
	return show(c, diff.Files, func(c *cli.Context, files []items.FileChange) {
		for _, f := range files {
			name := cmp.Or(f.File.Name, c.Args().First()) // a file has no name if it is the whole version
			if f.From != "" {
				name = f.From + " -> " + name
			}
			fmt.Fprintf(c.App.Writer, "%-7s  %9s  %s\n", f.Change, pinset.FormatSize(f.File.Size), oneLine(name))
		}
		fmt.Fprintf(c.App.ErrWriter, "from version %d to %d: %s\n", diff.From, diff.To, diff.Counts)
	})
}

// versionNamed returns the version that an argument stands for: a CID, or a number as in --version.
func versionNamed(c *cli.Context, versions []pinset.Pin, arg string) (pinset.Pin, error) {
	if id, err := cid.Decode(arg); err == nil {
		for _, v := range versions {
			if pinset.V1(v.CID) == pinset.V1(id) {
				return v, nil
			}
		}
	}

	option := flag.NewFlagSet("", flag.ContinueOnError)
	option.Int("version", 0, "")
	if option.Set("version", arg) != nil {
		return pinset.Pin{}, pinset.NotFound("%q is neither the number nor the CID of a version of this item", arg).
			WithHint("%s", pinset.DoPinVersions.With(shell.Quote(c.Args().First())))
	}
	chosen, err := chosenVersion(cli.NewContext(c.App, option, c), versions)
	if err != nil {
		return pinset.Pin{}, err
	}
	return chosen[0], nil
}
