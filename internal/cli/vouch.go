package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func vouchCommand() *cli.Command {
	return &cli.Command{
		Name: "vouch", Usage: "let this computer rely on the copies of new members", ArgsUsage: "[NAME...]",
		Description: "Trust the copies of new members now, instead of after 7 days (tracker.keep).\n" +
			"Until then, pinfold keeps the copies that were reallocated to them, because\n" +
			"somebody with a stolen admin key could have let them in.\n\n" +
			"This counts only on this computer, and not for members who join later.\n\n" +
			"Example: pinfold peers vouch --all",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "list all new members, and vouch for them"}, yesFlag("do not ask")},
		Action: withPeer(vouch),
	}
}

func vouch(c *cli.Context, running *restclient.Client) error {
	chosen, err := chosenNewcomers(c, running)
	if err != nil {
		return err
	}
	if len(chosen) == 0 {
		return printResult(c, chosen, "There are no new members to vouch for.")
	}

	var ids []peer.ID
	var names, lines []string
	for _, n := range chosen {
		ids = append(ids, n.ID)
		names = append(names, n.Name)
		lines = append(lines, fmt.Sprintf("%s, let in by %s %s: %s", n.Name, n.ConfirmedBy, ago(n.Since), n.ID))
	}

	printList(c.App.ErrWriter, "New members:", lines)
	if err := insist(c, "This computer will delete its copies of data that has moved to them. Do you know who runs each of these computers?"); err != nil {
		return err
	}

	// Only those in the list count, even if more have joined during the question.
	if err := running.Do(c.Context, rights.Vouch, api.BodyOf(ids)); err != nil {
		return err
	}
	return printResult(c, chosen, "You have vouched for "+strings.Join(names, ", ")+".")
}

// chosenNewcomers returns the newcomers that the arguments name, or all of them.
func chosenNewcomers(c *cli.Context, running *restclient.Client) ([]rights.NewMember, error) {
	if c.Bool("all") == c.Args().Present() {
		return nil, pinset.Invalid("give either the names of new members, or --all").WithHint("to see them all, and then decide: %s", pinset.DoPeersVouchAll)
	}
	all, err := running.Get(c.Context, rights.ListNewcomers)
	if err != nil || c.Bool("all") {
		return all, err
	}

	named := map[peer.ID]bool{}
	for _, name := range c.Args().Slice() {
		id, err := memberNamed(c, running, name)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(all, func(n rights.NewMember) bool { return n.ID == id }) {
			return nil, pinset.NotFound("%s is not one of the new members for whom you can vouch", name).WithHint("to see them all, and then decide: %s", pinset.DoPeersVouchAll)
		}
		named[id] = true
	}
	return slices.DeleteFunc(all, func(n rights.NewMember) bool { return !named[n.ID] }), nil
}
