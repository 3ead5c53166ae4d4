package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func volunteerCommand() *cli.Command {
	return &cli.Command{
		Name: "volunteer", Usage: "keep some items of a public cluster for everyone", ArgsUsage: "/ipns/NAME",
		Description: "NAME is what `pinfold state publish` has printed in that cluster. You need no\n" +
			"invite. That cluster decides what you store and serve, so help only one that\n" +
			"you trust. This creates a cluster of your own, which --cluster can name.\n" +
			"If that cluster exists, it keeps its data and takes the new name and options.\n\n" +
			"Example: pinfold volunteer /ipns/archive.example.org --give 50GB",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "give", Usage: "lend `SIZE` of disk space, as in 50GB"},
			&cli.StringSliceFlag{Name: "only", Usage: "keep only the items that match `PATTERN`, as in 'maps/*' or list:art"},
			emptiable{&cli.StringFlag{Name: "nickname", Usage: "appear as `NAME` to the members of the archive"}},
			kuboFlag(),
			&cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"},
		},
		Action: startVolunteer,
	}
}

// withVolunteerOptions returns s with what the command line says.
func withVolunteerOptions(c *cli.Context, s volunteer.Settings) volunteer.Settings {
	s.Address = pinset.ContentPath(c.Args().First())
	if c.IsSet("only") {
		s.Only = slices.DeleteFunc(c.StringSlice("only"), func(pattern string) bool { return pattern == "" })
	}
	if c.IsSet("nickname") {
		s.Nickname = c.String("nickname")
	}
	return s
}

func startVolunteer(c *cli.Context) error {
	settings := withVolunteerOptions(c, volunteer.Settings{})
	source, err := settings.Check()
	if err != nil {
		return err
	}
	if c.String("api") != "" {
		return pinset.Invalid("volunteer does not work with --api").WithHint("run the command on the computer where pinfold runs")
	}

	options, err := namingOptions(c)
	if err != nil {
		return err
	}
	name := cmp.Or(clusterOption(c), source)
	if existing, err := options.Dir.Find(name); err == nil {
		return changeVolunteer(c, existing.Dir, name, options.Flags)
	}
	if !c.IsSet("give") {
		return pinset.Invalid("say how much disk space you lend").
			WithHint("%s\nIf you already help this archive, name your cluster for it with --cluster", pinset.DoVolunteer.With(pinset.Name(settings.Address), "--give", "50GB"))
	}

	options.Volunteer = settings.Address
	options.Only = settings.Only
	options.Nickname = settings.Nickname
	options.AskText = nil // nobody else sees the name of this peer
	options.Flags["ipfs.public"] = cmp.Or(options.Flags["ipfs.public"], "true")
	made, err := daemon.NewCluster(c.Context, options, name)
	if err != nil {
		return err
	}

	dir := datadir.Dir(made.Directory)
	next, err := startCluster(c, dir, pinset.DoFollowLs)
	if err != nil {
		return err
	}

	text := "pinfold chooses your share of the items when it runs"
	if background.Listening(dir.Socket()) {
		text = firstShare(c, dir, source)
	}
	return printResult(c, made, fmt.Sprintf("created cluster %q\nit is public, so add no private files to it\n%s\n%s", made.Name, wrap(text, 2), next))
}

// changeVolunteer gives new settings to the volunteer in an existing cluster.
func changeVolunteer(c *cli.Context, dir datadir.Dir, name string, config map[string]string) error {
	if !background.Listening(dir.Socket()) {
		return pinset.Errorf(pinset.KindUnavailable, "cluster %q does not run", name).WithHint("%s", dir.Do(pinset.DoUp))
	}

	running := restclient.New(dir.Socket(), "")
	defer running.Close()
	share, err := running.Get(c.Context, volunteer.GetShare)
	if err != nil {
		return err
	}

	settings := withVolunteerOptions(c, share.Settings)
	if len(config) > 0 && settings.Address != share.Address {
		return pinset.Errorf(pinset.KindConflict, "your cluster %q already helps %s", name, share.Address).
			WithHint("to move it to the new name, leave out --give and --set. To help both, choose another name with --cluster")
	}
	if err := running.Do(c.Context, volunteer.Change, api.BodyOf(settings)); err != nil {
		return err
	}
	if err := configureVolunteer(c, running, config); err != nil {
		return err
	}
	return printResult(c, settings, fmt.Sprintf("cluster %q now helps %s\n%s", name, settings.Address, wrap(firstShare(c, dir, share.Source), 2)))
}

// configureVolunteer returns once the values of --give and --set apply.
func configureVolunteer(c *cli.Context, running *restclient.Client, config map[string]string) error {
	if len(config) == 0 {
		return nil
	}

	changed, err := running.Call(c.Context, api.ChangeConfig, api.BodyOf(api.ConfigChange{Set: config}))
	if err == nil && changed.Restarts {
		changed, err = awaitChange(c, running)
	}
	for _, warning := range changed.Warnings {
		printProblem(c.App.ErrWriter, "warning", warning)
	}
	return err
}

// isHelpedArchive reports whether a source is the archive of a volunteer. No pin has that name.
func isHelpedArchive(c *cli.Context, running *restclient.Client, source string) bool {
	share, err := running.Get(c.Context, volunteer.GetShare)
	return err == nil && share.Source == source
}

// firstShare reads the list now, and describes the result. A failure is no error, because a new
// IPFS node needs some time to find the public network, and the peer tries again.
func firstShare(c *cli.Context, dir datadir.Dir, source string) string {
	running := restclient.New(dir.Socket(), "")
	defer running.Close()
	running.Notify = func() {
		fmt.Fprintln(c.App.ErrWriter, "still reading the published list (after Ctrl-C, pinfold goes on)")
	}
	s, err := running.Call(c.Context, follow.Sync, follow.SyncQuery{Name: source})
	if err != nil {
		return fmt.Sprintf("cannot choose your share yet, and will keep trying: %v", err)
	}
	return "keeping " + s.Keeps + "; " + cmp.Or(s.Detail, "checking for changes every 10 minutes")
}
