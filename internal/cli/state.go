package cli

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/textfile"
	"github.com/pinfold/pinfold/pinset"
)

func stateCommand() *cli.Command {
	return &cli.Command{
		Name: "state", Usage: "export, import or compact the pinset",
		Subcommands: []*cli.Command{{
			Name: "export", Usage: "save the pinset", ArgsUsage: "[FILE]",
			Description: "Writes a new FILE, or to standard output. The format is JSON lines, signed by\n" +
				"this computer, which ipfs-cluster can also import. The data is not exported.\n" +
				"It also works while pinfold is stopped.\n\n" +
				"Example: pinfold state export pins.jsonl",
			Flags:  []cli.Flag{&cli.BoolFlag{Name: "car", Usage: "write a CAR file instead"}},
			Action: stateExport,
		}, {
			Name: "publish", Usage: "keep the pinset under an IPNS name (admins only)",
			Description: shownToStrangers() + "\n" +
				"This computer publishes again each hour after a change. The cluster must\n" +
				"be public: pinfold policy set public=true",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "stop", Usage: "stop publishing"},
				yesFlag("do not ask"),
			},
			Action: withPeer(statePublish),
		}, {
			Name: "import", Usage: "add the items of an export from pinfold or ipfs-cluster", ArgsUsage: "FILE",
			Description: "Checks the whole FILE first, and changes nothing if a line is wrong. Existing\n" +
				"items keep their options. If it is interrupted, you can run it again. With -,\n" +
				"reads standard input, and skips wrong lines. FILE can also be the\n" +
				"/ipns/ name or the CID of a published list.\n\n" +
				"Pins from ipfs-cluster stay on the Kubos that have them. The members say which\n" +
				"old peer each one was. If one cannot, name it with --old-peer.\n\n" +
				"Example: pinfold state import --dry-run pins.jsonl",
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "dry-run", Usage: "show what would change, without changing it"},
				&cli.BoolFlag{Name: "replace", Usage: "overwrite the options of existing items"},
				&cli.BoolFlag{Name: "partial", Usage: "skip invalid lines and import the others"},
				&cli.StringSliceFlag{Name: "old-peer", Usage: "`ID=MEMBER` says who has the Kubo of a peer of ipfs-cluster, and ID=none that it is gone; can be repeated"},
				fromFlag(),
			},
			Action: stateImport,
		}, takeOverCommand(), {
			Name: "info", Usage: "show the heads and the history of the pinset's CRDT",
			Action: withPeer(stateInfo),
		}, {
			Name: "compact", Usage: "replace the history by a snapshot of the pinset",
			Description: "This needs an answer from every member and from the steward, even if the steward\n" +
				"has been away for long. Nobody has to stop working.\n" +
				"`pinfold state info` shows who has not answered. If a member will not return, an\n" +
				"admin can remove it with `pinfold peers evict NAME`.",
			Action: withPeer(stateCompact),
		}},
	}
}

// exportLines returns the lines of an export, and the client of the peer, which is nil if the
// peer is stopped.
func exportLines(c *cli.Context) (iter.Seq2[[]byte, error], *restclient.Client, error) {
	running, err := connect(c)
	if err == nil {
		return running.Export(c.Context), running, nil
	}
	if pinset.KindOf(err) != pinset.KindUnavailable || c.Bool("car") { // a CAR file also describes the members, as a running peer sees them
		return nil, nil, err
	}
	dir, err := directory(c)
	return daemon.Export(c.Context, dir), nil, err
}

func stateExport(c *cli.Context) error {
	lines, running, err := exportLines(c)
	if err != nil {
		return err
	}

	lines = withExportWarning(c, lines)
	file := c.Args().First()
	if file == "" || file == "-" {
		if c.Bool("car") {
			return pinset.Invalid("state export --car cannot write to standard output").WithHint("pinfold state export --car pins.car")
		}
		return writeLines(lines, exactOutput(c))
	}

	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return exportError(file, err)
	}

	done := "saved the list of items in " + file
	if c.Bool("car") {
		var root cid.Cid
		var about exportdag.About
		if about, err = restclient.Get(c.Context, running, publish.GetAbout); err == nil {
			root, err = writeCAR(c.Context, f, lines, about)
		}
		done = root.String()
	} else {
		err = writeLines(lines, f)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(exportError(file, err), os.Remove(file))
	}
	return printResult(c, map[string]any{"file": file}, done)
}

// withExportWarning prints the warning in the first line of an export, if there is one.
func withExportWarning(c *cli.Context, lines iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	isFirst := true
	return api.Filter(lines, func(line *[]byte) bool {
		var head api.ExportHead
		if isFirst && json.Unmarshal(*line, &head) == nil && head.Warning != "" {
			printProblem(c.App.ErrWriter, "warning", head.Warning)
		}
		isFirst = false
		return true
	})
}

func exportError(path string, err error) error {
	if errors.Is(err, os.ErrExist) {
		return pinset.Errorf(pinset.KindConflict, "%s already exists", path).WithHint("choose another name")
	}
	kind := pinset.KindOf(err)
	if errors.Is(err, os.ErrNotExist) {
		kind = pinset.KindNotFound // the command creates the file itself, so only its directory can be missing
	}
	return pinset.Wrap(kind, err, "write %s", path)
}

func writeLines(lines iter.Seq2[[]byte, error], out io.Writer) error {
	_, err := forEach(lines, func(line []byte) error {
		_, err := out.Write(append(line, '\n'))
		return err
	})
	return err
}

func stateImport(c *cli.Context) error {
	o := pinset.ImportOptions{DryRun: c.Bool("dry-run"), Replace: c.Bool("replace"), Gateway: c.String("from")}
	source := c.Args().First()

	open := openFile
	if source == "-" || isPublished(source) { // the check and the import must read the same lines
		tmp, err := os.MkdirTemp("", "pinfold-import-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(tmp)
		open = func(path string) (*os.File, error) { return saveImport(c, path, filepath.Join(tmp, "pins.jsonl")) }
	}

	f, err := open(source)
	if err != nil {
		return err
	}
	defer f.Close()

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
		_, err = forEach(restclient.Stream(c.Context, running, publish.Read, publish.Source{Path: source}), func(line json.RawMessage) error { return lines.Encode(line) })
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// shownToStrangers returns lines that say what a published list contains.
func shownToStrangers() string {
	return "Everybody can then fetch the files, and read:\n- " + strings.Join(publish.Shown(), "\n- ") + "\n"
}

func statePublish(c *cli.Context, running *restclient.Client) error {
	if c.Bool("stop") {
		if _, err := restclient.Get(c.Context, running, publish.Stop); err != nil {
			return err
		}
		return printDone(c, "stopped publishing; those who have read the list can keep it")
	}
	if asker(c) != nil && !c.Bool("yes") {
		fmt.Fprint(c.App.ErrWriter, shownToStrangers())
		if err := insist(c, "Publish that?"); err != nil {
			return err
		}
	}

	p, err := restclient.Get(c.Context, running, publish.Start)
	if err != nil {
		return err
	}

	text := fmt.Sprintf("published %s as\n  %s\nThis version is\n  %s", count(p.Pins, "item"), p.Share, p.CID)
	text += describePublicPage(p)
	if p.Warning != "" {
		text += "\n" + wrap("Warning: "+p.Warning, 0)
	}
	if p.Error != "" {
		text += "\n" + wrap("The name does not work yet, and pinfold tries again: "+p.Error, 0)
	}
	return printResult(c, p, text)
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
		values := json.NewDecoder(limited)
		if form[1] != nil {
			_, err = values.Token() // the array begins
		}

		for err == nil && values.More() {
			var pin json.RawMessage
			if err = values.Decode(&pin); err == nil {
				err = json.NewEncoder(w).Encode(pin)
				limited.N = maxIndented
			}
		}
		if err == nil && form[1] != nil {
			_, err = values.Token() // the array ends
		}

		_, end := values.Token()
		if limited.N == 0 {
			return pinset.Invalid("an item is longer than %s", pinset.FormatSize(maxIndented))
		}
		if err == io.EOF || err == nil && end != io.EOF {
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

func stateCompact(c *cli.Context, running *restclient.Client) error {
	if err := running.Compact(c.Context); err != nil {
		return err
	}
	steward, err := restclient.Get(c.Context, running, rights.GetSteward)
	if err != nil {
		return err
	}
	return printDone(c, compactionNews(steward)+inCluster(c.App, " `pinfold state info` shows the progress."))
}

func compactionNews(steward rights.Steward) string {
	if !steward.Online {
		return "The compaction is waiting for " + steward.Name + ", the steward."
	}
	if len(steward.Behind) > 0 {
		return "The compaction is waiting for " + strings.Join(steward.Behind, ", ") + " to accept " + steward.Name + " as the steward."
	}
	return "The members now compact the history."
}

func stateInfo(c *cli.Context, running *restclient.Client) error {
	info, err := restclient.Get(c.Context, running, api.GetState)
	if err != nil {
		return err
	}

	var steward rights.Steward
	if info.Next != nil {
		if steward, err = restclient.Get(c.Context, running, rights.GetSteward); err != nil {
			return err
		}
	}
	return show(c, info, func(c *cli.Context, info pinset.StateInfo) { printState(c.App.Writer, info, steward) })
}

func printState(out io.Writer, info pinset.StateInfo, steward rights.Steward) {
	t := tableTo(out)
	t.Row("items", fmt.Sprint(info.Pins))
	t.Row("digest", pinset.ShortDigest(info.Digest))
	history := count(info.Blocks, "change")
	if info.Epoch > 0 {
		history += " since the last snapshot"
	}

	label := "heads"
	for _, head := range info.Heads {
		t.Row(label, head.String())
		label = ""
	}
	t.Row("history", history)
	t.Row("disk space", pinset.FormatSize(info.Bytes))
	t.Row("snapshots", fmt.Sprint(info.Epoch))
	if info.Next == nil {
		t.Row("compaction", nextCompaction(info.Compacting))
		t.Flush()
		return
	}

	t.Row("compaction", "started; confirmed by "+count(len(info.Next.Acknowledged), "member"))
	var waiting []string
	for _, m := range info.Next.Waiting {
		name := cmp.Or(m.Name, m.ID)
		if m.ID == steward.ID.String() {
			name += ", the steward"
		}
		waiting = append(waiting, name)
	}

	if len(waiting) > 0 {
		t.Row("waiting for", strings.Join(waiting, "; "))
	}
	if info.Next.Problem != "" {
		t.Row("problem", info.Next.Problem)
	}
	t.Flush()
}

func nextCompaction(c pinset.AutoCompaction) string {
	switch {
	case c.NeedsUpdate:
		return "not until all members have updated pinfold; see `pinfold health`"
	case !c.Auto:
		return "only when you run `pinfold state compact`, because state.compact is false"
	case !c.Long:
		return "automatic, once the history is much longer than the pinset"
	}
	return "due; pinfold is starting it"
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
