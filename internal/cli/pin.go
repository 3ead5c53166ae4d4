package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func pinCommand() *cli.Command {
	return &cli.Command{
		Name:  "pin",
		Usage: "pin CIDs; list the pinset; remove and restore items",
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "pin CIDs", ArgsUsage: "CID[/PATH] [CID[/PATH] …]",
			Description: "Returns when the item is saved on this computer's disk. The members then fetch\n" +
				"their copies: `pinfold status CID` shows how far they are.\n" +
				"If the CID is already pinned, only the options you give change. Clear one\n" +
				"with an empty value, as in --tags \"\". --expire-in 0 means never.\n" +
				"A CID with another --name is a second item. To rename one, give its name.\n" +
				"Pins everything below the CID, unless you give --direct.\n\n" +
				"In place of a CID, you can give ipfs://CID, its address at a gateway, or a CAR\n" +
				"file. An argument that fails does not stop the others. With -, each line of\n" +
				"standard input is an argument.\n\n" +
				"Example: pinfold pin add --name holiday CID",
			Flags: append(pinFlags(),
				&cli.BoolFlag{Name: "direct", Usage: "pin this block only, not the blocks below it"},
				fromFlag(),
				originsFlag(),
				&cli.BoolFlag{Name: "adopt", Usage: "let pinfold manage the pin that you made on this IPFS node"},
				&cli.BoolFlag{Name: "search", Usage: "let this computer ask strangers for the CID, although a member has uploaded it"},
				&cli.StringFlag{Name: "wait", Usage: "wait for this `STATE`: pinned (enough copies; the same as --wait alone), pinned:N (N copies) or seen:N (N members know the item)"},
				optionalDurationFlag("wait-timeout", "2 minutes", "with --wait, give up after this `TIME`, as in 10m")),
			Action: withPeer(pinAdd),
		}, {
			Name: "update", Usage: "replace an item by a newer version", ArgsUsage: "OLD NEW",
			Description: "Pins NEW with the options of OLD, except those you give. Removes OLD once\n" +
				"enough members hold NEW. They fetch only what OLD does not have. If the\n" +
				"command is interrupted, both stay pinned, and you can run it again.\n\n" +
				"Example: pinfold pin update OLD NEW",
			Flags: append(pinFlags(), &cli.BoolFlag{Name: "keep", Usage: "keep OLD pinned, too, and do not wait for copies of NEW"},
				durationFlag("wait-timeout", time.Hour, "wait at most this `TIME` for copies of NEW, as in 12h")),
			Action: withPeer(pinUpdate),
		},
			removeCommand(),
			versionsCommand(), mergeCommand(),
			diffCommand(),
			deletedCommand(),
			restoreCommand(),
			pinListCommand(),
		},
	}
}

func ownerFlag() emptiable {
	return emptiable{&cli.StringFlag{Name: "owner", Usage: "`OWNER` of the item; each owner's items are independent"}}
}

// fromFlag sets the API's query parameter gateway.
func fromFlag() cli.Flag {
	return emptiable{&cli.StringFlag{Name: "from", Usage: "also fetch the data from the HTTPS gateway at this `URL`"}}
}

// originsFlag sets the API's query parameter of the same name.
func originsFlag() cli.Flag {
	return emptiable{&cli.StringFlag{Name: "origins", Usage: "also ask the IPFS nodes at these `MULTIADDRS`, separated by commas"}}
}

// Each of the pinFlags sets the API's query parameter of the same name.
func pinFlags() []cli.Flag {
	return []cli.Flag{
		emptiable{&cli.StringFlag{Name: "name", Usage: "name the item `NAME`"}},
		&cli.StringFlag{Name: "replication", Aliases: []string{"r-factor"}, Usage: "replication factor: the number of `COPIES`, as in 3, 2..3 or all; 0 for the default", DefaultText: "the cluster's"},
		&cli.IntFlag{Name: "replication-min", Usage: "report a problem if there are fewer than `N` copies", DefaultText: "the cluster's"},
		&cli.IntFlag{Name: "replication-max", Usage: "make up to `N` copies", DefaultText: "the cluster's"},
		emptiable{&cli.StringFlag{Name: "tags", Usage: "keep copies only on members with all these `TAGS`"}},
		emptiable{&cli.StringFlag{Name: "on", Usage: "always keep copies on these `MEMBERS` (names or peer IDs)"}},
		&cli.StringSliceFlag{Name: "meta", Usage: "store `KEY=VALUE` with the item; can be repeated"},
		emptiable{&cli.StringFlag{Name: "priority", Usage: "`PRIORITY` for fetching the data: high, normal or bulk", DefaultText: "normal"}},
		expiryFlag(0, "never", "unpin after this `TIME`, as in 12h or 30d"),
		&cli.BoolFlag{Name: "split", Usage: "keep the data in parts, even if it fits on one member"},
		emptiable{&cli.StringFlag{Name: "raid", Usage: "use an erasure `CODE` instead of copies: 4+2 needs six members and survives the loss of two"}},
		ownerFlag(),
	}
}

func givenFlags(c *cli.Context, flags []cli.Flag) url.Values {
	q := url.Values{}
	for _, f := range flags {
		if name := f.Names()[0]; c.IsSet(name) {
			q.Set(name, fmt.Sprint(c.Value(name)))
		}
	}
	return q
}

// pinOptions reads only the pinFlags.
func pinOptions(c *cli.Context, running *restclient.Client) (url.Values, error) {
	q := givenFlags(c, pinFlags())
	q.Del("meta")

	for _, name := range []string{"on", "replication", "replication-min", "replication-max"} {
		if q.Has("raid") && q.Has(name) {
			return nil, pinset.Invalid("--%s does not work with --raid, which keeps one copy of each shard on a different member", name)
		}
	}

	if err := convertReplication(q); err != nil {
		return nil, err
	}

	meta, err := keyValues("--meta", c.StringSlice("meta"))
	if err != nil {
		return nil, err
	}

	for key, value := range meta {
		q.Set("meta-"+key, value)
	}
	if q.Has("on") { // convert names to peer IDs, because the API does not accept names
		var ids []string
		for name := range strings.FieldsFuncSeq(c.String("on"), func(r rune) bool { return r == ',' }) {
			id, err := memberNamed(c, running, name)
			if err != nil {
				return nil, err
			}
			ids = append(ids, id.String())
		}
		q.Del("on")
		q.Set("user-allocations", strings.Join(ids, ","))
	}
	return q, nil
}

// convertReplication replaces a value of --replication, such as all or 2..3, by the API's numbers.
func convertReplication(q url.Values) error {
	if !q.Has("replication") {
		return nil
	}
	if q.Has("replication-min") || q.Has("replication-max") {
		return pinset.Invalid("--replication sets both bounds, so leave out --replication-min and --replication-max")
	}

	copies, err := pinset.ParseReplication(q.Get("replication"))
	if err := cmp.Or(err, copies.Validate()); err != nil {
		return pinset.Invalid("--%s", pinset.Message(err))
	}

	if copies.Min == copies.Max {
		q.Set("replication", strconv.Itoa(copies.Min))
		return nil
	}
	q.Del("replication")
	q.Set("replication-min", strconv.Itoa(copies.Min))
	q.Set("replication-max", strconv.Itoa(copies.Max))
	return nil
}

// pinAddOptions adds the flags that say where `pin add` finds the data. Other commands have a --from that means something else.
func pinAddOptions(c *cli.Context, running *restclient.Client) (url.Values, error) {
	q, err := pinOptions(c, running)
	if err != nil {
		return nil, err
	}

	if c.IsSet("from") {
		q.Set("gateway", c.String("from"))
	}
	if c.IsSet("origins") {
		q.Set("origins", c.String("origins"))
	}
	return q, nil
}

func pinAdd(c *cli.Context, running *restclient.Client) error {
	options, err := pinAddOptions(c, running)
	if err != nil {
		return err
	}

	options.Set("merge", "true")
	options.Set("mode", pinset.Recursive.String())
	if c.Bool("direct") {
		options.Set("mode", pinset.Direct.String())
	}

	for _, name := range []string{"adopt", "search", "wait", "wait-timeout"} {
		if c.IsSet(name) {
			options.Set(name, fmt.Sprint(c.Value(name)))
		}
	}

	b := pinBatch{c: c, running: running, options: options, selection: selectionOf(c)}
	return b.pinAll()
}

// printPinned prints the result of pin add for one CID.
func printPinned(c *cli.Context, p api.Pin) error {
	if c.Bool("json") {
		return printJSON(c, p)
	}

	var notes []string
	switch {
	case len(p.Changed) > 0:
		notes = append(notes, "already pinned; changed: "+strings.Join(p.Changed, ", "))
	case p.Changed != nil:
		notes = append(notes, "already pinned with these options")
	case pinset.IsFurtherOwner(p.Pin.Owner):
		notes = append(notes, "another item has the same data; both stay, and share their space")
	}

	if c.Bool("adopt") {
		notes = append(notes, "any pin of your own on this IPFS node now belongs to the cluster")
	}
	state := "accepted" // perhaps no IPFS node has fetched the data yet, so do not say "pinned"
	if strings.HasPrefix(c.String("wait"), "pinned") {
		state = "pinned"
	}

	if p.IsAlias() && state == "accepted" && p.Changed == nil {
		notes = append(notes, "the members look for the folders on its path")
	}

	if !p.ExpireAt.IsZero() {
		notes = append(notes, "it expires on "+endText(p.ExpireAt))
	}

	line := state + " " + shownAddress(p.Pin)
	if len(notes) > 0 {
		line += " (" + strings.Join(notes, "; ") + ")"
	}
	_, err := fmt.Fprintln(c.App.Writer, line)
	return err
}

func pinUpdate(c *cli.Context, running *restclient.Client) error {
	var cids []cid.Cid
	for _, arg := range c.Args().Slice() {
		id, _, err := findPinned(c, running, arg)
		if err != nil {
			return err
		}
		cids = append(cids, id)
	}

	options, err := pinOptions(c, running)
	if err != nil {
		return err
	}

	options.Set("merge", "true")
	old, err := findItemToChange(c, running, selectionOf(c), c.Args().First())
	if err != nil {
		return err
	}
	if pinset.IsFurtherOwner(old.Owner) {
		options.Set("owner", old.Owner)
	}

	// One side of a conflict stays, because no other version has its changes.
	replaced := pinset.Pin{CID: cids[0], Owner: options.Get("owner")}
	versions, _ := allVersionsOf(c, running, replaced.CID, &replaced.Owner) // the update reports a missing pin
	item := itemOf(versions)
	keep := c.Bool("keep") || item.IsInConflict(replaced)
	warnOfReplacedConflicts(c, running, item)

	options.Set("separate", "true")
	options.Set("pin-update", cids[0].String())
	options.Set("wait-timeout", c.Duration("wait-timeout").String()) // in Go's format
	if !keep {
		options.Set("unpin", "true")
	}

	p, err := pinWatched(c, running, cids[1].String(), options)
	if err != nil {
		return err
	}

	defer printEnd(c, "the new version", p.ExpireAt)

	switch {
	case c.Bool("json"):
		return printJSON(c, p)
	case keep:
		_, err = fmt.Fprintf(c.App.Writer, "accepted %s\nkept %s\n", cids[1], cids[0])
	case isStillPinned(c, running, replaced):
		_, err = fmt.Fprintf(c.App.Writer, "accepted %s\nkept %s\n%s\n", cids[1], cids[0],
			wrap("It goes by itself when the new data has its copies. That can wait for members who are offline, or for an admin to confirm a guest.", 0))
	default:
		_, err = fmt.Fprintf(c.App.Writer, "replaced %s\nby %s\n", cids[0], cids[1])
		mentionTrash(c, cids[0].String())
	}
	return err
}

func isStillPinned(c *cli.Context, running *restclient.Client, p pinset.Pin) bool {
	s, _ := running.Status(c.Context, p.CID, true) // the error usually says that it is gone
	return slices.ContainsFunc(s.Pins, func(other pinset.Pin) bool { return other.Owner == p.Owner })
}

// watchPin shows what happens while the API waits for copies, until stop is called. If a holder makes no
// copy now, it says for whom the command waits.
func watchPin(c *cli.Context, running *restclient.Client, path string) (stop func()) {
	id, err := cid.Decode(path)
	if err != nil || c.Bool("json") {
		return func() {}
	}

	isMissed := func(h pinset.Holding) bool {
		return h.Status != pinset.StatusPinned && h.Outlook() == pinset.CopyPostponed
	}
	return showCopies(c, running, id, func(s pinset.Summary) {
		if slices.ContainsFunc(s.Holdings, isMissed) {
			fmt.Fprintf(c.App.ErrWriter, "the pin is saved; waiting for %s\n", oneLine(awaited(s)))
		}
	})
}

// pinWatched pins a path, and shows what the request waits for.
func pinWatched(c *cli.Context, running *restclient.Client, path string, options url.Values) (api.Pin, error) {
	stop := watchPin(c, running, path)
	defer stop()
	return running.PinWith(c.Context, path, options)
}
