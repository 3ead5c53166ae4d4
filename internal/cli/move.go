package cli

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// printMove says what an import does with the copies of an ipfs-cluster. m can be nil.
func printMove(c *cli.Context, m *pinset.Move) {
	if m == nil {
		return
	}
	out := c.App.Writer
	number := func(n uint64) string { return humanize.Comma(int64(n)) }

	fmt.Fprintln(out)
	pairs := newTable(c, "OLD PEER", "MEMBER")
	pairs.Wide = true // people copy the IDs
	for _, p := range m.OldPeers {
		name := cmp.Or(p.Name, "not known")
		if p.IsGone {
			name = "gone"
		}
		pairs.Row(p.ID.String(), oneLine(name))
	}
	pairs.Flush()

	if m.Check() == nil && len(m.Members) > 0 {
		fmt.Fprintf(out, "\ncopies that stay where they are: %s\ncopies that move: %s\n\n", number(m.Staying), number(m.Moving))
		shares := newTable(c, "MEMBER", "HOLDS", "FETCHES")
		for _, s := range m.Members {
			shares.Row(oneLine(s.Name), number(s.Holds), number(s.Fetches))
		}
		shares.Flush()
	}
	if !m.KeepsCopies() && m.Staying == 0 && m.Moving > 0 {
		fmt.Fprintf(out, "\n%s\n", wrap("No member is known to have the Kubo of an old peer, so pinfold chooses new holders. If one has, name it before the import: --old-peer ID=MEMBER", 0))
	}

	for _, note := range m.Notes {
		fmt.Fprintf(out, "\n%s\n", wrap(note, 0))
	}
}
