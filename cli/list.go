package cli

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/features/lists"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func addressListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "rescue lists of CIDs, and show what is saved",
		Action: shows(lists.All, printAddressLists),
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "add the addresses in a file to a list", ArgsUsage: "NAME [FILE]",
			Description: "FILE can have one address on each line, CSV, JSON, or the output of\n" +
				"`ipfs pin ls`. - is standard input. Without FILE, only the options change.\n\n" +
				"Example: pinfold list add art tokens.csv --replication 3",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "replication", Usage: "number of `COPIES` for the whole list, as in 3, 2..3 or all"},
				fromFlag(),
			},
			Action: withPeer(addToList),
		}, {
			Name: "show", Usage: "report the state of each address in a list", ArgsUsage: "NAME",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "filter", Aliases: []string{"state"}, Usage: "only addresses in this `STATE`: saved, partly, not-found, waiting, refused"},
				&cli.BoolFlag{Name: "csv", Usage: "print CSV for a spreadsheet"},
				&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only the addresses"},
			},
			Action: withPeer(showAddressList),
		}, {
			Name: "links", Usage: "print new addresses that a list's JSON files contain", ArgsUsage: "NAME",
			Description: "Example: pinfold list links art | pinfold list add art -",
			Action:      withPeer(printListLinks),
		}, {
			Name: "rm", Usage: "remove a list with all its pins", ArgsUsage: "NAME",
			Flags:  []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "remove it even if it has a large part of all pins"}, yesToRemovalFlag()},
			Action: withPeer(removeAddressList),
		}},
	}
}

func listNamed(c *cli.Context) lists.ByName { return lists.ByName{Name: c.Args().First()} }

func printAddressLists(c *cli.Context, all []lists.List) {
	if len(all) == 0 {
		fmt.Fprintln(c.App.Writer, "there are no lists; to add one: pinfold list add --help. To list pins: pinfold pin ls")
		return
	}
	titles := []string{"NAME"}
	for _, s := range lists.States() {
		titles = append(titles, strings.ToUpper(s.Words()))
	}

	t := newTable(c, append(titles, "SIZE")...)
	for _, l := range all {
		row := []string{oneLine(l.Name)}
		for _, s := range lists.States() {
			row = append(row, humanize.Comma(int64(l.Counts[s])))
		}
		t.Row(append(row, pinset.FormatSize(l.Bytes))...)
	}
	t.Flush()

	for _, l := range all {
		if l.Waits != "" {
			fmt.Fprintf(c.App.Writer, "%s waits: %s\n", oneLine(l.Name), l.Waits)
		}
		if l.Replication != "" {
			fmt.Fprintf(c.App.Writer, "copies of %s: %s\n", oneLine(l.Name), l.Replication)
		}
		if l.Gateway != "" {
			fmt.Fprintf(c.App.Writer, "gateway of %s: %s\n", oneLine(l.Name), oneLine(l.Gateway))
		}
	}
}

func addToList(c *cli.Context, running *client.Client) error {
	list, options := listNamed(c), lists.Options{Replication: c.String("replication")}
	if c.IsSet("from") {
		options.Gateway = new(c.String("from"))
	}

	send := func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		return client.Stream(c.Context, running, lists.Add, r)
	}
	if c.NArg() == 1 {
		if options == (lists.Options{}) {
			return pinset.Invalid("list add: give a file, or an option to change").WithHint("pinfold list add --help")
		}
		if _, err := forEach(send(lists.AddRequest{ByName: list, Options: options}), func(lists.Tally) error { return nil }); err != nil {
			return err
		}
		return printDone(c, "changed the options of the list "+list.Name)
	}

	input := c.App.Reader
	if name := c.Args().Get(1); name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return pinset.Wrap(pinset.KindNotFound, err, "read the list")
		}
		defer file.Close()
		input = file
	}

	total, err := lists.AddAll(list, options, lists.Read(input), send)
	if errors.Is(err, lists.ErrEmpty) && c.Args().Get(1) == "-" { // `list links` has found nothing new
		err = nil
	}
	if err != nil && total.Added+total.Existed+total.Failed == 0 {
		return err
	}

	text := list.Name + ": " + total.Summary()
	for _, p := range total.Problems {
		text += "\n  " + oneLine(p.String())
	}
	if more := total.Failed - len(total.Problems); more > 0 {
		text += fmt.Sprintf("\n  and %d more", more)
	}
	if err == nil && total.Failed > 0 {
		err = fmt.Errorf("%d of the addresses could not be added", total.Failed)
	}
	return cmp.Or(printResult(c, total, text), err)
}

func showAddressList(c *cli.Context, running *client.Client) error {
	rows := client.Stream(c.Context, running, lists.Show, lists.ShowQuery{ByName: listNamed(c), State: c.String("filter")})
	if c.Bool("csv") {
		return lists.WriteCSV(c.App.Writer, rows)
	}
	if c.Bool("json") || c.Bool("quiet") {
		_, err := forEach(rows, func(r lists.Row) error { return printResult(c, r, r.Address) })
		return err
	}

	t := newTable(c, "ADDRESS", "STATE", "COPIES", "NAME")
	n, err := forEach(rows, func(r lists.Row) error {
		state := r.State.Words()
		if r.Kept != nil {
			state += ", " + r.Kept.String()
		}

		address := []rune(oneLine(r.Address))
		if !t.Wide && len(address) > maxCell { // addresses in the same folder differ only at the end
			const head = 11
			address = slices.Concat(address[:head], []rune("…"), address[len(address)-(maxCell-head-1):])
		}
		t.Row(string(address), state, fmt.Sprint(r.Copies), oneLine(r.Name))
		return nil
	})
	if n > 0 {
		t.Flush()
	} else if err == nil {
		fmt.Fprintln(c.App.Writer, "no address is in this state")
	}
	return err
}

func printListLinks(c *cli.Context, running *client.Client) error {
	_, err := forEach(client.Stream(c.Context, running, lists.Links, listNamed(c)), func(e lists.Entry) error {
		return printResult(c, e, e.Address)
	})
	return err
}

func removeAddressList(c *cli.Context, running *client.Client) error {
	if err := confirmRescueRemoval(c, running); err != nil {
		return err
	}

	list := listNamed(c)
	removed, err := client.Call(c.Context, running, lists.Remove, lists.RemoveQuery{ByName: list, Force: c.Bool("force")})
	if pinset.KindOf(err) == pinset.KindRefused && !c.Bool("force") {
		return pinset.Errorf(pinset.KindRefused, "%w", err).WithHint("to remove it anyway: pinfold list rm --force %s", list.Name)
	}
	if err != nil {
		return err
	}

	undo := inCluster(c.App, fmt.Sprintf("to undo: pinfold pin restore --owner %s --since %s", removed.Owner, removed.Since.Format(time.RFC3339)))
	return printResult(c, removed, fmt.Sprintf("removed the list %s with %s\n%s\n%s", list.Name, count(removed.Pins, "pin"), pinset.UndoNote, undo))
}
