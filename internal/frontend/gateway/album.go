package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	gopath "path"
	"strings"
	"time"

	"github.com/ipfs/boxo/path"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/pinset"
)

// An album has no addresses of its own. It adds the parameter "album" to the path of a file or
// folder, so route authorises each of its requests like any other. These are the values.
const (
	partThumbnail = "thumbnail"
	partPicture   = "picture" // a JPEG copy of a TIFF file
	partZIP       = "zip"
	partFile      = "file" // the file itself, although a browser would get a page
)

const (
	albumTime      = time.Minute // maximum time for a page or a picture
	thumbnailCache = 32 << 20    // memory for thumbnails in bytes, which is enough for about 2000
	maxZIPMemory   = 32 << 20    // memory for the names in a ZIP file in bytes, which is enough for about 100,000
)

// albums is what all albums have in common. It is apart from the web page, so that strangers do not delay that.
type albums struct {
	folders  *unixfs.Browser
	pictures *thumbnail.Maker
}

func newAlbums() albums {
	return albums{unixfs.NewBrowser(), thumbnail.NewLimitedMaker(thumbnailCache)}
}

// album answers one request for a shared file or folder.
type album struct {
	albums
	v     *visit
	share madeShare
	title string   // name of the share; "" if it has none
	below []string // the path inside the share

	resolved []string // the same path, after symbolic links were followed
}

func (g *Gateway) newAlbum(v *visit, share madeShare, below []string) *album {
	return &album{albums: g.albums, v: v, share: share, title: titleOf(share.Name), below: below, resolved: below}
}

// routeAlbum returns the handler for a request that authorise has allowed. A reader who needs no link gets
// boxo's, unless p begins with a share, and the request is for a part of its album.
func (g *Gateway) routeAlbum(v *visit, r *http.Request, p path.ImmutablePath) http.Handler {
	share, version, err := g.workingShare(v.ctx, cidPrefix, v.root)
	a := g.newAlbum(v, share, p.Segments()[2:])
	isInside := v.root != p.RootCid()
	if isInside {
		a.title = ""
	}

	switch needsLink := v.access == forLink && !g.public(); {
	case needsLink && version.Defined():
		return a.linkHandler(p.RootCid(), "")
	case needsLink && err != nil:
		return g.refuseUnread(err)
	case needsLink:
		return v.refuseUnknown(http.StatusNotFound)
	case !version.Defined() || isInside || v.onlyRoot:
		return g.handler
	}
	return a.route(r, g.handler)
}

// route returns the handler for a request. It leaves to plain what is no part of the album.
func (a *album) route(r *http.Request, plain http.Handler) http.Handler {
	a.v.Header().Add("Vary", "Accept")
	serve := a.handlerFor(r)
	if serve == nil {
		return plain
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // reads blocks only when it is the request's turn
		err := a.checkNoWebsite(r.Context(), a.root())
		if err == nil {
			err = serve(r)
		}
		if errors.Is(err, errNoAlbum) {
			plain.ServeHTTP(w, r)
		} else if err != nil {
			a.fail(err)
		}
	})
}

// titleOf returns the last part of a share's name, because the folders around it are not shared.
// It returns "" for a pin without a name.
func titleOf(name string) string {
	title := gopath.Base(name)
	if _, err := cid.Decode(title); err == nil {
		return ""
	}
	return title
}

// errNoAlbum means that a request gets the plain file or listing.
var errNoAlbum = errors.New("this is no part of an album")

// handlerFor returns the method that answers a request, or nil.
func (a *album) handlerFor(r *http.Request) func(*http.Request) error {
	query := r.URL.Query()
	switch query.Get("album") {
	case partThumbnail:
		return a.serveThumbnail
	case partPicture:
		return a.servePicture
	case partZIP:
		return a.serveZIP
	case partFile:
		return nil
	}

	switch {
	case !wantsPage(r), query.Has("format"), query.Has("download"):
		return nil
	case strings.HasSuffix(r.URL.Path, "/"):
		return a.serveFolder
	case len(a.below) == 0 && isMedia(a.title):
		return a.serveSingle
	}
	return nil
}

func isMedia(name string) bool {
	return fileview.IsPictureOrVideo(name) || strings.HasPrefix(fileview.MediaType(name), "audio/")
}

func (a *album) root() string { return a.v.root.String() }

// path returns the path of the request, in the form CID/name/name.
func (a *album) path() string { return gopath.Join(a.root(), gopath.Join(a.resolved...)) }

// name returns the name of the file or folder at the path of the request.
func (a *album) name() string {
	if len(a.below) > 0 {
		return a.below[len(a.below)-1]
	}
	return cmp.Or(a.title, untitled)
}

const untitled = "Shared files"

// checkNoWebsite returns errNoAlbum if there is a folder with a start page at a path.
func (a *album) checkNoWebsite(ctx context.Context, at string) error {
	reader := a.newReader(errAway, maxPageLinks)
	index, err := unixfs.Resolve(ctx, reader, at+startPages[0])
	if errors.Is(err, pinset.ErrNoSuchPath) {
		index, err = unixfs.Resolve(ctx, reader, at+startPages[1])
	}

	var about pinset.Link
	switch {
	case err == nil && unixfs.Describe(&about, index) && a.share.hides(about.Target): // boxo would send the target as the page
		return nil
	case err == nil:
		return errNoAlbum
	case pinset.KindOf(err) == pinset.KindNotFound:
		return nil
	}
	return err
}

// serveThumbnail responds with an icon if there is no thumbnail, so that the browser shows no broken picture.
func (a *album) serveThumbnail(r *http.Request) error {
	if err := a.serveCopy(r, partThumbnail, a.pictures.Get); err != nil {
		a.serveIcon(err)
	}
	return nil
}

// serveIcon responds to a request for a thumbnail that has failed.
func (a *album) serveIcon(err error) {
	a.setType("image/svg+xml")
	if !errors.Is(err, thumbnail.ErrUnusable) {
		status, _ := explain(err)
		a.v.WriteHeader(status)
	}
	_, _ = a.v.Write(fileview.NoPicture)
}

// servePicture leaves a file that it cannot convert to boxo, because some browsers can show it.
func (a *album) servePicture(r *http.Request) error {
	if fileview.MediaType(a.name()) != fileview.TIFFType {
		return errNoAlbum
	}
	err := a.serveCopy(r, partPicture, a.pictures.Large)
	if errors.Is(err, thumbnail.ErrUnusable) {
		return errNoAlbum
	}
	return err
}

// serveCopy responds with a JPEG copy of a picture.
func (a *album) serveCopy(r *http.Request, part string, convert func(context.Context, thumbnail.File) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(r.Context(), albumTime)
	defer cancel()
	file, err := a.newReader(errAway, maxPageLinks).picture(ctx, a.path())
	if err != nil {
		return err
	}

	etag := `"` + file.Key + "." + part + `"`
	if r.Header.Get("If-None-Match") == etag {
		a.v.WriteHeader(http.StatusNotModified)
		return nil
	}

	data, err := convert(ctx, file)
	if err != nil {
		return err
	}

	a.setType("image/jpeg")
	a.v.Header().Set("Etag", etag)
	_, _ = a.v.Write(data)
	return nil
}

// serveZIP sends a folder as a ZIP file. If data is missing, the download fails.
func (a *album) serveZIP(r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), maxAnswer)
	defer cancel()
	source := a.newReader(errAway, maxZIPLinks)
	folder, err := source.folder(ctx, a.path())
	if err != nil {
		return err
	}

	name := cmp.Or(zipfile.FileName(a.name()), untitled)
	zipfile.Attach(a.v, name+".zip")
	a.setType("application/zip")
	if r.Method == http.MethodHead {
		a.v.WriteHeader(http.StatusOK)
		return nil
	}

	z := zipfile.NewWriter(ctx, a.v, source)
	z.ByCID = true // otherwise each file would read its folder again
	if !a.v.local {
		z.MaxMemory = maxZIPMemory
	}
	if err := z.Add(z.FreeName(name), zipfile.Item{Link: folder, At: folder.CID}); err != nil {
		return err
	}
	return z.Close()
}

// setType sets the content type of a response. No cache may keep it after the link has ended.
func (a *album) setType(contentType string) {
	h := a.v.Header()
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "private, no-cache")
}

// fail responds with a page that explains an error.
func (a *album) fail(err error) {
	a.v.g.cfg.Log.Debug("the gateway cannot serve an album", "err", err)
	if a.v.begun.Load() {
		panic(http.ErrAbortHandler) // closes the connection, so that the browser reports that the file is incomplete
	}
	a.v.Header().Del("Content-Disposition")
	status, text := explain(err)
	a.render(status, albumPage{Title: cmp.Or(a.title, untitled), Problem: text})
}

// explain returns a status and a text for visitors. The error itself can contain CIDs and the names of members.
func explain(err error) (status int, text string) {
	switch kind := pinset.KindOf(err); {
	case errors.Is(err, errTooMany), errors.Is(err, zipfile.ErrTooMany):
		return http.StatusForbidden, "This folder has too many files. Ask for links to smaller parts of it."
	case kind == pinset.KindNotFound, kind == pinset.KindInvalid:
		return http.StatusNotFound, "This link has no such file or folder."
	}
	return http.StatusGatewayTimeout, "No computer that has these files has sent them in time. Try again later."
}
