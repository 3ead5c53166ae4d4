package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// asksNothing is the usage of --yes where scripts give it out of habit.
const asksNothing = "has no effect, because this command asks nothing"

func yesFlag(usage string) cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: usage}
}

func guestsFlag(to *string) cli.Flag {
	return &cli.StringFlag{Name: "guests", Usage: "`keep|drop` the guests who would lose their place", DefaultText: "ask", Destination: to}
}

func sinceFlag(to *time.Duration, whose string) cli.Flag {
	usage := "undo the changes of rights and the removals by " + whose + " in this `TIME`, as in 2d"
	return &cli.GenericFlag{Name: "since", Value: &durationValue{to}, DefaultText: "undo nothing", Usage: usage}
}

// changed is a change of rights that has been made.
type changed struct {
	Done bool `json:"done"`
	rights.Outcome
}

// changeRights asks the questions that a change raises, says what it costs, and makes it.
func changeRights(c *cli.Context, running *restclient.Client, change rights.Change) (changed, error) {
	change.Revive = c.Bool("yes")
	plan, err := planWithGuests(c, running, &change)
	if err != nil {
		return changed{}, err
	}
	if plan.Loss != "" && !change.Force {
		return changed{}, plan.Refusal()
	}
	if plan.Loss != "" {
		printProblem(c.App.ErrWriter, "warning", plan.Loss)
	}

	if asker(c) != nil {
		askAboutRevived(c, &change, plan.Revived)
	}
	if !c.Bool("json") {
		printNotes(c.App.ErrWriter, plan.Costs)
	}
	if plan.NewComputer != "" {
		if err := insist(c, "Should the new computer lose its rights?"); err != nil {
			return changed{}, err
		}
	}
	if change.Action == rights.Evict {
		if err := confirmEviction(c, plan); err != nil {
			return changed{}, err
		}
	}

	done, err := commitChange(c, running, change)
	done.Loss = plan.Loss
	return done, err
}

// planWithGuests returns what a change would do. In a terminal, it first asks about the guests.
func planWithGuests(c *cli.Context, running *restclient.Client, change *rights.Change) (rights.Outcome, error) {
	plan, err := dryRun(c, running, *change)
	if err != nil || len(plan.Guests) == 0 || change.Guests != "" || asker(c) == nil {
		return plan, err
	}
	askAboutGuests(c, change, plan.Guests)
	return dryRun(c, running, *change)
}

func dryRun(c *cli.Context, running *restclient.Client, change rights.Change) (rights.Outcome, error) {
	change.DryRun = true
	return running.Call(c.Context, rights.ChangeRights, api.BodyOf(change))
}

func commitChange(c *cli.Context, running *restclient.Client, change rights.Change) (changed, error) {
	outcome, err := running.Call(c.Context, rights.ChangeRights, api.BodyOf(change))
	return changed{Done: err == nil, Outcome: outcome}, err
}

// print prints the result of a change after a text that says what the user has asked for.
func (r changed) print(c *cli.Context, text string) error {
	if c.Bool("json") {
		return printJSON(c, r)
	}
	for _, w := range r.Warnings {
		printProblem(c.App.ErrWriter, "warning", inCluster(c.App, w))
	}

	out := c.App.Writer
	fmt.Fprintln(out, text)
	if len(r.Changes) > 1 { // a single one is what the text says
		printList(out, "All changes:", r.Changes)
	}
	if r.Restored > 0 {
		fmt.Fprintf(out, "Brought back %s.\n", count(r.Restored, "removed item"))
	}

	printNotes(out, r.Notes)
	return nil
}

func printList(out io.Writer, title string, lines []string) {
	fmt.Fprintln(out, title)
	for _, line := range lines {
		fmt.Fprintln(out, "- "+wrap(line, 2))
	}
}

func printNotes(out io.Writer, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(out, wrap("note: "+note, 2))
	}
}

// agrees asks a question whose answer is no unless the user types yes at a terminal.
func agrees(c *cli.Context, question string) bool {
	if asker(c) == nil {
		return false
	}
	answer := strings.ToLower(textAsker(c)(wrap(question+" Type yes or no", 0), "no"))
	return answer == "yes" || answer == "y"
}

// insist returns an error unless the user agrees to a question, or has given --yes.
func insist(c *cli.Context, question string) error {
	switch {
	case c.Bool("yes"):
		return nil
	case asker(c) == nil:
		return pinset.Errorf(pinset.KindRefused, "nothing has changed, because this needs your answer: %s", question).
			WithHint("run the command in a terminal, or add --yes")
	case !agrees(c, question):
		return pinset.Errorf(pinset.KindRefused, "nothing has changed, because you did not type yes")
	}
	return nil
}

// askAboutGuests sets Change.Guests to the user's answer. It needs a terminal.
func askAboutGuests(c *cli.Context, change *rights.Change, guests []rights.Guest) {
	for _, g := range guests {
		fmt.Fprintf(c.App.ErrWriter, "%s came with %s's invite, and no admin has confirmed that.\n", g.Name, g.InvitedBy)
	}

	fmt.Fprintln(c.App.ErrWriter, "If you do not keep a guest, its copies no longer count, and its share links end.")
	question := "Keep " + guests[0].Name + " as a member?"
	if len(guests) > 1 {
		question = "Keep them all as members? If not, `pinfold peers confirm NAME` brings one back."
	}

	switch strings.ToLower(textAsker(c)(question, "yes/no")) { // with any other answer, the peer changes nothing
	case "y", "yes":
		change.Guests = rights.KeepGuests
	case "n", "no":
		change.Guests = rights.DropGuests
	}
}

// askAboutRevived sets Change.Revive if the user agrees. Otherwise the peer refuses the change.
func askAboutRevived(c *cli.Context, change *rights.Change, revived []string) {
	if len(revived) == 0 || change.Revive {
		return
	}
	printList(c.App.ErrWriter, "This member was an admin before. These of its changes would count again:", revived)
	change.Revive = agrees(c, "Go on?")
}

func confirmCommand() *cli.Command {
	return &cli.Command{
		Name: "confirm", Usage: "make a guest a full member (admins only)", ArgsUsage: "NAME",
		Description: "Whoever joins with a writer's invite is a guest. A guest pins and stores data,\n" +
			"but cannot invite, and loses its place if that writer is evicted. Confirm only\n" +
			"people that you know. This also brings back a guest that has lost its place.\n\n" +
			"Example: pinfold peers confirm dora",
		Action: onMember(func(c *cli.Context, running *restclient.Client, id peer.ID) error {
			done, err := commitChange(c, running, rights.Change{Action: rights.Confirm, Member: id})
			if err != nil {
				return err
			}
			if len(done.Changes) == 0 {
				return done.print(c, c.Args().First()+" is confirmed already.")
			}
			return done.print(c, c.Args().First()+" is now a confirmed member.")
		}),
	}
}

// onMember returns the action of a command whose first argument is a present or former member.
func onMember(do func(*cli.Context, *restclient.Client, peer.ID) error) cli.ActionFunc {
	return withPeer(func(c *cli.Context, running *restclient.Client) error {
		id, err := memberOrFormer(c, running, c.Args().First())
		if err != nil {
			return err
		}
		return do(c, running, id)
	})
}
