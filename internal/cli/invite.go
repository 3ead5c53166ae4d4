package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func inviteCommand() *cli.Command {
	lasts := rights.DefaultInvite().ExpireIn
	return &cli.Command{
		Name:  "invite",
		Usage: "print an invite for a friend; list and close invites",
		Description: "The invite works once, and for 7 days. It is a secret: anyone who has it can use\n" +
			"it. Send it in a private message. Your friend then runs `pinfold join`, pastes\n" +
			"the invite, and runs `pinfold up`.\n\n" +
			"If a member's computer has died: pinfold invite --replace NAME\n" +
			"For scripts and containers: pinfold invite --uses 0 --expire-in 0",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "uses", Value: rights.DefaultInvite().Uses, Usage: "let `N` members join; 0 means any number"},
			expiryFlag(lasts, pinset.FormatDuration(lasts), "end the invite after `TIME`, as in 30d or 12h; 0 means never"),
			&cli.StringFlag{Name: "role", Usage: "`ROLE` of those who join: writer, keeper or observer"},
			emptiable{&cli.StringFlag{Name: "note", Usage: "`TEXT` that says what the invite is for"}},
			&cli.StringFlag{Name: "replace", Usage: "invite the new computer of the member `NAME`"},
			&cli.BoolFlag{Name: "kubo", Usage: "let those who join use Kubo, which gives files to strangers (admins only)"},
			yesFlag("with --replace: do not ask"),
		},
		Action: withPeer(createInvite),
		Subcommands: []*cli.Command{{
			Name: "ls", Usage: "list the invites, and who has joined with them",
			Action: shows(rights.ListInvites, printInvites),
		}, {
			Name: "rm", Usage: "close an invite", ArgsUsage: "ID",
			Description: "You can close your own invites, and an admin can close all. Members who have\n" +
				"joined with the invite stay. `pinfold invite ls` shows the IDs.",
			Action: withPeer(func(c *cli.Context, running *restclient.Client) error {
				id := c.Args().First()
				if err := running.Do(c.Context, rights.CloseInvite, rights.ByInvite{ID: id}); err != nil {
					return err
				}
				return printResult(c, map[string]string{"closed": id}, "closed invite "+id)
			}),
		}},
	}
}

func createInvite(c *cli.Context, running *restclient.Client) error {
	if err := confirmKubo(c, running); err != nil {
		return err
	}

	running.Notify = func() {
		fmt.Fprintln(c.App.ErrWriter, "pinfold is still looking for its public address; this takes up to ten seconds")
	}
	if c.IsSet("replace") {
		return inviteReplacement(c, running, c.Duration("expire-in"))
	}

	invite, err := running.Call(c.Context, rights.Invite, rights.InviteOptions{
		Uses: c.Int("uses"), ExpireIn: c.Duration("expire-in"), Role: c.String("role"), Note: c.String("note"), Kubo: c.Bool("kubo"),
	})
	if err != nil {
		return err
	}
	if err := printResult(c, invite, invite.Text); err != nil || c.Bool("json") {
		return err
	}

	fmt.Fprintln(c.App.ErrWriter)
	printInviteNotes(c.App.ErrWriter, invite, invite.Role, advise(c, "%s", pinset.DoInviteRm.With(invite.ID)))
	if c.Bool("kubo") {
		fmt.Fprintln(c.App.ErrWriter, "It allows Kubo, also for a member who gives it to `pinfold join`.")
	}
	if self, err := running.Self(c.Context); err == nil && self.Role != "admin" {
		fmt.Fprintln(c.App.ErrWriter, "Your friend is a guest until an admin confirms them: pinfold peers confirm NAME")
	}
	return nil
}

const inviteTime = "2006-01-02 15:04"

// printInviteNotes explains an invite, with only the advice that applies to it. Only the command that closes it is
// typed on this computer.
func printInviteNotes(out io.Writer, invite pinset.Invite, newcomer, closeCommand string) {
	who := "any number of " + newcomer + "s"
	until := "you close it"
	if invite.Uses > 0 {
		who = count(invite.Uses, newcomer)
	}
	if !invite.Expires.IsZero() {
		until = invite.Expires.Local().Format(inviteTime)
	}

	fmt.Fprintln(out, "Send this invite in a private message, because anyone who has it can join.")
	fmt.Fprintf(out, "It lets %s join with `pinfold join`, until %s.\n", who, until)
	if invite.Uses != 1 || invite.Expires.IsZero() { // others end by themselves
		fmt.Fprintln(out, "To close it:", closeCommand)
	}
	if invite.OnlyHere {
		fmt.Fprintln(out, "Keep pinfold running until they have joined.")
	}
	if invite.LocalOnly != "" {
		fmt.Fprintln(out, wrap("Only friends in your local network can join with this invite: "+invite.LocalOnly+".", 0))
	}
}

func printInvites(c *cli.Context, l rights.InviteList) {
	if len(l.Invites) == 0 {
		fmt.Fprintln(c.App.Writer, inCluster(c.App, "There are no invites. To create one: pinfold invite"))
		return
	}

	t := newTable(c, "ID", "BY", "ROLE", "USED", "ENDS", "JOINED", "NOTE")
	for _, i := range l.Invites {
		ends := i.State
		if ends == "open" && i.Expires.IsZero() {
			ends = "never"
		} else if ends == "open" {
			ends = i.Expires.In(time.Local).Format(inviteTime)
		}
		t.Row(i.ID, i.By, i.Role, fmt.Sprint(len(i.Joined))+nonzero(i.Uses, fmt.Sprint(" of ", i.Uses)), ends, strings.Join(i.Joined, ", "), i.Note)
	}
	t.Flush()
}
