package cli

import (
	"fmt"
	"iter"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

func addCommand() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "add files and keep them", ArgsUsage: "FILE [FILE …]",
		Description: "The files are stored on this machine when the command returns. Other members\n" +
			"then make copies. The CIDs are the same as with `ipfs add`. With -, reads\n" +
			"standard input.\n\nData that is too large for one member goes to the members in parts. The command\n" +
			"then returns when they have all parts.\n\nAdding the same path again makes a new version: see `pinfold pin versions`.\n\nExample: pinfold add -r holiday/",
		Flags: slices.Concat(pinFlags(), importFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: "add directories"},
			&cli.BoolFlag{Name: "new-version", Usage: "make a new version without asking, even if another member or folder has used the name"},
			&cli.BoolFlag{Name: "dereference-symlinks", Usage: "also follow symbolic links inside directories"},
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only CIDs"},
			&cli.BoolFlag{Name: "quieter", Aliases: []string{"Q"}, Usage: "print only the last CID"},
			&cli.BoolFlag{Name: "no-progress", Usage: "do not show a progress bar"},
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
		&cli.StringFlag{Name: "chunker", Usage: "split files with `CHUNKER`, as in size-1048576, rabin or buzhash", DefaultText: "size-262144"},
		&cli.BoolFlag{Name: "hidden", Aliases: []string{"H"}, Usage: "include files whose name begins with a dot"},
		&cli.BoolFlag{Name: "preserve-mtime", Usage: "store when files and directories were last changed; this changes the CIDs"},
		&cli.BoolFlag{Name: "preserve-mode", Usage: "store the permissions of files and directories; this changes the CIDs"},
		&cli.BoolFlag{Name: "only-hash", Aliases: []string{"n"}, Usage: "print the CIDs without adding anything"},
	}
}

func add(c *cli.Context) error {
	entries, summary, err := readTree(c)
	if err != nil {
		return err
	}
	defer files.NewSliceDirectory(entries).Close()
	running, err := connect(c)
	if err != nil {
		return err
	}
	options, err := pinOptions(c, running)
	if err != nil {
		return err
	}
	maps.Copy(options, givenFlags(c, importFlags()))
	if onTerminal(c.App.ErrWriter) && !c.Bool("no-progress") && !c.Bool("json") {
		options.Set("progress", "true")
	}
	uploads, err := planUploads(c, running, entries, summary.sizes, options)
	if err != nil {
		return err
	}
	began := time.Now()
	var archives addedArchives
	if err := printAdded(c, api.Filter(uploadAll(c, running, uploads), archives.note), summary.total(), options); err != nil {
		return err
	}
	summary.findChanged(c.Args().Slice(), began)
	summary.print(c)
	archives.print(c, running)
	return nil
}

func printAdded(c *cli.Context, added iter.Seq2[api.Added, error], total int64, options url.Values) error {
	bar := newProgressBar(c, "adding", total, options.Has("progress"))
	defer bar.Clear()
	read := map[string]uint64{} // how many bytes of each file the daemon has read so far, by file name
	var last api.Added
	var parts *handoverProgress
	_, err := forEach(added, func(a api.Added) error {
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
			more := a.Bytes - read[a.Name]
			read[a.Name] = a.Bytes
			_ = bar.Add64(int64(more)) // an error here only affects the progress bar
			return nil
		}
		last = a
		switch {
		case c.Bool("quieter"):
			return nil
		case c.Bool("json"):
			return printJSON(c, a)
		case c.Bool("quiet"):
			_, err := fmt.Fprintln(c.App.Writer, *a.CID)
			return err
		}
		_ = bar.Clear()
		_, err := fmt.Fprintf(c.App.Writer, "added %s %s\n", *a.CID, a.Name)
		return err
	})
	if err == nil && c.Bool("quieter") && last.CID != nil {
		_, err = fmt.Fprintln(c.App.Writer, *last.CID)
	}
	return err
}

// readTree returns the files and directories that the user wants to add, and their summary.
// It follows symbolic links that the user has named.
func readTree(c *cli.Context) ([]files.DirEntry, *addSummary, error) {
	var entries []files.DirEntry
	filter, err := files.NewFilter("", nil, c.Bool("hidden"))
	if err != nil {
		return nil, nil, err
	}
	summary := &addSummary{filter: filter, followLinks: c.Bool("dereference-symlinks")}
	for _, arg := range c.Args().Slice() {
		summary.sizes, summary.large = append(summary.sizes, 0), map[fileSample]bool{}
		if arg == "-" {
			entries = append(entries, files.FileEntry("", files.NewReaderFile(c.App.Reader)))
			summary.stdin = true
			continue
		}
		st, err := os.Stat(arg)
		if err != nil {
			return nil, nil, pinset.Wrap(pinset.KindNotFound, err, "add %s", arg)
		}
		if st.IsDir() && !c.Bool("recursive") {
			return nil, nil, pinset.Invalid("%s is a directory", arg).WithHint("pinfold add -r %s", arg)
		}
		node, err := files.NewSerialFileWithOptions(arg, st, files.SerialFileOptions{Filter: filter, DereferenceSymlinks: summary.followLinks})
		if err != nil {
			return nil, nil, pinset.Wrap(pinset.KindInvalid, err, "add %s", arg)
		}
		name, err := filepath.Abs(arg)
		if err != nil {
			return nil, nil, err
		}
		name = filepath.Base(name)
		if slices.ContainsFunc(entries, func(e files.DirEntry) bool { return e.Name() == name }) {
			return nil, nil, pinset.Invalid("two files have the name %q", name).WithHint("add them with separate commands")
		}
		if err := summary.count(arg, st, nil); err != nil {
			return nil, nil, pinset.Wrap(pinset.KindInvalid, err, "add %s", arg)
		}
		entries = append(entries, files.FileEntry(name, node))
	}
	return entries, summary, nil
}
