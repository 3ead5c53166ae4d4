package follow

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// index remembers the last import of a folder, so that the next one reads only changed files.
type index struct {
	Folder  string
	Root    cid.Cid
	Split   bool                   // whether the version is kept in parts; the IPFS node then lacks its files
	Listing []byte                 // hash of the names, sizes and times; nil if a file must be read again
	Files   map[string]indexedFile // by their paths in the folder
}

type indexedFile struct {
	Size, Modified int64 // in bytes, and in Unix nanoseconds
	CID            cid.Cid
	DAGSize        uint64
}

func (f indexedFile) matches(info fs.FileInfo) bool {
	return f.CID.Defined() && f.Size == info.Size() && f.Modified == info.ModTime().UnixNano()
}

// readFolder makes sure that the present content of a folder is a version.
func (s source) readFolder(ctx context.Context, versions []pinset.Pin) (content, error) {
	folder, err := scanFolder(ctx, s.at, s.cfg.DataDir)
	if err != nil {
		return content{}, err
	}
	last := s.loadIndex(ctx)
	if bytes.Equal(last.Listing, folder.listing) && slices.ContainsFunc(versions, func(v pinset.Pin) bool { return isRoot(v, last.Root) }) {
		return content{root: last.Root}, nil
	}
	next, err := s.storeFolder(ctx, folder, last, versions)
	if pinset.KindOf(err) == pinset.KindNotFound && len(last.Files) > 0 { // the IPFS node has lost blocks of the last version
		next, err = s.storeFolder(ctx, folder, index{}, versions)
	}
	if err != nil {
		return content{}, err
	}
	var raw bytes.Buffer
	if err = gob.NewEncoder(&raw).Encode(next); err == nil {
		err = s.local.write(s.local.indexPath(s.name), raw.Bytes())
	}
	if err != nil {
		s.members.Log().Warn("cannot save the index of a folder, so the next pass reads more files", "source", s.name, "err", err)
	}
	return content{root: next.Root}, nil
}

// storeFolder imports a folder into the IPFS node, and pins its root as a version.
func (s source) storeFolder(ctx context.Context, folder *scan, last index, versions []pinset.Pin) (index, error) {
	template, err := s.template(false)
	if len(versions) > 0 {
		newest := versions[len(versions)-1]
		template.Split, template.Scale = template.Split || newest.Split, newest.Scale
	}
	if err == nil {
		// The pins of a whole folder name this peer, so it must fit here.
		template.Split, err = s.cfg.PlanSplit(template, folder.bytes, folder.bytes <= s.cfg.Room(len(versions) > 0))
	}
	if err != nil {
		return index{}, err
	}
	if template.Split {
		return s.splitFolder(ctx, folder, template, versions)
	}
	next, err := importFolder(ctx, s.cfg.Node, folder, last)
	if err != nil {
		return next, err
	}
	return next, s.adopt(ctx, next.Root, versions)
}

// splitFolder hands a folder to the members in parts, as a version. It reads all files, because
// the parts of the last version stay only if the blocks come in the same order.
func (s source) splitFolder(ctx context.Context, folder *scan, template pinset.Pin, versions []pinset.Pin) (index, error) {
	template.Name, template.Place = s.name, s.place()
	im := &folderImport{scan: folder}
	dir := files.NewMapDirectory(map[string]files.Node{"folder": im.directory(folder.entries)})
	next := index{Folder: folder.at.Path, Listing: folder.listing, Split: true}
	for a, err := range s.cfg.Pins.Add(ctx, dir, pinset.AddOptions{RenameExisting: true}, asNewest(template, versions, s.members.Now())) {
		if err != nil {
			return index{}, err
		}
		if a.CID.Defined() {
			next.Root = a.CID // the root comes last
		}
	}
	return next, nil
}

// loadIndex returns the index of the last import. It is empty if the IPFS node no longer has that
// version.
func (s source) loadIndex(ctx context.Context) (last index) {
	raw, err := os.ReadFile(s.local.indexPath(s.name))
	if err != nil || gob.NewDecoder(bytes.NewReader(raw)).Decode(&last) != nil || last.Folder != s.at.Path {
		return index{}
	}
	if pin, err := s.cfg.Node.PinOf(ctx, last.Root); !last.Split && (err != nil || pin.Incomplete || pin.Mode != pinset.Recursive) {
		return index{}
	}
	return last
}

// scan lists a folder with everything in it. It leaves out sockets, pipes and devices.
type scan struct {
	at      location
	dataDir fs.FileInfo // nil if not known
	entries []entry
	files   int
	bytes   uint64 // total size of the files
	listing []byte
}

type entry struct {
	info    fs.FileInfo
	path    string // in the folder, with slashes
	target  string // of a symbolic link
	entries []entry
}

func scanFolder(ctx context.Context, at location, dataDir string) (*scan, error) {
	sc, sum := &scan{at: at}, sha256.New()
	sc.dataDir, _ = os.Stat(dataDir)
	info, err := os.Stat(at.Path)
	if err == nil {
		sc.entries, err = sc.list(ctx, "", info, sum)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, pinset.NotFound("%w", err).WithHint("if the folder is on another disk, mount that disk")
	case err != nil:
		return nil, pinset.Wrap(pinset.KindInvalid, err, "read the folder")
	case sc.files == 0:
		return nil, pinset.NotFound("the folder %s is empty", at.Path).WithHint("if the folder is on another disk, mount that disk")
	}
	sc.listing = sum.Sum(nil)
	return sc, nil
}

func (sc *scan) onDisk(at string) string { return filepath.Join(sc.at.Path, filepath.FromSlash(at)) }

func (sc *scan) list(ctx context.Context, dir string, info fs.FileInfo, sum hash.Hash) (out []entry, err error) {
	if sc.dataDir != nil && os.SameFile(info, sc.dataDir) {
		return nil, fmt.Errorf("%s is pinfold's own directory, which contains secrets", sc.onDisk(dir))
	}
	names, err := os.ReadDir(sc.onDisk(dir))
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	for _, d := range names {
		if strings.HasPrefix(d.Name(), ".") && !sc.at.Hidden || d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			continue
		}
		e := entry{path: path.Join(dir, d.Name())}
		switch e.info, err = d.Info(); {
		case err != nil:
		case e.info.IsDir():
			e.entries, err = sc.list(ctx, e.path, e.info, sum)
		case e.info.Mode().IsRegular():
			sc.files, sc.bytes = sc.files+1, sc.bytes+uint64(e.info.Size())
			fmt.Fprintln(sum, e.info.Size(), e.info.ModTime().UnixNano())
		default:
			e.target, err = os.Readlink(sc.onDisk(e.path))
		}
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(sum, "%q %q\n", e.path, e.target)
		out = append(out, e)
	}
	return out, nil
}

// importFolder stores the blocks of a folder in an IPFS node, without pinning them. It reads only
// the files that have changed since the last import. The root is the same as with `pinfold add -r`.
func importFolder(ctx context.Context, node ipfsclient.Adder, folder *scan, last index) (index, error) {
	im := &folderImport{scan: folder, last: last, next: index{Folder: folder.at.Path, Listing: folder.listing, Files: make(map[string]indexedFile, folder.files)}}
	importer, err := unixfs.NewImporter(pinset.AddOptions{}, im.imported)
	if err != nil {
		return index{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var root pinset.Added
	done := make(chan error, 1)
	car := ipfsclient.EncodeCAR(cid.NewCidV1(cid.Raw, []byte{0, 0}), func(yield func(blocks.Block, error) bool) { // the root is not known yet
		closed := false
		sink := unixfs.NewSink(func(n ipld.Node) error {
			if closed = closed || !unixfs.IsImported(n) && !yield(n, nil); closed {
				return io.ErrClosedPipe
			}
			return nil
		})
		var err error
		if root, err = importer.Import(ctx, sink, "", im.directory(folder.entries)); closed {
			done <- io.ErrClosedPipe
			return
		}
		if done <- err; err != nil {
			yield(nil, err)
		}
	})
	err = node.ImportCAR(ctx, car)
	car.Close()
	if err != nil {
		cancel()
	}
	if readErr := <-done; readErr != nil && (err == nil || !errors.Is(readErr, io.ErrClosedPipe) && !errors.Is(readErr, context.Canceled)) {
		err = pinset.Wrap(pinset.KindInvalid, readErr, "read the folder")
	}
	im.next.Root = root.CID
	return im.next, err
}

// folderImport is a running import of a folder.
type folderImport struct {
	*scan
	last, next index
	reading    entry     // the last file that was opened
	openedAt   time.Time // when it was opened
}

// timePrecision is the precision of modification times in the coarsest file system, FAT.
const timePrecision = 2 * time.Second

// imported adds a file to the index, unless it may have changed while it was read.
func (im *folderImport) imported(a pinset.Added) error {
	if a.Path != im.reading.path {
		return nil
	}
	info := im.reading.info
	f := indexedFile{Size: info.Size(), Modified: info.ModTime().UnixNano(), CID: a.CID, DAGSize: a.Size}
	if now, err := os.Lstat(im.onDisk(a.Path)); err == nil && f.matches(now) && im.openedAt.Sub(info.ModTime()).Abs() > timePrecision {
		im.next.Files[a.Path] = f
	} else {
		im.next.Listing = nil
	}
	return nil
}

func (im *folderImport) open(e entry) (files.Node, error) {
	switch known := im.last.Files[e.path]; {
	case e.info.IsDir():
		return im.directory(e.entries), nil
	case !e.info.Mode().IsRegular():
		return files.NewLinkFile(e.target, e.info), nil
	case known.matches(e.info):
		im.next.Files[e.path] = known
		return unixfs.Imported(known.CID, known.DAGSize), nil
	}
	im.reading, im.openedAt = e, time.Now()
	f, err := os.OpenFile(im.onDisk(e.path), os.O_RDONLY|syscall.O_NONBLOCK, 0) // opening a pipe would wait
	if err != nil {
		return nil, err
	}
	if !im.isInFolder(f, e) {
		f.Close()
		return nil, fmt.Errorf("%s was replaced while the folder was read", f.Name())
	}
	return files.NewReaderFile(f), nil
}

// isInFolder reports whether an open file is the regular file at the path of an entry. Whoever can
// write to the folder can have put a symbolic link to a secret there since the scan.
func (sc *scan) isInFolder(f *os.File, e entry) bool {
	opened, err := f.Stat()
	if err != nil || !opened.Mode().IsRegular() {
		return false
	}
	if os.SameFile(opened, e.info) {
		return true
	}
	// Editors replace files, and some file systems have no lasting inode numbers.
	now, err := os.Lstat(sc.onDisk(e.path))
	for dir := path.Dir(e.path); dir != "."; dir = path.Dir(dir) {
		if info, err := os.Lstat(sc.onDisk(dir)); err != nil || !info.IsDir() {
			return false
		}
	}
	return err == nil && os.SameFile(opened, now)
}

func (im *folderImport) directory(entries []entry) files.Directory {
	return &directory{Directory: files.NewSliceDirectory(nil), im: im, rest: entries}
}

// directory is a files.Directory and its iterator. It opens one entry at a time.
type directory struct {
	files.Directory
	im   *folderImport
	rest []entry
	name string
	node files.Node
	err  error
}

func (d *directory) Entries() files.DirIterator { return d }
func (d *directory) Name() string               { return d.name }
func (d *directory) Node() files.Node           { return d.node }
func (d *directory) Err() error                 { return d.err }

func (d *directory) Next() bool {
	if len(d.rest) == 0 {
		return false
	}
	e := d.rest[0]
	d.name, d.rest = e.info.Name(), d.rest[1:]
	d.node, d.err = d.im.open(e)
	return d.err == nil
}
