package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"os"
	"path"
	"slices"
	"sync"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// screen takes withdrawn files out of an upload before the import sees them, so that none of their blocks is
// stored. An upload does not announce sizes. So each file waits in a spool until it has ended, or has become
// larger than all withdrawn ones.
type screen struct {
	drafts  *drafts
	all     pinset.Withdrawals
	tempDir string

	mu      sync.Mutex
	leftOut map[string][]string // by the name of the root
	spool   *os.File
}

// maxInMemory is the size in bytes up to which a file needs no spool on disk.
const maxInMemory = 8 << 20

// screened returns an upload without what was withdrawn from the items that it continues. Call screen.close afterwards.
func (a *adder) screened(ctx context.Context, dir files.Directory) (files.Directory, error) {
	a.screen = &screen{drafts: a.drafts, tempDir: a.c.cfg.TempDir, leftOut: map[string][]string{}}
	if a.opts.From == "" {
		return dir, nil
	}

	who := item.Caller
	if isPrivate(a.opts) {
		who = item.Owner
	}
	var err error
	if a.screen.all, err = a.c.items.Withdrawals(ctx, who); len(a.screen.all) == 0 {
		return dir, err
	}

	isWrapped := a.opts.Wrap
	return mappedDir{dir, func(name string, n files.Node) (files.Node, error) {
		root, below := name, ""
		if isWrapped {
			root, below = "", name
		}
		rules, err := a.screen.rulesFor(ctx, root)
		if err != nil || len(rules.Content) == 0 {
			return n, err
		}

		if n, err = rules.apply(below, n); n == nil && err == nil && below == "" {
			return nil, pinset.Errorf(pinset.KindRefused, "%q has content that was withdrawn from its item", name).WithHint("see what was withdrawn: %s", pinset.DoWithdraw)
		}
		return n, err
	}}, nil
}

// screenRules say what one root loses.
type screenRules struct {
	*screen
	item.Filter
	root    string
	largest uint64 // size of the largest withdrawn file, in bytes
}

func (s *screen) rulesFor(ctx context.Context, root string) (screenRules, error) {
	draft, err := s.drafts.of(ctx, s.drafts.nameOf(pinset.Added{Path: root}))
	if err != nil {
		return screenRules{}, err
	}

	r := screenRules{screen: s, Filter: draft.Filter(s.all), root: root}
	for _, w := range r.Content {
		if len(w.Files) > 0 {
			r.largest = max(r.largest, w.Files[len(w.Files)-1].Size())
		}
	}
	return r, nil
}

// apply returns what the import gets in place of an entry, or nil.
func (r screenRules) apply(at string, n files.Node) (_ files.Node, err error) {
	isWithdrawn := r.Paths.Covers(at)
	switch f := n.(type) {
	case files.Directory:
		n = mappedDir{f, func(name string, n files.Node) (files.Node, error) { return r.apply(path.Join(at, name), n) }}
	case *files.Symlink:
	case files.File:
		if !isWithdrawn && r.largest > 0 {
			n, isWithdrawn, err = r.read(f)
		}
	}
	if !isWithdrawn {
		return n, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.leftOut[r.root], at) { // an upload can return to a folder
		r.leftOut[r.root] = append(r.leftOut[r.root], at)
	}
	return nil, nil
}

// read finds out whether a file is withdrawn, and returns one with the same bytes.
func (r screenRules) read(f files.File) (_ files.Node, isWithdrawn bool, err error) {
	var head bytes.Buffer
	var spooled io.Reader = &head
	hash := sha256.New()
	size, err := head.ReadFrom(io.TeeReader(io.LimitReader(f, int64(min(r.largest, maxInMemory))+1), hash))
	if err == nil && size > maxInMemory && uint64(size) <= r.largest {
		var tail *io.SectionReader
		if tail, err = r.toSpool(io.TeeReader(f, hash), r.largest+1-uint64(size)); err == nil {
			size += tail.Size()
			spooled = io.MultiReader(&head, tail)
		}
	}

	isWithdrawn = err == nil && r.Content.Has(pinset.Content{Size: uint64(size), Sum: [sha256.Size]byte(hash.Sum(nil))})
	return spooledFile{f, io.MultiReader(spooled, f)}, isWithdrawn, err
}

// toSpool stores at most some bytes in place of those of the last file, and leaves half of the free space alone.
func (s *screen) toSpool(from io.Reader, most uint64) (_ *io.SectionReader, err error) {
	s.mu.Lock()
	if s.spool == nil {
		if s.spool, err = os.CreateTemp(s.tempDir, "upload"); err == nil {
			_ = os.Remove(s.spool.Name()) // so that a crash leaves nothing; on Windows, close does this
		}
	}
	spool := s.spool
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}

	if err := spool.Truncate(0); err != nil {
		return nil, err
	}
	free, err := disk.Free(s.tempDir)
	if err != nil {
		return nil, err
	}
	n, err := io.Copy(io.NewOffsetWriter(spool, 0), io.LimitReader(from, int64(min(most, free/2))))
	if err == nil && most > free/2 && uint64(n) == free/2 {
		err = pinset.Errorf(pinset.KindRefused, "the disk of the data directory is too full to check a large file for withdrawn content").WithHint("free some space there")
	}
	return io.NewSectionReader(spool, 0, n), err
}

func (s *screen) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spool != nil {
		_ = s.spool.Close() // nothing in it is needed
		_ = os.Remove(s.spool.Name())
	}
}

// warningFor names what a root has lost.
func (s *screen) warningFor(root string) string {
	if s == nil {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return pinset.NameLeftOut(s.leftOut[root])
}

type spooledFile struct {
	files.File
	bytes io.Reader
}

func (f spooledFile) Read(p []byte) (int, error) { return f.bytes.Read(p) }

// mappedDir has the results of a function in place of its entries. It skips those for which that is nil.
type mappedDir struct {
	files.Directory
	change func(name string, n files.Node) (files.Node, error)
}

func (d mappedDir) Entries() files.DirIterator {
	return &mappedEntries{DirIterator: d.Directory.Entries(), change: d.change}
}

type mappedEntries struct {
	files.DirIterator
	change func(name string, n files.Node) (files.Node, error)
	node   files.Node
	err    error
}

func (e *mappedEntries) Next() bool {
	for e.err == nil && e.DirIterator.Next() {
		if e.node, e.err = e.change(e.Name(), e.DirIterator.Node()); e.node != nil && e.err == nil {
			return true
		}
		_ = e.DirIterator.Node().Close() // it was only read
	}
	return false
}

func (e *mappedEntries) Node() files.Node { return e.node }

func (e *mappedEntries) Err() error {
	if e.err != nil {
		return e.err
	}
	return e.DirIterator.Err()
}
