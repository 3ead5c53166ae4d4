package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func explainCommand() *cli.Command {
	return &cli.Command{
		Name: "explain", Usage: "show the allocation of a CID, and its reasons", ArgsUsage: "CID",
		Description: "Ranks the members for each item of the CID. The first ones hold a copy. Members\n" +
			"that lend more are chosen more often, and copies go to different locations if\n" +
			"possible.",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			cids, err := findCIDs(c, running)
			if err != nil {
				return err
			}

			e, err := running.Call(c.Context, plan.Explain, api.ByCID{CID: cids[0]})
			if err != nil {
				return err
			}

			return show(c, e, func(c *cli.Context, e plan.Explanation) {
				for _, p := range e.Pins {
					printExplained(c, p)
				}
			})
		}),
	}
}

func printExplained(c *cli.Context, p plan.ExplainedPin) {
	out := c.App.Writer
	owner := owned(p.Owner)
	if p.Rule != "" {
		owner = ""
	}

	how := replicationText(pinset.Replication{Min: p.Min, Max: p.Max}) + " " + english.PluralWord(p.Max, "copy", "")
	each := " each"
	if p.Raid != 0 {
		how = "stored as " + p.Raid.String()
		each = ""
	}

	fmt.Fprintf(out, "%s%s: %s", cmp.Or(oneLine(p.Name), "unnamed item"), owner, how)
	if p.Size > 0 {
		fmt.Fprintf(out, ", %s%s", pinset.FormatSize(p.Size), each)
	}
	if p.Split {
		fmt.Fprint(out, ", in parts")
	}
	if p.Rule != "" {
		fmt.Fprintf(out, ", because of rule %s", oneLine(p.Rule))
	}
	if !p.Until.IsZero() {
		fmt.Fprintf(out, ", until %s", p.Until.Local().Format("2 January 2006"))
	}

	fmt.Fprintln(out)
	if len(p.Tags) > 0 {
		fmt.Fprintf(out, "only on members with the tags %s\n", strings.Join(p.Tags, ", "))
	}
	if p.Short > 0 {
		fmt.Fprintln(out, wrap(fmt.Sprintf("%s missing: %s", count(p.Short, "copy"), p.Reason), 0))
	}

	t := newTable(c, "RANK", "MEMBER", "COPY", "LENDS", "LOCATION", "REASON")
	copyText := map[string]string{"named": "required", "spare": "no", "none": "no"}
	for _, m := range p.Members {
		t.Row(nonzero(uint64(m.Rank), strconv.Itoa(m.Rank)), cmp.Or(m.Name, m.Peer.String()), cmp.Or(copyText[m.Role], m.Role), pinset.FormatSize(m.Lent), m.Site, m.Rule)
	}
	t.Flush()
}

func planCommand() *cli.Command {
	return &cli.Command{
		Name: "plan", Usage: "show what a change would do, or how evenly the members are filled",
		Description: "Without --if, shows how things are now. Changes:\n" +
			"  join:SIZE[@PLACE]  a new member at PLACE lends SIZE\n" +
			"  leave:NAME         a member leaves at once\n" +
			"  drain:NAME         a member hands over its data before it leaves\n" +
			"  give:NAME=SIZE     a member lends SIZE\n" +
			"  mirror:NAME=OTHER  a member mirrors OTHER, or * for everything\n" +
			"  replication=N      items have N copies by default (or N..M, all or per-region)\n\n" +
			"PLACE is written as HOUSEHOLD or REGION/HOUSEHOLD.\n\n" +
			"Example: pinfold plan --if join:2TB@attic --if leave:alice",
		Flags:       []cli.Flag{&cli.StringSliceFlag{Name: "if", Usage: "`CHANGE` to simulate; can be repeated"}},
		Subcommands: []*cli.Command{balanceCommand()},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			plan, err := running.Call(c.Context, plan.Get, plan.Query{If: c.StringSlice("if")})
			if err != nil {
				return err
			}
			return show(c, plan, printPlan)
		}),
	}
}

func printPlan(c *cli.Context, o plan.Plan) {
	out := c.App.Writer
	for _, w := range o.Warnings {
		printProblem(c.App.ErrWriter, "warning", w)
	}

	fmt.Fprintf(out, "%s%s\n", amount(o.Pins, "item", o.Bytes), unsized(o.Unsized))
	printOlder(out, o.Older)
	if len(o.If) > 0 {
		fmt.Fprintf(out, "\nafter %s:\n", strings.Join(o.If, ", "))
		fmt.Fprintf(out, "  data to copy between members: %s\n", amount(o.Moved.Copies, "copy", o.Moved.Bytes))
		fmt.Fprintf(out, "  too few copies until then: %s\n", count(o.AtRisk, "item"))
		if o.OneCopy > 0 {
			fmt.Fprintf(out, "  only one copy until then: %s\n", count(o.OneCopy, "item"))
		}
		if o.Lost > 0 {
			fmt.Fprintf(out, "  LOST, because no other member confirms a copy: %s\n", count(o.Lost, "item"))
		}
		if o.Loss != "" {
			fmt.Fprintf(out, "  %s\n", wrap(oneLine(o.Loss), 2))
		}
		if o.AtRisk > 0 && slices.ContainsFunc(o.If, func(change string) bool { return strings.HasPrefix(change, "leave:") }) {
			fmt.Fprintln(out, "  (none, if the member hands over its data first: see `pinfold drain`)")
		}
	}
	if o.Short.After > 0 || o.Short.Before > 0 {
		fmt.Fprintf(out, "  too few copies afterwards: %s\n", fromTo(o.Short, func(n uint64) string { return count(n, "item") }))
	}

	if o.NoRoom > 0 {
		fmt.Fprintf(out, "  needed copies that fit nowhere: %s\n", pinset.FormatSize(o.NoRoom))
	}

	for _, b := range o.Below {
		if b.Short > 0 {
			fmt.Fprintf(out, "    %s\n      %s\n", strings.TrimSpace(b.CID+"  "+oneLine(b.Name)), wrap(fmt.Sprintf("%s missing: %s", count(b.Short, "copy"), b.Reason), 6))
		}
	}

	fmt.Fprintln(out)
	t := newTable(c, "MEMBER", "LENDS", "HOLDS", "FETCHES", "DELETES", "NOTE")
	for _, m := range o.Members {
		holds := cmp.Or(volume(m.After), "nothing")
		if before := cmp.Or(volume(m.Before), "nothing"); before != holds {
			holds = before + " → " + holds
		}
		t.Row(m.Name, fromTo(m.Lent, pinset.FormatSize), holds, volume(m.In), volume(m.Out), m.Note)
	}

	t.Flush()
	if o.Pins > 1 && o.Moved.Bytes > 0 {
		_, _ = fmt.Fprintln(out, "data that different items share counts for each of them, so less may move")
	}
	printUsable(out, o.Usable)
	printCoded(out, o.Coded)
}

func printUsable(out io.Writer, usable []plan.Usable) {
	fmt.Fprintln(out)
	for _, u := range usable {
		fmt.Fprintf(out, "capacity with %s of each file: %s\n", count(u.Copies, "copy"), fromTo(u.Bytes, pinset.FormatSize))
	}
}

// printCoded prints the capacity with an erasure code, unless there are too few members for it.
func printCoded(out io.Writer, bytes plan.BeforeAfter) {
	if bytes != (plan.BeforeAfter{}) {
		fmt.Fprintf(out, "capacity with --raid %s: %s\n", pinset.UsualRaid, fromTo(bytes, pinset.FormatSize))
	}
}

// fromTo returns text such as "1 TB → 2 TB", or "1 TB" if nothing changes.
func fromTo(b plan.BeforeAfter, text func(uint64) string) string {
	before, after := text(b.Before), text(b.After)
	if before == after {
		return after
	}
	return before + " → " + after
}

// volume returns the size of some copies, or their number if the size is not known.
func volume(a pinset.Amount) string {
	switch {
	case a.Bytes > 0:
		return pinset.FormatSize(a.Bytes)
	case a.Copies > 0:
		return count(a.Copies, "copy")
	}
	return ""
}

func balanceCommand() *cli.Command {
	return &cli.Command{
		Name: "balance", Usage: "show how evenly the members are filled",
		Action: shows(plan.GetBalance, printBalance),
	}
}

// printOlder explains the sizes if some items have older versions.
func printOlder(out io.Writer, versions uint64) {
	if versions > 0 {
		fmt.Fprintf(out, "sizes are a minimum: the changes in %s do not count\n", count(versions, "older version"))
	}
}

func printBalance(c *cli.Context, b plan.Balance) {
	out := c.App.Writer
	fmt.Fprintf(out, "%s%s\n", amount(b.Pins, "item", b.Bytes), unsized(b.Unsized))
	printOlder(out, b.Older)
	fmt.Fprintf(out, "members are %s to %s full, on average %s\n\n", percent(b.Spread.Least), percent(b.Spread.Most), percent(b.Spread.Mean))
	t := newTable(c, "MEMBER", "FULL", "ASSIGNED", "USED", "LENDS", "LOCATION", "NOTE")
	for _, m := range b.Members {
		t.Row(m.Name, percent(m.Fill), amount(m.Assigned.Copies, "copy", m.Assigned.Bytes), pinset.FormatSize(m.Used), pinset.FormatSize(m.Lent), m.Site, m.Role)
	}

	t.Flush()
	printUsable(out, b.Usable)
	printCoded(out, plan.BeforeAfter{Before: b.Coded, After: b.Coded})
	if len(b.Limits) > 0 {
		fmt.Fprintln(out, "\nwhat limits the balance:")
	}

	for _, l := range b.Limits {
		fmt.Fprintf(out, "- %s\n", wrap(l.Title, 2))
		if l.Advice != "" {
			fmt.Fprintf(out, "  to do: %s\n", wrap(layOut(c.App, l.Todo), 9))
		}
	}
}
