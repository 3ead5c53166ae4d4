package cli

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

const clusterEnv = "PINFOLD_CLUSTER"

// clusterOption returns the value of --cluster, which `init` also has as its own flag.
func clusterOption(c *cli.Context) string {
	for _, level := range c.Lineage() {
		if name := level.String("cluster"); name != "" {
			return name
		}
	}
	return ""
}

func clusterCommand() *cli.Command {
	return &cli.Command{
		Name: "cluster", Usage: "be in several clusters at once, or change a cluster's secret",
		Description: "`pinfold up` runs all your clusters. Other commands use the default cluster,\n" +
			"or the one in --cluster NAME. To add a friend's cluster, use `pinfold join`.\n\n" +
			"Example: pinfold --cluster family add -r scans",
		Subcommands: []*cli.Command{{
			Name: "new", Usage: "create a further cluster", ArgsUsage: "NAME",
			Description: "The cluster gets its own directory, with free ports and the other settings of\n" +
				"your first cluster. If pinfold runs, the cluster starts at once.\n\n" +
				"Example: pinfold cluster new family --give 50GB",
			Flags: append(settingFlags(), kuboFlag(), &cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"},
				&cli.BoolFlag{Name: "isolated", Usage: "keep CIDs and data among the members; this cannot change later"}),
			Action: newCluster,
		}, {
			Name: "ls", Usage: "list your clusters",
			Action: listClusters,
		}, {
			Name: "default", Usage: "choose the cluster that commands use without --cluster", ArgsUsage: "NAME",
			Action: func(c *cli.Context) error {
				name := c.Args().First()
				err := changeClusters(c, api.DefaultCluster, api.ByCluster{Cluster: name}, func(home datadir.Dir) error { return home.SetDefault(name) })
				if err != nil {
					return err
				}
				return printDone(c, fmt.Sprintf("Commands now use cluster %q, unless you give --cluster.", name))
			},
		}, {
			Name: "rename", Usage: "change the name that a cluster has on this computer", ArgsUsage: "NAME NEW-NAME",
			Description: "The other members keep the name that they have.\n\nExample: pinfold cluster rename alices-cluster photos",
			Action: func(c *cli.Context) error {
				name, to := c.Args().Get(0), c.Args().Get(1)
				in := api.Rename{ByCluster: api.ByCluster{Cluster: name}, Name: to}
				if err := changeClusters(c, api.RenameCluster, in, func(home datadir.Dir) error { return home.Rename(name, to) }); err != nil {
					return err
				}
				return printDone(c, fmt.Sprintf("The cluster is now called %q on this computer.", to))
			},
		}, secretCommand()},
	}
}

// changeClusters calls the endpoint of the peer at --api. Without --api it changes the files,
// which also works while pinfold does not run.
func changeClusters[In any](c *cli.Context, e api.Endpoint[In, api.None], in In, local func(home datadir.Dir) error) error {
	if c.String("api") != "" {
		return withPeer(func(c *cli.Context, running *restclient.Client) error {
			return running.Do(c.Context, e, in)
		})(c)
	}
	home, err := givenDirectory(c)
	if err != nil {
		return err
	}
	return local(home)
}

func newCluster(c *cli.Context) error {
	if c.String("api") != "" {
		return pinset.Invalid("cluster new does not work with --api").WithHint("run the command on the computer where pinfold runs")
	}
	options, err := namingOptions(c)
	if err != nil {
		return err
	}

	options.Isolated = c.Bool("isolated")
	made, err := daemon.NewCluster(c.Context, options, c.Args().First())
	if err != nil {
		return err
	}

	next, err := startCluster(c, datadir.Dir(made.Directory), pinset.DoInvite)
	if err != nil {
		return err
	}
	return printResult(c, made, fmt.Sprintf("created cluster %q\n%s", made.Name, next))
}

// startCluster starts the peer in dir if pinfold runs, and returns once it is online. It
// returns the line that tells the user what to type next: the given command, or `up`.
func startCluster(c *cli.Context, dir datadir.Dir, command pinset.ActionKind) (next string, err error) {
	running := background.AnyPeer(dir)
	if running == nil {
		return "next: " + dir.Do(pinset.DoUp).String(), nil
	}

	all, err := running.Get(c.Context, api.StartClusters)
	if err != nil {
		return "", err
	}

	for _, k := range all {
		if at, _ := dir.Select(k.ID); at == dir && k.Error != "" {
			return "", pinset.Errorf(pinset.KindUnavailable, "cluster %q is saved, but cannot start: %s", k.Name, k.Error).WithHint("%s", k.Todo)
		}
	}
	return "next: " + dir.Do(command).String(), nil
}

func listClusters(c *cli.Context) error {
	if c.String("api") != "" {
		return shows(api.ListClusters, printClusters)(c)
	}
	home, err := givenDirectory(c)
	if err != nil {
		return err
	}

	all := home.Clusters()
	if running := background.AnyPeer(home); running != nil {
		if all, err = running.Get(c.Context, api.ListClusters); err != nil {
			return err
		}
	}
	return show(c, all, printClusters)
}

// clusterStates has words for the verdicts of running clusters.
var clusterStates = map[string]string{
	pinset.VerdictDanger.String():    "in danger",
	pinset.VerdictAlone.String():     "only your copy",
	pinset.VerdictAttention.String(): "needs attention",
	pinset.VerdictNoted.String():     "ok, with notes",
}

func printClusters(c *cli.Context, all []api.Cluster) {
	if len(all) == 0 {
		fmt.Fprintln(c.App.Writer, "You are in no cluster. `pinfold up` creates one, and `pinfold join` joins a friend's.")
		return
	}

	t := newTable(c, "NAME", "MEMBERS", "ITEMS", "USED", "LENDS", "STATE")
	for _, k := range all {
		members := "-"
		pins := "-"
		used := "-"
		state := cmp.Or(clusterStates[k.State], k.State)
		if k.Running {
			members = strconv.Itoa(k.Members)
			pins = strconv.FormatUint(k.Pins, 10)
			used = pinset.FormatSize(k.Used)
		}
		if k.Isolated {
			state += ", isolated"
		}
		if k.Volunteer {
			state += ", volunteer"
		}
		if k.Default {
			state += " (default)"
		}
		t.Row(k.Name, members, pins, used, pinset.FormatSize(k.Lends), state)
	}

	t.Flush()
	for _, k := range all {
		if k.Error != "" {
			fmt.Fprintf(c.App.Writer, "\n%s\n", wrap(k.Name+" cannot start: "+k.Error, 2))
		}
		if k.Advice != "" {
			fmt.Fprintf(c.App.Writer, "  %s\n", wrap("what to do: "+layOut(c.App, k.Todo), 2))
		}
	}
}

// printOnline is the short form of printGreeting, for a computer with several clusters.
func printOnline(w io.Writer, dir datadir.Dir, g daemon.StartInfo, first, verbose bool) {
	if first && !config.HasOwnContainer() {
		fmt.Fprint(w, "Ctrl-C stops all your clusters. `pinfold cluster ls` lists them.\n\n")
	}
	fmt.Fprintf(w, "%s is online in cluster %q\n", g.Name, g.ClusterName)
	if g.Web != "" {
		fmt.Fprintf(w, "  web page   %s\n", webLine(dir, g.Web))
	}

	fmt.Fprintf(w, "  lends      %s\n", pinset.FormatSize(g.Give))
	fmt.Fprintf(w, "  readers    %s\n", wrap(g.Readers, 13))
	printServices(w, g)
	if verbose {
		printAddresses(w, g)
	}

	fmt.Fprintf(w, "  commands   %s\n", dir.Do(pinset.DoStatus))
	for _, note := range g.Notes {
		fmt.Fprintf(w, "  note: %s\n", wrap(note, 8))
	}
	fmt.Fprintln(w)
}
