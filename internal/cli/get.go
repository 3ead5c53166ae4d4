package cli

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

func getCommand() *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "download a file or directory, or all items", ArgsUsage: "[CID[/PATH]]",
		Description: "Reads from this computer's IPFS node if it has the data, otherwise from other\n" +
			"members or from the public IPFS network. If data is missing, get saves all\n" +
			"the rest, lists what is missing, and fails. Run it again to continue. If a\n" +
			"member with the data goes offline meanwhile, get waits for it.\n\n" +
			"If -o names an existing directory, get adds what it lacks, and deletes nothing.\n" +
			"Files with other content stay and are listed, unless you give --force.\n\n" +
			"What is neither a file nor a directory is saved as a CAR file. A CAR file that\n" +
			"lacks blocks is kept under a name with \"incomplete\" in it.\n\n" +
			"A list becomes a directory with what the members have of it, and report.csv.\n\n" +
			"With --disk, get works offline. It reads the block folders of the embedded IPFS\n" +
			"node or of Kubo, changes nothing in them, and saves all files that it finds.\n\n" +
			"With --bag, get writes a BagIt bag (RFC 8493) into a new directory. It becomes a\n" +
			"bag only when all files are there.\n\n" +
			"Examples:\n  pinfold get CID -o holiday\n  pinfold get --all -o everything\n  pinfold get --all --disk /media/old --disk ~/.ipfs -o rescued",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "save as `PATH`", DefaultText: "the last part of the path"},
			&cli.BoolFlag{Name: "force", Usage: "replace existing files that have other content"},
			&cli.BoolFlag{Name: "all", Usage: "save every item under its name, in the directory that -o names"},
			&cli.BoolFlag{Name: "car", Usage: "save a CAR file, with all blocks as they are"},
			&cli.BoolFlag{Name: "bag", Usage: "save a BagIt bag, with the checksums of all files"},
			&cli.StringSliceFlag{Name: "disk", Usage: "with --all, read the blocks or encrypted folders in `DIR`; can be repeated"},
			&cli.StringSliceFlag{Name: "key", Usage: "with --disk, open private items with the sheet in `FILE`; can be repeated"},
			timeoutFlag(), versionFlag(), allVersionsFlag("with --all, save older versions, too"),
		},
		Action: get,
	}
}

func get(c *cli.Context) (err error) {
	if c.Bool("all") == c.Args().Present() || c.Bool("all") && c.String("output") == "" {
		return pinset.Invalid("%s: name one file or directory, or use --all with -o", c.Command.HelpName).
			WithHint("usage: pinfold get CID[/PATH], or pinfold get --all -o DIR")
	}
	if c.IsSet("disk") && !c.Bool("all") {
		return pinset.Invalid("--disk works only with --all").WithHint("usage: pinfold get --all --disk DIR -o OUT")
	}
	if c.IsSet("key") && !c.IsSet("disk") {
		return pinset.Invalid("--key works only with --disk").WithHint("to give this computer a further key: %s", pinset.DoKeyAdd.With("FILE"))
	}
	if c.IsSet("disk") && c.Bool("bag") {
		return pinset.Invalid("--bag does not work with --disk, because disks do not show whether files are missing").WithHint("leave out --bag")
	}

	from := c.Args().First()
	to := filepath.Clean(cmp.Or(c.String("output"), baseName(from)))
	if parent, err := os.Stat(filepath.Dir(to)); err != nil || !parent.IsDir() {
		return pinset.Invalid("save to %s: the directory %s does not exist", to, filepath.Dir(to)).WithHint("mkdir -p %s", filepath.Dir(to))
	}
	if !c.Bool("all") {
		return download(c, func(running *restclient.Client, path string) (err error) {
			name := ""
			if !c.Bool("car") {
				name = nameToSave(fileNameAt(c, running, path))
			}
			if c.String("output") == "" && !c.Bool("bag") {
				to = cmp.Or(name, to)
			}

			if running, err = clientToSave(c, running, to, slices.Values([]string{path})); err != nil {
				return err
			}
			defer awaitHolders(c, running)(&err)
			result, err := saveOrBag(c, running, path, to, func(to string, o save.Options) (save.Result, error) {
				o.IsForeign = isForeign(c, running, path)
				o.Name = cmp.Or(name, o.Name)
				return save.One(c.Context, sourceToSave(c, running), path, to, o)
			})
			err = cmp.Or(err, rememberDecrypted(c, result, decryptedBy(c, running)))
			return cmp.Or(printSaved(c, from, cmp.Or(result.Path, to), result, err), checkSteady(c, running, path))
		})
	}
	if c.IsSet("disk") {
		result, err := saveFromDisks(c, to)
		return printSaved(c, "", to, result, err)
	}

	running, err := connect(c)
	if err == nil {
		running, err = clientToSave(c, running, to, privateRoots(c, running))
	}
	if err != nil {
		return err
	}

	defer awaitHolders(c, running)(&err)
	var conflict error
	var saved []string
	privates := map[string]guard.Item{}
	pins := api.Filter(pinsToSave(c, running, &conflict), func(p *pinset.Pin) bool {
		if p.IsPrivate() {
			privates[p.CID.String()] = guard.Item{ID: p.ID(), Name: p.Name}
		}
		if p.IsPrivate() && !c.Bool("car") {
			p.Name = cmp.Or(nameToSave(fileNameAt(c, running, p.CID.String())), p.Name)
		}
		if !p.Rescued {
			saved = append(saved, p.CID.String())
		}
		return true
	})
	result, err := saveOrBag(c, running, "", to, func(to string, o save.Options) (save.Result, error) {
		return save.All(c.Context, sourceToSave(c, running), pins, to, o)
	})
	err = cmp.Or(err, rememberDecrypted(c, result, func(root string) guard.Item {
		if privates[root].ID == 0 || !describeVersion(c, running, root, nil).CanRead {
			return guard.Item{}
		}
		return privates[root]
	}))
	return cmp.Or(printSaved(c, "", to, result, err), checkSteady(c, running, saved...), conflict)
}

// isForeign reports whether an IPFS path leads into data that no member has added from files.
func isForeign(c *cli.Context, running *restclient.Client, path string) bool {
	at, err := pinset.ParseExactAddress(path)
	if err != nil {
		return true
	}
	s, _ := running.Status(c.Context, at.Root, true) // after an error, the data counts as foreign
	return !slices.ContainsFunc(s.Pins, pinset.Pin.IsFromFiles)
}

func sourceToSave(c *cli.Context, running *restclient.Client) save.Source {
	source := listfolder.NewReader(running)
	source.AsCARs = c.Bool("car")
	return source
}

// pinsToSave yields the pins for `get --all`, sorted by key. Besides older versions, it leaves out
// nothing without a warning. It stores the first conflictError in conflict.
func pinsToSave(c *cli.Context, running *restclient.Client, conflict *error) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		var all []pinset.Pin
		for p, err := range running.Pins(c.Context) {
			if err != nil {
				yield(p, err)
				return
			}
			all = append(all, p)
		}

		newest := pinset.Newest{}
		leftOut := map[pinset.ItemKey]bool{}
		for _, item := range pinset.GroupItems(all) {
			for _, p := range item.Unfinished {
				printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q is left out, because adding it has not ended", p.Title()))
			}
			if slices.ContainsFunc(item.Versions, pinset.Pin.IsPrivate) {
				if err := checkVersion(c, running, item.Newest().CID.String(), item); err != nil {
					printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q is left out: %s", item.Name, pinset.Message(err)))
					leftOut[item.Key] = true
					*conflict = cmp.Or(*conflict, err)
				}
			}
			if len(item.Versions) > 1 && !c.Bool("all-versions") {
				newest[item.Key] = item.Newest()
				warnOfConflicts(c, running, item)
				*conflict = cmp.Or(*conflict, conflictError(c, item))
			}
		}

		for _, p := range all {
			if !p.IsPlaceholder() && !newest.Replaces(p) && !leftOut[p.ItemKey()] && !yield(p, nil) {
				return
			}
		}
	}
}

// saveOrBag calls fill, with --bag for the payload of a bag. from is the IPFS path, or "" for all pins.
func saveOrBag(c *cli.Context, running *restclient.Client, from, to string, fill save.Func) (save.Result, error) {
	if c.Bool("bag") {
		return save.Bag(c.Context, from, to, saveOptionsOf(c, running), fill)
	}
	return fill(to, saveOptionsOf(c, running))
}

// saveOptionsOf returns the options of a command that saves files. It makes the client, which can
// be nil, say only once that it waits, because there is one request for each large file.
func saveOptionsOf(c *cli.Context, running *restclient.Client) save.Options {
	o := save.Options{Overwrite: c.Bool("force"), Name: baseName(c.Args().First()), Asked: c.Args().First()}
	o.AsCAR = c.Bool("car")
	o.IsNamed = c.String("output") != "" || c.Bool("bag")
	o.IntoExisting = o.Overwrite || c.String("output") != ""
	if running != nil {
		running.Notify = sync.OnceFunc(running.Notify)
	}
	o.NewBar = func(total int64) save.Bar {
		bar := newProgressBar(c, "saving", total)
		if running != nil && bar.isLive {
			running.Notify = nil
		}
		bar.Add(0, 0)
		return bar
	}
	return o
}

// printSaved prints the result of get. It returns an error if anything was not saved.
func printSaved(c *cli.Context, from, to string, r save.Result, err error) error {
	if r.Inexact > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("this disk has not kept the time or the permissions of %d of the files and directories", r.Inexact))
	}
	if r.Links > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("a bag cannot contain symbolic links, so %s lists %s", save.LinksFile, count(r.Links, "link")))
	}

	var lines []string
	fields := map[string]any{"path": from, "saved": to}
	for _, n := range r.Renamed {
		lines = append(lines, fmt.Sprintf("saved under another name: %s is %q", oneLine(n.Path), n.Name))
		fields["renamed"] = r.Renamed
	}

	for _, p := range r.Problems {
		lines = append(lines, "not saved: "+oneLine(p.Path)+": "+oneLine(p.Reason))
		fields["missing"] = r.Problems
	}

	if err == nil && len(r.Problems) == 0 {
		text := "saved as " + to
		if c.IsSet("restore") {
			text = "restored the deleted files in " + to
		}
		if c.IsSet("disk") {
			text += describeSaved(to)
		}
		return printResult(c, fields, strings.Join(append(lines, text), "\n"))
	}
	if len(lines) > 0 {
		err = cmp.Or(err, printResult(c, fields, strings.Join(lines, "\n")))
	}
	if err != nil {
		return err
	}
	return incomplete(c, to, r.Problems)
}

// incomplete returns the error of a command that has not saved everything.
func incomplete(c *cli.Context, to string, problems []save.Problem) error {
	differs := slices.ContainsFunc(problems, func(p save.Problem) bool { return errors.Is(p.Err, save.ErrDiffers) })
	lacksData := slices.ContainsFunc(problems, save.Problem.IsLost)
	lacksItems := slices.ContainsFunc(problems, func(p save.Problem) bool {
		_, isInList := listfolder.ListOf(p.From)
		return p.IsLost() && !isInList
	})

	kind := pinset.KindConflict
	hint := "see the reasons above. Save these files on another disk, or remove the cause and run the command again"
	switch {
	case lacksData && c.IsSet("disk"):
		kind = pinset.KindNotFound
		hint = "add the disks of other members, each with --disk. Then run the command again, which continues where it stopped"
	case lacksData && !lacksItems:
		kind = pinset.KindInternal
		hint = listfolder.ReportName + " has the state of each address. If you run the same command later, it adds what the members have found"
	case lacksData:
		kind = pinset.KindNotFound
		hint = "to see whether the data was never found or its members are offline: pinfold status CID. If you run the same command later, it continues where it stopped"
	case differs:
		hint = "to replace the files that have other content, add --force. To keep both, save to another directory"
	}
	return pinset.Errorf(kind, "%s is incomplete: %d of its files and directories could not be saved", to, len(problems)).WithHint("%s", hint)
}
