package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/text/textfile"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func keyCommand() *cli.Command {
	return &cli.Command{
		Name: "key", Usage: "save this computer's key, or restore it on a new computer",
		Description: "With the key, a new computer is the same member again, with the same name, place\n" +
			"and role. Anybody who has the key can act as you.\n\n" +
			"Private items need only the sheet that `pinfold key print` gives.\n\n" +
			"Each cluster has its own key. To restore that of a further cluster, give any\n" +
			"name for it with --cluster, and join it before you restore the next one.\n\nExample: pinfold key save /media/stick/pinfold.key",
		Subcommands: []*cli.Command{
			{Name: "save", Usage: "copy the key to a file, or print it if FILE is -", ArgsUsage: "FILE", Action: withoutAPI(saveKey)},
			{Name: "restore", Usage: "use a saved key on this computer", ArgsUsage: "FILE", Action: withoutAPI(restoreKey)},
			{
				Name: "print", Usage: "print a sheet with the key for your private items",
				Description: "Keep the sheet away from this computer. It counts as a second copy of the key\nonce you have typed its last six characters.",
				Flags:       []cli.Flag{&cli.StringFlag{Name: "confirm", Usage: "print nothing, and confirm the sheet with its last six `CHARACTERS`"}},
				Action:      withoutAPI(withPeer(printSheet)),
			},
			{Name: "add", Usage: "open private items with an earlier sheet or saved key", ArgsUsage: "FILE", Action: withPeer(addKeys)},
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
	case !elsewhere && agrees(c, "pinfold cannot tell that this file is on another disk than its own data. Is it, as on a USB stick?"):
		if err := dir.NoteKeyElsewhere(); err != nil {
			return err
		}
	case !elsewhere:
		printProblem(c.App.ErrWriter, "warning", "this copy would be lost together with this computer's disk, as far as pinfold can tell. Save the key on another disk, such as a USB stick")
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

func printSheet(c *cli.Context, running *restclient.Client) error {
	typed := c.String("confirm")
	if !c.IsSet("confirm") {
		sheet, err := running.Get(c.Context, privacy.GetSheet)
		if err == nil {
			err = printResult(c, sheet, strings.TrimSpace(sheet.Text))
		}
		if err != nil || sheet.IsSaved {
			return err
		}

		if asker(c) != nil {
			fmt.Fprint(c.App.ErrWriter, "\nPrint the sheet, or copy its last line to paper.\nThen type its last six characters, from the paper: ")
			typed, _ = readAnswer(c)
		}
		if typed == "" {
			printProblem(c.App.ErrWriter, "hint", advise(c, "once it is on paper, give its last six characters: %s", pinset.DoKeyPrint.With("--confirm", "XXXXXX")))
			return nil
		}
	}

	if _, err := running.Call(c.Context, privacy.ConfirmSheet, api.BodyOf(privacy.Typed{Text: typed})); err != nil {
		return err
	}
	fmt.Fprintln(c.App.ErrWriter, "The sheet counts as a second copy of your key. Keep it secret, and away from this computer.")
	return nil
}

func addKeys(c *cli.Context, running *restclient.Client) error {
	text, err := readKeyFile(c, c.Args().First())
	if err != nil {
		return err
	}
	added, err := running.Call(c.Context, privacy.AddKeys, api.BodyOf(privacy.Typed{Text: text}))
	if err != nil {
		return err
	}
	printTypingErrors(c, added.Mended, added.Bad)

	opens := "what that key opens. The cluster has no private item yet"
	if len(added.Opens) > 0 {
		opens = oneLine(pinset.NamePaths(added.Opens, len(added.Opens)))
	}
	if added.New == 0 {
		return printResult(c, added, "This computer has that key already, and opens "+opens+".")
	}
	return printResult(c, added, advise(c, "This computer now opens %s.\nNew versions get this computer's own key, so print a new sheet: %s", opens, pinset.DoKeyPrint))
}

func printTypingErrors(c *cli.Context, mended, bad int) {
	if mended > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("pinfold has mended one wrong character in %s. Compare the file with your paper", count(mended, "key")))
	}
	if bad > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("left out %s with more typing errors", count(bad, "key")))
	}
}

// maxKeyFile is far more than any sheet has.
const maxKeyFile = 64 << 10

// readKeyFile reads a sheet or a saved key, from the standard input if name is -.
func readKeyFile(c *cli.Context, name string) (string, error) {
	if strings.HasPrefix(strings.ToUpper(name), "AGE-SECRET-KEY") {
		return "", pinset.Invalid("this needs a file with the key, and not the key itself").WithHint("to type it in, give - as the file, and end with Ctrl-D")
	}
	from := stdin(c)
	if name != "-" {
		f, err := openFile(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }() // it was only read
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(from), maxKeyFile))
	return string(text), pinset.Wrap(pinset.KindInvalid, err, "read %s", name)
}
