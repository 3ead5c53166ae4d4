package save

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

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
)

// Listed is an entry somewhere below a directory.
type Listed struct {
	api.Link
	SHA256 string `json:"sha256,omitempty"`

	from string // IPFS path
	Path string `json:"-"` // exact path from the directory
	Err  error  `json:"-"` // why it cannot be read
}

// Lister lists the entries below a directory, sorted by name.
type Lister struct {
	Source    Source
	Recursive bool
	Sums      bool // whether it reads the files, and computes their checksums

	// List returns the entries of a directory.
	List func(ctx context.Context, path, id string) iter.Seq2[api.Link, error]

	// Visit gets each entry, also those that cannot be read. Its error ends the list.
	Visit func(Listed) error
}

var checksumEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)

// ChecksumLine returns a line in the format of sha256sum.
func ChecksumLine(sum, name string) string {
	if name == "-" { // sha256sum would read its standard input
		name = "./-"
	}
	escaped := checksumEscapes.Replace(name)
	if escaped != name {
		sum = `\` + sum
	}
	return sum + "  " + escaped + "\n"
}

// Run lists the directory at an IPFS path. A file there gets the given name.
func (l *Lister) Run(ctx context.Context, from, name string) error {
	top, err := l.Source.Stat(ctx, from)
	if err != nil {
		return err
	}
	if top.Dir {
		return l.below(ctx, Listed{Link: top, from: from})
	}
	return l.visitAll(ctx, []Listed{{Link: top, from: from, Path: name}})
}

// below reads the whole list of a directory first, because the peer does not wait long for a reader.
func (l *Lister) below(ctx context.Context, dir Listed) error {
	var entries []Listed
	var listErr error
	for link, err := range l.List(ctx, dir.from, dir.CID) {
		listErr = err
		if err != nil {
			break
		}
		entries = append(entries, l.newEntry(dir, link))
	}

	slices.SortFunc(entries, func(a, b Listed) int { return cmp.Compare(a.Path, b.Path) })
	if err := l.visitAll(ctx, entries); err != nil || listErr == nil {
		return err
	}
	return l.Visit(Listed{Path: cmp.Or(dir.Path, "."), Err: listErr})
}

func (l *Lister) newEntry(dir Listed, link api.Link) Listed {
	name := exactName(link)
	e := Listed{Link: link, from: dir.from + "/" + name, Path: name}
	if dir.Path != "" {
		e.Path = dir.Path + "/" + name
	}

	switch {
	case !isFileName(name):
		e.Err = errors.New("this is not a valid file name")
	case link.Missing:
		e.Err = errMissing(link)
	case l.lacksSum(e) && (entry{Link: link}).hasContent():
		sum := sha256.Sum256(link.Content)
		e.SHA256 = hex.EncodeToString(sum[:])
	}

	e.Content = nil
	return e
}

func (l *Lister) lacksSum(e Listed) bool {
	isFile := !e.Dir && len(e.Target) == 0 && !e.AsCAR
	return l.Sums && isFile && e.SHA256 == "" && e.Err == nil
}

func (l *Lister) visitAll(ctx context.Context, entries []Listed) error {
	for some := range slices.Chunk(entries, 8*parallelFiles) {
		l.addSums(ctx, some)
		for _, e := range some {
			err := l.Visit(e)
			descends := l.Recursive && e.Dir && e.Err == nil
			if err == nil && descends {
				err = l.below(ctx, e)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Lister) addSums(ctx context.Context, entries []Listed) {
	var g errgroup.Group
	g.SetLimit(parallelFiles)
	for i, e := range entries {
		if l.lacksSum(e) {
			g.Go(func() error {
				entries[i].SHA256, entries[i].Err = l.sumOf(ctx, e)
				return nil
			})
		}
	}
	_ = g.Wait() // no call returns an error
}

func (l *Lister) sumOf(ctx context.Context, e Listed) (string, error) {
	body, err := l.Source.ReadEntry(ctx, e.from, e.CID, 0)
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
