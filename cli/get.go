package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/schollz/progressbar/v3"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func getCommand() *cli.Command {
	return &cli.Command{
		Name: "get", Usage: "download a file or directory, or all pins", ArgsUsage: "[CID[/PATH]]",
		Description: "Reads from this peer's IPFS node if it has the data, otherwise from other\n" +
			"members or from the public IPFS network. If data is missing, get saves all\n" +
			"the rest, lists what is missing, and fails. Run it again to continue.\n\n" +
			"If -o names an existing directory, get adds what it lacks, and deletes nothing.\n" +
			"Files with other content stay and are listed, unless you give --force.\n\n" +
			"What is neither a file nor a directory is saved as a CAR file. A CAR file that\n" +
			"lacks blocks is kept under a name with \"incomplete\" in it.\n\n" +
			"With --disk, get needs no peer. It reads the block folders of the embedded IPFS\n" +
			"node or of Kubo, changes nothing in them, and saves all files that it finds.\n\n" +
			"With --bag, get writes a BagIt bag (RFC 8493) into a new directory. It becomes a\n" +
			"bag only when all files are there.\n\n" +
			"Examples:\n  pinfold get CID -o holiday\n  pinfold get --all -o everything\n  pinfold get --all --disk /media/old --disk ~/.ipfs -o rescued",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "save as `PATH`", DefaultText: "the last part of the path"},
			&cli.BoolFlag{Name: "force", Usage: "replace existing files that have other content"},
			&cli.BoolFlag{Name: "all", Usage: "save every pin under its name, in the directory that -o names"},
			&cli.BoolFlag{Name: "car", Usage: "save a CAR file, with all blocks as they are"},
			&cli.BoolFlag{Name: "bag", Usage: "save a BagIt bag, with the checksums of all files"},
			&cli.StringSliceFlag{Name: "disk", Usage: "with --all, read the blocks in `DIR`; can be repeated"},
			versionFlag(), allVersionsFlag("with --all, save older versions, too"),
		},
		Action: get,
	}
}

func get(c *cli.Context) error {
	if c.Bool("all") == c.Args().Present() || c.Bool("all") && c.String("output") == "" {
		return pinset.Invalid("%s: name one file or directory, or use --all with -o", c.Command.HelpName).
			WithHint("usage: pinfold get CID[/PATH], or pinfold get --all -o DIR")
	}
	if c.IsSet("disk") && !c.Bool("all") {
		return pinset.Invalid("--disk works only with --all").WithHint("usage: pinfold get --all --disk DIR -o OUT")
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
		return download(c, func(running *client.Client, path string) error {
			result, err := saveOrBag(c, running, path, to, func(to string, o saveOptions) (saveResult, error) {
				return saveOne(c.Context, running, path, to, o)
			})
			return printSaved(c, from, cmp.Or(result.path, to), result, err)
		})
	}
	if c.IsSet("disk") {
		result, err := saveFromDisks(c, to)
		return printSaved(c, "", to, result, err)
	}

	running, err := connect(c)
	if err != nil {
		return err
	}

	pins := pinsToSave(c, running)
	result, err := saveOrBag(c, running, "", to, func(to string, o saveOptions) (saveResult, error) {
		return saveAll(c.Context, running, pins, to, o)
	})
	return printSaved(c, "", to, result, err)
}

// pinsToSave yields the pins for `get --all`, sorted by key. Besides older versions, it leaves out
// nothing without a warning.
func pinsToSave(c *cli.Context, running *client.Client) iter.Seq2[pinset.Pin, error] {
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
		for _, item := range pinset.GroupItems(all) {
			for _, p := range item.Unfinished {
				printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("%q is left out, because adding it has not ended", p.Title()))
			}
			if len(item.Versions) > 1 && !c.Bool("all-versions") {
				newest[item.Key] = item.Newest()
				warnOfConflicts(c, running, item)
			}
		}

		for _, p := range all {
			if !p.IsPlaceholder() && !newest.Replaces(p) && !yield(p, nil) {
				return
			}
		}
	}
}

// saveOrBag calls save, with --bag for the payload of a bag. from is the IPFS path, or "" for all pins.
func saveOrBag(c *cli.Context, running *client.Client, from, to string, save saveFunc) (saveResult, error) {
	if c.Bool("bag") {
		return saveBag(c.Context, from, to, saveOptionsOf(c, running), save)
	}
	return save(to, saveOptionsOf(c, running))
}

// saveOptionsOf returns the options of a command that saves files. It makes the client, which can
// be nil, say only once that it waits, because there is one request for each large file.
func saveOptionsOf(c *cli.Context, running *client.Client) saveOptions {
	o := saveOptions{overwrite: c.Bool("force"), name: baseName(c.Args().First()), asked: c.Args().First()}
	o.asCAR = c.Bool("car")
	o.isNamed = c.String("output") != "" || c.Bool("bag")
	o.intoExisting = o.overwrite || c.String("output") != ""
	hasBar := onTerminal(c.App.ErrWriter) && !c.Bool("json")
	if running != nil {
		running.Notify = sync.OnceFunc(running.Notify)
	}
	if hasBar {
		o.newBar = func(total int64) *progressbar.ProgressBar {
			if running != nil {
				running.Notify = nil
			}
			return newProgressBar(c, "saving", total, true)
		}
	}
	return o
}

// printSaved prints the result of get. It returns an error if anything was not saved.
func printSaved(c *cli.Context, from, to string, r saveResult, err error) error {
	if r.inexact > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("this disk has not kept the time or the permissions of %d of the files and directories", r.inexact))
	}
	if r.links > 0 {
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("a bag cannot contain symbolic links, so %s lists %s", linksFile, count(r.links, "link")))
	}

	var lines []string
	fields := map[string]any{"path": from, "saved": to}
	for _, n := range r.renamed {
		lines = append(lines, fmt.Sprintf("saved under another name: %s is %q", oneLine(n.Path), n.Name))
		fields["renamed"] = r.renamed
	}

	for _, p := range r.problems {
		lines = append(lines, "not saved: "+oneLine(p.Path)+": "+oneLine(p.Reason))
		fields["missing"] = r.problems
	}

	if err == nil && len(r.problems) == 0 {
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
	return incomplete(c, to, r.problems)
}

// incomplete returns the error of a command that has not saved everything.
func incomplete(c *cli.Context, to string, problems []unsaved) error {
	differs := slices.ContainsFunc(problems, func(p unsaved) bool { return errors.Is(p.err, errDiffers) })
	lacksData := slices.ContainsFunc(problems, func(p unsaved) bool { return isLost(p.err) })
	kind, hint := pinset.KindConflict, "see the reasons above. Save these files on another disk, or remove the cause and run the command again"
	switch {
	case lacksData && c.IsSet("disk"):
		kind, hint = pinset.KindNotFound, "add the disks of other members, each with --disk. Then run the command again, which continues where it stopped"
	case lacksData:
		kind, hint = pinset.KindNotFound, "to see whether the data was never found or its members are offline: pinfold status CID. If you run the same command later, it continues where it stopped"
	case differs:
		hint = "to replace the files that have other content, add --force. To keep both, save to another directory"
	}
	return pinset.Errorf(kind, "%s is incomplete: %d of its files and directories could not be saved", to, len(problems)).WithHint("%s", hint)
}

// recordName is the name of a file in a directory that get writes. It says which data belongs
// there, so that a later run can continue, and never mixes the data with anything else unasked.
const recordName = ".pinfold-get"

// saveOne saves the file or directory at an IPFS path. An error means that it had to stop.
func saveOne(ctx context.Context, source dataSource, from, to string, o saveOptions) (saveResult, error) {
	if o.asCAR {
		o.name = carName(o.name)
		if !o.isNamed {
			to = carName(to)
		}
	}

	record := recordName + "-" + pathTag(from) // the data itself cannot contain this name
	if exists(to) && !o.intoExisting && !exists(filepath.Join(to, record)) {
		return saveResult{}, pinset.Errorf(pinset.KindConflict, "%s already exists", to).
			WithHint("choose another name with -o NAME, or add what it lacks: pinfold get %q -o %q", cmp.Or(o.asked, from), to)
	}

	top, isCAR, err := statOrCAR(ctx, source, from, o)
	if err != nil {
		return saveResult{}, err
	}
	if isCAR && !o.asCAR { // the file gets another name
		o.asCAR = true
		return saveOne(ctx, source, from, to, o)
	}

	place := to
	if st, err := os.Stat(to); err == nil && st.IsDir() && !top.Dir {
		to = filepath.Join(to, o.name)
		place = to
	} else if err == nil && st.IsDir() {
		if place, err = realPath(to); err != nil {
			return saveResult{}, err
		}
	}

	parent, err := openParent(place)
	if err != nil {
		return saveResult{}, err
	}
	defer parent.Close()

	e := entry{Link: top, from: from, dir: parent, name: filepath.Base(place), isCAR: isCAR}
	s := newSaver(ctx, source, o)
	s.showProgress(top.Size)
	if top.Dir {
		s.fail(e, s.saveTop(e, record))
	} else {
		s.save(e)
	}
	return s.result(to)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// realPath returns an absolute path without symbolic links, so that its last part is a name.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// saveTop saves the directory that the user has asked for. The record stays in it until it is
// complete. A directory that had other files before keeps its own permissions.
func (s *saver) saveTop(e entry, record string) error {
	dir, err := s.openDir(&e)
	if err != nil {
		return err
	}
	defer dir.Close()

	if len(dir.before) > 0 && !dir.before[record] {
		return s.saveEntries(e, dir)
	}
	if err := dir.WriteFile(record, []byte(e.from+"\n"), 0o644); err != nil {
		return err
	}
	if err := s.saveEntries(e, dir); err != nil || !s.isComplete() {
		return err
	}
	defer s.restoreAttributes(e)
	return dir.Remove(record)
}

// saveAll saves each pinned CID in a directory, under the name of its pin. Its results are
// those of saveOne.
func saveAll(ctx context.Context, source dataSource, pins iter.Seq2[pinset.Pin, error], to string, o saveOptions) (saveResult, error) {
	dir, err := makeTargetDir(to)
	if err != nil {
		return saveResult{}, err
	}
	defer dir.Close()

	entries, err := nameItems(dir, pins)
	if err != nil {
		return saveResult{}, err
	}

	s := newSaver(ctx, source, o)
	inParallel(entries, func(e *entry) {
		var err error
		e.Link, e.isCAR, err = statOrCAR(s.ctx, source, e.from, o)
		e.isSkipped = err != nil
		s.fail(*e, err)
	})

	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.isSkipped })
	nameCARs(entries)
	s.showProgress(totalSize(entries))
	inParallel(entries, func(e *entry) { s.save(*e) })
	return s.result(to)
}

func totalSize(entries []entry) (bytes uint64) {
	for _, e := range entries {
		bytes += e.Size
	}
	return bytes
}

// newestFirst puts the older versions of items last, so that the newest ones get the plain names.
func newestFirst(pins iter.Seq2[pinset.Pin, error]) (all []pinset.Pin, err error) {
	for p, err := range pins {
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}

	age := map[string]int{} // number of newer versions, by key
	for _, item := range pinset.GroupItems(all) {
		for i, v := range item.Versions {
			age[v.Key()] = len(item.Versions) - 1 - i
		}
	}
	slices.SortStableFunc(all, func(a, b pinset.Pin) int { return cmp.Compare(age[a.Key()], age[b.Key()]) })
	return all, nil
}

// nameItems chooses a name in a directory for each pinned CID, and records the names there. A
// CID keeps its name from earlier runs. If a name is taken, the CID is added to it.
func nameItems(dir *targetDir, pins iter.Seq2[pinset.Pin, error]) (entries []entry, err error) {
	names := map[string]string{} // maps each CID to its name
	if earlier, err := dir.ReadFile(recordName); !errors.Is(err, fs.ErrNotExist) {
		if err = cmp.Or(err, json.Unmarshal(earlier, &names)); err != nil || names == nil {
			return nil, pinset.Errorf(pinset.KindConflict, "%s contains another download", dir.Name()).WithHint("choose another directory: pinfold get --all -o DIR")
		}
	}

	taken, listed := map[string]bool{recordName: true}, map[string]bool{}
	for _, name := range names {
		taken[strings.ToLower(name)] = true
	}

	all, err := newestFirst(pins)
	if err != nil {
		return nil, err
	}

	for _, p := range all {
		from := p.CID.String()
		id := from
		if pinset.IsFurtherOwner(p.Owner) { // another item has the same CID
			id += " " + p.Owner
		}

		for n := 0; names[id] == ""; n++ {
			name := itemName(p.Name, from, n)
			if _, err := dir.Lstat(name); err != nil && !taken[strings.ToLower(name)] {
				names[id], taken[strings.ToLower(name)] = name, true
			}
		}

		if !listed[id] {
			listed[id], entries = true, append(entries, entry{from: from, dir: dir, name: names[id]})
		}
	}

	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.name, b.name) })
	text, _ := json.MarshalIndent(names, "", "  ") // cannot fail for strings
	if err := dir.WriteFile(recordName+".new", append(text, '\n'), 0o644); err != nil {
		return nil, err
	}
	return entries, dir.Rename(recordName+".new", recordName)
}

// itemName returns a file name for a pin that every system accepts. Each attempt gives
// another name.
func itemName(name, id string, attempt int) string {
	name = cmp.Or(strings.Trim(shorten(portable(name), 150), ". "), shorten(id, 150))
	if attempt == 0 {
		return name
	}
	extension, tag := path.Ext(name), id[max(len(id)-8, 0):]
	if attempt > 1 {
		tag += fmt.Sprint(" ", attempt)
	}
	return fmt.Sprintf("%s (%s)%s", strings.TrimSuffix(name, extension), tag, extension)
}

// shorten returns at most the first n bytes of a name.
func shorten(name string, n int) string {
	if len(name) <= n {
		return name
	}
	return strings.ToValidUTF8(name[:n], "")
}
