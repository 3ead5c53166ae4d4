package folder

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/stall"
)

// Import contains what an import knows about the one before. All fields are optional.
type Import struct {
	// Last returns what the last version has at a path, or nil; see Version.
	Last func(path string) (files.Node, error)
	// Known returns a stand-in for a file that need not be read again, or nil.
	Known func(path string, s Stamp) files.Node
	// Read is called at the end of a file, if its content stays the same as long as the stamp does.
	Read func(path string, s Stamp)
	// Wrap returns what the importer gets in place of a file that is read.
	Wrap func(path string, f files.File) files.Node
	// FolderDate returns the date to store for a folder in place of its own, or zero.
	FolderDate func(path string) time.Time
	// MayRetry lets the import fail at a file that has changed while it was read; see Tree.Retry.
	MayRetry bool
}

// Open returns the root for an importer. The entries of folders are opened one at a time. The result
// is nil if the root is left out, or if neither it nor its last version can be read.
func (t *Tree) Open(ctx context.Context, im Import) (files.Node, error) {
	return t.open(ctx, t.root, im)
}

// Retry reports whether an import has failed because of an error in the middle of a file. The next
// import treats that file as unreadable. Because a disk rarely has only one such error, it also
// tries each file before it passes the file on. After a file that has changed, it reads that one again.
func (t *Tree) Retry() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	broken := t.broken
	t.broken = false
	return broken
}

// Unreadable returns the paths of the files that an import could not read.
func (t *Tree) Unreadable() map[string]bool {
	paths := map[string]bool{}
	for e := range t.all() {
		if e.isFile() && e.err != nil {
			paths[e.path] = true
		}
	}
	return paths
}

// Changed returns the paths of the files that have changed while an import read them.
func (t *Tree) Changed() (paths []string) {
	for e := range t.all() {
		if e.reason() == Changed {
			paths = append(paths, e.path)
		}
	}
	return paths
}

// IsUnreadable reports whether a path, or a folder above it, could not be read.
func (t *Tree) IsUnreadable(at string) bool {
	for e := range t.all() {
		if e.err != nil && e.contains(at) {
			return true
		}
	}
	return false
}

// Recheck finds out which of the given files still cannot be read.
func (t *Tree) Recheck(ctx context.Context, paths map[string]bool) {
	for _, e := range t.filesAt(paths) {
		t.probe(ctx, e, true)
	}
}

// probe notes whether a file can be read; see openReader.
func (t *Tree) probe(ctx context.Context, e *entry, whole bool) {
	r, err := t.openReader(ctx, e, whole)
	if err != nil {
		t.update(func() { e.err = err })
		return
	}
	r.Close()
}

// Files opens the files at the given paths, one at a time. It skips those that cannot be read.
func (t *Tree) Files(ctx context.Context, paths map[string]bool) iter.Seq2[string, files.Node] {
	return func(yield func(string, files.Node) bool) {
		for _, e := range t.filesAt(paths) {
			node, err := t.open(ctx, e, Import{})
			if err != nil || node != nil && !yield(e.path, node) {
				return
			}
		}
	}
}

// OpenFile opens the file at a path. Errors of reading it do not change the tree.
func (t *Tree) OpenFile(ctx context.Context, at string) (diskFile, error) {
	e := t.root
	for e.path != at {
		i := slices.IndexFunc(e.entries, func(child *entry) bool { return child.contains(at) })
		if i < 0 {
			return nil, fs.ErrNotExist
		}
		e = e.entries[i]
	}

	if !e.isFile() {
		return nil, fs.ErrNotExist
	}
	r, err := t.openReader(ctx, e, false)
	if err != nil {
		return nil, err
	}
	return r.diskFile, nil
}

// contains reports whether a path is that of the entry, or below it.
func (e *entry) contains(at string) bool {
	rest, found := strings.CutPrefix(at, e.path)
	return found && (rest == "" || rest[0] == '/')
}

func (t *Tree) filesAt(paths map[string]bool) (found []*entry) {
	for e := range t.all() {
		if e.isFile() && paths[e.path] {
			found = append(found, e)
		}
	}
	return found
}

func (t *Tree) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
}

func (t *Tree) open(ctx context.Context, e *entry, im Import) (files.Node, error) {
	stall.Progress(ctx)
	t.mu.Lock()
	unreadable := e.err != nil
	careful := t.careful
	t.mu.Unlock()
	switch {
	case e.leftOut != "", unreadable && im.Last == nil:
		return nil, nil
	case unreadable:
		return im.Last(e.path)
	case e.info.IsDir():
		date := e.info.ModTime()
		if im.FolderDate != nil {
			date = cmp.Or(im.FolderDate(e.path), date)
		}
		return newDirectory(StoredMode(ModeOf(e.info)), date, len(e.entries), func(i int) (string, files.Node, error) {
			node, err := t.open(ctx, e.entries[i], im)
			return path.Base(e.entries[i].path), node, err
		}), nil
	case !e.isFile():
		return files.NewLinkFile(e.target, e.info), nil
	}

	progress.File(ctx)
	if im.Known != nil {
		if node := im.Known(e.path, stampOf(e.info)); node != nil {
			progress.Bytes(ctx, e.info.Size())
			return node, nil
		}
	}

	r, err := t.openReader(ctx, e, careful)
	if err == nil {
		r.done = im.Read
		r.mayRetry = im.MayRetry
		if im.MayRetry && stampOf(r.info) != stampOf(e.info) {
			r.awaitStill()
		}
		if why, err := t.inspection.judgeAgain(ctx, r); why != "" || err != nil {
			_ = r.Close() // it was only read
			t.update(func() { e.leftOut, e.err = why, err })
			return t.open(ctx, e, im)
		}
		if im.Read != nil {
			r.flushIfWritten()
		}
		file := files.NewReaderStatFile(r, storedInfo{r.info})
		if im.Wrap != nil {
			return im.Wrap(e.path, file), nil
		}
		return file, nil
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	t.update(func() { e.err = err })
	return t.open(ctx, e, im)
}

// diskFile is an *os.File, or a failing one in tests.
type diskFile interface {
	fs.File
	io.ReaderAt
}

func openOnDisk(path string) (diskFile, error) {
	if info, err := os.Stat(path); err == nil && IsOnlyOnline(info) {
		return nil, errOnlyOnline
	}
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a pipe would wait
}

// readFile is like os.ReadFile, but downloads nothing.
func readFile(path string) ([]byte, error) {
	f, err := openOnDisk(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

var errReplaced = errors.New("it was replaced while the folder was read")

// openReader opens a file, and tries to read its first byte, or with whole all of it.
func (t *Tree) openReader(ctx context.Context, e *entry, whole bool) (*reader, error) {
	r := &reader{tree: t, entry: e, openedAt: time.Now(), ctx: ctx}
	var err error
	if r.diskFile, err = t.openFile(t.onDisk(e.path)); err != nil {
		return nil, err
	}
	if r.info, err = r.Stat(); err == nil && !t.isInFolder(r.info, e) {
		err = errReplaced
	}
	if err == nil {
		err = tryToRead(ctx, r.diskFile, whole)
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func tryToRead(ctx context.Context, f io.ReaderAt, whole bool) error {
	piece := make([]byte, 1)
	if whole {
		piece = make([]byte, 256<<10)
	}

	for at := int64(0); ctx.Err() == nil; at += int64(len(piece)) {
		_, err := f.ReadAt(piece, at)
		stall.Progress(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil || !whole {
			return err
		}
	}
	return ctx.Err()
}

// isInFolder reports whether an open file is the regular file at the path of an entry. Whoever can
// write to the folder can have put a symbolic link to a secret there since the scan.
func (t *Tree) isInFolder(opened fs.FileInfo, e *entry) bool {
	if !ModeOf(opened).IsRegular() {
		return false
	}
	if isSameFile(opened, e.info) {
		return true
	}

	// Editors replace files, and some file systems have no lasting inode numbers.
	if t.opts.Dereference || e == t.root {
		return !t.own.contains(t.onDisk(e.path))
	}

	now, err := os.Lstat(t.onDisk(e.path))
	for dir := path.Dir(e.path); dir != "."; dir = path.Dir(dir) {
		if info, err := os.Lstat(t.onDisk(dir)); err != nil || !info.IsDir() {
			return false
		}
	}
	return err == nil && os.SameFile(opened, now)
}

// reader reads a file, and tells its tree how that has ended.
type reader struct {
	diskFile
	tree     *Tree
	entry    *entry
	info     fs.FileInfo // when it was opened
	openedAt time.Time
	ctx      context.Context            // of the work that reads the file
	done     func(path string, s Stamp) // may be nil
	mayRetry bool
	err      error
}

// A file that changes while it is read is read again, up to maxRereads times. An importer cannot take a file
// back, so that takes a new import, of which there are at most as many.
const (
	maxRereads  = 3
	rereadPause = 100 * time.Millisecond
)

var errChanged = errors.New("it has changed while it was read")

// awaitStill reads a file that is in use until it keeps still for one whole read. That costs less than a new import.
func (r *reader) awaitStill() {
	for ; r.entry.rereads < maxRereads; r.entry.rereads++ {
		before, err := r.Stat()
		if err != nil || tryToRead(r.ctx, r.diskFile, true) != nil {
			return // the import finds the error
		}
		time.Sleep(rereadPause)
		if now, err := r.Stat(); err == nil && stampOf(now) == stampOf(before) {
			break
		}
	}

	if now, err := r.Stat(); err == nil {
		r.info = now
		r.openedAt = time.Now()
	}
}

// dirtyTime is longer than a system keeps the changed pages of a file only in memory.
const dirtyTime = time.Hour

// flushIfWritten makes the next write through mmap change the stamp. Only the first write to a page does that, until
// the page is written to the disk.
func (r *reader) flushIfWritten() {
	stamp := stampOf(r.info)
	f, isOnDisk := r.diskFile.(*os.File)
	if isOnDisk && r.openedAt.Sub(time.Unix(0, max(stamp.Modified, stamp.Changed))) < dirtyTime {
		_ = flush(f) // some systems refuse this for a file that is open for reading
	}
}

func (r *reader) Read(p []byte) (n int, err error) {
	if r.err != nil {
		return 0, r.err
	}
	n, r.err = r.diskFile.Read(p)
	stall.Progress(r.ctx)
	progress.Bytes(r.ctx, int64(n))
	switch {
	case r.err == io.EOF:
		r.err = r.finish()
	case r.err != nil && !errors.Is(r.err, fs.ErrClosed):
		r.tree.update(func() {
			r.entry.err = r.err
			r.tree.broken = true
			r.tree.careful = true
		})
	}
	return n, r.err
}

// finish returns io.EOF, or errChanged if the file is to be read again.
func (r *reader) finish() error {
	stamp := stampOf(r.info)
	now, err := r.Stat()
	changed := err != nil || stampOf(now) != stamp
	if changed && r.mayRetry && r.entry.rereads < maxRereads && r.tree.restart() {
		r.entry.rereads++
		return errChanged
	}

	settled := !changed && !stamp.isRecent(r.openedAt)
	r.tree.update(func() {
		r.entry.changed = changed
		r.tree.unsettled = r.tree.unsettled || !settled
	})
	if settled && r.done != nil {
		r.done(r.entry.path, stamp)
	}
	return io.EOF
}

// restart asks for a new import, and reports whether there may be another one.
func (t *Tree) restart() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.restarts == maxRereads {
		return false
	}
	t.restarts++
	t.broken = true
	return true
}

// directory is a files.Directory and its iterator. It opens one entry at a time.
type directory struct {
	files.Directory
	mode     fs.FileMode
	modified time.Time
	count    int
	open     func(i int) (name string, node files.Node, err error) // a nil node is skipped

	next int
	name string
	node files.Node
	err  error
}

func newDirectory(mode fs.FileMode, modified time.Time, count int, open func(int) (string, files.Node, error)) files.Directory {
	return &directory{Directory: files.NewSliceDirectory(nil), mode: mode, modified: modified, count: count, open: open}
}

// LazyWithInfo is like Lazy, for a directory with permissions and a date.
func LazyWithInfo(info fs.FileInfo, count int, open func(i int) (name string, node files.Node, err error)) files.Directory {
	return newDirectory(info.Mode(), info.ModTime(), count, open)
}

// Lazy returns a directory that opens each of its entries when an importer reaches it, and skips
// those whose node is nil.
func Lazy(count int, open func(i int) (name string, node files.Node, err error)) files.Directory {
	return newDirectory(0, time.Time{}, count, open)
}

func (d *directory) Mode() fs.FileMode          { return d.mode }
func (d *directory) ModTime() time.Time         { return d.modified }
func (d *directory) Entries() files.DirIterator { return d }
func (d *directory) Name() string               { return d.name }
func (d *directory) Node() files.Node           { return d.node }
func (d *directory) Err() error                 { return d.err }

func (d *directory) Next() bool {
	for d.node = nil; d.node == nil && d.err == nil && d.next < d.count; d.next++ {
		d.name, d.node, d.err = d.open(d.next)
	}
	return d.node != nil && d.err == nil
}
