package restclient

import (
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Add adds the entries of a directory and pins them. The options are the query parameters of
// POST /add in docs/openapi.json.
func (c *Client) Add(ctx context.Context, dir files.Directory, options url.Values) iter.Seq2[api.Added, error] {
	return c.AddChanging(ctx, dir, options, nil)
}

// maxTrailer is less than the 4 KiB that a Go server takes, in bytes.
const maxTrailer = 3 << 10

// AddChanging is like Add. Unless changed is nil, it sends its result as api.ChangedTrailer once all files were read.
func (c *Client) AddChanging(ctx context.Context, dir files.Directory, options url.Values, changed func() []string) iter.Seq2[api.Added, error] {
	return func(yield func(api.Added, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		tree := files.NewMultiFileReader(dir, true, false)
		query := url.Values{"node-defaults": {"true"}}
		maps.Copy(query, options)
		q := request{method: http.MethodPost, path: "/add", query: query, body: upload{tree, cancel}, kind: "multipart/form-data; boundary=" + tree.Boundary()}
		if changed != nil {
			q.trailer = http.Header{api.ChangedTrailer: nil}
			q.body = io.MultiReader(q.body, atEnd(func() { q.trailer.Set(api.ChangedTrailer, escapePaths(changed())) }))
		}
		for a, err := range eachLine(ctx, c, q, decodeJSON[api.Added]) {
			if err != nil && ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			if !yield(a, err) {
				return
			}
		}
	}
}

// atEnd is an empty reader that calls a function.
type atEnd func()

func (call atEnd) Read([]byte) (int, error) {
	call()
	return 0, io.EOF
}

// escapePaths leaves out those that do not fit. The version still counts them.
func escapePaths(paths []string) (text string) {
	for _, at := range paths {
		if longer := text + " " + url.QueryEscape("/"+at); len(longer) <= maxTrailer { // the path of a single file is empty
			text = longer
		}
	}
	return text
}

// upload is the body of a request. If a file cannot be read, upload cancels the request
// with the reason.
type upload struct {
	io.Reader
	cancel context.CancelCauseFunc
}

func (u upload) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if err != nil && err != io.EOF {
		u.cancel(pinset.Wrap(pinset.KindInvalid, err, "read the files to add"))
	}
	return n, err
}

// List yields the entries of a directory. The path has the form CID/name/name.
func (c *Client) List(ctx context.Context, path string) iter.Seq2[api.Link, error] {
	q := request{method: http.MethodGet, path: "/data/" + escapePath(path), query: url.Values{"format": {"list"}}}
	return eachLine(ctx, c, q, decodeJSON[api.Link])
}

// Read opens a file. The size is -1 if it is not known.
func (c *Client) Read(ctx context.Context, path string) (body io.ReadCloser, size int64, err error) {
	return c.read(ctx, path, url.Values{"format": {"raw"}})
}

// Preview is like Read, but does not count as a read for the rules that add copies of popular items.
func (c *Client) Preview(ctx context.Context, path string) (body io.ReadCloser, size int64, err error) {
	return c.read(ctx, path, url.Values{"format": {"raw"}, "preview": {"true"}})
}

// PreviewFrom is like ReadFrom, but does not count as a read; see Preview.
func (c *Client) PreviewFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error) {
	body, _, err := c.read(ctx, path, url.Values{"format": {"raw"}, "preview": {"true"}, "offset": {strconv.FormatInt(offset, 10)}})
	return body, err
}

// AddToFolder adds the entries of dir to a folder, as a new version of its item.
func (c *Client) AddToFolder(ctx context.Context, at api.FolderAdd, dir files.Directory) (v api.NewVersion, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	tree := files.NewMultiFileReader(dir, true, false)
	query := ownerQuery(at.Owner)
	query.Set("path", at.Path)
	if at.Replace {
		query.Set("replace", "true")
	}
	if at.IsPlain {
		query.Set("private", "false")
	}
	if at.IsChecked {
		query.Set("checked", "true")
	}
	err = c.doJSON(ctx, request{method: http.MethodPost, path: "/folders/" + at.CID.String(), query: query,
		body: upload{tree, cancel}, kind: "multipart/form-data; boundary=" + tree.Boundary()}, &v)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return v, err
}

// ReadFrom opens a file, and skips the given number of bytes.
func (c *Client) ReadFrom(ctx context.Context, path string, offset int64) (io.ReadCloser, error) {
	body, _, err := c.read(ctx, path, url.Values{"format": {"raw"}, "offset": {strconv.FormatInt(offset, 10)}})
	return body, err
}

// ListEntry is like List, and also yields the content of small files. id is the CID that List or
// Stat has returned for the path.
func (c *Client) ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error] {
	q := request{method: http.MethodGet, path: "/data/" + escapePath(path), query: url.Values{"format": {"list"}, "entry": {id}}}
	return eachLine(ctx, c, q, decodeJSON[api.Link])
}

// ReadEntry is like ReadFrom, but faster. id is the CID that List or Stat has returned for the path.
func (c *Client) ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error) {
	body, _, err := c.read(ctx, path, url.Values{"format": {"raw"}, "entry": {id}, "offset": {strconv.FormatInt(offset, 10)}})
	return body, err
}

// Stat describes a file, directory or symbolic link.
func (c *Client) Stat(ctx context.Context, path string) (l api.Link, err error) {
	query := url.Values{"format": {"stat"}}
	if browse.In(ctx) != browse.Nothing {
		query.Set("browse", "true")
	}
	err = c.doJSON(ctx, request{method: http.MethodGet, path: "/data/" + escapePath(path), query: query}, &l)
	return l, err
}

// IsOtherData reports whether Stat has failed because the data is neither a file nor a directory.
func IsOtherData(err error) bool { return errors.Is(err, pinset.ErrOtherData) }

// BlockLinks yields the links in a block of any codec.
func (c *Client) BlockLinks(ctx context.Context, path string) iter.Seq2[api.Link, error] {
	q := request{method: http.MethodGet, path: "/data/" + escapePath(path), query: url.Values{"format": {"links"}}}
	return eachLine(ctx, c, q, decodeJSON[api.Link])
}

// CAR returns data of any codec as a CAR file.
func (c *Client) CAR(ctx context.Context, path string) (io.ReadCloser, error) {
	body, _, err := c.read(ctx, path, url.Values{"format": {"car"}})
	return body, err
}

// Tar returns a file or directory as a tar archive.
func (c *Client) Tar(ctx context.Context, path string) (io.ReadCloser, error) {
	body, _, err := c.read(ctx, path, url.Values{"format": {"tar"}})
	return body, err
}

func (c *Client) read(ctx context.Context, path string, query url.Values) (io.ReadCloser, int64, error) {
	q := request{method: http.MethodGet, path: "/data/" + escapePath(path), query: query, trailers: true}
	ctx, cancel := context.WithCancel(ctx)
	resp, err := c.send(ctx, q)
	if err != nil {
		cancel()
		return nil, 0, err
	}
	size, err := strconv.ParseInt(resp.Header.Get("X-Content-Length"), 10, 64)
	if err != nil {
		size = -1
	}
	return &dataBody{c: c, ctx: ctx, cancel: cancel, resp: resp}, size, nil
}

// dataBody is the body of a response with data. If the server reports an error after the
// data, in the trailer, Read returns this error instead of io.EOF.
type dataBody struct {
	c      *Client
	ctx    context.Context
	cancel context.CancelFunc
	resp   *http.Response
}

func (b *dataBody) Read(p []byte) (int, error) {
	n, err := b.resp.Body.Read(p)
	if err != nil {
		if bad := b.c.streamError(b.ctx, b.resp, err); bad != nil {
			err = bad
		}
	}
	return n, err
}

func (b *dataBody) Close() error {
	b.cancel()
	return b.resp.Body.Close()
}

func escapePath(path string) string {
	parts := strings.Split(strings.Trim(strings.TrimPrefix(path, "/ipfs/"), "/"), "/")
	for i, p := range parts {
		parts[i] = url.PathEscape(p)
	}
	return strings.Join(parts, "/")
}

// GC collects garbage on the daemon's IPFS node. freed is in bytes, or 0 if it is not known.
func (c *Client) GC(ctx context.Context) (removed []cid.Cid, freed uint64, err error) {
	list, err := c.blocks(ctx, "/ipfs/gc")
	return list.cids, list.Freed, err
}

// Verified is the result of Verify.
type Verified struct {
	Damaged []cid.Cid
	Time    time.Time // when the check ended; zero after an error
	Bytes   uint64    // disk space that the blocks take; 0 if not known
}

// Verify checks all blocks on the daemon's IPFS node.
func (c *Client) Verify(ctx context.Context) (Verified, error) {
	list, err := c.blocks(ctx, "/ipfs/verify")
	return Verified{Damaged: list.cids, Time: list.Time, Bytes: list.Bytes}, err
}

// blockList is a peer's answer to GC or Verify.
type blockList struct {
	Keys         []api.Collected
	Freed, Bytes uint64
	Time         time.Time

	cids []cid.Cid
}

func (c *Client) blocks(ctx context.Context, path string) (list blockList, err error) {
	type collected struct {
		Peers map[string]blockList `json:"peer_map"`
	}
	for o, err := range eachLine(ctx, c, request{method: http.MethodPost, path: path}, decodeJSON[collected]) {
		if err != nil {
			return list, err
		}
		for _, p := range o.Peers {
			list.Freed += p.Freed
			list.Bytes = p.Bytes
			list.Time = p.Time
			for _, k := range p.Keys {
				id, err := cid.Decode(k.Key)
				if err != nil {
					return list, err
				}
				list.cids = append(list.cids, id)
			}
		}
	}
	return list, nil
}
