package save

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// parallelFiles is the number of files, and also of directories, that are read at the same time.
const parallelFiles = 8

// Source contains the methods of restclient.Client that read data.
type Source interface {
	Stat(ctx context.Context, path string) (api.Link, error)
	ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error]
	ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error)
}

// groupingSource is a Source that shows some pins together, in a directory that has no CID.
type groupingSource interface {
	FolderOf(p pinset.Pin) (path, name string, ok bool)
	IsFolder(path string) bool
}

// isGroup reports whether a path is such a directory.
func isGroup(source Source, path string) bool {
	groups, ok := source.(groupingSource)
	return ok && groups.IsFolder(path)
}

// Bar shows the progress. Its methods are called from several goroutines.
type Bar interface {
	Add(files int, bytes int64)
	Clear()
}

// Options says how data is saved.
type Options struct {
	Asked        string // what the user has typed
	Name         string // name of a single file that is saved in an existing directory
	IntoExisting bool   // whether the target may exist
	Overwrite    bool   // whether files with other content are replaced
	OnlyLacking  bool   // whether existing files count as saved, whatever they contain, and all that exists keeps its permissions
	AsCAR        bool   // whether files and directories are saved as CAR files, too
	IsForeign    bool   // whether no member has added the data from files, so that the umask limits its permissions; All asks the pins
	IsNamed      bool   // whether the user has chosen the name of the target

	bag *bag // nil unless the files are the payload of a bag

	NewBar func(total int64) Bar // nil for no progress bar
}

// Result says what is not exactly as it was stored.
type Result struct {
	Path     string // where the data is
	Problems []Problem
	Renamed  []Renamed
	Inexact  int // number of entries that lack their time or permissions
	Links    int // number of symbolic links that a bag only lists

	Differing []string // paths of the files with other content that Options.OnlyLacking has kept

	Created []Created // the topmost entries that are new, or have got new content
}

// Created is an entry that was written to the disk.
type Created struct {
	Path string
	From string // its IPFS path
}

// Problem is a file or directory that could not be saved.
type Problem struct {
	Path   string `json:"path"`
	Reason string `json:"reason"`
	Err    error  `json:"-"`
	From   string `json:"-"` // path in the source
}

// IsLost reports whether the reason is that the source lacks data.
func (p Problem) IsLost() bool { return isLost(p.Err) }

// Renamed is a file or directory whose name the disk cannot hold.
type Renamed struct {
	Path string `json:"path"` // where it is
	Name string `json:"name"` // its stored name
}

// entry is a file, directory or symbolic link, with the place where it is saved.
type entry struct {
	api.Link
	from string // IPFS path
	dir  *targetDir
	name string // name in dir

	repeats *repeats // of the topmost directory that has a CID; nil above that

	mask      fs.FileMode  // permissions that it does not get
	maskBelow fs.FileMode  // further ones that its entries do not get
	kept      *fs.FileMode // replaces the stored permissions if the entry has existed; see saver.keep

	only      []entry // if not nil, only these entries of the directory are saved
	isSkipped bool
	isCAR     bool // whether it is saved as a CAR file; Link is then empty
}

func (e entry) path() string { return e.dir.Name() + string(filepath.Separator) + e.name }

// hasContent reports whether all bytes of a file have come with its entry.
func (e entry) hasContent() bool { return e.Content != nil && uint64(len(e.Content)) == e.Size }

// saver saves files and directories. The data can come from an attacker, so a saver writes
// only below the entries that it is given, and follows no symbolic link. A file gets its name when
// it is complete. An existing file counts as saved only if its content is right.
type saver struct {
	Options
	ctx      context.Context
	stop     context.CancelCauseFunc
	source   Source
	slots    chan struct{} // limits the number of files that are read at the same time
	dirSlots chan struct{} // limits the number of goroutines for directories
	bar      Bar
	room     room

	ownsTarget bool // whether the directory is that of this download, so that an old report in it may be replaced

	mu sync.Mutex
	Result
}

func newSaver(ctx context.Context, source Source, o Options) *saver {
	s := &saver{Options: o, source: source, slots: make(chan struct{}, parallelFiles), dirSlots: make(chan struct{}, parallelFiles)}
	s.ctx, s.stop = context.WithCancelCause(ctx)
	return s
}

// showProgress starts the progress bar, if the options have one.
func (s *saver) showProgress(total uint64) {
	if s.NewBar != nil {
		s.bar = s.NewBar(int64(min(total, math.MaxInt64)))
	}
}

func (s *saver) advance(bytes int64) {
	if s.bar != nil {
		s.bar.Add(0, bytes)
	}
}

// result returns what was not saved, and the error that has stopped the saver, if any.
func (s *saver) result(to string) (Result, error) {
	defer s.stop(nil)
	if s.bar != nil {
		s.bar.Clear()
	}
	s.Result.Path = to
	slices.Sort(s.Differing)
	slices.SortFunc(s.Problems, func(a, b Problem) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(s.Renamed, func(a, b Renamed) int { return cmp.Compare(a.Path, b.Path) })
	if err := context.Cause(s.ctx); err != nil {
		return s.Result, (&pinset.Error{Kind: pinset.KindOf(err), Msg: to + " is incomplete", Err: err}).
			WithHint("%s", pinset.TodoOf(err).Or("run the same command again, which continues where it stopped"))
	}
	return s.Result, nil
}

// fail records why an entry was not saved. It stops the saver if the other entries would fail
// in the same way.
func (s *saver) fail(e entry, err error) {
	if err == nil || s.ctx.Err() != nil {
		return
	}
	kind := pinset.KindOf(err)
	if kind == pinset.KindUnavailable || kind == pinset.KindUnauthorised || pinset.IsOutOfSpace(err) {
		s.stop(err)
		return
	}

	reason := pinset.Message(err)
	if _, cause, ok := strings.Cut(reason, pinset.ErrMissing.Error()+": "); ok && !e.Dir {
		reason = cause // leave out the IPFS path
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.Problems = append(s.Problems, Problem{e.path(), reason, err, e.from})
}

// errMissing returns the error for an entry that is marked as missing.
func errMissing(l api.Link) error {
	return pinset.NotFound("%s", cmp.Or(l.Reason, "no member that is online has block "+l.CID))
}

// isLost reports whether an error says that the source lacks data.
func isLost(err error) bool { return pinset.KindOf(err) == pinset.KindNotFound }

// isComplete reports whether everything has been saved so far.
func (s *saver) isComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.Problems) == 0 && s.ctx.Err() == nil
}

// setName records the name that an entry has on the disk.
func (s *saver) setName(e *entry, name string) {
	own := e.name
	if name == own {
		return
	}
	e.name = name
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Renamed = append(s.Renamed, Renamed{e.path(), own})
}

func (s *saver) save(e entry) {
	if s.bag != nil && !utf8.ValidString(e.name) { // a manifest cannot contain this name
		s.setName(&e, otherName(e.name))
	}
	var err error
	switch {
	case s.ctx.Err() != nil:
	case e.Missing:
		err = errMissing(e.Link)
	case e.Dir:
		err = s.saveDir(&e)
	case len(e.Target) > 0 && s.bag != nil:
		s.bag.noteLink(e)
	case len(e.Target) > 0:
		err = s.saveLink(&e)
	case e.hasContent():
		err = s.saveFile(&e)
	default:
		s.slots <- struct{}{}
		err = s.saveFile(&e)
		<-s.slots
	}
	s.fail(e, err)
}

func (s *saver) saveLink(e *entry) error {
	target := string(e.Target)
	name, st := e.claim()
	if s.leavesAlone(st) {
		if old, _ := e.dir.Readlink(name); old != target {
			s.noteDiffering(*e)
		}
		return nil
	}

	var err error
	if st == nil {
		name, err = e.dir.create(e.name, func(name string) error { return e.dir.Symlink(target, name) })
	} else if old, _ := e.dir.Readlink(name); old != target {
		err = s.replaceByLink(*e, name, st)
	}
	if err != nil {
		return err
	}

	s.setName(e, name)
	if !e.ModTime.IsZero() {
		_ = setLinkTime(e.dir.Root, name, e.ModTime) // not all systems can do this
	}
	return nil
}

func (s *saver) replaceByLink(e entry, name string, old fs.FileInfo) error {
	if err := s.checkReplace(e, old); err != nil {
		return err
	}
	_ = e.dir.Remove(e.partName()) // an interrupted run can have left it
	if err := e.dir.Symlink(string(e.Target), e.partName()); err != nil {
		return err
	}
	return e.dir.Rename(e.partName(), name)
}

var (
	// ErrDiffers means that a file was not saved because Options.Overwrite is not set.
	ErrDiffers   = errors.New("a file with other content has this name")
	errOtherKind = errors.New("another kind of file has this name; move it away")
)

// leavesAlone reports whether an existing entry stands for a file or link, whatever it contains. old can be nil.
func (s *saver) leavesAlone(old fs.FileInfo) bool {
	return s.OnlyLacking && old != nil && folder.ModeOf(old).Type()&^fs.ModeSymlink == 0
}

func (s *saver) noteDiffering(e entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Differing = append(s.Differing, e.path())
}

// checkReplace returns an error unless an existing entry may be replaced by a file or link.
func (s *saver) checkReplace(e entry, old fs.FileInfo) error {
	switch {
	case folder.ModeOf(old).Type()&^fs.ModeSymlink != 0:
		return errOtherKind
	case e.IsReport && s.ownsTarget:
	case !s.Overwrite:
		return ErrDiffers
	}
	return nil
}

// openDir opens the directory of an entry, and creates it if necessary. A symbolic link does not
// count as a directory.
func (s *saver) openDir(e *entry, isReplaced bool) (*targetDir, error) {
	name, st := e.claim()
	isNew := st == nil
	var err error
	switch {
	case isNew:
		if err = e.repeats.admit(*e); err == nil {
			name, err = e.dir.create(e.name, func(name string) error { return e.dir.Mkdir(name, e.perm(0o755)|0o700) })
		}
		if err == nil && e.perm(0)&umask() != 0 { // a later run could not give it these permissions
			st, err = e.dir.Lstat(name)
		}
	case !st.IsDir():
		err = errOtherKind
	case e.only != nil: // the directory stays as it is
		e.Mode = 0
		e.ModTime = time.Time{}
	case e.Mode != 0:
		s.keep(e, st, isReplaced)
	}
	if err != nil {
		return nil, err
	}

	s.setName(e, name)
	if st != nil && e.Mode != 0 {
		s.prepareDir(e, st)
	}

	dir, err := newTargetDir(e.dir.OpenRoot(name))
	if err == nil && isNew {
		dir.isNew = e.from != ""
		s.noteCreated(*e)
	}
	return dir, err
}

func (s *saver) noteCreated(e entry) {
	if e.dir.isNew || e.from == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Created = append(s.Created, Created{e.path(), e.from})
}

func (s *saver) saveDir(e *entry) error {
	dir, err := s.openDir(e, s.Overwrite)
	if err != nil {
		return err
	}
	defer dir.Close()
	defer s.restoreAttributes(*e) // each change of its entries changes the time of a directory
	return s.saveEntries(*e, dir)
}

// entriesOf yields the entries of a directory that are to be saved.
func (s *saver) entriesOf(e entry) iter.Seq2[entry, error] {
	return func(yield func(entry, error) bool) {
		for _, child := range e.only {
			if !yield(child, nil) {
				return
			}
		}

		if e.only != nil {
			return
		}
		for l, err := range s.source.ListEntry(s.ctx, e.from, e.CID) {
			name := exactName(l)
			child := entry{Link: l, from: e.from + "/" + name, name: name}
			if _, ok := s.source.(carSource); ok && needsCAR(l) && isFileName(name) {
				child = entry{from: child.from, name: carName(name), isCAR: true}
			}
			if !yield(child, err) {
				return
			}
		}
	}
}

func exactName(l api.Link) string { return cmp.Or(string(l.RawName), l.Name) }

// saveEntries saves the entries of e in dir. Small files come with the list, and are saved at once.
// The others wait for its end, because the peer does not wait long for a reader.
func (s *saver) saveEntries(e entry, dir *targetDir) (err error) {
	if e.repeats == nil && e.CID != "" {
		e.repeats = s.newRepeats(e)
	}
	if e.only != nil { // these files return to a directory that keeps its permissions
		defer dir.allowWrites()()
	}

	var files, dirs []entry
	seen := map[string]bool{}
	for child, listErr := range s.entriesOf(e) {
		if err = listErr; err != nil {
			break
		}
		child.dir = dir
		child.repeats = e.repeats
		child.mask = e.mask | e.maskBelow
		switch {
		case !isFileName(child.name):
			s.fail(child, errors.New("this is not a valid file name"))
		case seen[child.name]:
			s.fail(child, fmt.Errorf("two entries have the name %q", child.name))
		case child.Dir:
			dirs = append(dirs, child)
		case dir.spellings.Find(child.name) != child.name: // claim must first know all names
			child.Content = nil
			files = append(files, child)
		case child.hasContent():
			s.save(child)
		default:
			files = append(files, child)
		}
		seen[child.name] = true
	}

	if err == nil {
		dir.stored = seen
	}
	inParallel(files, func(e *entry) { s.save(*e) })
	s.saveDirs(dirs)
	return err
}

// saveDirs saves directories, several at a time while there are free slots.
func (s *saver) saveDirs(dirs []entry) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, e := range dirs {
		select {
		case s.dirSlots <- struct{}{}:
			running.Go(func() {
				s.save(e)
				<-s.dirSlots
			})
		default:
			s.save(e)
		}
	}
}

func inParallel(entries []entry, do func(*entry)) {
	var g errgroup.Group
	g.SetLimit(parallelFiles)
	for i := range entries {
		g.Go(func() error { do(&entries[i]); return nil })
	}
	_ = g.Wait()
}

// PathOf returns where an entry is whose path would have been the given one, if the disk had taken all names.
func (r Result) PathOf(wanted string) string {
	const separator = string(filepath.Separator)
	for _, other := range r.Renamed { // a folder comes before its entries
		if rest, isBelow := strings.CutPrefix(wanted+separator, filepath.Dir(other.Path)+separator+other.Name+separator); isBelow {
			wanted = filepath.Join(other.Path, rest)
		}
	}
	return wanted
}
