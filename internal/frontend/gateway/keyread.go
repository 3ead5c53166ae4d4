package gateway

import (
	"context"
	"net/http"
	gopath "path"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxSteps  = 255  // number of names that one request may look up, including those in symbolic links
	maxTarget = 4096 // length of a symbolic link, in bytes
)

var errNoSuchPath = pinset.NotFound("the path leads to nothing inside the shared folder")

// routeKey returns the handler for a path that begins with a prefix and a key.
func (g *Gateway) routeKey(v *visit, r *http.Request, prefix string) http.Handler {
	text, below, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, prefix), "/")
	key, err := cid.Decode(text)
	if err != nil {
		return refuse(http.StatusNotFound, notServed)
	}

	share, version, err := g.workingShare(v.ctx, prefix, key)
	if err != nil {
		return g.refuseUnread(err)
	}
	if !version.Defined() {
		return v.refuseUnknown(http.StatusNotFound)
	}

	v.access = forLink
	start, path := share.data(), ""
	if share.Latest { // the path of a record is cleaned, because ".." in it could name another CID
		start, path = version, gopath.Clean("/"+share.Path)
	}
	return g.newAlbum(v, share, namesIn(below)).linkHandler(start, path)
}

// linkHandler answers the reader of a link, which shows what is at a path below start.
func (a *album) linkHandler(start cid.Cid, path string) http.Handler {
	v, g, share := a.v, a.v.g, a.share
	v.byAddress = true
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // reads blocks only when it is the request's turn
		found, err := a.locate(r.Context(), start, path)
		if err != nil && r.URL.Query().Get("album") == partThumbnail {
			a.serveIcon(err)
			return
		}
		if err != nil {
			g.cfg.Log.Debug("the gateway cannot find a path below a share link", "err", err)
			refuse(explain(err)).ServeHTTP(w, r)
			return
		}

		r = a.requestFor(r, found)
		if share.prefix() != cidPrefix {
			v.mask = newMask(share.cid, found.CID)
			v.mask.reveal(r.Header)
		}
		keepToOneVersion(r, found)
		a.route(r, a.plainHandler(found)).ServeHTTP(w, r)
	})
}

// locate finds the share and the path of the request, and points the album at them.
func (a *album) locate(ctx context.Context, start cid.Cid, path string) (pinset.Link, error) {
	ctx, cancel := context.WithTimeout(ctx, albumTime)
	defer cancel()
	dag := a.newReader(errAway, maxPageLinks)

	top, err := entryAt(ctx, dag, start, path)
	if err != nil {
		return top, err
	}
	if top.Target != "" {
		return top, errNoSuchPath
	}

	way, err := a.share.followLinks(ctx, dag, top, a.below)
	if err != nil {
		return top, err
	}

	a.v.root = top.CID
	a.resolved = nil
	for _, entry := range way[1:] {
		a.resolved = append(a.resolved, entry.Name)
		a.opensCID(entry.CID)
	}
	return way[len(way)-1], nil
}

// followLinks returns the entries from top to the end of a path, none of which is a symbolic link.
// It never leaves top, and passes no name that the link hides.
func (r record) followLinks(ctx context.Context, dag ipld.DAGService, top pinset.Link, names []string) ([]pinset.Link, error) {
	way := []pinset.Link{top}
	for steps := 0; len(names) > 0; steps++ {
		name := names[0]
		names = names[1:]
		leavesTop := name == ".." && len(way) == 1
		if leavesTop || steps == maxSteps || r.hides(name) {
			return nil, errNoSuchPath
		}
		if name == ".." {
			way = way[:len(way)-1]
			continue
		}

		entry, err := entryAt(ctx, dag, way[len(way)-1].CID, name)
		switch {
		case err != nil:
			return nil, err
		case entry.Target == "":
			way = append(way, entry)
		case gopath.IsAbs(entry.Target), len(entry.Target) > maxTarget:
			return nil, errNoSuchPath
		default:
			names = append(namesIn(entry.Target), names...)
		}
	}
	return way, nil
}

// entryAt describes what is at a path in a folder. Unlike unixfs.Stat, it accepts any kind of block.
func entryAt(ctx context.Context, dag ipld.DAGService, folder cid.Cid, path string) (pinset.Link, error) {
	node, err := unixfs.Resolve(ctx, dag, gopath.Join(folder.String(), path))
	if err != nil {
		return pinset.Link{}, err
	}

	entry := pinset.Link{Name: gopath.Base(path), CID: node.Cid()}
	unixfs.Describe(&entry, node)
	return entry, nil
}

func namesIn(path string) []string {
	return slices.DeleteFunc(strings.Split(path, "/"), func(name string) bool { return name == "" || name == "." })
}

// requestFor returns a request for the result of locate, with a path below /ipfs/. boxo v0.43.0 takes the
// addresses in its redirects from RequestURI, which stays.
func (a *album) requestFor(original *http.Request, found pinset.Link) *http.Request {
	r := original.Clone(original.Context())
	r.URL.RawPath = ""
	r.URL.Path = "/ipfs/" + found.CID.String()
	if found.Dir {
		r.URL.Path = "/ipfs/" + a.path()
	}
	if found.Dir && strings.HasSuffix(original.URL.Path, "/") {
		r.URL.Path += "/"
	}

	// The name decides the content type.
	if query := r.URL.Query(); !found.Dir && query.Get("filename") == "" {
		query.Set("filename", a.name())
		r.URL.RawQuery = query.Encode()
	}
	return r
}

// keepToOneVersion decides the conditions of a request, because boxo v0.43.0 expects that a path never changes.
// But a newer file can have an older date, and a download must not go on in the middle of another file.
func keepToOneVersion(r *http.Request, found pinset.Link) {
	r.Header.Del("If-Modified-Since")
	sameFile := []string{"", `"` + found.CID.String() + `"`, found.ModTime.UTC().Format(http.TimeFormat)}
	if !slices.Contains(sameFile, r.Header.Get("If-Range")) {
		r.Header.Del("Range")
	}
	r.Header.Del("If-Range")
}
