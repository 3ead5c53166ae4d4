package cli

import (
	"bufio"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/text/textfile"
	"github.com/pinfold/pinfold/pinset"
)

func stateImport(c *cli.Context) error {
	o := pinset.ImportOptions{DryRun: c.Bool("dry-run"), Replace: c.Bool("replace"), Gateway: c.String("from")}
	source := c.Args().First()

	open := openFile
	if source == "-" || isPublished(source) { // the check and the import must read the same lines
		tmp, err := os.MkdirTemp("", "pinfold-import-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(tmp) }()
		open = func(path string) (*os.File, error) { return saveImport(c, path, filepath.Join(tmp, "pins.jsonl")) }
	}

	f, err := open(source)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()

	running, err := connect(c)
	if err != nil {
		return err
	}
	o.OldPeers, err = pinset.ParseOldPeers(c.StringSlice("old-peer"), func(name string) (peer.ID, error) { return memberNamed(c, running, name) })
	if err != nil {
		return err
	}

	dryRun := o
	dryRun.DryRun = true
	check, err := importFile(c, running, f, dryRun)
	if check.Policy != nil && check.Policy.LosesIsolation {
		printProblem(c.App.ErrWriter, "warning", "the export is from an isolated cluster, but this one is not isolated. Here, strangers can learn the CIDs of its items")
		printProblem(c.App.ErrWriter, "hint", advise(c, "to keep them among the members, import them into a new cluster: %s", pinset.DoClusterNew.With("NAME", "--isolated")))
	}

	skipsBadLines := c.Bool("partial") || source == "-"
	if err != nil || o.DryRun || check.Bad > 0 && !skipsBadLines || check.Move != nil && check.Move.Check() != nil {
		return reportImport(c, check, err)
	}

	if check.Move != nil { // a member can go offline before the import asks again
		o.OldPeers = check.Move.Pairs()
	}
	out, err := importFile(c, running, f, o)
	if check.Move != nil && out.Move != nil {
		out.Move.OldPeers = check.Move.OldPeers
		out.Move.Notes = check.Move.Notes
	}
	return reportImport(c, out, err)
}

// isPublished reports whether an argument names a published state, and not a file.
func isPublished(arg string) bool {
	_, missing := os.Stat(arg)
	return missing != nil && (parseCID(arg).Defined() || isIPNS(arg))
}

// saveImport saves standard input, or a published state, in a new file.
func saveImport(c *cli.Context, source, file string) (*os.File, error) {
	running, err := connect(c)
	if err != nil {
		return nil, err
	}

	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}

	if source == "-" {
		_, err = io.Copy(f, stdin(c))
	} else {
		lines := json.NewEncoder(f)
		_, err = forEach(running.Stream(c.Context, publish.Read, publish.Source{Path: source}), func(line json.RawMessage) error { return lines.Encode(line) })
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func importFile(c *cli.Context, running *restclient.Client, f *os.File, o pinset.ImportOptions) (pinset.Import, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return pinset.Import{}, pinset.Wrap(pinset.KindInternal, err, "read %s", f.Name())
	}
	if isCAR(f) {
		return running.Import(c.Context, piped(func(out io.Writer) error { return readCAR(c.Context, f, out) }), o)
	}

	var in io.Reader = f
	if info, err := f.Stat(); err == nil {
		bar := newProgressBar(c, map[bool]string{true: "checking", false: "importing"}[o.DryRun], info.Size())
		defer bar.Clear()
		in = io.TeeReader(f, bar)
	}
	return running.Import(c.Context, onePerLine(in), o)
}

// maxIndented limits an item in JSON that is not one item on a line, in bytes.
const maxIndented = 4 * textfile.MaxLine

// notJSONLines matches the beginning of an array, or of an indented object.
var notJSONLines = regexp.MustCompile(`^\s*(?:(\[)|\{\s*\n)`)

// asWritten leaves it to the peer to refuse a pin, because the peer names its line.
var asWritten = []jsontext.Options{jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true), jsontext.PreserveRawStrings(true)}

// onePerLine puts each pin on one line, as the API needs them.
func onePerLine(in io.Reader) io.Reader {
	text := bufio.NewReader(textfile.NewReader(in))
	begin, _ := text.Peek(512) // the next read fails, too
	form := notJSONLines.FindSubmatch(begin)
	if form == nil {
		return text
	}

	return piped(func(w io.Writer) (err error) {
		limited := &io.LimitedReader{R: text, N: maxIndented}
		values, lines := jsontext.NewDecoder(limited, asWritten...), jsontext.NewEncoder(w, asWritten...)
		if form[1] != nil {
			_, err = values.ReadToken() // the array begins
		}

		for err == nil && values.PeekKind() != jsontext.KindEndArray && values.PeekKind() != jsontext.KindInvalid {
			var pin jsontext.Value
			if pin, err = values.ReadValue(); err == nil {
				err = lines.WriteValue(pin)
				limited.N = maxIndented
			}
		}
		if err == nil && form[1] != nil {
			_, err = values.ReadToken() // the array ends
		}

		_, end := values.ReadToken()
		if limited.N == 0 {
			return pinset.Invalid("an item is longer than %s", pinset.FormatSize(maxIndented))
		}
		if errors.Is(err, io.ErrUnexpectedEOF) || err == nil && end != io.EOF {
			err = errors.New("the file does not end where its JSON does")
		}
		return pinset.Wrap(pinset.KindInvalid, err, "read the items")
	})
}

func piped(write func(io.Writer) error) io.Reader {
	r, w := io.Pipe()
	go func() { w.CloseWithError(write(w)) }()
	return r
}

func reportImport(c *cli.Context, i pinset.Import, err error) error {
	if err == nil && i.Bad == i.Lines && i.Source != "pinfold" {
		return pinset.Invalid("%s contains no items", c.Args().First()).
			WithHint("export the items with %q or %q", pinset.DoStateExport, pinset.DoOtherProgram.With("ipfs-cluster-ctl", "--enc=json", "pin", "ls"))
	}
	if err == nil {
		err = show(c, i, func(c *cli.Context, i pinset.Import) {
			printImported(c.App.Writer, i)
			printMove(c, i.Move)
			printUsualReplication(c, i)
			printImportedPolicy(c, i.Policy)
		})
	}
	if err == nil && i.Move != nil {
		err = pinset.Wrap(pinset.KindConflict, i.Move.Check(), "nothing was changed")
	}
	if err != nil || i.Bad == 0 || c.Bool("partial") {
		return err
	}

	e := pinset.Invalid("%s could not be imported", count(i.Bad, "line"))
	if i.DryRun {
		return e.WithHint("nothing was changed; to import the other lines, add --partial")
	}
	return e
}

func printUsualReplication(c *cli.Context, i pinset.Import) {
	if i.UsualReplication == "" {
		return
	}
	text := fmt.Sprintf("The old items keep their number of copies, which is mostly %q. But new ones get %q. To keep the old behaviour, type:", i.UsualReplication, i.PolicyReplication)
	fmt.Fprintf(c.App.Writer, "\n%s\n  %s\n", wrap(text, 0), advise(c, "%s", pinset.DoPolicySetReplication.With(i.UsualReplication)))
}

func printImportedPolicy(c *cli.Context, p *pinset.ImportedPolicy) {
	if p == nil {
		return
	}
	if p.Error != "" {
		printProblem(c.App.ErrWriter, "warning", "cannot compare the policy in the export with this cluster's: "+p.Error)
		return
	}

	fmt.Fprintln(c.App.Writer, "\nThe export has another policy. An import does not change this cluster's.")
	for _, d := range p.Differences {
		fmt.Fprintf(c.App.Writer, "  %s: %s in the export, %s here\n", d.Key, d.Exported, d.Here)
	}

	var args []any
	for _, arg := range p.Restore {
		args = append(args, arg)
	}
	if len(args) > 0 {
		fmt.Fprintf(c.App.Writer, "To restore it, an admin types:\n  %s\n", advise(c, "%s", pinset.DoPolicySet.With(args...)))
	}
}

func printImported(out io.Writer, i pinset.Import) {
	source := "export from " + i.Source
	switch {
	case i.Source != "pinfold":
	case i.Signed && i.Member:
		source += ", signed by member " + i.By
	case i.Signed:
		source += ", signed by " + i.By + ", who is not a member of this cluster"
	}

	fmt.Fprintln(out, wrap(source, 0))
	if !i.At.IsZero() {
		fmt.Fprintln(out, "written on", i.At.Local().Format("2 January 2006 at 15:04"))
	}
	would := ""
	if i.DryRun {
		would = "would be "
	}

	fmt.Fprintf(out, "%s %sadded, %d %sreplaced\n", count(i.Added, "item"), would, i.Changed, would)
	for _, note := range []struct {
		n    uint64
		text string
	}{
		{i.Records, english.PluralWord(int(i.Records), "source or rule ", "sources and rules ") + would + "imported"},
		{i.Same, "already pinned, with the same options"},
		{i.Kept, "already pinned with other options, which stay unchanged (see --replace)"},
		{i.Expired, "skipped, because they have expired"},
		{i.Dropped, "computers ignored, because they are not members of this cluster"},
	} {
		if note.n > 0 {
			fmt.Fprintf(out, "%d %s\n", note.n, note.text)
		}
	}

	listed := i.BadLines[:min(5, len(i.BadLines))]
	for _, l := range listed {
		fmt.Fprintf(out, "line %d: %s\n", l.Line, l.Error)
		if l.Value != "" {
			fmt.Fprintf(out, "  %.60q\n", l.Value)
		}
	}

	if more := i.Bad - uint64(len(listed)); more > 0 {
		fmt.Fprintf(out, "and %s\n", count(more, "more invalid line"))
	}
}
