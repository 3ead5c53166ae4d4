package cli

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

func shareCommand() *cli.Command {
	return &cli.Command{
		Name: "share", Usage: "make a share link that opens a file or folder in a browser", ArgsUsage: "NAME[/PATH]",
		Description: "A share link opens only this file or folder, without the hidden files in it.\nPeople need no account or IPFS.\n" +
			"Sharing it again gives the same link, whose end changes only with --expire-in.\n" +
			"For an item that has the name of a command below, type: pinfold share -- open\n\n" +
			"Example: pinfold share holiday/beach.jpg --expire-in 30d",
		Flags: []cli.Flag{
			expiryFlag(7*24*time.Hour, "7 days for a new link", "end the share link after `TIME`, as in 12h or 30d; 0 means never"),
			versionFlag(),
			&cli.BoolFlag{Name: "latest", Usage: "always show the newest version"},
			&cli.BoolFlag{Name: "hidden", Usage: "also give hidden files and folders, such as .git"},
			&cli.StringFlag{Name: "reuse", Usage: "with --latest, let a `LINK` that has ended work again"},
		},
		Action: withPeer(addShare),
		Subcommands: []*cli.Command{{
			Name: "ls", Usage: "list the share links, and who has made them",
			Action: shows(gateway.ListShares, printShares),
		}, {
			Name: "rm", Usage: "end a share link", ArgsUsage: "NAME[/PATH]",
			Action: withPeer(removeShare),
		}, {
			Name: "open", Usage: "let other computers open the share links",
			Description: "pinfold opens a port at which others get what is shared, or all items of a\n" +
				"public cluster. It asks your router to forward the port, and says who can\n" +
				"open the share links. The port stays open after a restart.",
			Action: shows(gateway.OpenSharePort, printOpened),
		}, {
			Name: "close", Usage: "close the port of the share links; the links stay",
			Action: shows(gateway.CloseSharePort, printClosed),
		}},
	}
}

func addShare(c *cli.Context, running *restclient.Client) error {
	d := c.Duration("expire-in")
	if d != 0 && d < time.Second || d/time.Second > math.MaxUint32 {
		return pinset.Invalid("--expire-in %s: want a time such as 12h or 30d, or 0 for never", pinset.FormatDuration(d))
	}

	if c.Bool("latest") && c.IsSet("version") {
		return pinset.Invalid("give either --latest or --version")
	}

	path, versions, err := findVersions(c, running, selectionOf(c).toRead(c.Args().First()))
	if err != nil {
		return err
	}
	warnOfConflicts(c, running, itemOf(versions))

	pins, err := pinsAt(c, running, c.Args().First())
	if err != nil {
		return err
	}
	if len(pins) > 0 { // the root of a pinned address usually has no pin
		path = pins[0].CID.String()
	}
	path = storedPath(c, running, path)

	q := gateway.ShareRequest{Path: path, DefaultExpireIn: uint32(d / time.Second), Latest: c.Bool("latest"), Reuse: c.String("reuse"), Hidden: c.Bool("hidden")}
	if c.IsSet("expire-in") {
		q.ExpireIn = &q.DefaultExpireIn
	}
	if len(versions) > 0 {
		q.Owner = &versions[len(versions)-1].Owner
	}

	made, err := running.Call(c.Context, gateway.AddShare, api.BodyOf(q))
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return printJSON(c, made)
	}

	own := made.Shares[0]
	fmt.Fprintf(c.App.Writer, "%s\n\nends: %s\n", cmp.Or(own.URL, own.Path), endText(own.Expires))
	if before := made.Before; before != nil && before.Expires.Equal(own.Expires) {
		fmt.Fprintln(c.App.Writer, "this share link existed already; to change its end, add --expire-in")
	} else if before != nil {
		fmt.Fprintf(c.App.Writer, "this share link existed already; its end was: %s\n", endText(before.Expires))
	}
	if note := whatItShows(own); note != "" {
		fmt.Fprintln(c.App.Writer, note)
	}
	for _, s := range made.Shares[1:] {
		fmt.Fprintf(c.App.Writer, "%s has made the same share link\n", oneLine(s.MakerName))
	}

	printTooOld(c, made)
	printReach(c, made.Reach)
	if len(versions) > 0 {
		printEnd(c, "the item itself", versions[len(versions)-1].ExpireAt)
	}
	return nil
}

// whatItShows says what a link shows, or returns "" if that is what was shared and is still the newest.
func whatItShows(s gateway.Share) (note string) {
	switch {
	case s.Unpinned:
		return s.Broken()
	case s.Latest:
		note = "always shows the newest version"
	case s.Older:
		note = "shows an older version; for later changes, share the newest one"
	}
	if s.Hidden {
		note = strings.TrimSuffix("gives hidden files, too; "+note, "; ")
	}
	return note
}

func printTooOld(c *cli.Context, list gateway.Shares) {
	if len(list.TooOld) > 0 {
		fmt.Fprintln(c.App.Writer, wrap("the gateways of these members are too old for new share links: "+oneLine(strings.Join(list.TooOld, ", ")), 2))
	}
}

const publicShares = "the cluster is public, so everybody who knows a CID can read it without a share link, and after one has ended"

func printReach(c *cli.Context, r gateway.Reach) {
	fmt.Fprintln(c.App.Writer, wrap(r.Who, 2))
	if r.Missing != "" {
		fmt.Fprintf(c.App.Writer, "%s\n%s\n", wrap("why: "+r.Missing, 2), wrap("what to do: "+layOut(c.App, r.Todo), 2))
	}
	if r.Note != "" {
		fmt.Fprintln(c.App.Writer, wrap(r.Note, 2))
	}
	if r.Public {
		fmt.Fprintln(c.App.Writer, wrap(publicShares, 2))
	}
}

func printOpened(c *cli.Context, r gateway.Reach) {
	fmt.Fprint(c.App.Writer, inCluster(c.App, fmt.Sprintf("share links now begin with %s; to see them: pinfold share ls\n", r.URL)))
	printReach(c, r)
}

func printClosed(c *cli.Context, r gateway.Reach) {
	fmt.Fprintf(c.App.Writer, "closed the port of the share links\n%s\n", wrap(r.Who, 2))
}

func printShares(c *cli.Context, list gateway.Shares) {
	if len(list.Shares) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "nothing is shared; to make a share link: pinfold share NAME"))
		return
	}

	for _, s := range list.Shares { // no table, because that would shorten the links
		if s.Unpinned {
			fmt.Fprintf(c.App.Writer, "%s (made by %s)\n  %s\n  %s\n", oneLine(s.Name), oneLine(s.MakerName), cmp.Or(s.URL, s.Path), whatItShows(s))
			continue
		}
		fmt.Fprintf(c.App.Writer, "%s (made by %s, ends: %s)\n  %s\n", oneLine(s.Name), oneLine(s.MakerName), endText(s.Expires), cmp.Or(s.URL, s.Path))
		if note := whatItShows(s); note != "" {
			fmt.Fprintln(c.App.Writer, " ", note)
		}
	}

	fmt.Fprintln(c.App.Writer)
	printTooOld(c, list)
	printReach(c, list.Reach)
}

// removeShare ends all links that have the given name, CID or URL. Several versions of an item
// have the same name.
func removeShare(c *cli.Context, running *restclient.Client) error {
	list, err := running.Get(c.Context, gateway.ListShares)
	if err != nil {
		return err
	}

	arg := c.Args().First()
	named := sharesNamed(list.Shares, arg)
	if len(named) == 0 {
		return pinset.NotFound("%q has no share link of its own%s", arg, otherShares(list.Shares, strings.TrimSuffix(arg, "/"))).WithHint("pinfold share ls")
	}

	ended := map[cid.Cid]bool{} // several members can have made the same link
	for _, s := range named {
		if ended[s.CID] {
			continue
		}
		ended[s.CID] = true
		if _, err := running.Call(c.Context, gateway.RemoveShare, api.ByCID{CID: s.CID}); err != nil {
			return err
		}
	}

	rest := slices.DeleteFunc(list.Shares, func(s gateway.Share) bool { return ended[s.CID] })
	links := "the share link"
	if len(ended) > 1 {
		links = count(len(ended), "share link")
	}
	text := "ended " + links + " to " + oneLine(named[0].Name) + otherShares(rest, named[0].Name)
	if list.Reach.Public {
		text += "\n" + wrap(publicShares, 2)
	}
	return printDone(c, text)
}

// sharesNamed returns the links with a name, CID or URL. If there are none, the name can also be the one
// that an item had when it was shared.
func sharesNamed(all []gateway.Share, arg string) []gateway.Share {
	id := parseCID(arg) // the result is cid.Undef for a name
	name := strings.TrimSuffix(arg, "/")
	var named, renamed []gateway.Share
	for _, s := range all {
		hasCID := id.Defined() && s.CID == pinset.V1(id)
		hasData := id.Defined() && s.Data == pinset.V1(id) && !strings.Contains(arg, "/") // a URL names only its own link
		if hasCID || hasData || slices.Contains(s.Names, name) || strings.HasSuffix(arg, s.Path) {
			named = append(named, s)
		} else if s.MadeAs == name {
			renamed = append(renamed, s)
		}
	}

	if len(named) == 0 {
		return renamed
	}
	return named
}

// otherShares returns a line for each link that shows a folder around a name, or something in it.
func otherShares(all []gateway.Share, name string) (text string) {
	for _, s := range all {
		switch isNamed := strings.HasSuffix(text, " "+oneLine(s.Name)); {
		case isNamed || s.Unpinned || !gateway.Overlap(s.Name, name):
		case len(s.Name) < len(name):
			text += "\nit is still in the shared folder " + oneLine(s.Name)
		default:
			text += "\nanother share link still shows " + oneLine(s.Name)
		}
	}
	return text
}

// warnOfShares names the links that still show data which was just removed or restored.
func warnOfShares(c *cli.Context, running *restclient.Client, removed ...gateway.RemovedData) {
	if len(removed) > 1 {
		if all, err := running.Get(c.Context, gateway.ListShares); err == nil && len(all.Shares) == 0 {
			return // this saves a request for each item
		}
	}

	named := map[cid.Cid]bool{}
	for _, data := range removed {
		list, _ := running.Call(c.Context, gateway.ListShowing, data) // the token of an owner sees no links
		for _, s := range list.Shares {
			if !named[s.CID] && !c.Bool("json") {
				printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("the share link to %q still shows this data", s.Name))
				printProblem(c.App.ErrWriter, "hint", advise(c, "to end it: %s", pinset.DoShareRm.With(s.CID)))
			}
			named[s.CID] = true
		}
	}
}

// sharesAfterEviction returns lines about the links that an eviction has ended, and about those
// through which the evicted member can read future versions.
func sharesAfterEviction(c *cli.Context, running *restclient.Client, before gateway.Shares, member string) (text string) {
	after, err := running.Get(c.Context, gateway.ListShares)
	if err != nil {
		after = before
	}

	ended := map[cid.Cid]bool{}
	for _, s := range before.Shares {
		ended[s.CID] = true
	}
	for _, s := range after.Shares {
		delete(ended, s.CID)
	}
	if len(ended) > 0 {
		text = "\nEnded " + count(len(ended), "share link") + "."
	}

	for _, name := range after.NamesOfLatest() {
		text += fmt.Sprintf("\n%s can still read new versions of %q through its share link.\n  To end it: %s",
			member, name, advise(c, "%s", pinset.DoShareRm.With(shell.Quote(name))))
	}
	return text
}
