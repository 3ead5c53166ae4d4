package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func loseFlag() cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "go on even if those who lose their place have the only copy of an item"}
}

// checkOnlyCopies refuses a change that takes away the only copy of an item. With --force, it only
// prints a warning.
func checkOnlyCopies(c *cli.Context, running *client.Client, leaving []members.Leaver) error {
	text, err := onlyCopies(c, running, leaving)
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

	var drains []string
	for _, m := range leaving {
		drains = append(drains, "`pinfold drain "+m.Name+"`")
	}
	return pinset.Errorf(pinset.KindRefused, "%s", text).
		WithHint("run %s, and wait until the others have copied the data. To lose it instead, repeat the command with --force", strings.Join(drains, " and "))
}

// onlyCopies says which items would be lost without some members, or returns "".
func onlyCopies(c *cli.Context, running *client.Client, leaving []members.Leaver) (string, error) {
	if len(leaving) == 0 {
		return "", nil
	}

	q := overview.ItemQuery{Holder: leaving[0].ID, Only: true, Limit: 3}
	who, have := leaving[0].Name, "has the only copy"
	for _, m := range leaving[1:] {
		q.With = append(q.With, m.ID)
		who, have = who+" and "+m.Name, "have the only copies"
	}

	page, err := client.Call(c.Context, running, overview.ListItems, q)
	if err != nil || page.Total == 0 {
		return "", err
	}

	var names []string
	for _, it := range page.Items {
		names = append(names, cmp.Or(it.Pin.Name, it.Pin.CID.String()))
	}
	return fmt.Sprintf("%s %s of %s: %s", who, have, count(page.Total, "item"), firstNames(names, page.Total)), nil
}

// printCosts says what a change of the steward costs. It refuses nothing, because such a change
// may be urgent.
func printCosts(c *cli.Context, running *client.Client, plan members.Outcome) {
	out := plain{W: c.App.ErrWriter}
	printNotes(out, plan.Costs)
	if only, _ := onlyCopies(c, running, plan.Leaving); only != "" {
		printNotes(out, []string{only})
	}
}
