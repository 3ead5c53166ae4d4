package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func stewardCommand() *cli.Command {
	claim := rights.Change{Action: rights.ClaimSteward}
	return &cli.Command{
		Name: "steward", Usage: "show or change who appoints the admins",
		Description: "One admin, the steward, says who the other admins are. At first, that is the\n" +
			"founder. Without a command, this shows the steward and all claims to its role.",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return commandMissing(c)
			}
			return shows(rights.GetSteward, printSteward)(c)
		},
		Subcommands: []*cli.Command{{
			Name: "give", Usage: "hand the role over to another member (steward only)", ArgsUsage: "NAME",
			Description: "The member must be online. All members follow by themselves. You stay an admin,\n" +
				"until the new steward changes that. Only that member can give the role back.\n\nExample: pinfold steward give bob",
			Flags:  []cli.Flag{yesFlag("agree that changes of a former admin count again")},
			Action: onMember(giveSteward),
		}, {
			Name: "claim", Usage: "take the role, if the steward's key is lost or stolen",
			Description: "Each other member must then agree, with `pinfold steward accept`. Until it does,\n" +
				"its computer gets no changes from yours. So talk to the others first.\n\n" +
				"If the key was stolen, give a time that begins before the theft.\n\nExample: pinfold steward claim --since 2d",
			Flags: []cli.Flag{
				sinceFlag(&claim.Since, "the steward's key"), guestsFlag(&claim.Guests), yesFlag("do not ask; without --old, evict the old steward"),
				&cli.StringFlag{Name: "old", Usage: "`evict|writer`: what becomes of the old steward", DefaultText: "ask"},
			},
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error { return claimSteward(c, running, claim) }),
		}, {
			Name: "accept", Usage: "obey a member who has claimed the role", ArgsUsage: "NAME",
			Description: "The new steward can evict anybody. Accept only if you have heard of the claim\n" +
				"from that person, and not just from pinfold.\n\nExample: pinfold steward accept bob",
			Flags:  []cli.Flag{yesFlag("do not ask")},
			Action: onMember(acceptSteward),
		}},
	}
}

func printSteward(c *cli.Context, s rights.Steward) {
	t := newTable(c)
	t.Row("steward", s.Name+" ("+stewardState(s)+")")
	t.Row("steward's ID", s.ID.String())
	t.Row("other admins", cmp.Or(strings.Join(s.Admins, ", "), "none"))
	if s.Next != "" {
		t.Row("hands over to", s.Next)
	}
	if len(s.Behind) > 0 {
		t.Row("not accepted by", strings.Join(s.Behind, ", "))
	}

	t.Flush()
	say := func(text string) { fmt.Fprintln(c.App.Writer, "\n"+wrap(inCluster(c.App, text), 0)) }
	for _, claim := range s.Claims {
		if !claim.Confirmed {
			say(fmt.Sprintf("Unconfirmed: %s. This computer cannot accept it.", claim.WhyUnconfirmed()))
			continue
		}
		if claim.Rival {
			say(fmt.Sprintf("Other members obey %s. Agree on one steward. The other side then gets an invite from that member, and runs: pinfold join --again", claim.Name))
			continue
		}
		say(fmt.Sprintf("%s wants to replace %s. %s If you have heard this from %[1]s in person: %[4]s", claim.Name, s.Name, aboutClaim(claim), pinset.DoStewardAccept.With(claim.Name)))
	}

	if s.Away && !s.HasConfirmedClaim() {
		say("If that computer is lost, a member can become the steward: pinfold steward claim")
	}
}

func stewardState(s rights.Steward) string {
	switch {
	case s.Self:
		return "this computer"
	case s.Online:
		return "online"
	case s.LastSeen.IsZero():
		return "offline"
	}
	return "last seen " + ago(s.LastSeen)
}

// aboutClaim names the other stewards that a claim adds, and the members that have accepted it.
func aboutClaim(claim rights.Claim) (text string) {
	if len(claim.Between) > 0 {
		text = fmt.Sprintf("You would also accept these stewards before %s: %s. ", claim.Name, strings.Join(claim.Between, ", "))
	}
	if len(claim.Accepted) == 0 {
		return text + "Nobody has accepted yet."
	}
	return text + "Accepted by: " + strings.Join(claim.Accepted, ", ") + "."
}

func giveSteward(c *cli.Context, running *restclient.Client, id peer.ID) error {
	done, err := changeRights(c, running, rights.Change{Action: rights.GiveSteward, Member: id})
	if err != nil {
		return err
	}
	return done.print(c, "You have handed over to "+c.Args().First()+", and stay an admin.")
}

func claimSteward(c *cli.Context, running *restclient.Client, change rights.Change) error {
	old, err := running.Get(c.Context, rights.GetSteward)
	if err != nil {
		return err
	}

	change.Alone, change.Revive = c.Bool("yes"), c.Bool("yes")
	if change.Role, err = roleOfOldSteward(c, old); err != nil {
		return err
	}
	if !c.Bool("yes") {
		if err := askAboutClaim(c, running, &change, old); err != nil {
			return err
		}
	} else if plan, err := dryRun(c, running, change); err == nil { // otherwise the claim fails, and says why
		printCosts(c, plan)
	}

	guests := ownGuests(c, running)
	done, err := commitChange(c, running, change)
	if err != nil {
		return err
	}
	if len(done.Unreached) > 0 {
		done.Notes = append(done.Notes, done.WhyNotAlone())
	}
	if len(guests) > 0 {
		done.Notes = append(done.Notes, "as an admin, this computer now confirms the guests that you have invited, if their invite is still valid: "+strings.Join(guests, ", "))
	}

	now, _ := running.Get(c.Context, rights.GetSteward) // the claim is made even if this fails
	if err := done.print(c, "This computer is now the steward."); err != nil || c.Bool("json") {
		return err
	}

	fmt.Fprintf(c.App.Writer, "Tell each other member in person, and ask it to run: %s\n", pinset.DoStewardAccept.With(cmp.Or(now.Name, "NAME")))
	if done.Invite != nil {
		fmt.Fprintf(c.App.Writer, "If a member does not see your claim, send it this invite in a private message,\nfor `pinfold join --again`:\n%s\n", done.Invite.Text)
		fmt.Fprintf(c.App.Writer, "It is valid until %s, and a stranger could join with it as an observer.\n", done.Invite.Expires.Local().Format(inviteTime))
	}
	return nil
}

// ownGuests returns the names of the guests that this peer has invited.
func ownGuests(c *cli.Context, running *restclient.Client) (names []string) {
	self, err := running.Self(c.Context)
	if err != nil {
		return nil
	}
	for p, err := range running.KnownPeers(c.Context) {
		if err == nil && p.Guest && p.InvitedBy == self.ID {
			names = append(names, p.Name)
		}
	}
	return names
}

// printClaimInTheWay says why members are not in sync, if they obey different stewards.
func printClaimInTheWay(c *cli.Context, running *restclient.Client, a pinset.Agreement) {
	if a.Agree == a.Members {
		return
	}
	_, findings, _ := running.Health(c.Context) // the rest of the output is true without this
	steward, _ := running.Get(c.Context, rights.GetSteward)
	for _, f := range findings {
		asksForYes := f.Code == rights.NewComputerCode && steward.HasConfirmedClaim()
		if asksForYes || slices.Contains([]string{"steward-claim", "steward-rival", "steward-unconfirmed", "steward-not-accepted"}, f.Code) {
			text := advise(c, "Waiting will not bring the members in sync, because %s. What to do: %s", f.Title, f.Todo)
			fmt.Fprintln(c.App.Writer, wrap(text, 0))
		}
	}
}

// roleOfOldSteward returns Change.Role for a claim.
func roleOfOldSteward(c *cli.Context, old rights.Steward) (string, error) {
	answer := c.String("old")
	if ask := textAsker(c); answer == "" && ask != nil && !c.Bool("yes") && !old.Self {
		question := fmt.Sprintf("The steward is %s (%s). If its key is lost or stolen, evict it. If it may come back, make it a writer. Either way, its owner can join again with a new computer. Type evict or writer", old.Name, stewardState(old))
		answer = ask(wrap(question, 0), "evict")
	}
	switch answer {
	case "", "evict":
		return "", nil
	case "writer":
		return answer, nil
	}
	return "", pinset.Invalid("the old steward cannot become %q: want evict or writer", answer)
}

// askAboutClaim shows what a claim would change, and returns an error unless the user agrees.
func askAboutClaim(c *cli.Context, running *restclient.Client, change *rights.Change, old rights.Steward) error {
	plan, err := planWithGuests(c, running, change)
	if err != nil {
		return err
	}

	printPlanned(c, running, plan)
	if len(plan.Unreached) > 0 {
		if err := insist(c, "It is better to wait, because "+plan.WhyNotAlone()+". Go on alone?"); err != nil {
			return err
		}
		change.Alone = true
	}
	return insist(c, fmt.Sprintf("Replace %s (%s) as the steward? Each other member must then accept that.", old.Name, stewardState(old)))
}

func printPlanned(c *cli.Context, running *restclient.Client, plan rights.Outcome) {
	out := c.App.ErrWriter
	printList(out, "This would change:", plan.Changes)
	printNotes(out, plan.Notes)
	printCosts(c, plan)
}

func acceptSteward(c *cli.Context, running *restclient.Client, id peer.ID) error {
	change := rights.Change{Action: rights.AcceptSteward, Member: id}
	if !c.Bool("yes") {
		if err := askAboutAccepting(c, running, change); err != nil {
			return err
		}
	}
	done, err := commitChange(c, running, change)
	if err != nil {
		return err
	}
	return done.print(c, "This computer has accepted "+c.Args().First()+" as the steward.")
}

func askAboutAccepting(c *cli.Context, running *restclient.Client, change rights.Change) error {
	plan, err := dryRun(c, running, change)
	if err != nil {
		return err
	}

	s, err := running.Get(c.Context, rights.GetSteward)
	if err != nil {
		return err
	}

	claim := rights.Claim{Name: c.Args().First()}
	if i := slices.IndexFunc(s.Claims, func(o rights.Claim) bool { return o.ID == change.Member }); i >= 0 {
		claim = s.Claims[i]
	}

	printPlanned(c, running, plan)
	return insist(c, fmt.Sprintf("%s wants to replace %s (%s) as the steward, and could then evict anybody. %s Have you heard this from %[1]s in person?",
		claim.Name, s.Name, stewardState(s), aboutClaim(claim)))
}
