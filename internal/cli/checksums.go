package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// listTree is ls with -r or --sha256. It goes on after data that is missing, and fails at the end.
func listTree(c *cli.Context, source *listfolder.Reader, from string) error {
	l := save.Lister{Source: source, Recursive: c.Bool("recursive"), Sums: c.Bool("sha256"), List: source.ListEntry}
	if !l.Sums { // ListEntry would also read the small files
		c.Context = browse.Mark(c.Context, browse.Files)
		l.List = func(ctx context.Context, path, _ string) iter.Seq2[api.Link, error] { return source.List(ctx, path) }
	}

	failed := 0
	var all []save.Listed // only for the order by size, which spans all directories
	l.Visit = func(e save.Listed) error {
		if e.Err == nil && sortsBySize(c) {
			all = append(all, e)
			return nil
		}
		if e.Err == nil {
			return printListed(c, e)
		}
		if pinset.KindOf(e.Err) == pinset.KindUnavailable || c.Context.Err() != nil {
			return e.Err
		}
		failed++
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("cannot read %s: %v", oneLine(e.Path), e.Err))
		return nil
	}
	if err := l.Run(c.Context, from, baseName(c.Args().First())); err != nil {
		return err
	}

	slices.SortStableFunc(all, func(a, b save.Listed) int { return cmp.Compare(b.Size, a.Size) })
	for _, e := range all {
		if err := printListed(c, e); err != nil {
			return err
		}
	}
	if failed == 0 {
		return nil
	}

	return pinset.NotFound("the list is incomplete: %d of the files and directories could not be read", failed).
		WithHint("to see whether the data was never found or its members are offline: pinfold status CID")
}

func printListed(c *cli.Context, e save.Listed) error {
	e.Name = e.Path
	e.RawName = nil
	if !utf8.ValidString(e.Path) {
		e.RawName = []byte(e.Path)
	}

	switch {
	case !c.Bool("sha256"):
		return printLink(c, e.Link)
	case e.SHA256 == "": // a directory or a symbolic link
		return nil
	case c.Bool("json"):
		return printJSON(c, e)
	}

	_, err := io.WriteString(exactOutput(c), save.ChecksumLine(e.SHA256, e.Path))
	return err
}
