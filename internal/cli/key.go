package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/privacy/sheet"
	"github.com/pinfold/pinfold/internal/text/keyline"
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
		Name: "key", Usage: "print or save your sheet, or restore it on a new computer",
		Description: "Your sheet is all that you must keep. With it, a new computer is the same member\n" +
			"again, and opens your private items. Anybody who has it can act as you.\n\n" +
			"Each cluster has its own sheet. To restore that of a further cluster, give any\n" +
			"name for it with --cluster, and join it before you restore the next one.\n\nExample: pinfold key save /media/stick/pinfold.key",
		Subcommands: []*cli.Command{
			{Name: "save", Usage: "write your sheet to a file, or print it if FILE is -", ArgsUsage: "FILE", Action: withoutAPI(saveKey)},
			{Name: "restore", Usage: "make this computer the member of a sheet", ArgsUsage: "FILE", Action: withoutAPI(restoreKey)},
			{
				Name: "print", Usage: "print your sheet",
				Description: "Keep the sheet away from this computer. It counts as a second copy of your key\nonce you have typed its line from the paper.",
				Flags:       []cli.Flag{&cli.BoolFlag{Name: "confirm", Usage: "print nothing, and read the sheet's line from the terminal or standard input"}},
				Action:      withoutAPI(withPeer(printSheet)),
			},
			{Name: "add", Usage: "only open the private items of an earlier sheet", ArgsUsage: "FILE", Action: withPeer(addKeys)},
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

	file := c.Args().First()
	if file == "-" {
		return dir.WriteKey(c.App.Writer)
	}
	saved, err := dir.SaveKey(file)
	switch {
	case err != nil:
		return err
	case config.HasOwnContainer():
		printProblem(c.App.ErrWriter, "warning", "this copy can be lost together with the container. Print the key, and keep it on another disk:\n"+dir.Do(pinset.DoKeySave).String()+" -")
	case isAway(c, dir, file):
		if err := dir.NoteCopy(saved); err != nil {
			return err
		}
	default:
		printProblem(c.App.ErrWriter, "warning", "this copy would be lost together with this computer's disk, as far as pinfold can tell. Save the key on another disk, such as a USB stick")
	}

	const done = "Your sheet is saved. Keep the file secret, and away from this computer.\nOn a new computer: %s"
	return printResult(c, map[string]peer.ID{"id": saved.Member.ID()}, fmt.Sprintf(done, pinset.DoKeyRestore.With("FILE").At(dir.Program())))
}

// isAway reports whether a file with keys would outlive this computer. Where the disks do not show that, only a person can say so.
func isAway(c *cli.Context, dir datadir.Dir, file string) bool {
	if file != "-" && dir != "" && dir.IsOutlivedBy(file) {
		return true
	}
	return agrees(c, "pinfold cannot tell that this key is kept away from this computer's disk. Is it, as on paper or a USB stick?")
}

func restoreKey(c *cli.Context) error {
	o, err := namingOptions(c)
	if err != nil {
		return err
	}
	text, err := readKeyFile(c, c.Args().First())
	if err != nil {
		return err
	}
	typed, err := sheet.ReadMember(text)
	if err != nil {
		return err
	}
	printTypingErrors(c, len(typed.Mended), typed.Bad)

	dir, program := o.Dir, o.Dir.Program()
	if o.ClusterName == "" {
		err = dir.RestoreKey(typed.Sheet)
	} else {
		dir, err = daemon.RestoreFurtherKey(o, typed.Sheet)
		program = o.Dir.ProgramFor(o.ClusterName)
	}
	if err != nil {
		return err
	}

	if !isAway(c, dir, c.Args().First()) {
		confirm := pinset.DoKeyPrint.With("--confirm").At(program)
		printProblem(c.App.ErrWriter, "note", "this file does not count as a copy of your key. Once pinfold runs, type the line from your paper: "+confirm.String())
	} else if err := dir.NoteCopy(typed); err != nil {
		return err
	}

	result := map[string]peer.ID{"id": typed.Member.ID()}
	if current, _, _ := o.Dir.ReadClusters(); len(current) > 0 && o.ClusterName == "" {
		return printResult(c, result, "Your key is restored.\nnext: "+o.Dir.Do(pinset.DoUp).String())
	}
	next := pinset.DoJoin.With().At(program).String()
	if typed.Directions.Cluster == "" {
		next = "ask a member for an invite, and run: " + next
	}
	return printResult(c, result, "Your key is restored. Never run pinfold on the old computer again.\nnext: "+next+"\nA computer with a shared secret needs no invite: just start it.")
}

func printSheet(c *cli.Context, running *restclient.Client) error {
	current, err := running.Get(c.Context, privacy.GetSheet)
	if err != nil {
		return err
	}
	if c.Bool("confirm") {
		return confirmSheet(c, running, current)
	}

	if err := printResult(c, current, strings.TrimSpace(current.Text)); err != nil || !current.IsOutdated {
		return err
	}
	if len(current.Unconfirmed) == 0 { // only what finds the cluster is new
		return running.Do(c.Context, privacy.ConfirmSheet, api.BodyOf(privacy.Typed{}))
	}
	if asker(c) != nil {
		fmt.Fprintln(c.App.ErrWriter, "\nPrint the sheet, or copy its first rows to paper. To do that later, press Enter.")
		if isDone, err := askForLines(c, running, current); isDone || err != nil {
			return err
		}
	}
	printProblem(c.App.ErrWriter, "hint", advise(c, "it counts once you have typed its line from the paper: %s", pinset.DoKeyPrint.With("--confirm")))
	return nil
}

const sheetCounts = "The sheet counts as a second copy of your key. Keep it secret, and away from this computer."

func confirmSheet(c *cli.Context, running *restclient.Client, current privacy.Sheet) error {
	if asker(c) != nil {
		isDone, err := askForLines(c, running, current)
		if err == nil && !isDone {
			err = pinset.Errorf(pinset.KindRefused, "the sheet is not confirmed yet")
		}
		return err
	}

	text, err := readKeyFile(c, "-")
	if err != nil {
		return err
	}
	isDone, current, err := confirmLines(c, running, text)
	if err == nil && !isDone {
		err = pinset.Invalid("the sheet has further lines").WithHint("also give those that begin with %s", english.WordSeries(current.Unconfirmed, "and"))
	}
	return err
}

// askForLines asks until she has typed all lines without an error, or an empty one.
func askForLines(c *cli.Context, running *restclient.Client, current privacy.Sheet) (isDone bool, _ error) {
	if len(current.Unconfirmed) == 0 {
		isDone, _, err := confirmLines(c, running, "")
		return isDone, err
	}

	for {
		fmt.Fprintf(c.App.ErrWriter, "From the paper, type the line that begins with %s\n", current.Unconfirmed[0])
		typed, _ := readAnswer(c)
		if typed == "" {
			return false, nil
		}

		isDone, next, err := confirmLines(c, running, typed)
		switch {
		case pinset.KindOf(err) == pinset.KindInvalid:
			printProblem(c.App.ErrWriter, "error", pinset.Message(err)+"; "+pinset.TodoOf(err).Advice)
		case isDone || err != nil:
			return isDone, err
		default:
			current = next
		}
	}
}

// confirmLines sends what she has typed, and says so if that was all.
func confirmLines(c *cli.Context, running *restclient.Client, typed string) (isDone bool, current privacy.Sheet, err error) {
	if err := running.Do(c.Context, privacy.ConfirmSheet, api.BodyOf(privacy.Typed{Text: typed})); err != nil {
		return false, current, err
	}
	if current, err = running.Get(c.Context, privacy.GetSheet); err != nil {
		return false, current, err
	}

	hasOnlyReadingKey := current.IsSaved && slices.Equal(current.Unconfirmed, []string{keyline.Prefix})
	switch {
	case len(current.Unconfirmed) == 0:
		fmt.Fprintln(c.App.ErrWriter, sheetCounts)
	case hasOnlyReadingKey:
		fmt.Fprintln(c.App.ErrWriter, wrap("This key opens your private items, and counts as a second copy. Only the line "+keyline.Prefix+" of a new sheet makes you the same member again.", 0))
	default:
		return false, current, nil
	}
	return true, current, nil
}

func addKeys(c *cli.Context, running *restclient.Client) error {
	text, err := readKeyFile(c, c.Args().First())
	if err != nil {
		return err
	}
	if _, err := sheet.Read(text); err != nil { // before the question
		return err
	}

	var dir datadir.Dir
	if hasPeerHere(c) {
		dir, _ = givenDirectory(c) // without it, a person is asked
	}
	added, err := running.Call(c.Context, privacy.AddKeys, api.BodyOf(privacy.Typed{Text: text, IsAway: isAway(c, dir, c.Args().First())}))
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
	return printResult(c, added, advise(c, "This computer now opens %s.\nA new sheet has all keys of this computer: %s", opens, pinset.DoKeyPrint))
}

func printTypingErrors(c *cli.Context, mended, bad int) {
	if mended > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("pinfold has mended one wrong character in %s. Compare the file with your paper", count(mended, "key")))
	}
	if bad > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("left out %s with more typing errors", count(bad, "key")))
	}
}

// readKeyFile reads a sheet or a saved key, from the standard input if name is -.
func readKeyFile(c *cli.Context, name string) (string, error) {
	if _, err := sheet.Read(name); err == nil {
		return "", pinset.Invalid("this needs a file with the key, and not the key itself").WithHint("to type it in, give - as the file, and end with Ctrl-D")
	}
	from := stdin(c)
	if name == "-" && onTerminal(c.App.Reader) {
		fmt.Fprintln(c.App.ErrWriter, "Type or paste the key, and end with Ctrl-D:")
	}
	if name != "-" {
		f, err := openFile(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = f.Close() }() // it was only read
		from = f
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(from), sheet.MaxSize))
	return string(text), pinset.Wrap(pinset.KindInvalid, err, "read %s", name)
}
