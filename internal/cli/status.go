package cli

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show whether everything is all right", ArgsUsage: "[NAME …]",
		Description: "Says on one screen whether your items are safe, what is in the way, and what to\n" +
			"do about it. That includes the problems of other clusters of this computer.\n" +
			"The exit code is 0 whenever pinfold answers. For a test, use: pinfold health\n" +
			"With a name or a CID, shows the copies of that item.\n" +
			"For an item that is called explain, type: pinfold status -- explain\n\nExample: pinfold status --all",
		Subcommands: []*cli.Command{explainCommand()},
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Usage: "list every item"},
			allVersionsFlag("also list older versions that have enough copies"),
			&cli.BoolFlag{Name: "local", Usage: "ask only this computer"},
			stateFilterFlag(),
			&cli.BoolFlag{Name: "files", Usage: "list the files that are missing, or at risk in a split item"},
			&cli.BoolFlag{Name: "merges", Usage: "list changes that arrived after a network partition, and conflicts"},
			&cli.BoolFlag{Name: "watch", Usage: "show it again whenever it changes, until Ctrl-C"},
		},
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			switch {
			case c.Args().Present() && c.Bool("merges"):
				return pinset.Invalid("status: --merges does not work together with CIDs")
			case c.Bool("files") && !c.Args().Present():
				return pinset.Invalid("status: --files needs the name or the CID of an item").WithHint("pinfold status NAME --files")
			case c.Bool("watch"):
				return redraw(c, func() error { return printStatus(c, running) })
			}
			return printStatus(c, running)
		}),
	}
}

func printStatus(c *cli.Context, running *restclient.Client) error {
	switch {
	case c.Bool("merges"):
		return statusMerges(c, running)
	case c.Args().Present():
	case c.Bool("all"), c.Bool("local"), c.IsSet("filter"):
		return statusAll(c, running)
	default:
		return printScreen(c, running)
	}

	for _, arg := range c.Args().Slice() {
		if err := statusOf(c, running, arg); err != nil {
			return err
		}
	}
	return nil
}

func statusOf(c *cli.Context, running *restclient.Client, arg string) error {
	list, err := findInList(c, running, arg)
	if err != nil {
		return err
	}
	if list != "" {
		return statusOfList(c, running, list)
	}

	id, versions, err := findPinned(c, running, arg)
	if err != nil {
		return err
	}
	warnOfConflicts(c, running, itemOf(versions))
	if c.Bool("files") {
		return statusFiles(c, running, id)
	}
	sum, err := running.Status(c.Context, id, c.Bool("local"))
	if err != nil {
		return err
	}

	reported := reportedCopies(c, running, sum)
	if c.Bool("json") {
		return printJSON(c, reportedStatus{api.NewStatus(sum), reported})
	}

	writeSummary(c.App.Writer, sum, c.Bool("local"))
	printReportedCopies(c, reported)
	printPrivacy(c, running, id, sum.Pins)
	return nil
}

// shortListed is the number of rows or volunteers that the status of one item lists.
const shortListed = 20

// statusAll lists the items that the flags select, each with its copies.
func statusAll(c *cli.Context, running *restclient.Client) error {
	filter := url.Values{"local": {strconv.FormatBool(c.Bool("local"))}, "filter": {c.String("filter")}}
	if c.Bool("all") || c.IsSet("filter") {
		filter.Set("newest", newestOnly(c))
	}
	list := running.StatusAll(c.Context, filter, nil)
	if c.String("filter") == "short" && !c.Bool("all") && !c.Bool("local") { // the reports answer that, without asking other members
		list = restclient.Summaries(running.Stream(c.Context, overview.ListDeficit, api.None{}))
	}

	out := c.App.Writer
	groupsRows := !c.Bool("local") && !c.IsSet("filter")
	hasLists := false
	said := nodeErrors{}
	var listed overview.Affected
	newest := sync.OnceValue(func() pinset.Newest { return newestToList(c, running) })
	_, err := forEach(list, func(sum pinset.Summary) error {
		if c.Bool("json") {
			return printSummary(c, sum)
		}

		hasLists = hasLists || slices.ContainsFunc(sum.Pins, func(p pinset.Pin) bool { return p.Type().Purpose == pinset.PurposeList })
		listed = listed.Plus(overview.AffectedBy(sum.Pins, newest()))
		if groupsRows && overview.AreRows(sum.Pins) {
			return nil
		}

		for i, p := range sum.Pins {
			if newest().Replaces(p) {
				sum.Pins[i].Name = pinset.NameVersions(cmp.Or(p.Name, "an unnamed item"), p.VersionNumber())
			}
		}
		for i, h := range sum.Holdings {
			sum.Holdings[i].Error = said.once(h.Reason, h.Error)
		}
		writeSummary(out, sum, c.Bool("local"))
		return nil
	})

	switch {
	case err != nil || c.Bool("json"):
		return err
	case c.Bool("local"):
		printHealthErrors(c, running)
		_, err = fmt.Fprintf(out, "%s on this computer\n", listed)
		return err
	case c.IsSet("filter"):
		_, err = fmt.Fprintln(out, listed)
		return err
	case hasLists:
		if err := printListItems(c, running); err != nil {
			return err
		}
	}

	fmt.Fprintln(out)
	return printScreen(c, running)
}

// newestToList returns what statusAll needs to recognize older versions. That reads all pins, so it first
// asks whether the usual lists can have one. After an error, older versions look like items.
func newestToList(c *cli.Context, running *restclient.Client) pinset.Newest {
	isUsual := c.String("filter") == "short" || !c.IsSet("filter")
	if isUsual && !c.Bool("local") && !c.Bool("all-versions") {
		if o, err := running.Get(c.Context, overview.Get); err == nil && len(o.Older) == 0 {
			return nil
		}
	}
	newest, _ := pinset.FindNewest(running.Pins(c.Context))
	return newest
}

// wasRemoved reports whether the peer runs, and is no longer a member.
func wasRemoved(c *cli.Context, running *restclient.Client) bool {
	self, err := running.Self(c.Context)
	return err == nil && self.State == "left"
}

func draining(preview pinset.LeaveResult, moving overview.Affected) string {
	needed := preview.Needed
	if needed.Copies == 0 && preview.Refusal != "" {
		return "this computer cannot leave yet: " + preview.Refusal + "; " + preview.Instead.Advice
	}
	if needed.Copies == 0 && preview.ClosesSecret {
		return "the others have all data of this computer, but leaving now would close the shared secret. To keep it open, let the steward first run: " +
			pinset.DoPeersRole.With("NAME", "writer").String()
	}
	if needed.Copies == 0 && moving.Items > 0 {
		return "the others have all data of this computer, so leaving loses nothing (pinfold leave), but " + moving.String() + " would be short of copies"
	}
	if needed.Copies == 0 {
		return "the others have all data of this computer, so you can leave now (pinfold leave)"
	}
	return fmt.Sprintf("this computer is draining: others still need %s (%s) from it; %s", count(needed.Copies, "copy"), pinset.FormatSize(needed.Bytes), preview.Obstacle.Advice)
}
