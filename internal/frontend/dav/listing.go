package dav

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"io/fs"
	"mime"
	"path"
	"strconv"
	"time"

	"golang.org/x/net/webdav"

	"github.com/pinfold/pinfold/pinset"
)

// listing is the webdav.FileSystem for one PROPFIND. It maps the paths in the answer to their
// entries, and has no content.
type listing map[string]*listed

func newListing(at string, e entry, children []entry) listing {
	parent := &listed{info: &e}
	l := listing{at: parent}
	for i := range children {
		child := &children[i]
		parent.children = append(parent.children, child)
		l[path.Join(at, child.name)] = &listed{info: child}
	}
	return l
}

func (l listing) OpenFile(_ context.Context, name string, _ int, _ fs.FileMode) (webdav.File, error) {
	if f, ok := l[name]; ok {
		return f, nil
	}
	return nil, fs.ErrNotExist
}

func (l listing) Stat(_ context.Context, name string) (fs.FileInfo, error) {
	if f, ok := l[name]; ok {
		return f.info, nil
	}
	return nil, fs.ErrNotExist
}

func (listing) Mkdir(context.Context, string, fs.FileMode) error { return fs.ErrPermission }
func (listing) RemoveAll(context.Context, string) error          { return fs.ErrPermission }
func (listing) Rename(context.Context, string, string) error     { return fs.ErrPermission }

// listed is the webdav.File of a listing.
type listed struct {
	info     *entry
	children []fs.FileInfo
}

func (f *listed) Stat() (fs.FileInfo, error)         { return f.info, nil }
func (f *listed) Readdir(int) ([]fs.FileInfo, error) { return f.children, nil }
func (*listed) Read([]byte) (int, error)             { return 0, errors.ErrUnsupported }
func (*listed) Seek(int64, int) (int64, error)       { return 0, errors.ErrUnsupported }
func (*listed) Write([]byte) (int, error)            { return 0, fs.ErrPermission }
func (*listed) Close() error                         { return nil }

// DeadProps returns the size of a folder, which package webdav of x/net v0.65.0 reports only for files.
func (f *listed) DeadProps() (map[xml.Name]webdav.Property, error) {
	if f.info.kind != kindFolder || f.info.size == 0 {
		return nil, nil
	}
	name := xml.Name{Space: "DAV:", Local: "getcontentlength"}
	return map[xml.Name]webdav.Property{name: {XMLName: name, InnerXML: strconv.AppendUint(nil, f.info.size, 10)}}, nil
}

func (*listed) Patch([]webdav.Proppatch) ([]webdav.Propstat, error) { return nil, fs.ErrPermission }

// The following methods make an entry an fs.FileInfo. With ContentType and ETag, package webdav
// need not read the file.

func (e *entry) Name() string { return e.name }
func (e *entry) Size() int64  { return int64(e.size) }
func (e *entry) Sys() any     { return nil }

// IsDir is also true if the entry's block is missing. The entry then is a folder that cannot be
// opened. A file would need a size, and clients would trust a wrong one.
func (e *entry) IsDir() bool { return e.kind != kindFile && e.kind != kindCAR }

func (e *entry) Mode() fs.FileMode {
	if e.IsDir() {
		return fs.ModeDir | 0o555
	}
	return 0o444
}

// ModTime returns the time that was stored with a file or folder, or else that of its version.
func (e *entry) ModTime() time.Time {
	if e.stored.IsZero() {
		return time.Unix(e.created, 0)
	}
	return e.stored
}

func (e *entry) ContentType(context.Context) (string, error) {
	return cmp.Or(mime.TypeByExtension(path.Ext(e.name)), "application/octet-stream"), nil
}

func (e *entry) ETag(context.Context) (string, error) { return e.etag(), nil }

func (e *entry) etag() string { return `"` + pinset.V1(e.cid).String() + `"` }
