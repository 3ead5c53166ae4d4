package cli

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
)

func testnetCommand() *cli.Command {
	return &cli.Command{
		Name:  "testnet",
		Usage: "try pinfold with several peers on this computer",
		Description: "Starts the peers, adds sample files and shows how they spread. Ctrl-C stops the\n" +
			"peers and deletes their data. Meanwhile, in another terminal:\n" +
			"  pinfold --dir DIR/p2 status     talk to the second peer\n" +
			"  pinfold testnet cut p1,p2 p3    partition the network\n" +
			"  pinfold testnet heal            reconnect it\n\n" +
			"With --homes, each peer is behind a router of its own. A simulated Internet with\n" +
			"public IPFS nodes connects the routers. This needs Linux, root and Kubo:\n" +
			"  sudo pinfold testnet --homes 3 --nat port-restricted,symmetric\n" +
			"  sudo pinfold testnet move p1    give the router of p1 a new public address\n\n" +
			"With --topology, several clusters start. Some of them use another cluster as\n" +
			"their IPFS node, as with `pinfold link`:\n" +
			"  multi-ring            one cluster uses two others\n" +
			"  cylinder              one cluster uses another\n" +
			"  inverse-multi-ring    two clusters use the same third one",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "peers", Value: 3, Usage: "start `N` peers"},
			&cli.IntFlag{Name: "homes", Usage: "start `N` peers, each behind a router of its own"},
			&cli.StringFlag{Name: "nat", Value: "port-restricted", Usage: "`KIND` of the routers: " + strings.Join(testnet.Places, ", ") + "; with a list, the first router is of the first kind, and so on"},
			&cli.StringFlag{Name: "topology", Usage: "start several clusters, connected as a `TOPOLOGY`: " + strings.Join(testnet.Topologies, ", ")},
			&cli.BoolFlag{Name: "kubo", Usage: "use Kubo (the ipfs program) instead of embedded IPFS nodes"},
			&cli.StringFlag{Name: "keep", Usage: "keep the data in `DIR`"},
			&cli.StringFlag{Name: "give", Value: "10GB", DefaultText: "10GB", Usage: "each peer lends `SIZE` of disk space"},
			&cli.BoolFlag{Name: "once", Usage: "stop after the sample files have spread"},
		},
		Action: runTestnet,
		Subcommands: []*cli.Command{{
			Name: "cut", Usage: "partition the network of the running testnet", ArgsUsage: "GROUP [GROUP …]",
			Description: "Only peers in the same group can reach each other. A peer in no group is alone.\n\n" +
				"Example: pinfold testnet cut p1,p2 p3",
			Flags: []cli.Flag{inFlag()},
			Action: withTestnet("The network is partitioned. To reconnect it: pinfold testnet heal", func(c *cli.Context, net *testnet.Network) error {
				return net.Cut(c.Context, c.Args().Slice()...)
			}),
		}, {
			Name: "heal", Usage: "reconnect a testnet after `testnet cut`",
			Flags:  []cli.Flag{inFlag()},
			Action: withTestnet("All peers can reach each other again.", func(c *cli.Context, net *testnet.Network) error { return net.Heal(c.Context) }),
		}, {
			Name: "move", Usage: "give the routers of peers new public addresses", ArgsUsage: "PEER [PEER …]",
			Flags: []cli.Flag{inFlag()},
			Action: withTestnet("The peers will find each other again within two minutes.", func(c *cli.Context, net *testnet.Network) error {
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

	out, begin, sudo := c.App.Writer, time.Now(), ""
	fmt.Fprintln(out, "starting the peers …")
	opts := testnet.Options{Peers: c.Int("peers"), Dir: c.String("keep"), Keep: c.IsSet("keep"), Exe: exe, Give: c.String("give")}
	if c.IsSet("homes") {
		opts.Peers, opts.Homes, sudo = c.Int("homes"), strings.Split(c.String("nat"), ","), "sudo "
	}
	if c.Bool("kubo") {
		opts.Kubos = opts.Peers
	}

	clusters, err := testnet.StartLinked(c.Context, c.String("topology"), opts)
	for _, n := range clusters {
		defer n.Close()
		for _, p := range n.Peers {
			fmt.Fprintf(out, "%s: %spinfold --dir %s status\n", p.Name, sudo, datadir.ShellWord(p.Dir))
		}
	}

	if err != nil {
		return err
	}
	net := clusters[len(clusters)-1] // the cluster that gets the sample files
	fmt.Fprintf(out, "running after %.1f s, with all data in\n  %s\n", time.Since(begin).Seconds(), net.Dir())
	if opts.Homes == nil { // a browser on this computer cannot reach a peer in a simulated home
		links, err := net.Peers[0].Client.LoginLinks(c.Context)
		if err != nil {
			return err
		}
		if len(links) > 0 {
			fmt.Fprintf(out, "\nto watch in your browser, open this login link:\n  %s\n", links[0])
		}
	}

	fmt.Fprintln(out, "\nadding sample files on p1 …")
	root, err := net.AddSample(c.Context)
	if err != nil {
		return err
	}

	first, wait := net.Peers[0].Client, url.Values{"merge": {"true"}, "wait": {"pinned"}, "wait-timeout": {"1h"}}
	if _, err := pinWatched(c, first, root.String(), wait); err != nil && c.Context.Err() == nil {
		return err
	}
	if sample, err := first.Status(c.Context, root, false); err == nil {
		writeSummary(out, sample, false)
	}
	if c.Bool("once") || c.Context.Err() != nil {
		return nil
	}

	fmt.Fprintln(out, "\nThe sample has enough copies. You can now try the commands above in another\nterminal.")
	if !c.IsSet("topology") {
		in := ""
		if opts.Keep {
			in = " --in " + datadir.ShellWord(opts.Dir)
		}
		fmt.Fprintf(out, "To partition the network, and to reconnect it:\n  %[1]spinfold testnet cut%[2]s p1 p2,p3\n  %[1]spinfold testnet heal%[2]s\n", sudo, in)
	}

	fmt.Fprintln(out, "Ctrl-C stops all peers.")
	<-c.Context.Done()
	fmt.Fprintln(out, "\nstopping …")
	return nil
}
