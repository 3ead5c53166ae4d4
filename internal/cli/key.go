package cli

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/pinset"
)

func keyCommand() *cli.Command {
	return &cli.Command{
		Name: "key", Usage: "save this computer's key, or restore it on a new computer",
		Description: "With the key, a new computer is the same member again, with the same name, place\n" +
			"and role. Anybody who has the key can act as you.\n\n" +
			"Each cluster has its own key. To restore that of a further cluster, give any\n" +
			"name for it with --cluster, and join it before you restore the next one.\n\nExample: pinfold key save /media/stick/pinfold.key",
		Subcommands: []*cli.Command{
			{Name: "save", Usage: "copy the key to a file", ArgsUsage: "FILE", Action: keyAction(saveKey, pinset.DoKeyRestore.With("FILE"),
				"Your key is saved. Keep the file secret, and away from this computer.\nOn a new computer: %s")},
			{Name: "restore", Usage: "use a saved key on this computer", ArgsUsage: "FILE", Action: keyAction(restoreKey, pinset.DoJoin.With(),
				"Your key is restored. Never run pinfold on the old computer again.\nnext: ask a member for an invite, and run: %s\nA computer with a shared secret needs no invite: just start it.")},
		},
	}
}

// keyAction returns the action of a command that copies the key. In the text done, %s stands for
// the next command, at the program that do returns.
func keyAction(do func(*cli.Context) (id peer.ID, program string, err error), next pinset.Action, done string) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.String("api") != "" {
			return pinset.Invalid("the API never sends the key").WithHint("run this command on the computer where pinfold runs, without --api")
		}
		id, program, err := do(c)
		if err != nil {
			return err
		}
		return printResult(c, map[string]peer.ID{"id": id}, fmt.Sprintf(done, next.At(program)))
	}
}

func saveKey(c *cli.Context) (peer.ID, string, error) {
	dir, err := directory(c)
	if err != nil {
		return "", "", err
	}
	id, elsewhere, err := dir.SaveKey(c.Args().First())
	if err == nil && !elsewhere {
		printProblem(c.App.ErrWriter, "warning", "this copy would be lost together with this computer's disk. Save the key on another disk, such as a USB stick")
	}
	return id, dir.Program(), err
}

func restoreKey(c *cli.Context) (peer.ID, string, error) {
	o, err := namingOptions(c)
	if err != nil {
		return "", "", err
	}
	if o.ClusterName == "" {
		id, err := o.Dir.RestoreKey(c.Args().First())
		return id, o.Dir.Program(), err
	}
	id, err := daemon.RestoreFurtherKey(o, c.Args().First())
	return id, o.Dir.ProgramFor(o.ClusterName), err
}
