// Package folder reads a folder on this computer, for `pinfold add` and `pinfold follow`.
//
// Scan lists a folder, Tree.Inspect shows it to package guard, and Tree.Open turns the list into files for an importer. The package
// guarantees:
//
//   - Everything that is left out, or that could not be read properly, is in the result of Report.
//   - An entry that cannot be read costs only itself, and keeps its content from the last version.
//   - The data and the keys of pinfold and of IPFS nodes are never read.
//   - A file that a cloud service has only online is never downloaded. It counts as unreadable.
//
// internal/frontend/web/static/choose.js applies the same rules to what a browser uploads.
package folder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

// Options say which entries of a folder are read.
type Options struct {
	Hidden      HiddenFiles
	Dereference bool     // read the data behind symbolic links, instead of the links
	Ignore      []string // patterns with the syntax of .gitignore
	DataDir     string   // the peer's data directory, or ""

	// As in restic, these say what is no sign of new content; see Tree.HasSameContent.
	IgnoreCtime bool // a new ctime, or new permissions
	IgnoreInode bool // also a new inode
}

// Tree lists a file, or a folder with everything in it. It is safe for concurrent use.
type Tree struct {
	path  string
	opts  Options
	flags rules // the patterns of opts.Ignore
	own   ownData
	root  *entry

	hasCandidates bool // whether an entry is hidden or leads to one; see Private

	hidden    []*entry          // the hidden entries that are included
	firstLink map[string]string // see FirstLink
	inodes    map[inode]string  // during the scan, the first path of each file with several hard links

	inspection *inspection // nil until Inspect is called

	openFile func(path string) (diskFile, error)

	mu        sync.Mutex // guards the fields below, and err and changed of all entries
	unsettled bool       // whether a file that was read may have changed without a new Stamp
	broken    bool       // whether a read has failed in the middle of a file since the last Retry
	careful   bool       // whether each file is read once before the importer gets it
	restarts  int        // number of imports that have failed because a file has changed
}

type entry struct {
	path    string      // in the folder, with slashes; "" for the root
	info    fs.FileInfo // nil if it is not known
	target  string      // of a symbolic link
	entries []*entry
	leftOut Reason // "" if the rules include the entry
	err     error  // why the entry cannot be read
	changed bool   // whether the file has changed while it was read
	rereads uint8  // how often that has happened

	isHidden      bool
	isFollowed    bool // whether it is a symbolic link, and stands for its target
	leadsToHidden bool // whether it is a symbolic link that was followed to a hidden entry, or into one
	leadsInside   bool // whether a symbolic link leads to an entry that is stored, too
	ignoresCase   bool // whether the disk does so in this folder, or else in the one above
}

func (e *entry) isFile() bool {
	return e.leftOut == "" && e.info != nil && ModeOf(e.info).IsRegular()
}

// Scan lists the file or folder at a path, which can be a symbolic link. If the path exists but
// cannot be read, Scan succeeds, and Tree.Err returns the reason.
func Scan(ctx context.Context, at string, opts Options) (*Tree, error) {
	flags, err := parseFlags(opts.Ignore)
	if err != nil {
		return nil, err
	}

	info, err := os.Stat(at)
	if err != nil {
		return nil, pinset.Errorf(pinset.KindOf(err), "cannot open %s: %s", at, causeOf(err)).WithCause(err)
	}

	t := &Tree{path: at, opts: opts, flags: flags, own: findOwnData(opts.DataDir), root: &entry{info: info}, openFile: openOnDisk}
	if t.own.contains(at) {
		t.root.leftOut = Own
		return t, nil
	}

	full, _ := filepath.Abs(at)                                                // after an error, the root counts as hidden
	t.root.isHidden = isHidden(Name(full), info) && filepath.Dir(full) != full // Windows hides the root of each disk
	t.hasCandidates = t.root.isHidden

	t.firstLink = map[string]string{}
	t.inodes = map[inode]string{}
	t.visit(ctx, t.root, nil, nil)
	t.inodes = nil
	t.resolveLinks()
	if t.root.isFile() {
		t.probe(ctx, t.root, false)
	}
	return t, ctx.Err()
}

func (t *Tree) resolveLinks() {
	for e := range t.all() {
		if e.target != "" {
			hops := maxHops
			e.leadsInside = t.resolve(t.root, e.path, &hops) != nil
		}
	}
}

// Err returns why nothing at all can be read, or nil.
func (t *Tree) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch t.root.leftOut {
	case Own:
		return fmt.Errorf("%s belongs to pinfold or to an IPFS node, whose data and keys are never stored", t.path)
	case Secret:
		return fmt.Errorf("%s can be a secret, and is stored only with --hidden", t.path)
	case Key:
		return fmt.Errorf("%s has a sheet or a saved key, with which others could open private items", t.path)
	case Withdrawn:
		return fmt.Errorf("%s has content that was withdrawn from its item", t.path)
	case Private, WithdrawnElsewhere, Declined:
		return fmt.Errorf("%s is private or was withdrawn. If all members may read it, add --private=false", t.path)
	case Special:
		return fmt.Errorf("%s is neither a file nor a folder", t.path)
	}
	return t.root.err
}

// IsDir reports whether the root is a folder.
func (t *Tree) IsDir() bool { return t.root.info.IsDir() }

func (t *Tree) onDisk(at string) string { return filepath.Join(t.path, filepath.FromSlash(at)) }

// visit completes an entry whose info is known. parents are the folders above it.
func (t *Tree) visit(ctx context.Context, e *entry, ignored rules, parents []fs.FileInfo) {
	switch mode := ModeOf(e.info); {
	case t.own.is(t.onDisk(e.path), e.info):
		e.leftOut = Own
	case mode.IsDir():
		e.entries, e.err = t.list(ctx, e, ignored, parents)
	case mode&fs.ModeSymlink != 0:
		e.target, e.err = os.Readlink(t.onDisk(e.path))
	case !mode.IsRegular():
		e.leftOut = Special
	case IsOnlyOnline(e.info):
		e.err = errOnlyOnline
	default:
		t.noteHardLink(e)
		e.info = compact(path.Base(e.path), e.info)
	}
}

type inode struct{ device, number uint64 }

func (t *Tree) noteHardLink(e *entry) {
	if !hasOtherNames(e.info) {
		return
	}
	id := inode{deviceOf(e.info), stampOf(e.info).Inode}
	if first, exists := t.inodes[id]; exists {
		t.firstLink[e.path] = first
	} else {
		t.inodes[id] = e.path
	}
}

// FirstLink returns the path of an earlier hard link to the same file, or "".
func (t *Tree) FirstLink(at string) string { return t.firstLink[at] }

// maxHops is the number of symbolic links that one path may lead through.
const maxHops = 40

// resolve returns the entry to which a path leads from a folder, or nil if the path leaves what is
// stored. Each symbolic link uses up one of the hops.
func (t *Tree) resolve(from *entry, at string, hops *int) *entry {
	for name := range strings.SplitSeq(at, "/") {
		switch {
		case from == nil, name == ".." && from == t.root:
			return nil
		case name == "..":
			from = t.resolve(t.root, path.Dir(from.path), hops)
		case name != "" && name != ".":
			from = t.resolveName(from, name, hops)
		}
	}
	return from
}

// resolveName is like resolve for one name in a folder.
func (t *Tree) resolveName(dir *entry, name string, hops *int) *entry {
	i, found := dir.search(name)
	if !found || dir.entries[i].leftOut != "" {
		return nil
	}

	e := dir.entries[i]
	if e.target == "" {
		return e
	}

	*hops--
	if *hops < 0 {
		return nil
	}
	if !filepath.IsAbs(e.target) {
		return t.resolve(dir, filepath.ToSlash(e.target), hops)
	}

	top, _ := filepath.Abs(t.path) // after an error, Rel fails
	below, err := filepath.Rel(top, e.target)
	if err != nil {
		return nil
	}
	return t.resolve(t.root, filepath.ToSlash(below), hops)
}

var errLoop = errors.New("the symbolic link points to a folder that contains it")

func (t *Tree) list(ctx context.Context, dir *entry, ignored rules, parents []fs.FileInfo) ([]*entry, error) {
	if t.opts.Dereference && slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, dir.info) }) {
		return nil, errLoop
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	names, err := os.ReadDir(t.onDisk(dir.path))
	if err != nil {
		return nil, err
	}

	dir.ignoresCase = ignoresCase(os.DirFS(t.onDisk(dir.path)), names, dir.ignoresCase)
	if slices.ContainsFunc(names, dir.isIgnoreFile) {
		more, err := readRules(t.onDisk(dir.path), dir.path)
		if err != nil { // without the rules, private files could be stored
			return nil, err
		}
		ignored = slices.Concat(ignored, more)
	}

	entries := make([]*entry, len(names))
	for i, d := range names {
		e := &entry{path: path.Join(dir.path, d.Name()), ignoresCase: dir.ignoresCase}
		entries[i] = e
		t.describe(e, d, ignored)
		stall.Progress(ctx)
		progress.File(ctx)
		if e.leftOut == "" && e.err == nil {
			t.visit(ctx, e, ignored, append(parents, dir.info))
		}
		if e.leftOut == "" && e.isHidden {
			t.hidden = append(t.hidden, e)
		}
	}
	return entries, nil
}

func (e *entry) isIgnoreFile(d fs.DirEntry) bool {
	return d.Name() == IgnoreFile || e.ignoresCase && strings.EqualFold(d.Name(), IgnoreFile)
}

// describe sets the info of an entry, and applies the rules that depend on its name.
func (t *Tree) describe(e *entry, d fs.DirEntry, ignored rules) {
	e.info, e.err = d.Info()
	e.isHidden = isHidden(d.Name(), e.info)
	hides := e.isHidden && t.opts.Hidden != NoSecrets && t.opts.Hidden != AllHidden
	isDir := d.IsDir()
	follows := t.opts.Dereference && e.err == nil && ModeOf(e.info)&fs.ModeSymlink != 0
	var way []string
	if follows {
		e.isFollowed = true
		way = t.targetNames(e)
		e.leadsToHidden = slices.ContainsFunc(way, pinset.IsHiddenName)
		e.info, e.err = os.Stat(t.onDisk(e.path))
		isDir = e.err == nil && e.info.IsDir()
	}
	t.hasCandidates = t.hasCandidates || e.isHidden || e.leadsToHidden

	switch {
	case t.flags.ignores(e, isDir, ignored.ignores(e, isDir, false)), hides && e.isIgnoreFile(d):
		e.leftOut = Ignored
	case hides:
		e.leftOut = Hidden
	case t.opts.Hidden == NoSecrets && d.Name()[0] == '.' && IsSecret(d.Name()),
		t.opts.Hidden == NoSecrets && slices.ContainsFunc(way, IsSecret):
		e.leftOut = Secret
	case follows && t.own.contains(t.onDisk(e.path)):
		e.leftOut = Own
	}
}

// all yields the entries in the order of the import, and holds t.mu meanwhile.
func (t *Tree) all() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.root.walk(yield)
	}
}

func (e *entry) walk(yield func(*entry) bool) bool {
	return yield(e) && !slices.ContainsFunc(e.entries, func(child *entry) bool { return !child.walk(yield) })
}

// Count returns the number and the total size of the files that can be read.
func (t *Tree) Count() (files int, bytes int64) {
	for e := range t.all() {
		if e.isFile() && e.err == nil {
			files++
			bytes += e.info.Size()
		}
	}
	return files, bytes
}
