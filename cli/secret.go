package cli

import (
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
)

func secretCommand() *cli.Command {
	return &cli.Command{
		Name: "secret", Usage: "change the cluster's secret (admins only)",
		Description: "With the secret, members find each other after their addresses have changed.\n" +
			"Every invite contains it. `pinfold peers evict` changes it by itself.",
		Subcommands: []*cli.Command{{
			Name: "rotate", Usage: "make a new secret, and close unlimited invites",
			Description: "Use this if an invite has reached the wrong people. The members get the new\n" +
				"secret by themselves, also those that are offline now. Other open invites still\n" +
				"work, but only while one of the addresses in them does.",
			Action: withPeer(func(c *cli.Context, running *client.Client) error {
				if err := client.Do(c.Context, running, members.RotateSecret, api.None{}); err != nil {
					return err
				}
				return printDone(c, "Changed the secret, and closed the invites without limits.\nThe members get the new secret by themselves.")
			}),
		}},
	}
}
