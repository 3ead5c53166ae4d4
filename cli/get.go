package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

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
			"With --disk, get needs no peer. It reads the block folders of the embedded IPFS\n" +
			"node or of Kubo, changes nothing in them, and saves all files that it finds.\n\n" +
			"Examples:\n  pinfold get CID -o holiday\n  pinfold get --all -o everything\n  pinfold get --all --disk /media/old --disk ~/.ipfs -o rescued",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "save as `PATH`", DefaultText: "the last part of the path"},
			&cli.BoolFlag{Name: "all", Usage: "save every pin under its name, in the directory that -o names"},
			&cli.StringSliceFlag{Name: "disk", Usage: "with --all, read the blocks in `DIR`; can be repeated"},
			versionFlag(), allVersionsFlag("with --all, save older versions, too"),
		},
		Action: func(c *cli.Context) error {
			if c.Bool("all") == c.Args().Present() || c.Bool("all") && c.String("output") == "" {
				return pinset.Invalid("%s: name one file or directory, or use --all with -o", c.Command.HelpName).
					WithHint("usage: pinfold get CID[/PATH], or pinfold get --all -o DIR")
			}
			if c.IsSet("disk") && !c.Bool("all") {
				return pinset.Invalid("--disk works only with --all").WithHint("usage: pinfold get --all --disk DIR -o OUT")
			}
			from := c.Args().First()
			to := filepath.Clean(cmp.Or(c.String("output"), path.Base(from)))
			if parent, err := os.Stat(filepath.Dir(to)); err != nil || !parent.IsDir() {
				return pinset.Invalid("save to %s: the directory %s does not exist", to, filepath.Dir(to)).WithHint("mkdir -p %s", filepath.Dir(to))
			}
			if !c.Bool("all") {
				return download(c, func(running *client.Client, path string) error {
					problems, err := saveOne(c.Context, running, path, to)
					return printSaved(c, from, to, problems, err)
				})
			}
			if c.IsSet("disk") {
				problems, err := saveFromDisks(c, to)
				return printSaved(c, "", to, problems, err)
			}
			running, err := connect(c)
			if err != nil {
				return err
			}
			problems, err := saveAll(c.Context, running, running.QueryPins(c.Context, url.Values{"newest": {newestOnly(c)}}, nil), to)
			return printSaved(c, "", to, problems, err)
		},
	}
}

// printSaved prints the result of get. It returns an error if anything was not saved.
func printSaved(c *cli.Context, from, to string, problems []unsaved, err error) error {
	if err == nil && len(problems) == 0 {
		text := "saved as " + to
		if c.IsSet("disk") {
			text += describeSaved(to)
		}
		return printResult(c, map[string]string{"path": from, "saved": to}, text)
	}
	if len(problems) > 0 {
		var lines []string
		for _, p := range problems {
			lines = append(lines, "not saved: "+oneLine(p.Path)+": "+oneLine(p.Reason))
		}
		err = cmp.Or(err, printResult(c, map[string]any{"path": from, "saved": to, "missing": problems}, strings.Join(lines, "\n")))
	}
	if err != nil {
		return err
	}
	incomplete := pinset.NotFound("%s is incomplete: %d of its files and directories could not be saved", to, len(problems))
	if c.IsSet("disk") {
		return incomplete.WithHint("add the disks of other members, each with --disk. Then run the command again, which continues where it stopped")
	}
	return incomplete.WithHint("see which members are offline: pinfold peers. Then run the same command again, which continues where it stopped")
}

// recordName is the name of a file in a directory that get writes. It says which data belongs
// there, so that a later run can continue, and never mixes the data with anything else.
const recordName = ".pinfold-get"

// saveOne saves the file or directory at an IPFS path. It returns what it could not save. An
// error means that it had to stop.
func saveOne(ctx context.Context, source dataSource, from, to string) ([]unsaved, error) {
	record := filepath.Join(to, recordName+"-"+pathTag(from)) // the data itself cannot contain this name
	if _, err := os.Lstat(to); err == nil {
		if _, err := os.Lstat(record); err != nil {
			return nil, pinset.Errorf(pinset.KindConflict, "%s already exists", to).WithHint("choose another name: pinfold get %s -o NAME", from)
		}
	}
	top, err := source.Stat(ctx, from)
	if err != nil {
		return nil, err
	}
	parent, err := os.OpenRoot(filepath.Dir(to))
	if err != nil {
		return nil, err
	}
	defer parent.Close()
	e := entry{Link: top, from: from, dir: parent, name: filepath.Base(to), hasRecord: top.Dir}
	if top.Dir {
		if err := e.mkdir(); err != nil {
			return nil, err
		}
		if err := os.WriteFile(record, []byte(from+"\n"), 0o644); err != nil {
			return nil, err
		}
	}
	s := newSaver(ctx, source)
	s.save(e)
	problems, err := s.result(to)
	if top.Dir && err == nil && len(problems) == 0 {
		err = errors.Join(os.Remove(record), e.restoreDirTime(), e.restoreDirMode())
	}
	return problems, err
}

// saveAll saves each pinned CID in a directory, under the name of its pin. Its results are
// those of saveOne.
func saveAll(ctx context.Context, source dataSource, pins iter.Seq2[pinset.Pin, error], to string) ([]unsaved, error) {
	if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	dir, err := os.OpenRoot(to)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries, err := nameItems(dir, pins)
	if err != nil {
		return nil, err
	}
	s := newSaver(ctx, source)
	inParallel(entries, func(e entry) {
		var err error
		if e.Link, err = source.Stat(s.ctx, e.from); err != nil {
			s.fail(e, err)
			return
		}
		s.save(e)
	})
	return s.result(to)
}

// nameItems chooses a name in a directory for each pinned CID, and records the names there. A
// CID keeps its name from earlier runs. If a name is taken, the CID is added to it.
func nameItems(dir *os.Root, pins iter.Seq2[pinset.Pin, error]) (entries []entry, err error) {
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
	for p, err := range pins {
		if err != nil {
			return nil, err
		}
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
	name = strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:*?"<>|`, r) || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, name)
	name = cmp.Or(strings.Trim(shorten(name, 150), ". "), shorten(id, 150))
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
