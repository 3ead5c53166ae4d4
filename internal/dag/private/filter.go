package private

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Options say how a tree is encrypted.
type Options struct {
	// Find returns the piece that had some content before. Made is called for each new one. Both run on several goroutines.
	Find func(Sum) (Piece, bool)
	Made func(Piece)
	// Index returns index.age for the lines of the top entry; see SealIndex.
	Index func(lines []byte, marks Marks) ([]byte, error)
	// Marks is called when the tree was read. It can be nil.
	Marks func() Marks
	// Done is called, by the importer's goroutine, when that has all objects of a file that was read. It can be nil.
	Done func(path string, objects []Object)

	// File is called with the pieces of each file, by the goroutine that reads the tree. It can be nil.
	File func([]Piece)
	// Check is called when the tree was read. Its error ends the import. It can be nil.
	Check func() error

	NoMode, NoTime bool
	AnyOrder       bool // see pinset.AddOptions
}

const (
	maxWaiting      = 256          // objects that the importer has not taken yet
	maxWaitingBytes = 4 * MaxPiece // the same for their size
)

// Folder is the encrypted form of a tree. It can be read once. One goroutine reads the tree, others encrypt its
// pieces, and the importer gets the objects in the order of reading, on which the parts of a split pin depend.
type Folder struct {
	files.Directory
	opts Options
	top  func() ([]byte, error) // reads the tree, and returns the lines for the index

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	room    *semaphore.Weighted
	jobs    chan func()
	steps   chan step
	lines   []byte // set before steps is closed
	err     error  // likewise

	bySum sync.Map // has the first *task for each Sum

	listings []*task  // complete before steps is closed
	opening  sync.Map // has the CIDs for IsOpening
}

// task makes one object. Its fields may be read once done is closed.
type task struct {
	done   chan struct{}
	same   *task // set if another task has the same content, and so the other fields
	object Object
	node   files.Node // nil once the importer has got it
	err    error
}

func (t *task) result() *task {
	<-t.done
	return cmp.Or(t.same, t)
}

// step is the next object for the importer, or the end of a file.
type step struct {
	task   *task
	weight int64
	call   func()
}

// Encrypt returns the private folder for a file or a directory. name is hidden with a single file. Import the result
// with the options of WithLayout, and then call End.
func Encrypt(ctx context.Context, name string, root files.Node, opts Options) *Folder {
	f := &Folder{opts: opts, room: semaphore.NewWeighted(maxWaitingBytes), jobs: make(chan func(), maxWaiting), steps: make(chan step, maxWaiting)}
	f.ctx, f.cancel = context.WithCancel(ctx)
	if _, isDir := root.(files.Directory); isDir {
		name = topFolder
	}
	f.top = func() ([]byte, error) {
		e, err := f.read("", cmp.Or(name, unnamedFile), root, nil)
		if err == nil && opts.Check != nil {
			err = opts.Check()
		}
		if err != nil {
			return nil, err
		}
		lines, err := f.linesOf(e)
		var text []byte
		for _, l := range lines {
			text = l.appendTo(text)
		}
		return text, cmp.Or(err, checkWritten(name, text, true))
	}

	index := sync.OnceValues(func() (io.Reader, error) {
		var marks Marks
		if opts.Marks != nil {
			marks = opts.Marks()
		}
		data, err := opts.Index(f.lines, marks)
		if err != nil {
			return nil, err
		}
		s, err := cut(Piece{}, data)
		f.noteOpening(s.blocks)
		return bytes.NewReader(data), err
	})
	entries := []files.DirEntry{
		files.FileEntry(readmeName, files.NewBytesFile([]byte(Readme))),
		files.FileEntry(dataName, &objects{Directory: files.NewSliceDirectory(nil), folder: f, seen: cid.NewSet()}),
		files.FileEntry(indexName, files.NewReaderFile(lateReader(index))),
		files.FileEntry(scriptName, files.NewBytesFile([]byte(Script))),
	}
	if name == topFolder {
		entries = append(entries, files.FileEntry(listingsName, f.listingsDir()))
	}
	f.Directory = files.NewSliceDirectory(entries)
	return f
}

// lateReader gets its content when it is first read.
type lateReader func() (io.Reader, error)

func (open lateReader) Read(p []byte) (int, error) {
	r, err := open()
	if err != nil {
		return 0, err
	}
	return r.Read(p)
}

// End stops the work, and waits until nothing reads the tree any more.
func (f *Folder) End() {
	f.cancel()
	f.running.Wait()
}

// Pieces returns all pieces of a folder that was read to its end.
func (f *Folder) Pieces() (all []Piece) {
	for _, t := range f.bySum.Range {
		all = append(all, t.(*task).result().object.Piece)
	}
	return all
}

func (f *Folder) start() {
	for range runtime.GOMAXPROCS(0) {
		f.running.Go(func() {
			for job := range f.jobs {
				job()
			}
		})
	}
	f.running.Go(func() {
		defer close(f.steps)
		defer close(f.jobs)
		f.lines, f.err = f.top()
	})
}

// objects is the directory with the objects, and its iterator.
type objects struct {
	files.Directory
	folder    *Folder
	seen      *cid.Set
	isStarted bool

	name string
	node files.Node
	err  error
}

func (o *objects) Entries() files.DirIterator { return o }
func (o *objects) Name() string               { return o.name }
func (o *objects) Node() files.Node           { return o.node }
func (o *objects) Err() error                 { return o.err }

func (o *objects) Next() bool {
	f := o.folder
	if !o.isStarted {
		o.isStarted = true
		f.start()
	}

	for s := range f.steps {
		if s.call != nil {
			s.call()
			continue
		}
		t := s.task.result()
		f.room.Release(s.weight)
		if o.err = t.err; o.err != nil {
			return false
		}
		o.node, t.node = t.node, nil
		if o.seen.Visit(t.object.Object) {
			o.name = t.object.Object.String()
			return true
		}
	}
	o.err = f.err
	return false
}

func (f *Folder) send(s step) error {
	select {
	case f.steps <- s:
		return nil
	case <-f.ctx.Done():
		return context.Cause(f.ctx)
	}
}

// add begins to make the object of a piece. free is called when plain is no longer needed, and can be nil.
func (f *Folder) add(kind string, plain []byte, free func()) (*task, error) {
	t := &task{done: make(chan struct{})}
	isListing := kind == kindDir && len(plain) > 0 // an empty one is never read, and equals an empty file
	if isListing {
		f.listings = append(f.listings, t)
	}
	weight := int64(len(plain))
	if err := f.room.Acquire(f.ctx, weight); err != nil {
		return nil, err
	}

	f.jobs <- func() {
		defer close(t.done)
		if free != nil {
			defer free()
		}
		sum := Sum(sha256.Sum256(plain))
		if first, isKnown := f.bySum.LoadOrStore(sum, t); isKnown {
			t.same = first.(*task).result()
			return
		}

		var s sealed
		known, isKnown := f.opts.Find(sum)
		if isKnown {
			s, isKnown = reseal(known, plain)
		}
		if !isKnown {
			if s, t.err = seal(plain, sum); t.err != nil {
				return
			}
			f.opts.Made(s.Piece)
		}
		if isListing {
			f.noteOpening(s.blocks)
		}
		t.object, t.node = s.Object, unixfs.Built(s.data, s.blocks)
	}
	return t, f.send(step{task: t, weight: weight})
}

// pending is an entry whose objects may not be made yet.
type pending struct {
	line   // without its piece
	tasks  []*task
	totals []uint64            // for each task of a directory
	inside map[string]*pending // set while a directory can get more entries
}

// read adds the objects of a node. again is the same directory as read before, or nil.
func (f *Folder) read(at, name string, node files.Node, again *pending) (e *pending, err error) {
	defer func() { _ = node.Close() }() // it was only read
	e = &pending{line: line{kind: kindFile, name: name}}
	if !f.opts.NoMode {
		e.mode = node.Mode().Perm()
	}
	if !f.opts.NoTime {
		e.modTime = node.ModTime()
	}

	switch node := node.(type) {
	case files.Directory:
		e.kind, e.inside = kindDir, map[string]*pending{}
		e = cmp.Or(again, e)
		return e, f.readDir(at, e, node)
	case *files.Symlink:
		e.kind, e.mode = kindLink, 0
		t, err := f.add(kindLink, []byte(node.Target), nil)
		e.tasks = []*task{t}
		return e, err
	case knownFile:
		e.tasks, err = f.link(node)
		return e, err
	case files.File:
		if e.tasks, err = f.readFile(node); err != nil {
			return nil, fmt.Errorf("read %q: %w", cmp.Or(at, name), err)
		}
		return e, f.noteDone(at, e.tasks)
	}
	return nil, pinset.Invalid("%q is not a file, directory or symlink", at)
}

func (f *Folder) noteDone(at string, tasks []*task) error {
	if f.opts.Done == nil {
		return nil
	}
	return f.send(step{call: func() {
		var all []Object
		for _, t := range tasks {
			all = append(all, t.result().object)
		}
		f.opts.Done(at, all)
	}})
}

func (f *Folder) readDir(at string, dir *pending, node files.Directory) error {
	entries := node.Entries()
	for entries.Next() {
		name := entries.Name()
		below := path.Join(at, name)
		_, isDir := entries.Node().(files.Directory)
		before := dir.inside[name]
		switch {
		case !isValidName(name):
			return pinset.Invalid("a file in a private item cannot have the name %q", name)
		case before != nil && (!isDir || before.inside == nil):
			return pinset.Invalid("two files have the name %q", below)
		}

		e, err := f.read(below, name, entries.Node(), before)
		if err == nil && !f.opts.AnyOrder {
			err = f.closeDir(e)
		}
		if err != nil {
			return err
		}
		dir.inside[name] = e
	}
	return cmp.Or(entries.Err(), f.ctx.Err())
}

var pieceBuffers = sync.Pool{New: func() any { return new([MaxPiece]byte) }}

func (f *Folder) readFile(file io.Reader) (tasks []*task, _ error) {
	for {
		// io.ReadFull cannot tell the end of a file from that of a broken upload.
		buffer := pieceBuffers.Get().(*[MaxPiece]byte)
		size := 0
		var end error
		for size < MaxPiece && end == nil {
			var n int
			n, end = file.Read(buffer[size:])
			size += n
		}
		if end != nil && end != io.EOF {
			return nil, end
		}

		plain, free := buffer[:size], func() { pieceBuffers.Put(buffer) }
		if size < MaxPiece/4 { // many of these can wait
			plain = append(make([]byte, 0, padded(size)), plain...)
			free()
			free = nil
		}
		if size > 0 || len(tasks) == 0 {
			t, err := f.add(kindFile, plain, free)
			if err != nil {
				return nil, err
			}
			tasks = append(tasks, t)
		}
		if end != nil {
			return tasks, nil
		}
	}
}

// linesOf waits for the objects of an entry.
func (f *Folder) linesOf(e *pending) (lines entry, err error) {
	if err := f.closeDir(e); err != nil {
		return nil, err
	}
	for i, t := range e.tasks {
		l := e.line
		if l.Piece, err = t.result().object.Piece, t.result().err; err != nil {
			return nil, err
		}
		l.total = uint64(l.Size)
		if e.kind == kindDir {
			l.total = e.totals[i]
		}
		lines = append(lines, l)
	}
	if e.kind == kindFile && f.opts.File != nil {
		f.opts.File(lines.pieces())
	}
	return lines, nil
}

// closeDir adds the listing of an open directory. The names decide where it is cut, so a change makes few new pieces.
func (f *Folder) closeDir(dir *pending) error {
	if dir.inside == nil {
		return nil
	}
	var text []byte
	var total uint64
	size := 0 // as view.list counts it
	endPiece := func() error {
		size += len(text) + minPadded
		if size > maxListing {
			return pinset.Invalid("the folder %q has too many entries for a private item", dir.name).WithHint("divide it into folders with less than a million each")
		}
		if err := checkWritten(dir.name, text, false); err != nil {
			return err
		}

		t, err := f.add(kindDir, text, nil)
		dir.tasks, dir.totals = append(dir.tasks, t), append(dir.totals, total)
		text, total = nil, 0
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(dir.inside)) {
		lines, err := f.linesOf(dir.inside[name])
		for i, l := range lines {
			text, total = l.appendTo(text), min(total+l.total, maxTotal)
			if len(text) >= maxListingPiece || i == len(lines)-1 && sha256.Sum256([]byte(name))[0] == 0 {
				err = cmp.Or(err, endPiece())
			}
		}
		if err != nil {
			return err
		}
	}

	dir.inside = nil
	if len(text) > 0 || len(dir.tasks) == 0 {
		return endPiece()
	}
	return nil
}

// checkWritten reads some lines as a reader will, so that no add succeeds with a folder that nobody can open.
func checkWritten(name string, lines []byte, isIndex bool) error {
	if isIndex && len(lines) > maxIndex*9/10 { // the rest is for the padding and the readers
		return pinset.Invalid("%q is too large for a private item of its own", name).WithHint("put it into a folder")
	}
	if _, err := parseListing(string(lines), isIndex); err != nil {
		return pinset.Invalid("%q has an entry that a private item cannot store, such as a very long symbolic link", name)
	}
	return nil
}

// KnownFile is a file that need not be read again.
type KnownFile struct {
	Objects []Object
	Mode    fs.FileMode
	ModTime time.Time

	// Replay is nil if the importer only links to the objects; see unixfs.Imported.
	Replay *Replay
}

// Known stands for a file in the tree that Encrypt gets.
func Known(f KnownFile) files.Node { return knownFile{files.NewBytesFile(nil), f} }

type knownFile struct {
	files.Node
	known KnownFile
}

func (f knownFile) Mode() fs.FileMode  { return f.known.Mode }
func (f knownFile) ModTime() time.Time { return f.known.ModTime }

func (f *Folder) link(file knownFile) (tasks []*task, _ error) {
	var offset int64
	for _, o := range file.known.Objects {
		t := &task{done: make(chan struct{}), object: o, node: unixfs.Imported(o.Object, o.DAGSize)}
		if replay := file.known.Replay; replay != nil {
			t.node = replay.of(o, offset)
		}
		close(t.done)
		f.bySum.LoadOrStore(o.Sum, t)
		if err := f.send(step{task: t}); err != nil {
			return nil, err
		}
		tasks = append(tasks, t)
		offset += int64(o.Size)
	}
	return tasks, nil
}

// Check returns an error if an importer has given an object another CID than its name.
func Check(e pinset.Added) error {
	dir, name := path.Split(e.Path)
	if path.Base(dir) == dataName && e.CID.Defined() && name != e.CID.String() {
		return pinset.Errorf(pinset.KindConflict, "the IPFS node has cut a private item into other blocks than pinfold has asked for").
			WithHint("remove the settings Import.* from Kubo's configuration")
	}
	return nil
}
