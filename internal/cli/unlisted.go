package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func unlistedCommand() *cli.Command {
	list := shows(unlisted.List, printUnlisted)
	return &cli.Command{
		Name: "unlisted", Usage: "list, pin or delete data on this computer that is in no item",
		Description: "If a disk comes from another computer, or the data directory was lost or\n" +
			"restored, the disk can have data that is in no item. pinfold keeps it until you\n" +
			"decide.",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return commandMissing(c)
			}
			return list(c)
		},
		ArgsUsage: "[COMMAND]",
		Subcommands: []*cli.Command{{
			Name: "ls", Usage: "list the data", Action: list,
		}, {
			Name: "pin", Usage: "pin the data again", ArgsUsage: "[NAME or CID …]",
			Description: "Without arguments, this pins everything except fragments.",
			Action:      withPeer(pinUnlisted),
		}, {
			Name: "delete", Usage: "delete the data for good", ArgsUsage: "[NAME or CID …]",
			Description: "Without arguments, this deletes all unlisted data. It works only on the\ncomputer where pinfold runs.\n\nExample: pinfold unlisted delete holiday",
			Flags:       []cli.Flag{yesFlag("do not ask")},
			Action:      withPeer(deleteUnlisted),
		}},
	}
}

func printUnlisted(c *cli.Context, items []unlisted.Item) {
	if len(items) == 0 {
		fmt.Fprintln(c.App.Writer, "this computer has no unlisted data")
		return
	}
	printUnlistedTable(c, items)
	fmt.Fprint(c.App.Writer, inCluster(c.App, fmt.Sprintf("%s. To pin them again: pinfold unlisted pin\n", count(len(items), "item"))))
	if slices.ContainsFunc(items, unlisted.Item.IsPartial) {
		fmt.Fprintln(c.App.Writer, "A split item with only some of its parts here needs the disks of other members.")
	}
}

// printUnlistedTable adds the CID to a name that is not unique, and to all names with --wide.
func printUnlistedTable(c *cli.Context, items []unlisted.Item) {
	uses := map[string]int{}
	for _, it := range items {
		uses[it.Name]++
	}

	t := newTable(c, "SIZE", "NOTE", "NAME OR CID")
	for _, it := range items {
		title := oneLine(cmp.Or(it.Name, it.CID))
		if it.Name != "" && (t.Wide || uses[it.Name] > 1) {
			title += " " + it.CID
		}
		t.Row(size(it.Size), unlistedNote(it), title)
	}
	t.Flush()
}

func unlistedNote(it unlisted.Item) string {
	switch {
	case it.Pinned:
		return "pinned again"
	case it.Fragment:
		return "fragment"
	case it.IsPartial():
		return fmt.Sprintf("%d of %d parts", it.Parts, it.AllParts)
	case it.Parts > 0:
		return count(it.Parts, "part")
	case it.Size == 0:
		return "incomplete"
	}
	return ""
}

func pinUnlisted(c *cli.Context, running *restclient.Client) error {
	r, err := running.Call(c.Context, unlisted.Pin, unlisted.Selection{Items: c.Args().Slice()})
	if err != nil {
		return err
	}
	return printResult(c, r, "pinned "+count(r.Items, "item")+inCluster(c.App, unlistedPartial(r)+unlistedLeft(r)))
}

func unlistedPartial(r unlisted.Result) string {
	if r.Partial == 0 {
		return ""
	}
	return fmt.Sprintf("\nThis computer has only some parts of %s. For the rest, let computers with the\n"+
		"disks of the other members join: pinfold invite", count(r.Partial, "split item"))
}

func unlistedLeft(r unlisted.Result) string {
	if r.Left == 0 {
		return ""
	}
	return fmt.Sprintf("\nstill unlisted: %d. To see them: pinfold unlisted", r.Left)
}

func deleteUnlisted(c *cli.Context, running *restclient.Client) error {
	if !c.Bool("yes") {
		if agreed, err := agreeToDelete(c, running); err != nil || !agreed {
			return err
		}
	}
	r, err := running.Call(c.Context, unlisted.Delete, unlisted.Selection{Items: c.Args().Slice()})
	if err != nil {
		return err
	}
	return printResult(c, r, "deleted "+count(r.Items, "item")+inCluster(c.App, unlistedLeft(r)))
}

// agreeToDelete asks the user. A script must name the items, or use --yes.
func agreeToDelete(c *cli.Context, running *restclient.Client) (bool, error) {
	ask := textAsker(c)
	switch {
	case ask == nil && c.Args().Present():
		return true, nil
	case ask == nil:
		return false, pinset.Invalid("this data may be the last copy").WithHint("name the items, or delete all of them: pinfold unlisted delete --yes")
	}

	items, err := running.Get(c.Context, unlisted.List)
	if err == nil {
		items, err = unlisted.Selection{Items: c.Args().Slice()}.ToDelete(items)
	}
	if err != nil {
		return false, err
	}
	if len(items) == 0 {
		printUnlisted(c, items)
		return false, nil
	}

	printUnlistedTable(c, items)
	return ask(deleteQuestion(items), "no") == "yes", nil
}

func deleteQuestion(items []unlisted.Item) string {
	var total uint64
	for _, it := range items {
		total += it.Size
	}
	amount := size(total)
	if slices.ContainsFunc(items, func(it unlisted.Item) bool { return it.Size == 0 }) { // the size of incomplete data is not known
		amount = "at least " + pinset.FormatSize(total)
	} else if len(items) > 1 { // they can share blocks
		amount = "up to " + amount
	}
	return fmt.Sprintf("This may be the last copy. To delete %s (%s) for good, type yes", count(len(items), "item"), amount)
}
