package cli

import (
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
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
			{Name: "save", Usage: "copy the key to a file, or print it if FILE is -", ArgsUsage: "FILE", Action: withoutAPI(saveKey)},
			{Name: "restore", Usage: "use a saved key on this computer", ArgsUsage: "FILE", Action: withoutAPI(restoreKey)},
		},
	}
}

// withoutAPI makes a command that copies the key refuse --api.
func withoutAPI(action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.String("api") != "" {
			return pinset.Invalid("the API never sends the key").WithHint("run this command on the computer where pinfold runs, without --api")
		}
		return action(c)
	}
}

func saveKey(c *cli.Context) error {
	dir, err := directory(c)
	if err != nil {
		return err
	}
	if c.Args().First() == "-" {
		return dir.WriteKey(c.App.Writer)
	}

	id, elsewhere, err := dir.SaveKey(c.Args().First())
	switch {
	case err != nil:
		return err
	case config.HasOwnContainer():
		printProblem(c.App.ErrWriter, "warning", "this copy can be lost together with the container. Print the key, and keep it on another disk:\n"+dir.Do(pinset.DoKeySave).String()+" -")
	case !elsewhere:
		printProblem(c.App.ErrWriter, "warning", "this copy would be lost together with this computer's disk. Save the key on another disk, such as a USB stick")
	}

	const done = "Your key is saved. Keep the file secret, and away from this computer.\nOn a new computer: %s"
	return printResult(c, map[string]peer.ID{"id": id}, fmt.Sprintf(done, pinset.DoKeyRestore.With("FILE").At(dir.Program())))
}

func restoreKey(c *cli.Context) error {
	o, err := namingOptions(c)
	if err != nil {
		return err
	}

	var id peer.ID
	var program string
	if o.ClusterName == "" {
		id, err = o.Dir.RestoreKey(c.Args().First())
		program = o.Dir.Program()
	} else {
		id, err = daemon.RestoreFurtherKey(o, c.Args().First())
		program = o.Dir.ProgramFor(o.ClusterName)
	}
	if err != nil {
		return err
	}

	if current, _, _ := o.Dir.ReadClusters(); len(current) > 0 && o.ClusterName == "" {
		return printResult(c, map[string]peer.ID{"id": id}, "Your key is restored.\nnext: "+o.Dir.Do(pinset.DoUp).String())
	}

	const done = "Your key is restored. Never run pinfold on the old computer again.\nnext: ask a member for an invite, and run: %s\nA computer with a shared secret needs no invite: just start it."
	return printResult(c, map[string]peer.ID{"id": id}, fmt.Sprintf(done, pinset.DoJoin.With().At(program)))
}
