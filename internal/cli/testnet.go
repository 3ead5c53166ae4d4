package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
)

func testnetCommand() *cli.Command {
	return &cli.Command{
		Name:  "testnet",
		Usage: "try pinfold with several members on this computer",
		Description: "Four members get files, are partitioned, go on, and merge again. Then one dies,\n" +
			"and the others replace its copy.\n" +
			"With --peers, --keep, --homes or --topology, the members only get sample files.\n" +
			"Ctrl-C stops them and deletes their data. Until then, in another terminal:\n" +
			"  pinfold --dir DIR/p2 status     talk to the second member\n" +
			"  pinfold testnet cut p1,p2 p3    partition the network\n" +
			"  pinfold testnet heal            reconnect it\n\n" +
			"With --homes, each member is behind its own router. A simulated Internet with\n" +
			"public IPFS nodes connects the routers. This needs Linux, root and Kubo:\n" +
			"  sudo pinfold testnet --homes 3 --nat port-restricted,symmetric\n" +
			"  sudo pinfold testnet move p1    give the router of p1 a new public address\n\n" +
			"With --topology, several clusters start. Some of them use another cluster as\n" +
			"their IPFS node, as with `pinfold link`:\n" +
			"  multi-ring            one cluster uses two others\n" +
			"  cylinder              one cluster uses another\n" +
			"  inverse-multi-ring    two clusters use the same third one",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "peers", Value: testnet.StoryPeers, Usage: "start `N` members"},
			&cli.IntFlag{Name: "homes", Usage: "start `N` members, each behind a router of its own"},
			&cli.StringFlag{Name: "nat", Value: "port-restricted", Usage: "`KIND` of the routers: " + strings.Join(testnet.Places, ", ") + "; with a list, the first router is of the first kind, and so on"},
			&cli.StringFlag{Name: "topology", Usage: "start several clusters, connected as a `TOPOLOGY`: " + strings.Join(testnet.Topologies, ", ")},
			&cli.BoolFlag{Name: "kubo", Usage: "use Kubo (the ipfs program) instead of embedded IPFS nodes"},
			&cli.StringFlag{Name: "keep", Usage: "keep the data in `DIR`"},
			&cli.StringFlag{Name: "give", Value: "10GB", DefaultText: "10GB", Usage: "each member lends `SIZE` of disk space"},
			&cli.BoolFlag{Name: "once", Usage: "stop after the last step; exit with 1 if a step fails"},
		},
		Action: runTestnet,
		Subcommands: []*cli.Command{{
			Name: "cut", Usage: "partition the network of the running testnet", ArgsUsage: "GROUP [GROUP …]",
			Description: "Only members in the same group can reach each other. One in no group is alone.\n\n" +
				"Example: pinfold testnet cut p1,p2 p3",
			Flags: []cli.Flag{inFlag()},
			Action: withTestnet("The network is partitioned. To reconnect it: pinfold testnet heal", func(c *cli.Context, net *testnet.Network) error {
				return net.Cut(c.Context, c.Args().Slice()...)
			}),
		}, {
			Name: "heal", Usage: "reconnect a testnet after `testnet cut`",
			Flags:  []cli.Flag{inFlag()},
			Action: withTestnet("All members can reach each other again.", func(c *cli.Context, net *testnet.Network) error { return net.Heal(c.Context) }),
		}, {
			Name: "move", Usage: "give the routers of members new public addresses", ArgsUsage: "PEER [PEER …]",
			Flags: []cli.Flag{inFlag()},
			Action: withTestnet("The members will find each other again within two minutes.", func(c *cli.Context, net *testnet.Network) error {
				for _, name := range c.Args().Slice() {
					if err := net.Move(c.Context, name); err != nil {
						return err
					}
				}
				return nil
			}),
		}},
	}
}

func withTestnet(done string, change func(*cli.Context, *testnet.Network) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		net, err := testnet.Attach(c.Context, c.String("in"))
		if err == nil {
			err = change(c, net)
		}
		if err != nil {
			return err
		}
		return printDone(c, done)
	}
}

func inFlag() cli.Flag {
	return &cli.StringFlag{Name: "in", Value: testnet.DefaultDir(), DefaultText: testnet.DefaultDir(), Usage: "`DIR` of the testnet, if it was started with --keep"}
}

func runTestnet(c *cli.Context) error {
	for _, other := range []string{"peers", "homes", "keep", "kubo"} {
		if c.IsSet("topology") && c.IsSet(other) {
			return pinset.Invalid("testnet: --topology and --%s do not work together", other)
		}
	}

	exe, err := os.Executable()
	if err != nil {
		return pinset.Wrap(pinset.KindInternal, err, "find this program")
	}

	defer stopWithoutReader(c)()
	out := c.App.Writer
	fmt.Fprintln(out, "starting the members …")
	opts := testnet.Options{Peers: c.Int("peers"), Dir: c.String("keep"), Keep: c.IsSet("keep"), Exe: exe, Give: c.String("give")}
	if c.IsSet("homes") {
		opts.Peers = c.Int("homes")
		opts.Homes = strings.Split(c.String("nat"), ",")
	}
	if c.Bool("kubo") {
		opts.Kubos = opts.Peers
	}
	isStory := !slices.ContainsFunc([]string{"peers", "homes", "keep", "topology"}, c.IsSet)
	if isStory {
		opts.Env = []string{testnet.StoryEnv}
	}

	clusters, err := testnet.StartLinked(c.Context, c.String("topology"), opts)
	for _, n := range clusters {
		defer n.Close()
	}
	if err != nil {
		return cmp.Or(c.Context.Err(), err)
	}

	net := clusters[len(clusters)-1] // the cluster that gets the files
	b := newBoard(out, net)
	if isStory {
		err = b.tell(c.Context, testnet.NewStory(net))
	} else {
		err = spreadSample(c, net, clusters)
	}
	if c.Context.Err() != nil && !c.Bool("once") { // Ctrl-C is the normal way to stop
		return nil
	}
	if err != nil || c.Bool("once") {
		return err
	}

	commands, err := testnetCommands(c, net)
	if err != nil {
		return err
	}
	b.say(commands)
	if !c.IsSet("topology") {
		defer b.follow(c.Context)()
	}

	<-c.Context.Done()
	return nil
}

// stopWithoutReader ends c.Context when the terminal or the pipe of the output is closed. These signals
// would otherwise kill this process, and leave the peers running.
func stopWithoutReader(c *cli.Context) (release func()) {
	signals := []os.Signal{os.Interrupt}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(c.Context, signals...)
	c.Context = ctx

	pipes := make(chan os.Signal, 1) // nobody reads it, because sockets raise this signal, too
	signal.Notify(pipes, syscall.SIGPIPE)
	if !onTerminal(c.App.Writer) {
		c.App.Writer = stoppingWriter{c.App.Writer, stop}
	}
	return func() {
		signal.Stop(pipes)
		stop()
	}
}

// stoppingWriter calls stop when a write fails.
type stoppingWriter struct {
	io.Writer
	stop func()
}

func (w stoppingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		w.stop()
	}
	return n, err
}

// testnetProgram returns how the user starts this program. After `go run .`, the shell knows no pinfold.
func testnetProgram(c *cli.Context) string {
	program := "pinfold"
	if strings.Contains(os.Args[0], "go-build") {
		program = "go run ."
	}
	if c.IsSet("homes") {
		return "sudo " + program
	}
	return program
}

// spreadSample names the peers, adds the sample files, and waits for their copies.
func spreadSample(c *cli.Context, net *testnet.Network, clusters []*testnet.Network) error {
	out := c.App.Writer
	for _, n := range clusters {
		for _, p := range n.Peers {
			fmt.Fprintf(out, "%s: %s --dir %s status\n", p.Name, testnetProgram(c), shell.Word(p.Dir))
		}
	}

	fmt.Fprintln(out, "\nadding sample files on p1 …")
	root, err := net.AddSample(c.Context)
	if err != nil {
		return err
	}

	first := net.Peers[0].Client
	wait := url.Values{"merge": {"true"}, "wait": {"pinned"}, "wait-timeout": {"1h"}}
	if _, err := pinWatched(c, first, root.String(), wait); err != nil {
		return err
	}
	if sample, err := first.Status(c.Context, root, false); err == nil {
		writeSummary(out, sample, false)
	}
	return nil
}

// testnetCommands returns a text with the commands that the user can try.
func testnetCommands(c *cli.Context, net *testnet.Network) (string, error) {
	program := testnetProgram(c)
	first := net.Peers[0]
	lines := []string{"", "The members run on until Ctrl-C. Try this in another terminal:"}
	if !c.IsSet("topology") && len(net.Peers) > 1 {
		in := ""
		if c.IsSet("keep") {
			in = " --in " + shell.Word(net.Dir())
		}
		var others []string
		for _, p := range net.Peers[1:] {
			others = append(others, p.Name)
		}
		lines = append(lines, fmt.Sprintf("  %s testnet cut%s p1 %s", program, in, strings.Join(others, ",")), fmt.Sprintf("  %s testnet heal%s", program, in))
	}
	for _, command := range []string{"add FILE", "status --merges"} {
		lines = append(lines, fmt.Sprintf("  %s --dir %s %s", program, shell.Word(first.Dir), command))
	}
	if c.IsSet("homes") { // other programs on this computer cannot reach a peer in a simulated home
		return strings.Join(lines, "\n"), nil
	}

	proxy, err := first.ProxyAddress(c.Context)
	if err != nil {
		return "", err
	}
	if proxy != "" {
		lines = append(lines, fmt.Sprintf("  ipfs --api %s pin ls --names --type recursive", proxy))
	}

	links, err := first.Client.LoginLinks(c.Context)
	if len(links) > 0 {
		lines = append(lines, "To watch in your browser, open this login link:", "  "+links[0])
	}
	return strings.Join(lines, "\n"), err
}
