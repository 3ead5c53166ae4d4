package cli

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient"
)

func statusMerges(c *cli.Context, running *restclient.Client) error {
	merges, err := running.Get(c.Context, history.ListMerges)
	if err != nil {
		return err
	}

	items, err := itemsInConflict(c, running)
	if err != nil {
		return err
	}
	for _, item := range items {
		warnOfConflicts(c, running, item)
	}

	return show(c, merges, func(c *cli.Context, merges []history.Merge) {
		if len(items) > 0 {
			fmt.Fprintf(c.App.Writer, "conflicts between versions: %s\n", count(len(items), "item"))
		} else if len(merges) == 0 {
			fmt.Fprintln(c.App.Writer, "no conflicts, and no late changes after a network partition")
		}
		printMerges(c.App.Writer, merges, namesOf(c, running))
	})
}

func printMerges(out io.Writer, merges []history.Merge, names func(peer.ID) string) {
	for _, m := range merges {
		fmt.Fprintln(out, m.Began.Local().Format(time.DateTime))
		for _, f := range m.From {
			fmt.Fprintf(out, "  %s from %s: %s added or changed, %d removed\n", count(f.Deltas, "change"), names(f.Author), count(f.Pinned, "item"), f.Removed)
		}
		for _, conflict := range m.Contested {
			fmt.Fprintf(out, "  %s%s\n    %s\n", cmp.Or(oneLine(conflict.Name), "unnamed"), owned(conflict.Owner), conflict.CID)
			for _, line := range resolution(conflict, names) {
				fmt.Fprintf(out, "    %s\n", wrap(oneLine(line), 6))
			}
		}
		if m.More > 0 {
			fmt.Fprintf(out, "  and %s\n", count(m.More, "more conflict"))
		}
	}
}

// resolution says what became of the changes of a pin.
func resolution(t history.ContestedPin, names func(peer.ID) string) (lines []string) {
	var others []string
	for _, id := range t.Others {
		others = append(others, names(id))
	}
	winner := names(t.Winner)
	if t.Kept {
		return []string{fmt.Sprintf("removed by %s while %s pinned it: it stays pinned", someOf(others), winner)}
	}

	lines = []string{fmt.Sprintf("changed by %s at the same time", someOf(append([]string{winner}, others...)))}
	value := func(text string) string {
		if text == "" {
			return "the default"
		}
		return strconv.Quote(text)
	}
	for _, r := range t.Rivals {
		switch {
		case r.Stays:
			lines = append(lines, fmt.Sprintf("both stay: %s has added the same data as another item, %q", names(r.By), cmp.Or(r.Name, "unnamed")))
		case len(r.Options) == 0:
			lines = append(lines, fmt.Sprintf("%s and %s chose the same options", winner, names(r.By)))
		}
		for _, o := range r.Options {
			lines = append(lines, fmt.Sprintf("%s: %s from %s won, %s from %s lost", o.Name, value(o.Won), winner, value(o.Lost), names(r.By)))
		}
	}
	return lines
}
