package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cli/background"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/daemon/program"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func upCommand() *cli.Command {
	return &cli.Command{
		Name:  "up",
		Usage: "start pinfold, with its proxy for IPFS tools",
		Description: "The first start creates a key and a new cluster. Data goes into an embedded\n" +
			"IPFS node, or with --kubo into the Kubo on this computer. Unless you use --give,\n" +
			"this computer lends half of the free disk space.\n\n" +
			"If you are in several clusters, this starts all of them. The options then apply\n" +
			"to the default cluster, or to the one in --cluster.\n\n" +
			"If the variable PINFOLD_INVITE contains an invite, pinfold first joins that\n" +
			"cluster, unless it is a member already.\n\n" +
			"With PINFOLD_SECRET and PINFOLD_PEERS, a new host forms one cluster with those\n" +
			"hosts. It waits until they answer. If they are all on localhost, each new peer\n" +
			"takes the first of their ports that is free.\n\n" +
			"Each peer keeps the whole pinset as a Merkle-CRDT. Its proxy has Kubo's RPC API,\n" +
			"so that IPFS tools can use the cluster as one node:\n" +
			"  ipfs --api /ip4/127.0.0.1/tcp/9095 pin add CID\n\n" +
			"If you have installed the service, this starts the service and returns.\n\n" +
			"With --verbose, it also prints the addresses at which members reach it.\n" +
			"Without a terminal, it writes a log; see the settings log.level and log.format.\n\n" +
			"All options are saved for the next start.\n\nExample: pinfold up --name alice --give 500GB",
		Flags:  append(settingFlags(), kuboFlag(), &cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"}),
		Action: up,
	}
}

func up(c *cli.Context) error {
	dir, err := givenDirectory(c)
	if err != nil {
		return err
	}

	if s := background.FindService(c.Context, dir); s != nil && !s.IsThisProcess() {
		options, err := foundingOptions(c)
		if err != nil {
			return err
		}
		if err := joinFromEnvironment(c, options); err != nil {
			return err
		}
		return upAsService(c, s, options)
	}

	log := openUpLog(c, dir)
	warnOfVariables(c, func(text string) { log.Warn(text) })
	return log.close(upOrIdle(c, dir, log))
}

// upHere runs the peers in this process.
func upHere(c *cli.Context, log *programLog) error {
	options, err := foundingOptions(c)
	if err != nil {
		return err
	}

	options.Log = log.Logger
	options.Autostart = background.NewAutostart(options.Dir)
	if err := joinFromEnvironment(c, options); err != nil || mustIdle(options.Dir) {
		return err
	}
	return runPeers(c.Context, options, log)
}

// runPeers is what `up` and `service run` have in common.
func runPeers(ctx context.Context, options daemon.Options, log *programLog) error {
	if s := background.FindService(ctx, options.Dir); s != nil && s.IsThisProcess() { // an administrator can make `up` the service's command
		unlock, err := background.BecomeService(ctx, options.Dir)
		if err != nil {
			return err
		}
		defer unlock()
	}
	return program.Up(ctx, options, log.started)
}

func initCommand() *cli.Command {
	return &cli.Command{
		Name:  "init",
		Usage: "create a cluster, without starting pinfold",
		Description: "`pinfold up` does this by itself at the first start. For a cluster that exists,\n" +
			"init only saves the options.\n\nExample: pinfold init --name alice --give 500GB",
		Flags: append(settingFlags(), kuboFlag(),
			&cli.StringFlag{Name: "cluster", Usage: "`NAME` of the new cluster"},
			&cli.StringSliceFlag{Name: "set", Usage: "save `KEY=VALUE`; `pinfold config show` lists the keys"}),
		Action: func(c *cli.Context) error {
			options, err := namingOptions(c)
			if err != nil {
				return err
			}

			dir := options.Dir
			made, err := daemon.Init(c.Context, options, options.ClusterName)
			if err != nil {
				return err
			}

			done := fmt.Sprintf("created cluster %s\nin %s", made.Cluster, dir)
			if made.Cluster == "" {
				done = fmt.Sprintf("saved the settings in %s\nthis computer joins or founds its cluster when pinfold starts", dir.Config())
			}
			if made.Known {
				done = fmt.Sprintf("saved the settings in %s\nalready in cluster %s", dir.Config(), made.Cluster)
			}

			return printResult(c, map[string]string{"cluster": string(made.Cluster), "directory": string(dir)},
				fmt.Sprintf("%s\nnext: %s", done, dir.Do(pinset.DoUp)))
		},
	}
}

// daemonOptions returns the options for the peer of the selected cluster.
func daemonOptions(c *cli.Context) (daemon.Options, error) {
	o, err := namingOptions(c)
	if err == nil && o.ClusterName != "" {
		_, err = directory(c)
	}
	return o, err
}

// foundingOptions is like daemonOptions, but --cluster can also name the computer's first cluster.
func foundingOptions(c *cli.Context) (daemon.Options, error) {
	if o, err := namingOptions(c); err != nil || len(o.Dir.Clusters()) == 0 {
		return o, err
	}
	return daemonOptions(c)
}

// namingOptions is like daemonOptions, for commands that can make a cluster. If no cluster has
// the name in --cluster, it selects the default one, and sets ClusterName.
func namingOptions(c *cli.Context) (daemon.Options, error) {
	warnOfVariables(c, func(text string) { printProblem(c.App.ErrWriter, "warning", text) })

	o := daemon.Options{Flags: givenSettings(c, settingFlags()), Version: buildVersion(), Log: logger(c), AskText: textAsker(c)}
	if asker(c) != nil {
		o.Ask = func(question string) bool { return agrees(c, question) }
	}
	if c.Bool("kubo") {
		o.Flags["ipfs.node"] = "kubo"
	}

	more, err := keyValues("--set", c.StringSlice("set"))
	if err != nil {
		return o, err
	}

	maps.Copy(o.Flags, more)
	home, err := givenDirectory(c)
	if err != nil {
		return o, err
	}
	if o.Dir, err = home.Select(clusterOption(c)); err != nil {
		o.ClusterName = clusterOption(c)
		o.Dir, err = home.Select("")
	}
	return o, err
}

// warnOfVariables names the variables that have no effect, once for each command.
func warnOfVariables(c *cli.Context, warn func(text string)) {
	const done = "warned of variables"
	if c.App.Metadata[done] != nil {
		return
	}

	c.App.Metadata[done] = true
	for _, warning := range config.IgnoredVariables(os.Environ()) {
		warn(warning)
	}
}

// webLine returns a login link, or the address of the page and how to log in there.
func webLine(dir datadir.Dir, url string) string {
	if strings.Contains(url, daemon.LoginPath) {
		return url
	}
	return fmt.Sprintf("%s (to log in: %s)", url, dir.Do(pinset.DoWeb))
}

func printGreeting(w io.Writer, dir datadir.Dir, g daemon.StartInfo, verbose bool) {
	fmt.Fprintf(w, "%s is online in cluster %q\n\n", g.Name, g.ClusterName)
	if g.Web != "" {
		fmt.Fprintf(w, "  web page   %s\n", webLine(dir, g.Web))
	}

	printServices(w, g)
	fmt.Fprintf(w, "  lends      %s\n", pinset.FormatSize(g.Give))
	fmt.Fprintf(w, "  IPFS node  %s\n", wrap(g.Node, 13))
	fmt.Fprintf(w, "  readers    %s\n", wrap(g.Readers, 13))
	fmt.Fprintf(w, "  directory  %s\n", dir)
	if verbose {
		printAddresses(w, g)
	}

	for _, note := range g.Notes {
		fmt.Fprintf(w, "\n  note: %s\n", wrap(note, 8))
	}
	next := tableTo(w)
	next.Wide = true // do not shorten commands, so that users can copy them
	next.Row("  "+dir.Do(pinset.DoAdd, "FILE").String(), "add a file, or a directory with -r")
	next.Row("  "+dir.Do(pinset.DoInvite).String(), "invite a friend")
	next.Row("  "+dir.Do(pinset.DoStatus).String(), "show whether everything is all right")
	if config.HasOwnContainer() {
		fmt.Fprintln(w, "\nnext, in this container:")
		next.Flush()
		return
	}

	fmt.Fprintln(w, "\nnext, in another terminal:")
	next.Flush()
	fmt.Fprintln(w, "\nCtrl-C stops pinfold. Until then, you see here alarms, and who comes and goes.")
	fmt.Fprintf(w, "To keep pinfold running without this terminal, stop it and type:\n  %s\n", dir.Do(pinset.DoService, "install"))
}

func printServices(w io.Writer, g daemon.StartInfo) {
	for _, s := range g.Services() {
		fmt.Fprintf(w, "  %-10s %s\n", s.Name, s.Address)
	}
}

func printAddresses(w io.Writer, g daemon.StartInfo) {
	for _, a := range g.Addresses {
		fmt.Fprintf(w, "  address    %s\n", a)
	}
	fmt.Fprintf(w, "  peer ID    %s\n", g.Peer)
	fmt.Fprintf(w, "  cluster    %s\n", g.Cluster)
}

func versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version",
		Action: func(c *cli.Context) error {
			system := runtime.GOOS + "/" + runtime.GOARCH
			return printResult(c, map[string]string{"version": buildVersion(), "go": runtime.Version(), "system": system},
				fmt.Sprintf("pinfold %s (%s, %s)", buildVersion(), runtime.Version(), system))
		},
	}
}

func relayCommand() *cli.Command {
	return &cli.Command{
		Name:  "relay",
		Usage: "run a relay for members that cannot reach each other",
		Description: "Most routers allow direct connections between members. If yours do not, and no\n" +
			"member can be reached from the Internet, run this on a server with a public\n" +
			"address. The relay needs no invite, stores nothing and cannot read the data.",
		Action: func(c *cli.Context) error {
			options, err := daemonOptions(c)
			if err != nil {
				return err
			}
			return daemon.RunRelay(c.Context, options, func(addr string) {
				if c.Bool("json") {
					_ = printResult(c, map[string]string{"address": addr}, "")
					return
				}
				fmt.Fprintf(c.App.Writer, "The relay runs until you stop it.\nType this on each computer that needs it:\n\n  pinfold config set network.relays %s\n", addr)
			})
		},
	}
}

func webCommand() *cli.Command {
	return &cli.Command{
		Name:  "web",
		Usage: "open the web page in your browser",
		Description: "If pinfold does not run, this starts it in the background. At the first start,\n" +
			"the page lets you create a cluster or join one. It can also let in your phone.\n\n" +
			"The login link is for one browser. It works once, and expires after a day.\n" +
			"If pinfold runs on another computer, forward the port first:\n" +
			"  ssh -L 9094:127.0.0.1:9094 HOST",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "no-browser", Usage: "only print the login link"}},
		Action: func(c *cli.Context) error {
			if c.String("api") == "" {
				if err := startInBackground(c); err != nil {
					return err
				}
			}
			return withPeer(openWeb)(c)
		},
	}
}

func openWeb(c *cli.Context, running *restclient.Client) error {
	links, err := running.LoginLinks(c.Context)
	if err != nil {
		return err
	}
	if len(links) == 0 {
		return pinset.Errorf(pinset.KindConflict, "the web page is off, because api.listen is empty").
			WithHint("pinfold config set api.listen 127.0.0.1:9094")
	}
	if err := printResult(c, map[string][]string{"links": links}, links[0]); err != nil || c.Bool("no-browser") || c.Bool("json") {
		return err
	}
	if openBrowser(links[0]) != nil {
		fmt.Fprintln(c.App.ErrWriter, "No browser could be started. Open the login link yourself.")
	}
	return nil
}

func openBrowser(url string) error {
	switch runtime.GOOS {
	default:
		if os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "" {
			return errors.New("there is no screen") // xdg-open could start a text browser, and the login link works only once
		}
		return exec.Command("xdg-open", url).Run()
	case "darwin":
		return exec.Command("open", url).Run()
	case "windows":
		return exec.Command("rundll32", "url.dll,FileProtocolHandler", url).Run()
	}
}
