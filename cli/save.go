package cli

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

// parallelFiles is the number of files that get saves at the same time.
const parallelFiles = 8

// dataSource contains the methods of client.Client that read data.
type dataSource interface {
	Stat(ctx context.Context, path string) (api.Link, error)
	List(ctx context.Context, path string) iter.Seq2[api.Link, error]
	ReadFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error)
}

// unsaved is a file or directory that get could not save.
type unsaved struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
}

// entry is a file, directory or symbolic link, with the place where it is saved.
type entry struct {
	api.Link
	from string // IPFS path
	dir  *os.Root
	name string // name in dir

	hasRecord bool // whether saveOne still has to remove its record from this directory
}

// saver saves files and directories. The data can come from an attacker, so a saver writes
// only below the entries that it is given, and replaces nothing. A file gets its name when it
// is complete, so a later run can skip every file that exists.
type saver struct {
	ctx    context.Context
	stop   context.CancelCauseFunc
	source dataSource
	slots  chan struct{} // limits the number of files that are saved at the same time

	mu       sync.Mutex
	problems []unsaved
}

func newSaver(ctx context.Context, source dataSource) *saver {
	s := &saver{source: source, slots: make(chan struct{}, parallelFiles)}
	s.ctx, s.stop = context.WithCancelCause(ctx)
	return s
}

// result returns what was not saved, and the error that has stopped the saver, if any.
func (s *saver) result(to string) ([]unsaved, error) {
	defer s.stop(nil)
	slices.SortFunc(s.problems, func(a, b unsaved) int { return cmp.Compare(a.Path, b.Path) })
	if err := context.Cause(s.ctx); err != nil {
		return s.problems, (&pinset.Error{Kind: pinset.KindOf(err), Msg: to + " is incomplete", Err: err}).
			WithHint("%s", cmp.Or(pinset.HintOf(err), "run the same command again, which continues where it stopped"))
	}
	return s.problems, nil
}

// fail records why an entry was not saved. It stops the saver if the other entries would fail
// in the same way.
func (s *saver) fail(e entry, err error) {
	if err == nil || s.ctx.Err() != nil {
		return
	}
	kind := pinset.KindOf(err)
	if kind == pinset.KindUnavailable || kind == pinset.KindUnauthorised || errors.Is(err, syscall.ENOSPC) {
		s.stop(err)
		return
	}
	reason := err.Error()
	if _, cause, ok := strings.Cut(reason, pinset.ErrMissing.Error()+": "); ok && !e.Dir {
		reason = cause // leave out the IPFS path
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = append(s.problems, unsaved{e.dir.Name() + string(filepath.Separator) + e.name, reason})
}

func (s *saver) save(e entry) {
	switch {
	case s.ctx.Err() != nil:
	case e.Missing:
		s.fail(e, fmt.Errorf("no member that is online has block %s", e.CID))
	case e.Dir:
		s.fail(e, s.saveDir(e))
		if !e.hasRecord && s.isComplete() { // a later run could not continue in a read-only directory
			s.fail(e, e.restoreDirMode())
		}
		s.fail(e, e.restoreDirTime())
	case len(e.Target) > 0:
		if target, err := e.dir.Readlink(e.name); err != nil || target != string(e.Target) {
			s.fail(e, e.dir.Symlink(string(e.Target), e.name))
		}
	default:
		s.slots <- struct{}{}
		defer func() { <-s.slots }()
		s.fail(e, s.saveFile(e))
	}
}

// perm returns the permissions of an entry. It leaves out other bits, such as set-user-ID.
func (e entry) perm(usual fs.FileMode) fs.FileMode { return cmp.Or(fs.FileMode(e.Mode).Perm(), usual) }

// mkdir creates the directory of an entry, unless it exists. A symbolic link does not count.
func (e entry) mkdir() error {
	if st, err := e.dir.Lstat(e.name); err == nil && st.IsDir() {
		return nil
	}
	return e.dir.Mkdir(e.name, e.perm(0o755)|0o700)
}

// isComplete reports whether everything has been saved so far.
func (s *saver) isComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.problems) == 0 && s.ctx.Err() == nil
}

// restoreDirMode takes away the permissions that mkdir has added to the stored ones.
func (e entry) restoreDirMode() error {
	added := 0o700 &^ e.perm(0o755)
	st, err := e.dir.Lstat(e.name)
	if err != nil || added == 0 || !st.IsDir() {
		return err
	}
	return e.dir.Chmod(e.name, st.Mode()&^added)
}

// restoreDirTime gives a directory its stored time. Each later change of its entries undoes this.
func (e entry) restoreDirTime() error {
	if st, err := e.dir.Lstat(e.name); err != nil || !st.IsDir() || e.ModTime.IsZero() {
		return nil // if the directory is missing, saveDir has reported why
	}
	return e.dir.Chtimes(e.name, e.ModTime, e.ModTime)
}

func (s *saver) saveDir(e entry) error {
	if err := e.mkdir(); err != nil {
		return err
	}
	dir, err := e.dir.OpenRoot(e.name)
	if err != nil {
		return err
	}
	defer dir.Close()
	var files, dirs, twins []entry
	first := map[string]string{} // maps each name in lower case to the first entry's name
	for l, listErr := range s.source.List(s.ctx, e.from) {
		if err = listErr; err != nil {
			break
		}
		name := cmp.Or(string(l.RawName), l.Name)
		child := entry{Link: l, from: e.from + "/" + name, dir: dir, name: name}
		switch folded := strings.ToLower(name); {
		case name == "." || !filepath.IsLocal(name) || strings.ContainsAny(name, "/"+string(filepath.Separator)):
			s.fail(child, errors.New("this is not a valid file name"))
		case first[folded] != "":
			twins = append(twins, child)
		case l.Dir:
			first[folded], dirs = name, append(dirs, child)
		default:
			first[folded], files = name, append(files, child)
		}
	}
	inParallel(files, s.save)
	for _, child := range dirs {
		s.save(child)
	}
	for _, child := range twins {
		s.saveTwin(child, first[strings.ToLower(child.name)])
	}
	return err
}

// saveTwin saves an entry whose name differs at most in case from that of an earlier one.
// Some file systems take both names for the same file.
func (s *saver) saveTwin(e entry, earlier string) {
	a, errA := e.dir.Lstat(e.name)
	b, errB := e.dir.Lstat(earlier)
	if e.name == earlier || errA == nil && errB == nil && os.SameFile(a, b) {
		s.fail(e, fmt.Errorf("the name is taken by %q", earlier))
		return
	}
	s.save(e)
}

func inParallel(entries []entry, do func(entry)) {
	var g errgroup.Group
	g.SetLimit(parallelFiles)
	for _, e := range entries {
		g.Go(func() error { do(e); return nil })
	}
	_ = g.Wait()
}

// partName returns the name that a file has until it is complete. It depends on the IPFS path,
// so that a later run continues only the same file.
func (e entry) partName() string {
	return shorten(e.name, 200) + "." + pathTag(e.from) + ".part"
}

// pathTag returns a short hash of an IPFS path.
func pathTag(path string) string {
	sum := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%x", sum[:6])
}

func (s *saver) saveFile(e entry) error {
	if st, err := e.dir.Lstat(e.name); err == nil {
		if !st.Mode().IsRegular() || uint64(st.Size()) != e.Size {
			return errors.New("another file has this name; move it away")
		}
		return nil
	}
	part := e.partName()
	f, err := e.dir.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_APPEND, e.perm(0o644)|0o200)
	if err != nil {
		return err
	}
	size, mode, err := s.appendRest(f, e.from)
	if err = cmp.Or(err, f.Close()); err != nil {
		if size == 0 {
			_ = e.dir.Remove(part) // an empty file does no harm if it stays
		}
		return err
	}
	if e.perm(0o644)&0o200 == 0 {
		err = e.dir.Chmod(part, mode&^0o200)
	}
	if err == nil && !e.ModTime.IsZero() {
		err = e.dir.Chtimes(part, e.ModTime, e.ModTime)
	}
	if err != nil {
		return err
	}
	return e.dir.Rename(part, e.name)
}

// appendRest appends the part of a file that f lacks. It returns the new size of f, and its mode.
func (s *saver) appendRest(f *os.File, from string) (size int64, mode fs.FileMode, err error) {
	st, err := f.Stat()
	if err != nil {
		return -1, 0, err
	}
	body, err := s.source.ReadFrom(s.ctx, from, st.Size())
	if err != nil {
		return st.Size(), st.Mode(), err
	}
	defer body.Close()
	n, err := io.Copy(f, body)
	return st.Size() + n, st.Mode(), err
}
