package cli

import (
	"cmp"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func diffCommand() *cli.Command {
	var s selection
	return &cli.Command{
		Name: "diff", Usage: "list the files in which two versions differ", ArgsUsage: "NAME[/PATH] [A [B]]",
		Description: "Lists the files that were added, changed, moved and removed from version A to\n" +
			"version B. Give their numbers or CIDs. Without B, that is the newest version.\n" +
			"Without A, that is the version from which B was made.\n\n" +
			"Examples:\n  pinfold pin diff Photos\n  pinfold pin diff Photos/2019 1 3",
		Flags: []cli.Flag{s.ownerFlag()},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			return diffVersions(c, running, s, c.Args().Slice())
		}),
	}
}

// diffVersions compares the versions that follow the item in args.
func diffVersions(c *cli.Context, running *restclient.Client, s selection, args []string) error {
	at, err := findFileQuery(c, running, s, args[0])
	if err != nil {
		return err
	}

	args = append(args, "", "")
	q := items.DiffQuery{FileQuery: at, From: args[1], To: args[2]}
	diff, err := running.Call(c.Context, items.DiffVersions, q)
	if err != nil {
		return err
	}
	return show(c, diff.Files, func(c *cli.Context, _ []items.FileChange) {
		for _, f := range diff.Lines() {
			name := cmp.Or(f.File.Name, args[0]) // a file has no name if it is the whole version
			if f.From != "" {
				name = f.From + " -> " + name
			}
			fmt.Fprintf(c.App.Writer, "%-7s  %9s  %s\n", f.Change, pinset.FormatSize(f.File.Size), oneLine(name))
		}
		fmt.Fprintf(c.App.ErrWriter, "from version %d to %d: %s\n", diff.From, diff.To, diff.Counts)
	})
}
