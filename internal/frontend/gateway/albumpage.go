package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/pinset"
)

var (
	//go:embed album.html
	albumHTML string
	//go:embed album.css
	albumCSS string
	//go:embed album.js
	albumJS string
)

// A page contains its styles and scripts, because the gateway serves nothing without a valid link.
var (
	albumStyle    = staticFile("style.css") + staticFile("folder.css") + albumCSS
	albumScript   = albumJS + staticFile("viewer.js")
	albumTemplate = template.Must(fileview.NewTemplate().Funcs(template.FuncMap{
		"style":  func() template.CSS { return template.CSS(albumStyle) },
		"script": func() template.JS { return template.JS(albumScript) },
	}).New("album").Parse(albumHTML))

	// albumPolicy keeps the sandbox. A PDF opens in a new tab, and gets the sandbox of its own response.
	// The sources are not 'self', because browsers disagree on what that means in a sandbox.
	albumPolicy = "sandbox allow-scripts allow-downloads allow-popups allow-popups-to-escape-sandbox; default-src 'none'; base-uri 'none'; " +
		"img-src * data:; media-src *; style-src " + hashSource(albumStyle) + "; script-src " + hashSource(albumScript)
)

func staticFile(name string) string {
	data, _ := fileview.Static.ReadFile("static/" + name) // the file is embedded
	return string(data)
}

// hashSource returns the source with which a Content-Security-Policy allows an inline text.
func hashSource(text string) string {
	sum := sha256.Sum256([]byte(strings.ReplaceAll(text, "\r\n", "\n"))) // browsers change the ends of lines first
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// albumPage is a folder, an open file or a problem. Its addresses are relative, so that they
// work behind a reverse proxy.
type albumPage struct {
	Title   string
	Problem string
	IsOlder bool // whether the shared data has changed in the newest version
	Folder  *folderPage
	Viewer  *viewerPage
}

type folderPage struct {
	fileview.Entries
	Above              []crumb // the folders that contain it, beginning with the share
	First, Last, Total int     // numbers of the entries on this page, counted from 1
	Incomplete         bool
	Previous, Next     string // addresses of the pages before and after this one, or ""
}

type crumb struct{ Name, URL string }

type viewerPage struct {
	fileview.Content
	Size, Download string
	Number, Total  int    // its place among the files, counted from 1; 0 if only this file is shared
	Previous, Next string // addresses of the files before and after this one, or ""
	Close          string // address of the folder's page that contains the file, or ""
}

func (a *album) render(status int, page albumPage) {
	var out bytes.Buffer
	if err := albumTemplate.Execute(&out, page); err != nil {
		a.v.g.cfg.Log.Warn("the gateway cannot show an album", "err", err)
		http.Error(a.v, "The gateway cannot show this page.", http.StatusInternalServerError)
		return
	}
	a.setType("text/html; charset=utf-8")
	a.v.Header().Set("Content-Security-Policy", albumPolicy)
	a.v.WriteHeader(status)
	_, _ = a.v.Write(bytes.ToValidUTF8(out.Bytes(), []byte("\uFFFD")))
}

// serveFolder shows the page of a folder that begins at the parameter "offset", or the file that
// the parameter "view" names.
func (a *album) serveFolder(r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), albumTime)
	defer cancel()
	folder, err := a.newReader(errAway, maxPageLinks).folder(ctx, a.path())
	if err != nil {
		return err
	}
	if err := a.checkNoWebsite(ctx, folder.CID); err != nil {
		return err
	}

	query := r.URL.Query()
	if query.Has("view") {
		return a.serveViewer(ctx, folder, query.Get("view"))
	}

	offset, _ := strconv.ParseUint(query.Get("offset"), 10, 31) // anything else is the first or the last page
	page, err := a.list(ctx, folder, unixfs.PageQuery{Offset: int(offset)})
	if err != nil {
		return err
	}

	a.render(http.StatusOK, albumPage{Title: a.name(), IsOlder: a.isOlder(ctx), Folder: a.newFolderPage(page)})
	return nil
}

func (a *album) isOlder(ctx context.Context) bool {
	return a.v.g.showsOlder(ctx, a.share, listTimeout)
}

// list returns a page of a folder. It marks the entries whose data is missing.
func (a *album) list(ctx context.Context, folder api.Link, q unixfs.PageQuery) (api.FolderPage, error) {
	q.Limit = fileview.PageSize
	q.Skip = a.share.hides
	page, err := a.folders.Page(ctx, a.newReader(pinset.ErrMissing, maxPageLinks), folder.CID, q)
	out := api.FolderPage{Offset: page.Offset, Total: page.Total, Incomplete: page.Incomplete}
	for _, e := range page.Entries {
		out.Entries = append(out.Entries, api.NewLink(e))
	}
	return out, err
}

func (a *album) newFolderPage(page api.FolderPage) *folderPage {
	f := &folderPage{First: page.Offset + 1, Last: page.Offset + len(page.Entries), Total: page.Total, Incomplete: page.Incomplete}
	name := cmp.Or(a.title, untitled)
	for i, next := range a.below {
		f.Above = append(f.Above, crumb{name, strings.Repeat("../", len(a.below)-i)})
		name = next
	}

	if page.Offset > 0 {
		f.Previous = pageAddress(page.Offset - fileview.PageSize)
	}
	if f.Last < f.Total {
		f.Next = pageAddress(f.Last)
	}

	for _, e := range page.Entries {
		address := viewerAddress(e)
		if e.Dir {
			address = entryAddress(e) + "/"
		}
		f.Add(e, exactName(e), address, entryAddress(e)+"?album="+partThumbnail)
	}
	return f
}

func exactName(e api.Link) string     { return cmp.Or(string(e.RawName), e.Name) }
func entryAddress(e api.Link) string  { return "./" + url.PathEscape(exactName(e)) }
func viewerAddress(e api.Link) string { return "?view=" + url.QueryEscape(exactName(e)) }

func pageAddress(offset int) string {
	if offset <= 0 {
		return "./"
	}
	return "?offset=" + strconv.Itoa(offset)
}

// serveViewer shows a file of a folder. It compares the name with the entries, and never takes it for a path.
func (a *album) serveViewer(ctx context.Context, folder api.Link, name string) error {
	page, err := a.list(ctx, folder, unixfs.PageQuery{At: name})
	if err != nil {
		return err
	}

	i := slices.IndexFunc(page.Entries, func(e api.Link) bool { return exactName(e) == name })
	switch {
	case i < 0 && page.Incomplete, i >= 0 && page.Entries[i].Missing:
		return errAway
	case i < 0 || page.Entries[i].Dir:
		return pinset.NotFound("the folder has no file %q", name)
	}

	viewer, err := a.newViewerPage(ctx, page.Entries[i], entryAddress(page.Entries[i]))
	if err != nil {
		return err
	}

	neighbour := func(step int) string {
		e, found := fileview.Neighbour(page, i, step, func(offset int) (api.FolderPage, error) {
			return a.list(ctx, folder, unixfs.PageQuery{Offset: offset})
		})
		if !found {
			return ""
		}
		return viewerAddress(e)
	}

	viewer.Previous, viewer.Next = neighbour(-1), neighbour(1)
	viewer.Number, viewer.Total = fileview.Position(page, i)
	viewer.Close = pageAddress(page.Offset) + "#" + fileview.EntryID(name)
	a.render(http.StatusOK, albumPage{Title: name, Viewer: viewer})
	return nil
}

// serveSingle shows a picture, film or song that is shared without a folder.
func (a *album) serveSingle(r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), albumTime)
	defer cancel()
	file, err := a.newReader(errAway, maxPageLinks).stat(ctx, a.root())
	if err != nil {
		return err
	}
	if file.Dir {
		return errNoAlbum
	}

	file.Name = a.title
	viewer, err := a.newViewerPage(ctx, file, "")
	if err != nil {
		return err
	}

	a.render(http.StatusOK, albumPage{Title: a.title, IsOlder: a.isOlder(ctx), Viewer: viewer})
	return nil
}

// newViewerPage describes the file at an address. It fails if the beginning of a text or picture is missing.
func (a *album) newViewerPage(ctx context.Context, file api.Link, address string) (*viewerPage, error) {
	address += "?filename=" + url.QueryEscape(zipfile.FileName(file.Name))
	mediaType := fileview.MediaType(file.Name)
	page := &viewerPage{Size: fileview.Size(file.Size), Download: address + "&download=true"}
	page.Name = file.Name
	page.URL = address + "&album=" + partFile
	page.Kind, _, _ = strings.Cut(mediaType, "/")
	switch mediaType {
	case fileview.PDFType:
		page.Kind = "pdf"
	case fileview.TIFFType:
		page.URL = address + "&album=" + partPicture
		return page, nil
	}

	if page.Kind != "text" && !fileview.HasThumbnail(file.Name) {
		return page, nil
	}
	body, err := a.newReader(errAway, maxPageLinks).ReadFrom(ctx, file.CID, 0)
	if err != nil {
		return nil, err
	}
	defer body.Close()

	if page.Kind == "text" {
		return page, page.ReadText(body)
	}
	if thumbnail.IsTooLarge(ctx, body) {
		page.Kind = "huge"
	}
	return page, nil
}
