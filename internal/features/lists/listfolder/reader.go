// Package listfolder shows a list as a folder, for clients of the REST API. The folder has an entry
// for each row, and the report. A row without a copy is a missing entry, and nothing waits for it.
//
// The path of the folder is the owner of the list's pins, as in list:art.
package listfolder

import (
	"bytes"
	"context"
	"io"
	"iter"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// Path returns the path of a list's folder.
func Path(list lists.ByName) string { return pinset.ListOwner + list.Name }

// ListOf returns the list with whose folder a path begins.
func ListOf(path string) (_ lists.ByName, ok bool) {
	root, _, _ := strings.Cut(path, "/")
	name, ok := pinset.PurposeList.NameOf(root)
	return lists.ByName{Name: name}, ok
}

// Reader has the methods of restclient.Client that read data, and also takes the paths of lists. It reads
// the rows of a list once, so make one for each download. It is safe for concurrent use.
type Reader struct {
	AsCARs bool // whether all rows are CAR files

	api     *restclient.Client
	mu      sync.Mutex
	folders map[lists.ByName]*folder
}

// NewReader returns a Reader.
func NewReader(c *restclient.Client) *Reader {
	return &Reader{api: c, folders: map[lists.ByName]*folder{}}
}

// FolderOf returns the path and the name of the folder that contains a pin, if it is in a list.
func (*Reader) FolderOf(p pinset.Pin) (path, name string, ok bool) {
	name, ok = pinset.PurposeList.NameOf(p.Owner)
	return p.Owner, name, ok && lists.ByName{Name: name}.Validate() == nil // the API for pins can make a list with any name
}

// IsFolder reports whether a path is that of a whole list.
func (*Reader) IsFolder(path string) bool {
	list, ok := ListOf(path)
	return ok && path == Path(list)
}

func (r *Reader) open(ctx context.Context, list lists.ByName) (*folder, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.folders[list]; f != nil {
		return f, nil
	}

	f, err := newFolder(r.api, r.api.Stream(ctx, lists.Show, lists.ShowQuery{ByName: list}), r.AsCARs)
	r.folders[list] = f
	return f, err
}

// place is where a path leads. Only one field is set.
type place struct {
	path   string // on IPFS
	folder *folder
	report *api.Link
}

func (r *Reader) find(ctx context.Context, path string) (place, error) {
	list, isInList := ListOf(path)
	if !isInList {
		return place{path: path}, nil
	}
	f, err := r.open(ctx, list)
	if err != nil {
		return place{}, err
	}

	_, within, _ := strings.Cut(path, "/")
	switch within {
	case "":
		return place{folder: f}, nil
	case ReportName:
		return place{report: &f.report}, nil
	}

	name, _, _ := strings.Cut(within, "/")
	l, err := f.find(ctx, name)
	return place{path: l.CID + within[len(name):]}, err
}

// onIPFS returns the IPFS path for a path that must lead to blocks.
func (r *Reader) onIPFS(ctx context.Context, path string) (string, error) {
	at, err := r.find(ctx, path)
	if err == nil && at.path == "" {
		err = pinset.Invalid("%s has no CID, because only the addresses of a list are on IPFS", path)
	}
	return at.path, err
}

// Stat describes a file or a folder.
func (r *Reader) Stat(ctx context.Context, path string) (api.Link, error) {
	switch at, err := r.find(ctx, path); {
	case err != nil:
		return api.Link{}, err
	case at.folder != nil:
		return api.Link{Dir: true, Size: at.folder.size}, nil
	case at.report != nil:
		return *at.report, nil
	default:
		return r.api.Stat(ctx, at.path)
	}
}

// List yields the entries of a folder.
func (r *Reader) List(ctx context.Context, path string) iter.Seq2[api.Link, error] {
	return r.ListEntry(ctx, path, "")
}

// ListEntry is like List. With the CID of the path, it also yields the content of small files.
func (r *Reader) ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		switch at, err := r.find(ctx, path); {
		case err != nil:
			yield(api.Link{}, err)
		case at.folder != nil:
			at.folder.list(ctx, yield)
		case at.report == nil:
			r.api.ListEntry(ctx, at.path, id)(yield)
		}
	}
}

// ReadFrom opens a file at an offset.
func (r *Reader) ReadFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error) {
	return r.ReadEntry(ctx, path, "", offset)
}

// ReadEntry is like ReadFrom, but faster if it gets the CID of the path.
func (r *Reader) ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error) {
	switch at, err := r.find(ctx, path); {
	case err != nil:
		return nil, err
	case at.folder != nil:
		return nil, pinset.Invalid("%s is a list", path)
	case at.report != nil:
		text := at.report.Content
		return io.NopCloser(bytes.NewReader(text[min(offset, int64(len(text))):])), nil
	default:
		return r.api.ReadEntry(ctx, at.path, id, offset)
	}
}

// CAR returns data of any codec as a CAR file.
func (r *Reader) CAR(ctx context.Context, path string) (io.ReadCloser, error) {
	path, err := r.onIPFS(ctx, path)
	if err != nil {
		return nil, err
	}
	return r.api.CAR(ctx, path)
}

// BlockLinks yields the links in a block of any codec.
func (r *Reader) BlockLinks(ctx context.Context, path string) iter.Seq2[api.Link, error] {
	path, err := r.onIPFS(ctx, path)
	if err != nil {
		return func(yield func(api.Link, error) bool) { yield(api.Link{}, err) }
	}
	return r.api.BlockLinks(ctx, path)
}
