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

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func addressListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "rescue lists of CIDs, and show what is safe",
		Action: shows(lists.All, printAddressLists),
		Subcommands: []*cli.Command{{
			Name: "add", Usage: "add the addresses in a file to a list", ArgsUsage: "NAME [FILE]",
			Description: "FILE can be any text with addresses, such as CSV, JSON or the output of\n" +
				"`ipfs pin ls`. - is standard input. Without FILE, only the options change.\n\n" +
				"Example: pinfold list add art tokens.csv --replication 3",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "replication", Usage: "number of `COPIES` for the whole list, as in 3, 2..3 or all"},
				fromFlag(),
				originsFlag(),
				fieldFlag(), nameFieldFlag(),
			},
			Action: withPeer(addToList),
		}, {
			Name: "show", Usage: "report the state of each address in a list", ArgsUsage: "NAME",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "filter", Aliases: []string{"state"}, Usage: "only addresses in this `STATE`, such as safe, not-found or lost; or wrong"},
				&cli.StringFlag{Name: "against", Usage: "report on each entry of this `FILE`, in its order"},
				fieldFlag(), nameFieldFlag(),
				&cli.BoolFlag{Name: "csv", Usage: "print CSV for a spreadsheet"},
				&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only the addresses"},
			},
			Action: withPeer(showAddressList),
		}, {
			Name: "links", Usage: "print new addresses that a list's saved data contains", ArgsUsage: "NAME",
			Description: "Example: pinfold list links art --add",
			Flags:       []cli.Flag{&cli.BoolFlag{Name: "add", Usage: "add them, and count a row as safe only with its links"}},
			Action:      withPeer(printListLinks),
		}, {
			Name: "rm", Usage: "remove a list with all its items", ArgsUsage: "NAME",
			Flags:  []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "remove it even if it has a large part of all items"}, &cli.BoolFlag{Name: "yes", Usage: "do not ask if other items are waiting for the space"}},
			Action: withPeer(removeAddressList),
		}},
	}
}

func fieldFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "field", Usage: "take addresses only from this column or `KEY`; can be repeated"}
}

func nameFieldFlag() cli.Flag {
	return &cli.StringFlag{Name: "name-field", Usage: "take names from this column or `KEY`"}
}

// readList yields the entries of a file, or of standard input.
func readList(c *cli.Context, name string) iter.Seq2[lists.Record, error] {
	choice := lists.Choice{Fields: c.StringSlice("field"), NameField: c.String("name-field")}
	if name == "-" {
		return lists.Read(stdin(c), choice)
	}

	return func(yield func(lists.Record, error) bool) {
		file, err := os.Open(name)
		if err != nil {
			yield(lists.Record{}, pinset.Wrap(pinset.KindNotFound, err, "read the list"))
			return
		}
		defer file.Close()
		lists.Read(wait.Reader(c.Context, file), choice)(yield)
	}
}

func listNamed(c *cli.Context) lists.ByName { return lists.Named(c.Args().First()) }

func printAddressLists(c *cli.Context, all []lists.List) {
	if len(all) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "there are no lists; to add one: pinfold list add --help\nTo list the items: pinfold ls"))
		return
	}

	isUnused := func(s pinset.State) bool {
		return s != pinset.StateSafe && !slices.ContainsFunc(all, func(l lists.List) bool { return l.Counts[s] > 0 })
	}
	states := slices.DeleteFunc(pinset.States(), isUnused)
	titles := []string{"NAME"}
	for _, s := range states {
		titles = append(titles, strings.ToUpper(s.Words()))
	}

	t := newTable(c, append(titles, "SIZE")...)
	for _, l := range all {
		row := []string{oneLine(l.Name)}
		for _, s := range states {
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
		if l.Origins != "" {
			fmt.Fprintf(c.App.Writer, "origins of %s: %s\n", oneLine(l.Name), oneLine(l.Origins))
		}
	}
}

func addToList(c *cli.Context, running *restclient.Client) error {
	list := listNamed(c)
	options := lists.Options{Replication: c.String("replication")}
	if c.IsSet("from") {
		options.Gateway = new(c.String("from"))
	}
	if c.IsSet("origins") {
		options.Origins = new(c.String("origins"))
	}

	if options != (lists.Options{}) {
		defer showListChanges(c, running, list.Name)()
	}

	send := listSender(c, running)
	if c.NArg() == 1 {
		if options == (lists.Options{}) {
			return pinset.Invalid("list add: give a file, or an option to change").WithHint("pinfold list add --help")
		}
		if _, err := forEach(send(lists.AddRequest{ByName: list, Options: options}), func(lists.Tally) error { return nil }); err != nil {
			return err
		}
		return printDone(c, "changed the options of the list "+list.Name)
	}

	total, err := addRecords(c, running, options, readList(c, c.Args().Get(1)))
	if errors.Is(err, lists.ErrEmpty) && c.Args().Get(1) == "-" { // `list links` has found nothing new
		err = nil
	}
	return printTally(c, total, err)
}

// showListChanges notes the options of a list. The result prints those that have changed since.
func showListChanges(c *cli.Context, running *restclient.Client, name string) func() {
	read := func() (set follow.Options, exists bool) {
		all, _ := running.Get(c.Context, lists.All) // the command itself reports a peer that fails
		i := slices.IndexFunc(all, func(l lists.List) bool { return l.Name == name })
		if i < 0 {
			return nil, false
		}
		set = follow.Options{{Name: "replication", Value: all[i].Replication}, {Name: "from", Value: all[i].Gateway}, {Name: "origins", Value: all[i].Origins}}
		return slices.DeleteFunc(set, func(o follow.Option) bool { return o.Value == "" }), true
	}

	before, existed := read()
	return func() {
		if !existed || c.Bool("json") {
			return
		}
		if after, exists := read(); exists {
			for _, change := range before.ChangesTo(after) {
				fmt.Fprintln(c.App.Writer, "changed:", oneLine(change.String()))
			}
		}
	}
}

// addRecords is lists.AddAll with progress. It reads all records first, to know their number.
func addRecords(c *cli.Context, running *restclient.Client, options lists.Options, records iter.Seq2[lists.Record, error]) (lists.Tally, error) {
	var all []lists.Record
	var readErr error
	var done, total int
	for r, err := range records {
		all = append(all, r)
		readErr = err
		total += len(r.Entries)
	}
	again := func(yield func(lists.Record, error) bool) {
		for _, r := range all {
			if !yield(r, readErr) { // AddAll returns the error only after the last record
				return
			}
		}
	}

	bar := newProgressBar(c, "adding", -1)
	defer bar.Clear()
	running.Notify = nil // the bar says that the peer is busy
	return lists.AddAll(listNamed(c), options, again, func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		bar.countItems(done, total)
		done += len(r.Entries)
		return listSender(c, running)(r)
	})
}

func listSender(c *cli.Context, running *restclient.Client) func(lists.AddRequest) iter.Seq2[lists.Tally, error] {
	return func(r lists.AddRequest) iter.Seq2[lists.Tally, error] {
		return running.Stream(c.Context, lists.Add, r)
	}
}

// printTally prints the results of lists.AddAll, and returns the error of the command.
func printTally(c *cli.Context, total lists.Tally, err error) error {
	if err != nil && total.Added+total.Existed+len(total.LeftOut) == 0 {
		return err
	}

	text := listNamed(c).Name + ": " + total.Summary()
	for _, line := range total.Details(lists.MaxProblems) {
		text += "\n  " + oneLine(line)
	}
	return cmp.Or(printResult(c, total, text), err, total.Err())
}

func showAddressList(c *cli.Context, running *restclient.Client) error {
	if c.IsSet("against") {
		return showAgainstFile(c, running)
	}
	if c.IsSet("field") || c.IsSet("name-field") {
		return pinset.Invalid("--field and --name-field need --against")
	}

	rows := running.Stream(c.Context, lists.Show, lists.ShowQuery{ByName: listNamed(c), State: c.String("filter")})
	if c.Bool("csv") {
		return lists.WriteCSV(c.App.Writer, rows)
	}
	if c.Bool("json") || c.Bool("quiet") {
		_, err := forEach(rows, func(r lists.Row) error { return printResult(c, r, lists.AsLine(r.Address)) })
		return err
	}

	t := newTable(c, "ADDRESS", "STATE", "COPIES", "NAME (NOTE)") // one column, because the table would leave out the names to fit
	n, err := forEach(rows, func(r lists.Row) error {
		state := r.State.Words()
		if r.Kept != nil {
			state += ", " + r.Kept.String()
		}
		if !r.Until.IsZero() {
			state += ", " + pinset.FormatUntil(r.Until, time.Now())
		}

		address := []rune(oneLine(r.Address))
		if !t.Wide && len(address) > maxCell { // addresses in the same folder differ only at the end
			const head = 11
			address = slices.Concat(address[:head], []rune("…"), address[len(address)-(maxCell-head-1):])
		}

		name := r.Name
		if r.Note != "" {
			name = strings.TrimSpace(name + " (" + r.Note + ")")
		}
		t.Row(string(address), state, fmt.Sprint(r.Copies)+pinset.OnlineNote(r.Copies, r.Online), oneLine(name))
		return nil
	})
	if n > 0 {
		t.Flush()
	} else if err == nil {
		fmt.Fprintln(c.App.Writer, "no address is in this state")
	}
	return err
}

func showAgainstFile(c *cli.Context, running *restclient.Client) error {
	rows := running.Stream(c.Context, lists.Show, lists.ShowQuery{ByName: listNamed(c)})
	report, err := lists.Against(readList(c, c.String("against")), rows, c.String("filter"))
	if err != nil {
		return err
	}

	if c.Bool("csv") {
		return report.WriteCSV(c.App.Writer)
	}
	if c.Bool("json") || c.Bool("quiet") {
		_, err := forEach(report.Lines(), func(l lists.Line) error {
			if c.Bool("json") {
				return printJSON(c, l)
			}
			for _, address := range l.Addresses {
				fmt.Fprintln(c.App.Writer, lists.AsLine(address))
			}
			return nil
		})
		return err
	}

	t := newTable(c, "LINE", "NAME", "STATE", "COPIES", "NOTE")
	defer t.Flush()
	_, err = forEach(report.Lines(), func(l lists.Line) error {
		t.Row(fmt.Sprint(l.Line), oneLine(cmp.Or(l.Name, strings.Join(l.Addresses, " "))), l.Words(), fmt.Sprint(l.Copies)+pinset.OnlineNote(l.Copies, l.Online), oneLine(l.Note))
		return nil
	})
	return err
}

func printListLinks(c *cli.Context, running *restclient.Client) error {
	links := running.Stream(c.Context, lists.Links, lists.LinksQuery{ByName: listNamed(c), Pairs: c.Bool("add")})
	if c.Bool("add") {
		total, err := lists.AddAll(listNamed(c), lists.Options{}, lists.RecordsOf(links), listSender(c, running))
		if errors.Is(err, lists.ErrEmpty) {
			err = nil
		}
		return printTally(c, total, err)
	}

	var total lists.Tally
	_, err := forEach(links, func(l lists.Link) error {
		if l.LeftOut != nil {
			total.LeaveOut(*l.LeftOut)
		}
		if l.LeftOut != nil && !c.Bool("json") {
			return nil
		}
		return printResult(c, l, lists.AsLine(l.Address))
	})
	if !c.Bool("json") {
		for _, line := range total.Details(lists.MaxProblems) {
			fmt.Fprintln(c.App.ErrWriter, oneLine(line))
		}
	}
	return cmp.Or(err, total.Err())
}

func removeAddressList(c *cli.Context, running *restclient.Client) error {
	list := listNamed(c)
	if err := confirmOwnerRemoval(c, running, pinset.ListOwner+list.Name, c.Bool("yes")); err != nil {
		return err
	}

	stop := showWork(c, running, pinset.WorkRemove, list.Name)
	removed, err := running.Call(c.Context, lists.Remove, lists.RemoveQuery{ByName: list, Force: c.Bool("force")})
	stop()
	if pinset.KindOf(err) == pinset.KindRefused && !c.Bool("force") {
		return pinset.Errorf(pinset.KindRefused, "%w", err).WithHint("to remove it anyway: %s", pinset.DoListRm.With("--force", pinset.Name(list.Name)))
	}
	if err != nil {
		return err
	}

	undo := advise(c, "to undo: %s", pinset.DoPinRestore.With("--owner", pinset.Name(removed.Owner), "--since", removed.Since.Format(time.RFC3339)))
	return printResult(c, removed, fmt.Sprintf("removed the list %s with %s\n%s\n%s", list.Name, count(removed.Pins, "item"), pinset.UndoNote, undo))
}
