package cli

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

func addCommand() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "add files and keep them", ArgsUsage: "FILE [FILE …]",
		Description: "The files are stored on this computer when the command returns. Other members\n" +
			"then make copies. With -, reads standard input.\n\n" +
			"A directory keeps its dates, permissions and hidden files, except secrets such\n" +
			"as .ssh. It asks about hidden files that you have made private.\nA single file gets the same CID as with `ipfs add`.\n\nData that is too large for one member goes to the members in parts. The command\n" +
			"then returns when they have all parts.\n\nAdding the same path again makes a new version: see `pinfold pin versions`.\n" +
			"It keeps the files that others have added to the item.\n" +
			"To add files to an item: pinfold add beach.jpg --to holiday/2019\n\n" +
			"With --private, only you can open the item. First run: pinfold key print\n\n" +
			"What cannot be read is skipped and named, and the exit code is then not 0. A\nfile .pinfoldignore in a directory works like .gitignore.\n\nExample: pinfold add -r holiday/",
		Flags: slices.Concat(pinFlags(), privateFlags(), importFlags(), readFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: "add directories"},
			&cli.StringFlag{Name: "to", Usage: "put the files into the folder `NAME[/PATH]`, which is made if it is missing; a followed folder gets them in its inbox"},
			&cli.BoolFlag{Name: "replace", Usage: "with --to, replace files with the same names; the older versions keep them"},
			&cli.BoolFlag{Name: "exact", Usage: "make a version with only what is on the disk, without the files that others have added"},
			&cli.BoolFlag{Name: "new-version", Usage: "make a new version without asking, even if another member or folder has used the name"},
			&cli.StringFlag{Name: "wait", Usage: "wait for this `STATE`: pinned (enough copies; the same as --wait alone) or pinned:N (N copies)"},
			durationFlag("wait-timeout", time.Hour, "with --wait, give up after this `TIME`, as in 10m"),
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only CIDs"},
			&cli.BoolFlag{Name: "quieter", Aliases: []string{"Q"}, Usage: "print only the last CID"},
			&cli.BoolFlag{Name: "no-progress", Usage: "do not show the progress"},
		}),
		Action: add,
	}
}

// Each of the importFlags sets the API's query parameter of the same name.
func importFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "wrap-with-directory", Aliases: []string{"w"}, Usage: "put the files into a new directory, so that they keep their names"},
		&cli.IntFlag{Name: "cid-version", Usage: "CID `VERSION`, 0 or 1"},
		&cli.BoolFlag{Name: "raw-leaves", Usage: "use raw blocks for file data (default with CID version 1)"},
		&cli.StringFlag{Name: "chunker", Usage: "cut files into blocks with `CHUNKER`, as in size-1048576, rabin or buzhash", DefaultText: "size-262144"},
		&cli.BoolFlag{Name: "preserve-mtime", Usage: "store when files and directories were last changed", DefaultText: "only for directories"},
		&cli.BoolFlag{Name: "preserve-mode", Usage: "store the permissions of files and directories", DefaultText: "only for directories, and with -w"},
		&cli.BoolFlag{Name: "only-hash", Aliases: []string{"n"}, Usage: "print the CIDs without adding anything"},
	}
}

// readFlags choose the entries of a folder, for `add` and `follow add`.
func readFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "hidden", Aliases: []string{"H"}, Usage: "store all hidden files, even secrets; =false stores none", DefaultText: "all but secrets"},
		&cli.BoolFlag{Name: "no-secrets", Usage: "store hidden files, but no secrets, without asking"},
		&cli.BoolFlag{Name: "like-ipfs", Usage: "store the same files as ipfs add, with the same CIDs"},
		&cli.BoolFlag{Name: "dereference-symlinks", Usage: "also follow symbolic links inside directories"},
		&cli.GenericFlag{Name: "mount", Value: &patterns{}, Usage: "also store the other file system at `PATH`, from now on; can be repeated"},
		&cli.GenericFlag{Name: "ignore", Value: &patterns{}, Usage: "leave out what matches `PATTERN`, as in .gitignore, from now on; can be repeated"},
		&cli.GenericFlag{Name: "unignore", Value: &patterns{}, Usage: "remove a `PATTERN` of --ignore; can be repeated"},
		&cli.BoolFlag{Name: "unignore-all", Usage: "remove all earlier patterns of the folder"},
	}
}

// patterns is the value of a flag that can be repeated. Unlike a StringSliceFlag, it keeps commas
// and spaces.
type patterns []string

func (p *patterns) String() string { return strings.Join(*p, " ") }

func (p *patterns) Set(text string) error {
	*p = append(*p, text)
	return nil
}

func ignorePatterns(c *cli.Context) []string { return *c.Generic("ignore").(*patterns) }

func add(c *cli.Context) error {
	copies, err := newCopyWait(c)
	if err != nil {
		return err
	}

	if err := checkHiddenFlags(c); err != nil {
		return err
	}
	ins, err := scanInputs(c)
	if err != nil {
		return err
	}

	running, err := connect(c)
	if err != nil {
		return err
	}
	if !addsPrivate(c) {
		running = running.WithDecryption(false) // an add can take files from the last version
		printReaders(c, running)
	}
	if c.IsSet("to") {
		return addToFolder(c, running, ins, copies)
	}

	if c.Bool("replace") {
		return pinset.Invalid("--replace works only with --to").WithHint("to make a new version of an item, add the same path again")
	}

	options, err := pinOptions(c, running)
	if err != nil {
		return err
	}

	maps.Copy(options, givenFlags(c, importFlags()))
	if isPrivate, _ := privateChoice(c); isPrivate != nil {
		options.Set("private", strconv.FormatBool(*isPrivate))
	}
	if showsProgress(c) {
		options.Set("progress", "true")
	}
	options.Set("report-waits", "true")
	if c.Bool("exact") || c.Bool("like-ipfs") {
		options.Set("exact", "true")
	} else if asker(c) != nil {
		options.Set("unknown-files", string(pinset.AskAboutUnknown))
	}

	uploads, err := planUploads(c, running, ins, options)
	if err != nil {
		return err
	}

	var splitPins addedSplitPins
	added := api.Filter(uploadAll(c, running, uploads), copies.note)
	if err := printAdded(c, api.Filter(added, splitPins.note), ins.progressBar(c)); err != nil {
		return err
	}

	err = cmp.Or(ins.printSummary(c), uploads.rememberPatterns(c), uploads.storeChoices(c, running))
	splitPins.print(c, running)
	if err := cmp.Or(copies.await(c, running), err); err != nil {
		return err
	}
	if addsPrivate(c) && c.String("wait") != "" {
		return offerPlainCopies(c, running)
	}
	return nil
}

func printAdded(c *cli.Context, added iter.Seq2[api.Added, error], bar *progressBar) error {
	read := map[string]uint64{} // how many bytes of each file the daemon has read so far, by file name
	var last api.Added
	var parts *handoverProgress
	var waiting string // for what the daemon has last said that it waits
	onlyRoots := onTerminal(c.App.Writer) && !c.Bool("verbose") && !c.Bool("only-hash")
	_, err := forEach(added, func(a api.Added) error {
		if a.Waiting != "" {
			if a.Waiting != waiting { // each block of a file can wait
				bar.Clear()
				fmt.Fprintln(c.App.ErrWriter, a.Waiting)
			}
			waiting = a.Waiting
			return nil
		}
		if a.Handover != nil {
			if parts == nil {
				parts = newHandoverProgress(c, bar)
			}
			parts.update(*a.Handover)
			return nil
		}
		if a.CID == nil && parts != nil {
			return nil // the bar shows what has arrived, and not what was read
		}
		if a.CID == nil {
			before, isKnown := read[a.Name]
			if !isKnown {
				bar.Add(1, 0)
			}
			bar.Add(0, int64(a.Bytes-before))
			read[a.Name] = a.Bytes
			return nil
		}

		if a.Warning != "" {
			bar.Clear()
			printProblem(c.App.ErrWriter, "warning", a.Warning)
		}

		defer printEnd(c, cmp.Or(a.Name, "the item"), a.ExpireAt)

		last = a
		delete(read, a.Name)
		switch {
		case c.Bool("quieter"):
			return nil
		case c.Bool("json"):
			return printJSON(c, a)
		case c.Bool("quiet"):
			bar.Clear()
			_, err := fmt.Fprintln(c.App.Writer, *a.CID)
			return err
		case onlyRoots && strings.Contains(a.Name, "/"):
			return nil
		}

		bar.Clear()
		_, err := fmt.Fprintf(c.App.Writer, "added %s %s\n", *a.CID, a.Name)
		return err
	})
	bar.Clear()
	if err == nil && c.Bool("quieter") && last.CID != nil {
		_, err = fmt.Fprintln(c.App.Writer, *last.CID)
	}
	return err
}

// input is an argument of `pinfold add`.
type input struct {
	path string       // absolute, or "-"
	name string       // "" for standard input
	tree *folder.Tree // nil for standard input

	*settled
}

// settled is what the user and the peer have said about an input.
type settled struct {
	patterns []string
	declined []string          // paths of the secrets that the user has chosen to leave out
	private  *privacy.Prepared // nil for a plain item
	recalled *privacy.Recalled // nil unless it continues an item of an earlier computer
	rules    *guard.Rules
}

func (in input) isStdin() bool { return in.tree == nil }

// hasOneReader reports whether only the user can open the input's item, which may then have secrets.
func (in input) hasOneReader() bool { return in.private != nil && !in.private.HasOthers }

type inputs []input

// scanInputs lists the files and directories that the user wants to add. It follows symbolic links
// that the user has named.
func scanInputs(c *cli.Context) (ins inputs, err error) {
	opts := folder.Options{Hidden: folder.ChooseHidden(hiddenFlag(c)), Dereference: c.Bool("dereference-symlinks"), Ignore: ignorePatterns(c)}
	if dir, err := givenDirectory(c); err == nil {
		opts.DataDir = string(dir.Home())
	}

	args := expandWildcards(runtime.GOOS, c.Args().Slice(), c.Bool("hidden"))
	prepared, err := prepareAdd(c, args)
	if err != nil {
		return nil, err
	}

	names := map[string]bool{}
	for i, in := range prepared {
		if args[i] != "-" {
			if in, err = in.scan(c, args[i], opts); err != nil {
				return nil, err
			}
		}
		if in.name != "" && names[in.name] {
			return nil, pinset.Invalid("two files have the name %q", in.name).WithHint("add them with separate commands")
		}
		names[in.name] = true
		ins = append(ins, in)
	}

	if len(ins) > 0 && len(ins.readable()) == 0 {
		return nil, pinset.Wrap(pinset.KindInvalid, ins[0].tree.Err(), "add %s", c.Args().First())
	}
	return ins, nil
}

func (in input) scan(c *cli.Context, arg string, opts folder.Options) (input, error) {
	info, err := os.Stat(arg)
	if err != nil {
		return in, pinset.Wrap(pinset.KindNotFound, err, "add %s", arg)
	}
	if info.IsDir() && !c.Bool("recursive") {
		return in, pinset.Invalid("%s is a directory", arg).WithHint("%s", pinset.DoAdd.With("-r", pinset.Name(arg)))
	}

	if info.IsDir() {
		if opts.Ignore, err = in.folderPatterns(c, nil); err != nil {
			return in, err
		}
	}

	in.patterns = opts.Ignore
	if in.hasOneReader() && hiddenFlag(c) == nil && !c.Bool("no-secrets") {
		opts.Hidden = folder.AllHidden
	}
	in.tree, err = folder.Scan(c.Context, arg, opts)
	return in, err
}

// folderPatterns returns the patterns of this and of earlier commands for a folder. The peer on this computer
// remembers them. A peer elsewhere must not learn them. In a later call, again has the item that the folder continues.
func (in input) folderPatterns(c *cli.Context, again *api.VersionRef) ([]string, error) {
	running, err := connect(c)
	if err != nil || c.String("api") != "" {
		return ignorePatterns(c), err
	}
	path, name := in.path, in.itemName(c)
	if c.Bool("only-hash") { // changes nothing
		known, err := running.Call(c.Context, follow.Patterns, api.BodyOf(follow.PatternChange{Path: path, Name: name, DryRun: true}))
		return append(known, ignorePatterns(c)...), err
	}

	change := follow.PatternChange{Path: path, Name: name, Ignore: ignorePatterns(c), Unignore: *c.Generic("unignore").(*patterns), UnignoreAll: c.Bool("unignore-all")}
	if again != nil {
		change.Continues, change.Unignore = *again, nil
	}
	return running.Call(c.Context, follow.Patterns, api.BodyOf(change))
}

// itemName returns the name of the input's item, unless the inputs are wrapped.
func (in input) itemName(c *cli.Context) string {
	if in.recalled != nil {
		return in.recalled.Version.Name
	}
	return cmp.Or(c.String("name"), save.Shorten(in.name, pinset.MaxName))
}

// readable leaves out the inputs of which nothing can be stored.
func (ins inputs) readable() inputs {
	return slices.DeleteFunc(slices.Clone(ins), func(in input) bool { return !in.isStdin() && in.tree.Err() != nil })
}
