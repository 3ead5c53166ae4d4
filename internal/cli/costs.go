package cli

import (
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
)

func loseFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "force", Usage: "go on even if those who lose their place have the only copy of an item", Destination: to}
}

// printCosts says what a change of the steward costs. It refuses nothing, because such a change
// may be urgent.
func printCosts(c *cli.Context, plan rights.Outcome) {
	printNotes(c.App.ErrWriter, plan.Costs)
	if plan.Loss != "" {
		printNotes(c.App.ErrWriter, []string{plan.Loss})
	}
}
