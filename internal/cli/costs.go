package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

func loseFlag() cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "go on even if those who lose their place have the only copy of an item"}
}

// checkOnlyCopies refuses a change that takes away the only copy of an item. With --force, it only
// prints a warning.
func checkOnlyCopies(c *cli.Context, running *client.Client, leaving []rights.Leaver) error {
	text, holders, err := onlyCopies(c, running, leaving)
	if err != nil && c.Bool("force") {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("cannot check whether an item would lose its only copy: %v", err))
		return nil
	}
	if text == "" {
		return err
	}
	if c.Bool("force") {
		printProblem(c.App.ErrWriter, "warning", text)
		return nil
	}

	var drains pinset.Todo
	for _, name := range holders {
		drains = pinset.Advise("%srun: %s\n", drains, pinset.DoDrain.With(name))
	}
	return pinset.Errorf(pinset.KindRefused, "%s", text).
		WithHint("%sThen wait until the others have copied the data. To lose it instead, repeat the command with --force", drains)
}

// onlyCopies says which items would be lost without some members, or returns "". It also returns
// the names of those that hold these items.
func onlyCopies(c *cli.Context, running *client.Client, leaving []rights.Leaver) (text string, holders []string, err error) {
	if len(leaving) == 0 {
		return "", nil, nil
	}

	q := overview.ItemQuery{Holder: leaving[0].ID, Only: true, Limit: 3}
	for _, m := range leaving[1:] {
		q.With = append(q.With, m.ID)
	}
	page, err := client.Call(c.Context, running, overview.ListItems, q)
	if err != nil || page.Total == 0 {
		return "", nil, err
	}

	for _, m := range leaving {
		mayHold := func(it overview.Item) bool { return len(it.Holders) == 0 || slices.Contains(it.Holders, m.ID) } // a copy may not be reported yet
		if page.Total > len(page.Items) || slices.ContainsFunc(page.Items, mayHold) {
			holders = append(holders, m.Name)
		}
	}
	have := "has the only copy"
	if len(holders) > 1 {
		have = "have the only copies"
	}

	var names []string
	for _, it := range page.Items {
		names = append(names, cmp.Or(it.Pin.Name, it.Pin.CID.String()))
	}
	return fmt.Sprintf("%s %s of %s: %s", strings.Join(holders, " and "), have, count(page.Total, "item"), firstNames(names, page.Total)), holders, nil
}

// printCosts says what a change of the steward costs. It refuses nothing, because such a change
// may be urgent.
func printCosts(c *cli.Context, running *client.Client, plan rights.Outcome) {
	out := c.App.ErrWriter
	printNotes(out, plan.Costs)
	if only, _, _ := onlyCopies(c, running, plan.Leaving); only != "" {
		printNotes(out, []string{only})
	}
}
