package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

// listed is an entry somewhere below a directory.
type listed struct {
	api.Link
	SHA256 string `json:"sha256,omitempty"`

	from string // IPFS path
	path string // exact path from the directory
	err  error  // why it cannot be read
}

// treeLister lists the entries below a directory, sorted by name.
type treeLister struct {
	ctx       context.Context
	source    dataSource
	recursive bool
	sums      bool // whether it reads the files, and computes their checksums

	// list returns the entries of a directory.
	list  func(ctx context.Context, path, id string) iter.Seq2[api.Link, error]
	visit func(listed) error
}

// listTree is ls with -r or --sha256. It goes on after data that is missing, and fails at the end.
func listTree(c *cli.Context, running *client.Client, from string) error {
	l := treeLister{ctx: c.Context, source: running, recursive: c.Bool("recursive"), sums: c.Bool("sha256"), list: running.ListEntry}
	if !l.sums { // ListEntry would also read the small files
		l.list = func(ctx context.Context, path, _ string) iter.Seq2[api.Link, error] { return running.List(ctx, path) }
	}

	failed := 0
	l.visit = func(e listed) error {
		if e.err == nil {
			return printListed(c, e)
		}
		if pinset.KindOf(e.err) == pinset.KindUnavailable || c.Context.Err() != nil {
			return e.err
		}
		failed++
		printProblem(c.App.ErrWriter, "warning", fmt.Sprintf("cannot read %s: %v", oneLine(e.path), e.err))
		return nil
	}
	if err := l.run(from, baseName(c.Args().First())); err != nil || failed == 0 {
		return err
	}

	return pinset.NotFound("the list is incomplete: %d of the files and directories could not be read", failed).
		WithHint("to see whether the data was never found or its members are offline: pinfold status CID")
}

func printListed(c *cli.Context, e listed) error {
	e.Name, e.RawName = e.path, nil
	if !utf8.ValidString(e.path) {
		e.RawName = []byte(e.path)
	}

	switch {
	case !c.Bool("sha256"):
		return printLink(c, e.Link)
	case e.SHA256 == "": // a directory or a symbolic link
		return nil
	case c.Bool("json"):
		return printJSON(c, e)
	}

	_, err := io.WriteString(exactOutput(c), checksumLine(e.SHA256, e.path))
	return err
}

var checksumEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)

// checksumLine returns a line in the format of sha256sum.
func checksumLine(sum, name string) string {
	if name == "-" { // sha256sum would read its standard input
		name = "./-"
	}
	escaped := checksumEscapes.Replace(name)
	if escaped != name {
		sum = `\` + sum
	}
	return sum + "  " + escaped + "\n"
}

// run lists the directory at an IPFS path. A file there gets the given name.
func (l *treeLister) run(from, name string) error {
	top, err := l.source.Stat(l.ctx, from)
	if err != nil {
		return err
	}
	if top.Dir {
		return l.below(listed{Link: top, from: from})
	}
	return l.visitAll([]listed{{Link: top, from: from, path: name}})
}

// below reads the whole list of a directory first, because the peer does not wait long for a reader.
func (l *treeLister) below(dir listed) error {
	var entries []listed
	var listErr error
	for link, err := range l.list(l.ctx, dir.from, dir.CID) {
		listErr = err
		if err != nil {
			break
		}
		entries = append(entries, l.newEntry(dir, link))
	}

	slices.SortFunc(entries, func(a, b listed) int { return cmp.Compare(a.path, b.path) })
	if err := l.visitAll(entries); err != nil || listErr == nil {
		return err
	}
	return l.visit(listed{path: cmp.Or(dir.path, "."), err: listErr})
}

func (l *treeLister) newEntry(dir listed, link api.Link) listed {
	name := exactName(link)
	e := listed{Link: link, from: dir.from + "/" + name, path: name}
	if dir.path != "" {
		e.path = dir.path + "/" + name
	}

	switch {
	case !isFileName(name):
		e.err = errors.New("this is not a valid file name")
	case link.Missing:
		e.err = pinset.NotFound("no member that is online has block %s", link.CID)
	case l.lacksSum(e) && (entry{Link: link}).hasContent():
		sum := sha256.Sum256(link.Content)
		e.SHA256 = hex.EncodeToString(sum[:])
	}

	e.Content = nil
	return e
}

func (l *treeLister) lacksSum(e listed) bool {
	isFile := !e.Dir && len(e.Target) == 0
	return l.sums && isFile && e.SHA256 == "" && e.err == nil
}

func (l *treeLister) visitAll(entries []listed) error {
	for some := range slices.Chunk(entries, 8*parallelFiles) {
		l.addSums(some)
		for _, e := range some {
			err := l.visit(e)
			descends := l.recursive && e.Dir && e.err == nil
			if err == nil && descends {
				err = l.below(e)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *treeLister) addSums(entries []listed) {
	var g errgroup.Group
	g.SetLimit(parallelFiles)
	for i, e := range entries {
		if l.lacksSum(e) {
			g.Go(func() error {
				entries[i].SHA256, entries[i].err = l.sumOf(e)
				return nil
			})
		}
	}
	_ = g.Wait() // no call returns an error
}

func (l *treeLister) sumOf(e listed) (string, error) {
	body, err := l.source.ReadEntry(l.ctx, e.from, e.CID, 0)
	if err != nil {
		return "", err
	}
	defer body.Close()
	sum := sha256.New()
	n, err := io.Copy(sum, body)
	if err == nil && uint64(n) != e.Size {
		err = fmt.Errorf("it has %d bytes instead of %d", n, e.Size)
	}
	return hex.EncodeToString(sum.Sum(nil)), err
}
