package cli

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

func replaceCommand() *cli.Command {
	return &cli.Command{
		Name: "replace", Usage: "say yes to a member's new computer", ArgsUsage: "NAME [NEW]",
		Description: "The new computer gets the place and the role of the old one, and its share\n" +
			"links go on. The old one can never return. If it is online, it hands over its\n" +
			"copies first. `pinfold health` says whose yes is needed.\n\n" +
			"If NEW has another name, and has not asked for the place, it only gets the\n" +
			"copies, and becomes a confirmed member. The other members keep what they have\n" +
			"if NEW lends as much disk space as NAME.\n\n" +
			"Example: pinfold peers replace alice\nExample: pinfold peers replace old-nas new-nas",
		Flags:  []cli.Flag{loseFlag(nil), yesFlag("do not ask")},
		Action: withPeer(replace),
	}
}

func replace(c *cli.Context, running *restclient.Client) error {
	query, err := replacementOf(c, running)
	if err != nil {
		return err
	}
	plan, err := running.Call(c.Context, rights.PlanReplacement, query)
	if err != nil {
		return err
	}
	if err := confirmReplacement(c, plan); err != nil {
		return err
	}

	yes := rights.Replacement{ID: plan.Old, By: query.By, Step: plan.Step, Force: c.Bool("force")}
	if _, err := running.Call(c.Context, rights.Replace, yes); err != nil {
		return err
	}

	text := "The new computer of " + plan.Name + " has replaced the old one."
	switch plan.Step {
	case rights.StepMove:
		text = advise(c, "%s now gets the data of %s. To see when it can leave, run on %[2]s: %[3]s", c.Args().Get(1), plan.Name, pinset.DoStatus.Elsewhere())
	case rights.StepDrain:
		text += advise(c, "\nKeep the old one running until it has handed over its copies. To see that, run there: %s", pinset.DoStatus.Elsewhere())
	case rights.StepClaim:
		text += "\nEach of the other members must say yes, too. Their pinfold asks them."
	}
	return printDone(c, text)
}

// replacementOf finds the two computers that the arguments mean.
func replacementOf(c *cli.Context, running *restclient.Client) (rights.ReplacementQuery, error) {
	name := c.Args().First()
	var by peer.ID
	requests, err := running.Get(c.Context, rights.ListNewComputers)
	if err == nil && c.NArg() > 1 {
		by, err = memberNamed(c, running, c.Args().Get(1))
	}
	if err != nil {
		return rights.ReplacementQuery{}, err
	}

	requests = slices.DeleteFunc(requests, func(n rights.NewComputer) bool {
		isMeant := n.Name == name || n.Ref == name || n.Old.String() == name
		return !isMeant || by != "" && n.ID != by
	})
	switch {
	case len(requests) == 1:
		return rights.ReplacementQuery{Of: requests[0].Old.String(), By: requests[0].ID}, nil
	case by != "":
		old, err := memberOrFormer(c, running, name)
		return rights.ReplacementQuery{Of: old.String(), By: by}, err
	case len(requests) == 0:
		return rights.ReplacementQuery{}, pinset.NotFound("no new computer asks for the place of %s", name).
			WithHint("to invite one: %s", pinset.DoInviteReplace.With(pinset.Name(name)))
	}

	choices := pinset.Advise("ask %s who has invited them, and which ID `pinfold id` prints there.", name)
	for _, n := range requests {
		choices = pinset.Advise("%s\nInvited by %s: %s", choices, n.InvitedBy, pinset.DoPeersReplace.With(pinset.Name(name), n.ID))
	}
	return rights.ReplacementQuery{}, pinset.Errorf(pinset.KindConflict, "%d computers ask for the place of %s", len(requests), name).WithHint("%s", choices)
}

// confirmReplacement says what a yes does, and asks for it. The new member decides whether it asks for the
// role, so a script must answer, too.
func confirmReplacement(c *cli.Context, plan rights.ReplacementPlan) error {
	if plan.Step == rights.StepMove {
		return nil
	}
	if plan.NeedsForce() && !c.Bool("force") {
		return pinset.Errorf(pinset.KindRefused, "%s", plan.Loss).
			WithHint("if that computer still works, start it, and try again. To go on without its copies, repeat the command with --force")
	}

	printReplacement(c, plan)
	return insist(c, oneLine(plan.Question))
}

func printReplacement(c *cli.Context, plan rights.ReplacementPlan) {
	if c.Bool("json") {
		return
	}
	printList(c.App.ErrWriter, "With your yes:", plan.Effects)
	if plan.Loss != "" {
		printProblem(c.App.ErrWriter, "warning", plan.Loss)
	}
}

// inviteReplacement is `pinfold invite --replace NAME`.
func inviteReplacement(c *cli.Context, running *restclient.Client, expireIn time.Duration) error {
	if slices.ContainsFunc([]string{"uses", "role", "note"}, c.IsSet) {
		return pinset.Invalid("an invite for a new computer works once, and gives the role of the old one").WithHint("leave out --uses, --role and --note")
	}

	plan, err := running.Call(c.Context, rights.PlanReplacement, rights.ReplacementQuery{Of: c.String("replace")})
	if err != nil {
		return err
	}
	printReplacement(c, plan)
	if err := insist(c, oneLine(plan.Question)); err != nil {
		return err
	}

	invite, err := running.Call(c.Context, rights.InviteReplacement, rights.ReplacementInvite{ID: plan.Old, ExpireIn: expireIn, Kubo: c.Bool("kubo")})
	if err != nil {
		return err
	}
	if err := printResult(c, invite, invite.Text); err != nil || c.Bool("json") {
		return err
	}

	fmt.Fprintln(c.App.ErrWriter)
	invite.OnlyHere = false // the last line says more
	printInviteNotes(c.App.ErrWriter, invite, "new computer", advise(c, "%s", pinset.DoInviteRm.With(invite.ID)))
	fmt.Fprintln(c.App.ErrWriter, "Keep pinfold running here until the new computer has joined.")
	return nil
}

// settleTime is how long a command waits for what follows `pinfold join` by itself.
const settleTime = 30 * time.Second

// awaitPeer waits until the peer is ready, or for settleTime. The next request explains what is still missing.
func awaitPeer(c *cli.Context, isReady func(context.Context) bool) {
	ctx, cancel := context.WithTimeout(c.Context, settleTime)
	defer cancel()
	backoff := wait.Backoff{First: 20 * time.Millisecond, Max: 500 * time.Millisecond}
	for !isReady(ctx) && wait.Sleep(ctx, backoff.Next()) == nil {
	}
}

// awaitPlace waits while this computer has just joined, and its invite may still give it the place of the old one.
func awaitPlace(c *cli.Context, running *restclient.Client) {
	say := sync.OnceFunc(func() {
		fmt.Fprintln(c.App.ErrWriter, "this computer has just joined, and waits for the other members")
	})
	awaitPeer(c, func(ctx context.Context) bool {
		self, _ := running.Self(ctx)
		requests, _ := running.Get(ctx, rights.ListNewComputers)
		waits := self.State == "joining" || slices.ContainsFunc(requests, func(n rights.NewComputer) bool { return n.Starting })
		if waits && !c.Bool("json") {
			say()
		}
		return !waits
	})
}
