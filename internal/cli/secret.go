package cli

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
)

func secretCommand() *cli.Command {
	return &cli.Command{
		Name: "secret", Usage: "open or close a shared secret (admins only)",
		Description: "Hosts with the same PINFOLD_SECRET join one cluster while that secret is open.\n" +
			"`pinfold peers evict` closes it by itself, and changes the rendezvous key, with\n" +
			"which members find each other.",
		Subcommands: []*cli.Command{{
			Name: "rotate", Usage: "close the old secret, and open a new one",
			Description: "To open a new shared secret, first set it, and restart pinfold.\n\n" +
				"Also use this if an invite has reached the wrong people. The members get a new\n" +
				"rendezvous key, also those that are offline now. Other open invites still\n" +
				"work, but only while one of the addresses in them does.",
			Flags:  []cli.Flag{yesFlag(asksNothing)},
			Action: shows(rights.RotateSecret, printRotated),
		}},
	}
}

func printRotated(c *cli.Context, r rights.Rotated) {
	fmt.Fprintln(c.App.Writer, "Changed the rendezvous key, and closed the invites without limits.\nThe members get the new key by themselves.")
	switch r.Secret {
	case identity.SecretOpen:
		fmt.Fprintln(c.App.Writer, "The new shared secret is open: computers that have it can join now.")
	case identity.SecretClosed:
		fmt.Fprintln(c.App.Writer, "The shared secret is closed for good. To open a new one, set PINFOLD_SECRET,\nrestart pinfold, and repeat this command.")
	}
}
