package cli

import (
	"cmp"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/daemon"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/features/follow"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func volunteerCommand() *cli.Command {
	return &cli.Command{
		Name: "volunteer", Usage: "keep some pins of a public cluster for everyone", ArgsUsage: "/ipns/NAME",
		Description: "NAME is what `pinfold state publish` has printed in that cluster. You need no\n" +
			"invite. That cluster decides what you store and serve, so help only one that\n" +
			"you trust. This creates a cluster of your own, which --cluster can name.\n\n" +
			"Example: pinfold volunteer /ipns/archive.example.org --give 50GB",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "give", Usage: "lend `SIZE` of disk space, as in 50GB"},
			&cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"},
		},
		Action: volunteer,
	}
}

func volunteer(c *cli.Context) error {
	address := c.Args().First()
	source, err := follow.ListName(address)
	switch {
	case err != nil:
		return err
	case c.String("api") != "":
		return pinset.Invalid("volunteer does not work with --api").WithHint("run the command on the computer of that peer")
	case !c.IsSet("give"):
		return pinset.Invalid("say how much disk space you lend").WithHint("pinfold volunteer %s --give 50GB", address)
	}

	options, err := namingOptions(c)
	if err != nil {
		return err
	}

	options.Volunteer, options.AskText = address, nil // nobody else sees the name of this peer
	options.Flags["ipfs.public"] = cmp.Or(options.Flags["ipfs.public"], "true")
	made, err := daemon.NewCluster(c.Context, options, cmp.Or(clusterOption(c), source))
	if err != nil {
		return err
	}

	dir := datadir.Dir(made.Directory)
	next, err := startCluster(c, dir, "follow ls")
	if err != nil {
		return err
	}

	text := "pinfold chooses your share of the pins when it runs"
	if listening(dir.Socket()) {
		text = firstShare(c, dir, source)
	}
	return printResult(c, made, fmt.Sprintf("created cluster %q\n%s\n%s", made.Name, wrap(text, 2), next))
}

// firstShare reads the list now, and describes the result. A failure is no error, because a new
// IPFS node needs some time to find the public network, and the peer tries again.
func firstShare(c *cli.Context, dir datadir.Dir, source string) string {
	running := client.New(dir.Socket(), "")
	defer running.Close()
	running.Notify = func() {
		fmt.Fprintln(c.App.ErrWriter, "still reading the published list (after Ctrl-C, your peer goes on)")
	}
	s, err := client.Call(c.Context, running, follow.Sync, follow.SyncQuery{Name: source})
	if err != nil || s.Share == nil {
		return fmt.Sprintf("cannot read the list yet, and will keep trying: %v", err)
	}
	return shareText(*s.Share) + "; checking for changes every 10 minutes"
}
