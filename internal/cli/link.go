package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func linkCommand() *cli.Command {
	return &cli.Command{
		Name: "link", Usage: "compose clusters: use another one as the IPFS node of a member",
		Description: "An admin of one cluster creates a link with `pinfold link invite`. A member of\n" +
			"another cluster then uses the first cluster as its IPFS node, with\n" +
			"`pinfold link join`.",
		Subcommands: []*cli.Command{{
			Name: "invite", Usage: "let a member of another cluster use this cluster", ArgsUsage: "NAME",
			Description: "NAME is the owner of the items that the other cluster makes here. It sees only\n" +
				"these items. The invite is a secret. Send it in a private message.\n\n" +
				"Example: pinfold link invite south --quota 2TB",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "quota", Usage: "allow items of at most `SIZE` in total", DefaultText: "no limit"},
				&cli.StringFlag{Name: "scope", Usage: "`SCOPE` of the link: \"read\" allows only reading; \"pin\" also allows adding and pinning data", Value: identity.LinkPin},
			},
			Action: withPeer(linkInvite),
		}, {
			Name: "join", Usage: "use another cluster as the IPFS node of this computer", ArgsUsage: "[INVITE]",
			Description: "Stop pinfold before you run this command, and start it afterwards. Paste the\n" +
				"invite when this command asks for it, or pass it on standard input. Other users\n" +
				"of this computer can see an INVITE that is part of the command.\n\n" +
				"Without --give, this computer lends all the space that it can use in the other\n" +
				"cluster.",
			Flags:  settingFlags(),
			Action: linkJoin,
		}, {
			Name: "ls", Usage: "list this cluster's links, and the cluster that you use",
			Action: shows(link.List, printLinks),
		}, {
			Name: "rm", Usage: "remove a link", ArgsUsage: "NAME",
			Description: "The items of the other cluster stay. To remove them, too:\n" +
				"pinfold pin rm --owner NAME CID",
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				name := c.Args().First()
				if err := running.Do(c.Context, link.Remove, link.ByName{Name: name}); err != nil {
					return err
				}
				return printResult(c, map[string]string{"removed": name}, "removed link "+name)
			}),
		}, treeCommand()},
	}
}

func linkInvite(c *cli.Context, running *restclient.Client) error {
	l := link.LinkRequest{Name: c.Args().First(), Scope: c.String("scope")}
	if text := c.String("quota"); text != "" {
		var err error
		if l.Quota, err = pinset.ParseTypedSize(text); err != nil {
			return fmt.Errorf("--quota: %w", err)
		}
	}

	if err := confirmOpening(c, running, "The other cluster can then read any file whose CID it knows.", false); err != nil {
		return err
	}

	invite, err := running.Call(c.Context, link.Invite, api.BodyOf(l))
	if err != nil {
		return err
	}
	if err := printResult(c, invite, invite.Text); err != nil || c.Bool("json") {
		return err
	}

	fmt.Fprintln(c.App.ErrWriter, "\nThe invite is a secret. Send it in a private message to the owner of a\n"+
		"member in the other cluster, who runs `pinfold link join` and pastes it there.")
	if invite.LocalOnly != "" {
		fmt.Fprintln(c.App.ErrWriter, wrap("It works only in your local network: "+invite.LocalOnly+".", 0))
	}
	return nil
}

func linkJoin(c *cli.Context) error {
	options, err := daemonOptions(c)
	if err != nil {
		return err
	}

	text := c.Args().First()
	if text == "" || text == "-" {
		if err := daemon.CheckJoinLink(c.Context, options); err != nil {
			return err
		}
		if text, err = readInvite(c, identity.ParseLinkInvite); err != nil {
			return err
		}
	}

	if len(options.Dir.LocalClusters()) > 0 && asker(c) != nil {
		unsearched := items.UnsearchedOpening("pinfold is stopped")
		if err := askAboutOpening(c, unsearched, "The other cluster can then read all that this computer stores.", true); err != nil {
			return err
		}
	}

	used, err := daemon.JoinLink(c.Context, options, text)
	if err != nil {
		return err
	}

	return printResult(c, used, fmt.Sprintf("this computer now uses cluster %q as its IPFS node, with space for %s\nnext: %s",
		used.Name, pinset.FormatSize(used.Free), options.Dir.Do(pinset.DoUp)))
}

func printLinks(c *cli.Context, l link.ClusterLinks) {
	if u := l.Uses; u != nil {
		if u.Error != "" {
			fmt.Fprintf(c.App.Writer, "This computer uses cluster %q, which is unavailable: %s\n", u.Name, u.Error)
		} else {
			fmt.Fprintln(c.App.Writer, wrap(fmt.Sprintf("This computer uses cluster %q through %s (%s): %s used, %s free", u.Name, u.Member,
				roundTrip(u.RoundTrip), pinset.FormatSize(u.Used), pinset.FormatSize(u.Free)), 0))
		}
	} else if len(l.Links) == 0 {
		fmt.Fprintln(c.App.Writer, "there are no links")
	}
	if len(l.Links) == 0 {
		return
	}

	t := newTable(c, "LINK", "USED", "QUOTA", "ITEMS", "SCOPE", "LAST SEEN")
	for _, k := range l.Links {
		seen := "not yet"
		if !k.LastSeen.IsZero() {
			seen = ago(k.LastSeen)
		}
		used := pinset.FormatSize(k.Used)
		if k.Used == 0 && k.Pins > 0 {
			used = "not known yet"
		}
		t.Row(k.Name, used, nonzero(k.Quota, pinset.FormatSize(k.Quota)), fmt.Sprint(k.Pins), k.Scope, seen)
	}
	t.Flush()
}

func treeCommand() *cli.Command {
	return &cli.Command{
		Name: "tree", Usage: "show this cluster, and those that it uses as IPFS nodes",
		Description: "The clusters that a cluster uses are listed below it, indented. See\n" +
			"`pinfold link --help`.",
		Action: shows(link.GetTree, printTree),
	}
}

func printTree(c *cli.Context, tree []pinset.TreeCluster) {
	t := newTable(c, "CLUSTER", "USABLE", "ONLINE", "TOO FEW COPIES", "ROUND TRIP")
	for _, k := range tree {
		name := strings.Repeat("  ", k.Depth) + k.Name
		if k.Error != "" {
			t.Row(name, "", "", "", "unavailable")
			continue
		}
		t.Row(name, pinset.FormatSize(k.Usable), fmt.Sprintf("%d of %d", k.Online, k.Members), count(k.Short, "item"),
			roundTrip(k.RoundTrip))
	}

	t.Flush()
	for _, k := range tree {
		if k.Error != "" {
			fmt.Fprintln(c.App.Writer, wrap(k.Error, 0))
		}
	}
}
