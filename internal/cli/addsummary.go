package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

func (ins inputs) hasStdin() bool { return slices.ContainsFunc(ins, input.isStdin) }

func (ins inputs) trees() (trees []*folder.Tree) {
	for _, in := range ins {
		if !in.isStdin() {
			trees = append(trees, in.tree)
		}
	}
	return trees
}

// count returns the number and the size of the files that can be read.
func (ins inputs) count() (files int, bytes int64) {
	for _, t := range ins.trees() {
		n, size := t.Count()
		files += n
		bytes += size
	}
	return files, bytes
}

// total returns the size of all files in bytes, or -1 if it is not known.
func (ins inputs) total() int64 {
	if ins.hasStdin() {
		return -1
	}
	_, bytes := ins.count()
	return bytes
}

// progressBar returns a bar for adding all files.
func (ins inputs) progressBar(c *cli.Context) *progressBar {
	bar := newProgressBar(c, "adding", ins.total())
	files, _ := ins.count()
	bar.change(func(w *pinset.Work) { w.TotalFiles = uint64(files) })
	return bar
}

// explainsAdd reports whether `add` stores something, and may say more than CIDs and warnings.
func explainsAdd(c *cli.Context) bool {
	return !c.Bool("quiet") && !c.Bool("quieter") && !c.Bool("json") && !c.Bool("only-hash")
}

// printReaders tells a user at a terminal who can fetch what they are about to add.
func printReaders(c *cli.Context, running *restclient.Client) {
	if !explainsAdd(c) || !onTerminal(c.App.ErrWriter) {
		return
	}
	if self, _ := running.Self(c.Context); self.Readers != "" { // the upload reports a peer that does not answer
		fmt.Fprintln(c.App.ErrWriter, wrap("Readers: "+self.Readers+".", 2))
	}
}

// printSummary writes to standard error what was stored and left out. Quiet output has only the
// warnings. The result is an error if something could not be read.
func (ins inputs) printSummary(c *cli.Context) error {
	if explainsAdd(c) {
		var stored []string
		if files, bytes := ins.count(); files > 0 || !ins.hasStdin() {
			stored = append(stored, fmt.Sprintf("%s (%s)", count(files, "file"), pinset.FormatSize(uint64(bytes))))
		}
		if ins.hasStdin() {
			stored = append(stored, "the standard input")
		}
		fmt.Fprintf(c.App.ErrWriter, "Stored %s.\n", strings.Join(stored, " and "))
	}

	names := map[*folder.Tree]string{}
	for _, in := range ins {
		names[in.tree] = in.name
	}

	omitted := folder.Report(func(t *folder.Tree) string { return names[t] }, ins.trees()...)
	printOmissions(c, omitted)
	return cmp.Or(unreadableError(omitted), ins.unchosenError(c, omitted))
}

func unreadableError(omitted []folder.Omission) error {
	if len(omitted) > 0 && omitted[0].Reason == folder.Unreadable {
		return pinset.Invalid("%s could not be read; everything else was stored", count(omitted[0].Count, "path"))
	}
	return nil
}

// printOmissions writes the warnings of `add` and `follow add` to standard error.
func printOmissions(c *cli.Context, omitted []folder.Omission) {
	for _, o := range omitted {
		kind := "warning"
		if o.Reason.IsChosen() {
			kind = "note"
		}
		printProblem(c.App.ErrWriter, kind, o.Text)
		if o.Advice != "" {
			printProblem(c.App.ErrWriter, "hint", layOut(c.App, o.Todo))
		}
	}
}
