package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/client"
)

func voteCommand() *cli.Command {
	return &cli.Command{
		Name: "vote", Usage: "appoint a new admin when the admins are gone", ArgsUsage: "[NAME]",
		Description: "If no admin has been seen for the policy's time `absent` (3 days), each writer\n" +
			"can vote. The member that more than half of the writers choose becomes an admin.\n" +
			"You can change your vote. Without NAME, this shows the votes.\n\nExample: pinfold vote bob",
		Action: withPeer(func(c *cli.Context, running *client.Client) error {
			name := c.Args().First()
			if name == "" {
				e, err := client.Get(c.Context, running, members.GetElection)
				if err != nil {
					return err
				}
				return show(c, e, printElection)
			}
			id, err := memberNamed(c, running, name)
			if err != nil {
				return err
			}
			e, err := client.Call(c.Context, running, members.Vote, members.ByID{ID: id})
			if err != nil {
				return err
			}
			if slices.Contains(e.Admins, id) {
				return printResult(c, e, name+" is now an admin.")
			}
			return show(c, e, printElection)
		}),
	}
}

func printElection(c *cli.Context, e members.Election) {
	if len(e.Candidates) > 0 {
		t := newTable(c, "CANDIDATE", "VOTES", "NEEDED", "FROM")
		for _, one := range e.Candidates {
			t.Row(one.Name, fmt.Sprint(len(one.Voters)), fmt.Sprint(e.Needed), strings.Join(one.Voters, ", "))
		}
		t.Flush()
		fmt.Fprintln(c.App.Writer)
	}
	if !e.Open {
		fmt.Fprintln(c.App.Writer, "No vote is needed, because this peer has seen an admin lately.\nTo see who is an admin: pinfold peers")
		return
	}
	fmt.Fprintf(c.App.Writer, "No admin has been seen for a long time.\nto do: %s\n", wrap(inCluster(c.App, e.Advice()), 7))
}
