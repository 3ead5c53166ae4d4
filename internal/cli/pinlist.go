package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func pinListCommand() *cli.Command {
	return &cli.Command{
		Name: "ls", Usage: "list the pinset", ArgsUsage: "[CID …]",
		Description: "Lists the name, size and CID of all items, or of those that match the options.\n" +
			"The line of an item that is not safe also has its state.\n" +
			"--wide and --json also show the members that are assigned to hold each item.\n" +
			"With --json or --quiet, the items come in the order of their CIDs, by default.\n\n" +
			"With --watch, it lists all versions, and then prints each change until Ctrl-C.\n" +
			"If there are more items than --limit, standard error shows how to continue.\n\n" +
			"Example: pinfold pin ls --name 'holiday*'",
		Flags: append(filterFlags(), &cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only CIDs"},
			allVersionsFlag("list older versions, too"),
			&cli.BoolFlag{Name: "parts", Usage: "list the parts of a split item, and who has them"},
			&cli.BoolFlag{Name: "removed", Usage: "list removed items that can be restored, the latest first"},
			&cli.BoolFlag{Name: "watch", Usage: "list all items, and then wait for changes"}),
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			if c.Bool("watch") {
				return watchPins(c, running)
			}
			return pinList(c, running, (*pinTable).add)
		}),
	}
}

func filterFlags() []cli.Flag {
	return append(new(removedOptions).pinFlags(),
		&cli.StringFlag{Name: "prefix", Usage: "only items whose name begins with `TEXT`"},
		&cli.StringFlag{Name: "tags", Usage: "only items that have all these `TAGS`"},
		stateFilterFlag(),
		&cli.StringFlag{Name: "before", Usage: "only items made before `TIME`, in the same form as for --since"},
		&cli.StringFlag{Name: "sort", Usage: "`ORDER`: cid, name, or date (latest first)", DefaultText: "date with --since or --before, otherwise name"},
		&cli.IntFlag{Name: "limit", Usage: "list at most `N` items", DefaultText: "all"},
		&cli.StringFlag{Name: "cursor", Usage: "continue a list after `CURSOR`; repeat the other options of that list"},
	)
}

func stateFilterFlag() cli.Flag {
	return &cli.StringFlag{Name: "filter", Usage: "only items in one of these `STATES`, as in not-found,short-of-copies,one-copy; or a value of --json, such as pin_error"}
}

func pinFilter(c *cli.Context) (url.Values, error) {
	filter := givenFlags(c, filterFlags())
	for name := range filter {
		switch {
		case c.Bool("removed") && !slices.Contains([]string{"owner", "name", "since"}, name):
			return nil, pinset.Invalid("--%s does not work with --removed", name)
		case c.Args().Present() && !c.Bool("removed") && name != "owner":
			return nil, pinset.Invalid("--%s does not work together with CIDs", name)
		}
	}

	if filter.Has("filter") { // for this list, the API keeps "filter" for ipfs-cluster's types of pins
		filter["status"] = filter["filter"]
		filter.Del("filter")
	}

	name := c.String("name")
	if star := strings.IndexByte(name, '*'); star >= 0 && star < len(name)-1 {
		return nil, pinset.Invalid("--name %q: a * works only at the end", name).WithHint("use --prefix for names that contain a *")
	}
	return filter, nil
}

// pinList prints the pins that the flags select. add puts one of them into the table for people.
func pinList(c *cli.Context, running *restclient.Client, add func(*pinTable, api.Pin) error) error {
	filter, err := pinFilter(c)
	if err != nil {
		return err
	}
	if c.Bool("removed") {
		return listRemoved(c, running)
	}

	cids, err := findCIDs(c, running)
	if err != nil {
		return err
	}
	if c.Bool("parts") {
		return listParts(c, running, cids)
	}

	out := c.App.Writer
	rest := ""
	filter.Set("newest", newestOnly(c))
	bySize := sortsBySize(c) && findFlag(c.Command.Flags, "--cursor") == nil // pin ls has pages, which the peer cannot sort by size
	if bySize {
		filter.Del("sort")
	}
	sortsHere := !bySize && !c.Bool("json") && !c.Bool("quiet") && len(cids) == 0 && orderByName(filter)

	needsHolders := c.Bool("json") || c.Bool("wide") && !c.Bool("quiet")
	filter.Set("allocations", strconv.FormatBool(needsHolders))
	filter.Set("sizes", strconv.FormatBool(needsHolders || bySize || !c.Bool("quiet")))
	pins := running.Allocations(c.Context, filter, func(cursor string) { rest = cursor })
	if len(cids) > 0 {
		pins = pinsOf(c, running, cids)
	}
	if bySize {
		pins = largestFirst(pins)
	}

	table := &pinTable{out: out, notes: c.App.ErrWriter, sorts: sortsHere, columns: terminalWidth(out), isInConflict: conflictMarks(c, running)}
	table.states = func() (unsafeItems, error) {
		unsafe := unsafeItems{}
		return unsafe, unsafe.load(c.Context, running, cids)
	}
	if c.Bool("wide") {
		table.wide = &wideColumns{names: namesOf(c, running), policy: defaultCopies(c, running)}
	}
	listed, err := forEach(pins, func(p api.Pin) (err error) {
		switch {
		case c.Bool("json"):
			err = printJSON(c, p)
		case c.Bool("quiet"):
			_, err = fmt.Fprintln(out, p.CID)
		default:
			if table.wide != nil && c.Bool("all-versions") && !c.Args().Present() { // see unsafeItems.load
				cids = append(cids, p.CID)
			}
			err = add(table, p)
		}
		return err
	})

	err = cmp.Or(err, table.flush())
	if table.lacksStates {
		printProblem(c.App.ErrWriter, "note", advise(c, "some states are missing, so other items may not be safe either. To check: %s", pinset.DoStatus))
	}

	switch {
	case err == nil && listed == 0 && c.NumFlags() == 0 && !c.Bool("json"):
		fmt.Fprintln(c.App.ErrWriter, inCluster(c.App, "there are no items; to add one: pinfold add FILE"))
	case err != nil || rest == "":
	case c.Bool("json"):
		err = json.NewEncoder(c.App.ErrWriter).Encode(map[string]string{"cursor": rest})
	default:
		_, err = fmt.Fprintf(c.App.ErrWriter, "for more items, add --cursor %s\n", rest)
	}
	return err
}

// defaultCopies returns the number of copies in the policy, such as 2..3.
func defaultCopies(c *cli.Context, running *restclient.Client) string {
	rules, _ := running.Get(c.Context, rights.GetPolicy) // the list is useful without it
	if i := slices.IndexFunc(rules, func(r pinset.Rule) bool { return r.Key == "replication" }); i >= 0 {
		return rules[i].Value
	}
	return "default"
}

// orderByName makes a list go by name, unless its filter has an order already. It reports whether
// the caller has to sort the list. The peer sorts only pages, because it reads all pins again for
// each part of a long list.
func orderByName(filter url.Values) (callerSorts bool) {
	if slices.ContainsFunc([]string{"sort", "name", "prefix", "since", "before"}, filter.Has) {
		return false
	}
	isPage := filter.Has("limit") || filter.Has("cursor")
	if isPage && !filter.Has("status") { // with a status, the peer would ask the members about each pin singly
		filter.Set("sort", "name")
	}
	return !isPage
}

func pinName(p pinset.Pin) string {
	return cmp.Or(oneLine(p.Title()), "unnamed") + owned(p.Owner)
}

// shownAddress returns the CID of a pin. For a row, whose CID names no data, it returns the address.
func shownAddress(p pinset.Pin) string {
	if p.IsAlias() {
		return oneLine(p.Address)
	}
	return p.CID.String()
}

// pinsOf yields the pins of each CID: that of the owner in the option --owner, or those of
// the default owner. It yields an error if this owner has not pinned the CID.
func pinsOf(c *cli.Context, running *restclient.Client, cids []cid.Cid) iter.Seq2[api.Pin, error] {
	return func(yield func(api.Pin, error) bool) {
		for _, id := range cids {
			items := itemsOf(c, running, id)
			if len(items) == 0 {
				items = []pinset.Pin{{Owner: c.String("owner")}}
			}
			for _, item := range items {
				if !yield(running.Allocation(c.Context, id, item.Owner)) {
					return
				}
			}
		}
	}
}

func listRemoved(c *cli.Context, running *restclient.Client) error {
	o := removedOptions{selection: selectionOf(c), name: c.String("name"), since: c.String("since")}
	filter, err := o.query(c, running, c.Args().Slice())
	if err != nil {
		return err
	}
	_, err = printRemovedPins(c, running.Stream(c.Context, history.ListRemoved, filter), namesOf(c, running))
	return err
}

// printRemovedPins prints a list of removed pins, and returns them if the list is for people. In such a
// list, versions that were removed together are one entry.
func printRemovedPins(c *cli.Context, list iter.Seq2[history.Removed, error], names func(peer.ID) string) ([]history.Removed, error) {
	var all []history.Removed
	_, err := forEach(list, func(r history.Removed) (err error) {
		switch {
		case c.Bool("json"):
			err = printJSON(c, r)
		case c.Bool("quiet"):
			_, err = fmt.Fprintln(c.App.Writer, r.Pin.CID)
		default:
			all = append(all, r)
		}
		return err
	})

	for _, versions := range history.GroupRemoved(all) {
		_, writeErr := io.WriteString(c.App.Writer, removedText(versions, names))
		err = cmp.Or(err, writeErr)
	}
	return all, err
}

// removedText describes some removed versions of an item. The newest one must come first.
func removedText(versions []history.Removed, names func(peer.ID) string) string {
	const minute = "2006-01-02 15:04"
	r := versions[0]
	text := history.NameRemoved(pinName(r.Pin), versions)
	if len(versions) > 1 && !r.ItemStays {
		text += ", " + count(len(versions), "version")
	}
	text += "\n"
	for _, v := range versions {
		text += "  " + shownAddress(v.Pin)
		if len(versions) > 1 || r.ItemStays {
			text += "  " + v.Pin.Created.Local().Format(minute)
		}
		text += "\n"
	}

	how := r.Done() + " by " + names(r.By)
	if r.Pin.Expired(r.At) { // any member can remove an expired pin, so do not show who did it
		how = "expired"
	}
	when := fmt.Sprintf("%s on %s, listed until %s", how, r.At.Local().Format(minute), r.RestorableUntil.Local().Format(time.DateOnly))

	data := r.Data()
	if r.Pin.Size > 0 {
		data = pinset.FormatSize(r.Pin.Size) + "; " + data
	}
	return text + fmt.Sprintf("  %s\n  %s\n", wrap(when, 2), wrap(data, 2))
}

// replicationText returns text such as "2..3" or "all".
func replicationText(r pinset.Replication) string {
	if r.IsDefault() {
		return "default"
	}
	return r.String()
}

func owned(owner string) string {
	if pinset.UserOf(owner) == "" {
		return ""
	}
	return " (" + owner + ")"
}
