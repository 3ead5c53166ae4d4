package web

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

const previewTime = 2 * time.Second // maximum time to wait for data that another member may have to send

// preview shows a file of an item, the folder that contains it, or both.
type preview struct {
	fileview.Content
	Path      string // path of the file in the form CID/name/name; empty if no file is open
	IsMissing bool   // whether the path of this page leads nowhere

	Folder *folderData // nil if the item is a single file
	Viewer *viewerData // nil unless a file in a folder is open

	cid cid.Cid // CIDv1 of the open file or folder
}

// preview returns the file or folder that the query parameter "file" selects.
func (s *Server) preview(r *http.Request, it *overview.Item) *preview {
	hasNoData := len(it.Holders) == 0 && it.Remnant == nil
	if hasNoData || it.Pin.IsPlaceholder() {
		return &preview{Content: fileview.Content{Away: true}}
	}
	ctx, cancel := context.WithTimeout(browse.Mark(r.Context(), browse.Files), previewTime)
	defer cancel()

	root := it.Pin.CID.String()
	file := cleanPath(r.URL.Query().Get("file"))
	d := new(preview)
	l, err := s.API.Stat(ctx, path.Join(root, file))
	if err != nil {
		d.Away = pinset.KindOf(err) != pinset.KindInvalid
		d.IsMissing = file != ""
		return d
	}
	if id, err := cid.Decode(l.CID); err == nil {
		d.cid = pinset.V1(id)
	}
	if !l.Dir {
		d.Name = it.Pin.Name
		d.Path = path.Join(root, file)
		if file != "" {
			d.Name = path.Base(file)
		} else if isInList(&it.Pin) {
			d.Name = s.fileNameOfRow(ctx, &it.Pin, l)
		} else {
			d.Name = cmp.Or(s.fileNameOf(ctx, &it.Pin), d.Name)
		}

		// A name without an extension does not say what the file is, but its content does.
		withExtension := listfolder.FileName(ctx, s.API, lists.Row{Name: d.Name, Address: d.Path, CID: d.Path})
		d.Away = s.addContent(ctx, d, withExtension) != nil
	}
	if l.Dir || file != "" {
		d.Away = s.addFolder(r, &it.Pin, d, l.Dir) != nil || d.Away
	}
	return d
}

func cleanPath(file string) string { return strings.Trim(path.Clean("/"+file), "/") }

func parent(file string) string { return strings.Trim(path.Dir("/"+file), "/") }

// fileAddress returns the address of the page that shows a file or folder of an item. more contains
// the names and values of further parameters. Empty values are left out.
func fileAddress(root, file string, more ...string) string {
	query := url.Values{}
	for pair := range slices.Chunk(append([]string{"file", file}, more...), 2) {
		if pair[1] != "" {
			query.Set(pair[0], pair[1])
		}
	}
	return (&url.URL{Path: "/web/items/" + root, RawQuery: query.Encode()}).String()
}

// mediaAddress returns the address of the image, audio or video at a path of the form CID/name/name.
func mediaAddress(at, kind string) string {
	return (&url.URL{Path: "/data/" + at, RawQuery: url.Values{"type": {kind}, "decrypt": {"true"}}.Encode()}).String()
}

// addContent adds the text of a file, or the address at which the browser gets it. The extension
// of fileName decides.
func (s *Server) addContent(ctx context.Context, d *preview, fileName string) error {
	kind := fileview.MediaType(fileName)
	d.Kind, _, _ = strings.Cut(kind, "/")
	switch {
	case kind == "":
		return nil
	case kind == fileview.PDFType:
		d.Kind = "pdf"
		d.URL = "/web/pdf/" + url.PathEscape(zipfile.FileName(fileName)) + "?" + url.Values{"of": {d.Path}}.Encode()
		return nil
	case kind == fileview.TIFFType:
		d.URL = "/web/picture?" + url.Values{"of": {d.Path}}.Encode()
		return nil
	case d.Kind != "text":
		d.URL = mediaAddress(d.Path, kind)
		if fileview.HasThumbnail(fileName) {
			s.checkPicture(ctx, d)
		}
		return nil
	}

	body, _, err := s.API.Read(ctx, d.Path)
	if err != nil {
		return err
	}
	defer body.Close()
	return d.ReadText(body)
}
