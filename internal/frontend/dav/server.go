package dav

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/net/webdav"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Path is the path below which the listeners of the REST API serve WebDAV.
const Path = "/dav"

const (
	methods  = "OPTIONS, GET, HEAD, PROPFIND"
	maxQuery = 16 << 10 // maximum size of the body of a PROPFIND, in bytes
)

var tokenHint = pinset.Advise("enter a token as the password. To create one: %s", pinset.DoTokenAdd.With("--dav", "NAME"))

// State is the replicated state.
type State interface {
	CheckPinset() error
	SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	Summary() pinset.StateSummary
}

// Config contains the components that a Server uses.
type Config struct {
	State     State
	Store     ds.Datastore                                                 // remembers which items have a tag in their name
	Reader    func(ctx context.Context, root cid.Cid) ipld.DAGService      // reads from the members; see fetch.Fetcher.Reader
	Copies    func(ctx context.Context, k cid.Cid) (pinset.Summary, error) // counts the copies from the status reports; see package status
	NoteRead  func(path string)                                            // is told the IPFS path of each file that is read
	Authorise httpserver.Authorise
	Log       *slog.Logger
}

// Server answers the requests of WebDAV clients. It is safe for concurrent use.
type Server struct {
	cfg   Config
	items *catalog
	tree  *tree
	locks webdav.LockSystem // package webdav needs one, but nothing is ever locked
}

// New returns a Server.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, items: &catalog{state: cfg.State, store: cfg.Store, log: cfg.Log}, tree: newTree(cfg), locks: webdav.NewMemLS()}
}

// Serve answers a request for Path or a path below it, and returns the HTTP status.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request) int {
	// The files are other people's data, and the listener is also the origin of the web page.
	h := w.Header()
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	out := &response{ResponseWriter: w}
	err := s.serve(out, r)
	switch {
	case err == nil:
		out.begin()
		return out.status
	case out.begun:
		s.cfg.Log.Debug("WebDAV download interrupted", "path", r.URL.Path, "err", err)
		panic(http.ErrAbortHandler) // closes the connection, so that the client does not take a part for the whole
	}
	return fail(w, r, err)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) error {
	owner, err := s.authorise(r)
	if err != nil {
		return err
	}

	switch r.Method {
	case http.MethodOptions:
		w.Header().Set("Allow", methods)
		w.Header().Set("DAV", "1") // without class 2, which has locks, Finder mounts the files as read-only
		return nil
	case http.MethodGet, http.MethodHead:
		return s.get(w, r, owner)
	case "PROPFIND":
		return s.propfind(w, r, owner)
	}

	w.Header().Set("Allow", methods)
	return withStatus(http.StatusMethodNotAllowed, pinset.Invalid("WebDAV can only read").WithHint("to add files, use the web page or: %s", pinset.DoAdd.With("FILE")))
}

// authorise returns the owner whose pins the client may see, or "" if it may see all.
func (s *Server) authorise(r *http.Request) (owner string, err error) {
	token, given, err := httpserver.Token(r)
	if !given {
		err = errors.New("WebDAV needs a token")
	}

	var g httpserver.Grant
	if err == nil {
		g, err = s.cfg.Authorise(r.Context(), token)
	}

	switch {
	case err != nil:
		return "", withStatus(http.StatusUnauthorized, pinset.Errorf(pinset.KindUnauthorised, "%w", err).WithHint("%s", tokenHint))
	case g.Has(pinset.ScopeAdmin):
		return "", nil
	case g.Has(pinset.ScopeDAV), g.Has(pinset.ScopeRead):
		return g.Owner, nil
	}
	return "", withStatus(http.StatusForbidden, pinset.Forbidden("%s needs scope dav or read, but has only %s", g.Name(), g.ScopeList()).WithHint("%s", tokenHint))
}

// pathOf returns the path of a request below Path, which begins with a slash.
func pathOf(r *http.Request) string { return path.Clean("/" + strings.TrimPrefix(r.URL.Path, Path)) }

// find returns the file or folder that a request names.
func (s *Server) find(r *http.Request, owner string) (entry, error) {
	if err := s.cfg.State.CheckPinset(); err != nil {
		return entry{}, err
	}
	top, err := s.items.top(r.Context(), owner)
	if err != nil {
		return entry{}, err
	}
	return s.tree.find(r.Context(), top, pathOf(r))
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, owner string) error {
	e, err := s.find(r, owner)
	if err != nil {
		return err
	}
	if e.IsDir() {
		w.Header().Set("Allow", "OPTIONS, PROPFIND")
		return withStatus(http.StatusMethodNotAllowed, pinset.Invalid("this is a folder").WithHint("open this address in a file manager, or with rclone"))
	}

	f, err := s.open(r.Context(), e)
	if err != nil {
		return err
	}
	defer f.Close()

	ranges := r.Header.Get("Range")
	if strings.Contains(ranges, ",") { // in Go 1.27, http.ServeContent would read several ranges in a goroutine that outlives it
		r = r.Clone(r.Context())
		r.Header.Del("Range")
	}

	isFromStart := ranges == "" || strings.HasPrefix(ranges, "bytes=0-")
	if r.Method == http.MethodGet && isFromStart {
		s.cfg.NoteRead("/ipfs/" + e.root.String() + pathOf(r))
	}

	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", "attachment")
	h.Set("ETag", e.etag())
	http.ServeContent(w, r, "", e.ModTime(), f)
	return f.Err()
}

// content is an open file. http.ServeContent drops the error of a read, so Err returns it.
type content interface {
	io.ReadSeekCloser
	Err() error
}

func (s *Server) open(ctx context.Context, e entry) (content, error) {
	dag := s.cfg.Reader(ctx, e.root)
	if e.kind == kindCAR {
		return openCAR(ctx, dag, e), nil
	}

	root, err := dag.Get(ctx, e.cid)
	if err != nil {
		return nil, err
	}
	return unixfs.NewFile(ctx, dag, root)
}

// propfind reads all that the answer needs before it begins. Package webdav of x/net v0.65.0 would report a
// read error as a missing file, or as a folder with fewer entries.
func (s *Server) propfind(w http.ResponseWriter, r *http.Request, owner string) error {
	query, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxQuery))
	if err != nil {
		return withStatus(http.StatusBadRequest, fmt.Errorf("read the request: %w", err))
	}

	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // the deadline was for the body; an error means that there is none

	r = r.WithContext(browse.Mark(r.Context(), browse.Files))
	e, err := s.find(r, owner)
	if err != nil {
		return err
	}

	var children []entry
	switch depth := cmp.Or(r.Header.Get("Depth"), "infinity"); {
	case e.IsDir() && depth == "infinity":
		refuseInfiniteDepth(w)
		return nil
	case e.IsDir() && depth == "1":
		children, err = s.tree.list(r.Context(), e)
	}

	if err != nil {
		return err
	}
	prefix := httpserver.PublicURLOf(r).Path + Path
	inner := r.Clone(r.Context())
	inner.URL.Path = prefix + pathOf(r)
	inner.Body = io.NopCloser(bytes.NewReader(query))
	handler := webdav.Handler{Prefix: prefix, FileSystem: newListing(pathOf(r), e, children), LockSystem: s.locks}
	handler.ServeHTTP(w, inner)
	return nil
}

// refuseInfiniteDepth answers as RFC 4918 describes in section 9.1.
func refuseInfiniteDepth(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/xml; charset=utf-8")
	w.WriteHeader(http.StatusForbidden)
	_, _ = io.WriteString(w, `<?xml version="1.0" encoding="UTF-8"?><D:error xmlns:D="DAV:"><D:propfind-finite-depth/></D:error>`+"\n")
}

func withStatus(status int, err error) error {
	return &httpserver.StatusError{Status: status, Err: err}
}

// fail responds with an error, and returns its status. A block that no member has is not a 404,
// because a client that synchronises would then delete its own copy of the file.
func fail(w http.ResponseWriter, r *http.Request, err error) int {
	status := http.StatusServiceUnavailable
	if known, ok := errors.AsType[*httpserver.StatusError](err); ok {
		status = known.Status
	} else if pinset.KindOf(err) == pinset.KindInvalid {
		status = http.StatusInternalServerError
	}

	h := w.Header()
	for _, name := range []string{"Content-Disposition", "Content-Range", "ETag", "Last-Modified"} {
		h.Del(name)
	}

	isBrowser := r.Header.Get("Sec-Fetch-Site") != "" // it would remember the token, and send it to the web page's origin
	if status == http.StatusUnauthorized && !isBrowser {
		h.Set("WWW-Authenticate", `Basic realm="pinfold", charset="UTF-8"`)
	}

	text := pinset.Message(err)
	if hint := pinset.HintOf(err); hint != "" {
		text += "\nhint: " + hint
	}

	http.Error(w, text, status)
	return status
}

// response holds back the status until the body begins. So a file whose first block is missing
// gets an error that says why.
type response struct {
	http.ResponseWriter
	status int
	begun  bool
}

func (w *response) WriteHeader(status int) { w.status = cmp.Or(w.status, status) }

func (w *response) Write(p []byte) (int, error) {
	w.begin()
	return w.ResponseWriter.Write(p)
}

func (w *response) begin() {
	if !w.begun {
		w.status = cmp.Or(w.status, http.StatusOK)
		w.begun = true
		w.ResponseWriter.WriteHeader(w.status)
	}
}

// Unwrap lets http.ResponseController find the methods of the original writer.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }
