package cli

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func trashCommand() *cli.Command {
	var o removedOptions
	var yes bool
	listAction := func(c *cli.Context, running *restclient.Client) error {
		return listTrash(c, running, o, c.Args().Slice())
	}
	list := &cli.Command{Name: "ls", Usage: "list removed items whose data is still there", ArgsUsage: "[NAME or CID …]", Flags: o.flags(), Action: withPeer(listAction)}
	return &cli.Command{
		Name: "trash", Usage: "list or delete the data of removed items",
		Description: "When an item is removed, the members keep its data for 7 days (`trash` in\n" +
			"`pinfold policy show`, and each member's setting tracker.keep), so that\n" +
			"`pinfold pin restore` can bring it back. It counts as used disk space. Only\n" +
			"fresh trash goes earlier, when a member needs its space: data that the member\n" +
			"had for less than a day, that nobody relies on, and that has expired or was\n" +
			"removed by the member who had added it. If it was pinned by its CID or in a\n" +
			"list, it stays for at least an hour.",
		Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
			if c.Args().Present() {
				return commandMissing(c)
			}
			return listAction(c, running)
		}),
		Subcommands: []*cli.Command{list, {
			Name: "empty", Usage: "delete the data here, and ask the others to (admins only)", ArgsUsage: "[NAME or CID …]",
			Description: "Without arguments, this deletes everything in the trash. The other members\ndelete their copies when their owners type `pinfold trash accept`.\n\nExample: pinfold trash empty holiday",
			Flags:       append(o.flags(), &cli.BoolFlag{Name: "yes", Aliases: []string{"y", "force"}, Usage: "do not ask; a script needs this", Destination: &yes}),
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				return emptyTrash(c, running, o, yes, c.Args().Slice())
			}),
		}, {
			Name: "accept", Usage: "delete the data here that an admin has asked to delete",
			Description: "An admin's `pinfold trash empty` does not delete anything on your computer\n" +
				"before your setting tracker.keep is over. This command deletes it now.\n\nExample: pinfold trash accept",
			Flags:  []cli.Flag{yesFlag(asksNothing)},
			Action: withPeer(acceptEmptying),
		}},
	}
}

// trashed yields the removed pins of which a member still has the data.
func trashed(c *cli.Context, running *restclient.Client, q history.Query) iter.Seq2[history.Removed, error] {
	return api.Filter(running.Stream(c.Context, history.ListRemoved, q), func(r *history.Removed) bool { return r.InTrash(time.Now()) })
}

func listTrash(c *cli.Context, running *restclient.Client, o removedOptions, args []string) error {
	q, err := o.query(c, running, args)
	if err != nil {
		return err
	}

	all, err := printRemovedPins(c, trashed(c, running, q), namesOf(c, running))
	n := len(all)
	lowered := err == nil && !c.Bool("json") && printLoweredPolicy(c, running)
	switch {
	case err != nil || c.Bool("json"), n == 0 && lowered:
	case n == 0:
		_, err = fmt.Fprintln(c.App.Writer, emptyTrashText(c, running))
	default:
		_, err = fmt.Fprint(c.App.Writer, inCluster(c.App, fmt.Sprintf("%s in the trash. To bring one back: pinfold pin restore NAME\n", history.CountRemoved(all))))
		printTrashSize(c, running)
	}
	return err
}

// printTrashSize says what emptying the whole trash frees here.
func printTrashSize(c *cli.Context, running *restclient.Client) {
	s, err := running.Get(c.Context, history.GetTrashSize)
	if err != nil {
		return // a token that is bound to an owner may not ask
	}
	frees := pinset.FormatAtMost(s.Bytes)
	if s.Exact {
		frees = cmp.Or(size(s.Bytes), "nothing")
	}
	_, _ = fmt.Fprintf(c.App.Writer, "Emptying the whole trash frees %s on this computer.\n", frees)
}

// emptyTrashText does not speak for members that are offline.
func emptyTrashText(c *cli.Context, running *restclient.Client) string {
	if a, err := running.Get(c.Context, members.GetAgreement); err == nil && len(a.Offline) > 0 {
		return inCluster(c.App, "the trash is empty on the members that are online. For all removed items: pinfold pin ls --removed")
	}
	return "the trash is empty"
}

// printLoweredPolicy mentions the copies that a change of the policy has put into the trash, and
// reports whether there are any. No pin was removed for them.
func printLoweredPolicy(c *cli.Context, running *restclient.Client) bool {
	all, _ := running.Get(c.Context, history.ListMassRemovals) // a token that is bound to an owner may not ask
	i := slices.IndexFunc(all, func(m history.MassRemoval) bool { return m.OldReplication != "" })
	if i >= 0 {
		fmt.Fprint(c.App.Writer, advise(c, "the further copies of all items, because the policy now asks for one copy\n  an admin can undo that: %s\n", pinset.DoPolicySetReplication.With(all[i].OldReplication)))
	}
	return i >= 0
}

func emptyTrash(c *cli.Context, running *restclient.Client, o removedOptions, yes bool, args []string) error {
	q, err := o.query(c, running, args)
	if err != nil {
		return err
	}
	if o.owner != nil && *o.owner == "" && !o.selects(args) {
		return pinset.Invalid("the value of --owner is empty").WithHint("for items of the default owner, also give their names")
	}

	if !yes {
		var all []history.Removed
		n, err := forEach(trashed(c, running, q), func(r history.Removed) error {
			all = append(all, r)
			return nil
		})
		if err != nil {
			return err
		}

		what := "the data of " + history.CountRemoved(all) + " in the trash"
		if n == 0 { // the trash also has copies that are not listed, such as those beyond a lowered policy
			what = "all such data that is still in the trash"
		}
		if err := insist(c, "Delete "+what+" for good?"); err != nil {
			return err
		}
	}

	return emptyAndReport(c, running, history.EmptyQuery{All: true, Query: q})
}

func emptyAndReport(c *cli.Context, running *restclient.Client, q history.EmptyQuery) error {
	emptied, err := running.Call(c.Context, history.EmptyTrash, q)
	if err != nil {
		return err
	}

	return show(c, emptied, func(c *cli.Context, e history.Emptied) {
		slices.SortFunc(e.Members, func(a, b history.EmptiedAt) int { return strings.Compare(a.Name, b.Name) })
		for _, m := range e.Members {
			switch {
			case m.Error != "":
				fmt.Fprintf(c.App.Writer, "%s keeps its trash: %s. Run this command again later\n", m.Name, m.Error)
			case m.Waiting.Copies > 0:
				fmt.Fprintf(c.App.Writer, "%s keeps its data (%s) until its owner types: pinfold trash accept\n", m.Name, pinset.FormatAtMost(m.Waiting.Bytes))
			case m.Freed.Copies == 0:
				fmt.Fprintf(c.App.Writer, "%s has nothing to delete: it has no copy, or another item needs the data\n", m.Name)
			default:
				_, _ = fmt.Fprintln(c.App.Writer, emptiedText(m.Name, m.Freed, m.Erasure))
			}
		}
	})
}

// emptiedText says "deleted" only if the bytes are gone. It gives no number, because members count each version.
func emptiedText(member string, freed pinset.Amount, erasure pinset.Erasure) string {
	switch {
	case erasure != pinset.Erased:
		return fmt.Sprintf("%s has taken the data out of its trash (%s)\n  %s", member, pinset.FormatAtMost(freed.Bytes), erasure.Remainder())
	case freed.Bytes == 0:
		return fmt.Sprintf("%s has taken the data out of its trash, but other items need all of it", member)
	}
	return fmt.Sprintf("%s has deleted its data (%s), except what other items need", member, pinset.FormatSize(freed.Bytes))
}

func acceptEmptying(c *cli.Context, running *restclient.Client) error {
	freed, err := running.Get(c.Context, history.AcceptEmptying)
	if err != nil {
		return err
	}
	return show(c, freed, func(c *cli.Context, freed history.Accepted) {
		if freed.Copies == 0 {
			fmt.Fprintln(c.App.Writer, "no admin has asked to delete anything that is in this computer's trash")
		} else {
			_, _ = fmt.Fprintln(c.App.Writer, emptiedText("this computer", freed.Amount, freed.Erasure))
		}
	})
}

// mentionTrash tells the user that removed data is not gone, because it may be private. name is
// what was removed, or "" if there were several.
func mentionTrash(c *cli.Context, name string) { mentionTrashWith(c, trashNote, name) }

const trashNote = "The members keep the data in their trash, usually for 7 days."

// mentionTrashWith is like mentionTrash, but begins with the given sentence.
func mentionTrashWith(c *cli.Context, note, name string) {
	if c.Bool("json") {
		return
	}
	name = cmp.Or(name, "NAME")

	fmt.Fprintln(c.App.ErrWriter, note)
	fmt.Fprintln(c.App.ErrWriter, advise(c, "  to bring it back: %s", pinset.DoPinRestore.With(pinset.Name(name))))
	fmt.Fprintln(c.App.ErrWriter, advise(c, "  an admin can delete it: %s", pinset.DoTrashEmpty.With(name)))
}
