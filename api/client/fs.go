package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Open opens an item that is one file. The peer reads what it lacks from the other members, without storing it.
// ctx also limits all reads of the file, and the caller must close it. Open needs the scope read.
//
// The error is [ErrInvalid] if the item is no file; use [Client.FS] for a folder. If no member sends the data of a pinned item,
// Open and Read fail with [ErrUnavailable] after about 20 seconds. For a CID that nobody has pinned, the peer searches
// the IPFS network until ctx ends, so ask [Client.Status] first, or set a deadline.
func (c *Client) Open(ctx context.Context, id cid.Cid) (io.ReadSeekCloser, error) {
	it := &item{ctx: ctx, peer: c.peer(), root: id}
	e, err := it.stat(id.String())
	if err == nil && e.IsDir() {
		err = pinset.Invalid("%s is a folder, and not a file", id)
	}
	if err == nil && e.isLink() {
		err = pinset.Invalid("%s is a symbolic link, and not a file", id)
	}
	if err != nil {
		return nil, readError(err)
	}
	return &file{handle: handle{item: it, name: id.String(), entry: e}}, nil
}

// FS returns the files of an item. It is safe for concurrent use, and reads as [Client.Open] does, with the same
// errors. A name that does not exist is [ErrNotFound]. ctx limits all calls of the file system and of its files.
//
// If the item is one file, the file system has only that file. It has the name of the pin, or the text of the CID
// if that name is empty or has a slash.
//
// Each file is an [io.Seeker]. An entry whose type is not known, because its data is missing, is [io/fs.ModeIrregular].
//
// The file system follows symbolic links, as [os.DirFS] does, but never out of the item. A link whose target is absolute, or
// leaves the item, is [ErrNotFound]. A loop of links is [ErrInvalid]. To read a link itself, use [io/fs.ReadLinkFS].
func (c *Client) FS(ctx context.Context, id cid.Cid) fs.FS {
	return &item{ctx: ctx, peer: c.peer(), root: id}
}

// item is the file system of one item.
type item struct {
	ctx  context.Context
	peer *restclient.Client
	root cid.Cid

	mu  sync.Mutex
	top *entry // the root; nil until it has been read
}

var _ fs.ReadLinkFS = (*item)(nil)

func (it *item) Open(name string) (fs.File, error) {
	e, err := it.find(name, true)
	if err != nil {
		return nil, pathError("open", name, err)
	}

	h := handle{item: it, name: name, entry: e}
	if e.IsDir() {
		return &dir{handle: h}, nil
	}
	return &file{handle: h}, nil
}

func (it *item) Lstat(name string) (fs.FileInfo, error) {
	e, err := it.find(name, false)
	if err != nil {
		return nil, pathError("lstat", name, err)
	}
	return e, nil
}

func (it *item) ReadLink(name string) (string, error) {
	e, err := it.find(name, false)
	if err == nil && !e.isLink() {
		err = pinset.Invalid("not a symbolic link")
	}
	return string(e.link.Target), pathError("readlink", name, err)
}

// find returns the entry at a path. It follows the symbolic links on the way, and with followsLast also one at the end.
func (it *item) find(name string, followsLast bool) (entry, error) {
	// Old archives have names that are not UTF-8, and these must be readable, too.
	if !fs.ValidPath(strings.ToValidUTF8(name, "?")) {
		return entry{}, pinset.Invalid("not a valid path")
	}

	// The peer follows no links, so a path that it finds has none on the way. That saves a request for each folder.
	e, err := it.findStored(name)
	if errors.Is(err, pinset.ErrNoSuchPath) || err == nil && followsLast && e.isLink() {
		e, err = it.walk(name, followsLast)
		e.name = path.Base(name)
	}
	return e, err
}

// maxLinks is the number of symbolic links that one path can lead through, as on Linux.
const maxLinks = 40

// walk is like find, but reads one name after the other.
func (it *item) walk(name string, followsLast bool) (e entry, err error) {
	at := "." // the path of e, which leads through no link
	links := 0
	for rest := strings.Split(name, "/"); len(rest) > 0; {
		next := path.Join(at, rest[0])
		rest = rest[1:]
		if next == ".." {
			return entry{}, noSuchPath("a symbolic link leads out of the item")
		}
		if e, err = it.findStored(next); err != nil {
			return entry{}, err
		}

		target := string(e.link.Target)
		switch isLast := len(rest) == 0; {
		case e.IsDir(), isLast && !e.isLink(), isLast && !followsLast:
			at = next
		case !e.isLink():
			return entry{}, noSuchPath("%q is not a folder", next)
		case path.IsAbs(target):
			return entry{}, noSuchPath("a symbolic link leads out of the item")
		case links == maxLinks:
			return entry{}, pinset.Invalid("too many symbolic links")
		default:
			links++
			rest = append(strings.Split(target, "/"), rest...)
		}
	}
	return e, nil
}

// findStored returns the entry at a clean path, and follows no symbolic link.
func (it *item) findStored(name string) (entry, error) {
	top, err := it.readTop()
	switch {
	case err != nil:
		return entry{}, err
	case name == "." && top.IsDir():
		return top, nil
	case top.IsDir():
		return it.stat(top.address + "/" + name)
	case name == ".":
		return entry{name: ".", link: api.Link{Dir: true}}, nil
	case name == top.name:
		return top, nil
	}
	return entry{}, noSuchPath("the item has only the file %q", top.name)
}

func noSuchPath(format string, a ...any) error {
	return pinset.NotFound(format, a...).WithCause(pinset.ErrNoSuchPath)
}

// readTop returns the root. It asks the peer only until that succeeds, so a file keeps its name if its pin is renamed.
func (it *item) readTop() (entry, error) {
	it.mu.Lock()
	defer it.mu.Unlock()
	if it.top != nil {
		return *it.top, nil
	}

	top, err := it.stat(it.root.String())
	if err != nil {
		return top, err
	}

	if top.IsDir() {
		top.name = "."
	} else if s, err := it.peer.Status(it.ctx, it.root, true); err != nil {
		return top, err
	} else if len(s.Pins) > 0 && isFileName(s.Pins[0].Name) {
		top.name = s.Pins[0].Name
	}
	it.top = &top
	return top, nil
}

func (it *item) stat(address string) (entry, error) {
	link, err := it.peer.Stat(it.ctx, address)
	return entry{name: path.Base(address), address: address, link: link}, err
}

// list returns the entries of a folder by name. After an error, it returns those that it has.
func (it *item) list(folder entry) (entries []fs.DirEntry, err error) {
	if folder.address == "" {
		only, err := it.readTop()
		return []fs.DirEntry{fs.FileInfoToDirEntry(only)}, err
	}

	// A stranger can make a folder with any names. Some could lead out of the item, or hide another entry.
	isTaken := map[string]bool{}
	for link, listErr := range it.peer.List(it.ctx, folder.address) {
		name := cmp.Or(string(link.RawName), link.Name)
		switch {
		case listErr != nil:
			err = listErr
		case !isFileName(name) || isTaken[name]:
			err = pinset.Invalid("the entry %q has no valid name of its own", name)
		default:
			isTaken[name] = true
			entries = append(entries, fs.FileInfoToDirEntry(entry{name: name, link: link}))
		}
	}

	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return cmp.Compare(a.Name(), b.Name()) })
	return entries, err
}

func isFileName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.Contains(name, "/")
}

// readError is like restclient.Public. The peer calls data that it cannot get "not found", but a program must
// not conclude that a file does not exist while its holders are offline.
func readError(err error) error {
	if pinset.KindOf(err) == pinset.KindNotFound && !errors.Is(err, pinset.ErrNoSuchPath) {
		err = pinset.Errorf(pinset.KindUnavailable, "%w", err)
	}
	return restclient.Public(err)
}

// pathError returns nil if err is nil.
func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: readError(err)}
}

// entry is the fs.FileInfo of a file, folder or symbolic link.
type entry struct {
	name    string
	address string // CID/name/name; "" in a list, and for the folder around an item that is one file
	link    api.Link
}

func (e entry) Name() string       { return e.name }
func (e entry) IsDir() bool        { return e.link.Dir }
func (e entry) ModTime() time.Time { return e.link.ModTime }
func (e entry) Sys() any           { return nil }

func (e entry) isLink() bool { return e.Mode().Type() == fs.ModeSymlink }

func (e entry) Size() int64 {
	if e.link.Dir {
		return 0
	}
	return int64(e.link.Size)
}

func (e entry) Mode() fs.FileMode {
	stored := fs.FileMode(e.link.Mode).Perm()
	switch {
	case e.link.Missing, e.link.HasOtherCodec():
		return fs.ModeIrregular
	case e.link.Dir:
		return fs.ModeDir | cmp.Or(stored, 0o555)
	case len(e.link.Target) > 0:
		return fs.ModeSymlink | cmp.Or(stored, 0o777)
	}
	return cmp.Or(stored, 0o444)
}

// handle has what open files and folders have in common.
type handle struct {
	item  *item
	name  string // as it was opened
	entry entry
}

func (h *handle) Stat() (fs.FileInfo, error) { return h.entry, nil }

// dir is an open folder.
type dir struct {
	handle
	isListed bool
	rest     []fs.DirEntry // the entries that ReadDir has yet to return
	err      error         // why the list is not complete; ReadDir returns it after the entries
}

func (d *dir) Close() error { return nil }

func (d *dir) Read([]byte) (int, error) {
	return 0, pathError("read", d.name, pinset.Invalid("is a folder"))
}

func (d *dir) ReadDir(n int) ([]fs.DirEntry, error) {
	if !d.isListed {
		entries, err := d.item.list(d.entry)
		d.rest = entries
		d.err = pathError("readdir", d.name, err)
		d.isListed = true
	}

	switch all := d.rest; {
	case n <= 0:
		d.rest = nil
		return all, d.err
	case len(all) == 0:
		return nil, cmp.Or(d.err, io.EOF)
	default:
		n = min(n, len(all))
		d.rest = all[n:]
		return all[:n:n], nil
	}
}

// file is an open file. It reads through one response for as long as the caller neither seeks nor gets an error.
type file struct {
	handle
	offset   int64
	body     io.ReadCloser // the bytes from offset on; nil until the next Read
	isClosed bool
}

func (f *file) Read(p []byte) (n int, err error) {
	switch {
	case f.isClosed:
		return 0, &fs.PathError{Op: "read", Path: f.name, Err: fs.ErrClosed}
	case f.offset >= f.entry.Size():
		return 0, io.EOF
	case f.body == nil:
		if f.body, err = f.item.peer.ReadEntry(f.item.ctx, f.entry.address, f.entry.link.CID, f.offset); err != nil {
			return 0, pathError("read", f.name, err)
		}
	}

	n, err = f.body.Read(p)
	f.offset += int64(n)
	if err == nil {
		return n, nil
	}

	f.dropBody()
	switch {
	case err != io.EOF:
		return n, pathError("read", f.name, err)
	case f.offset < f.entry.Size():
		return n, pathError("read", f.name, io.ErrUnexpectedEOF)
	}
	return n, io.EOF
}

func (f *file) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += f.offset
	case io.SeekEnd:
		offset += f.entry.Size()
	default:
		offset = -1
	}
	if offset < 0 {
		return 0, pathError("seek", f.name, pinset.Invalid("no such position"))
	}

	if offset != f.offset {
		f.dropBody()
		f.offset = offset
	}
	return offset, nil
}

func (f *file) Close() error {
	f.dropBody()
	f.isClosed = true
	return nil
}

func (f *file) dropBody() {
	if f.body == nil {
		return
	}
	if f.offset >= f.entry.Size() {
		_, _ = f.body.Read(make([]byte, 1)) // the connection can be used again only after the end of the response
	}
	_ = f.body.Close() // nothing was written
	f.body = nil
}
