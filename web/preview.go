package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/pinset"
)

const (
	previewTime = 2 * time.Second // maximum time to wait for data that another member may have to send
	previewText = 64 << 10        // maximum length of the text in a preview, in bytes
)

const (
	pdfType  = "application/pdf"
	tiffType = "image/tiff"
)

// mediaTypes contains the content types of files that browsers can show, by extension. HTML and SVG
// are missing, because they can contain scripts. See Server.document for PDF.
var mediaTypes = map[string]string{
	".avif": "image/avif", ".bmp": "image/bmp", ".gif": "image/gif", ".heic": "image/heic", ".jpeg": "image/jpeg", ".jpg": "image/jpeg",
	".png": "image/png", ".tif": "image/tiff", ".tiff": "image/tiff", ".webp": "image/webp",
	".aac": "audio/aac", ".flac": "audio/flac", ".m4a": "audio/mp4", ".mp3": "audio/mpeg", ".ogg": "audio/ogg", ".opus": "audio/ogg", ".wav": "audio/wav",
	".m4v": "video/mp4", ".mkv": "video/x-matroska", ".mov": "video/quicktime", ".mp4": "video/mp4", ".webm": "video/webm",
	".pdf": pdfType,
	".csv": "text/plain", ".json": "text/plain", ".log": "text/plain", ".md": "text/plain", ".srt": "text/plain", ".txt": "text/plain",
}

func mediaType(name string) string { return mediaTypes[strings.ToLower(path.Ext(name))] }

// preview shows a file of an item, the folder that contains it, or both.
type preview struct {
	Name, Path string // name of the file, and its path in the form CID/name/name; empty if no file is open
	Kind       string // "image", "audio", "video", "pdf", "text", "huge", or "" if the page cannot show the file
	URL, Text  string // address of the image, audio, video or PDF, or the beginning of the text
	Away       bool   // whether the data did not arrive in time
	Top        string // address of the item's page, if the path of this page leads nowhere

	Folder *folderData // nil if the item is a single file
	Viewer *viewerData // nil unless a file in a folder is open
}

// Failure returns what the page says if the browser cannot show the file at URL.
func (d *preview) Failure() string {
	switch mediaType(d.Name) {
	case "image/bmp", "image/gif", "image/jpeg", "image/png", "image/webp":
		return "The browser could not show this picture."
	case tiffType:
		return "There is no preview for this kind of TIFF file, or for one so large."
	}
	return "There is no preview for this kind of file in this browser."
}

// preview returns the file or folder that the query parameter "file" selects.
func (s *Server) preview(r *http.Request, it *overview.Item) *preview {
	if len(it.Holders) == 0 || it.Pin.IsPlaceholder() {
		return &preview{Away: true}
	}
	ctx, cancel := context.WithTimeout(r.Context(), previewTime)
	defer cancel()
	root, file, d := it.Pin.CID.String(), cleanPath(r.URL.Query().Get("file")), new(preview)
	l, err := s.API.Stat(ctx, path.Join(root, file))
	if err != nil {
		if d.Away = pinset.KindOf(err) != pinset.KindInvalid; file != "" {
			d.Top = fileAddress(refOf(&it.Pin), "")
		}
		return d
	}
	if !l.Dir {
		d.Name, d.Path = it.Pin.Name, path.Join(root, file)
		if file != "" {
			d.Name = path.Base(file)
		}
		d.Away = s.addContent(ctx, d) != nil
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
	return (&url.URL{Path: "/data/" + at, RawQuery: url.Values{"type": {kind}}.Encode()}).String()
}

// addContent adds the text of a file, or the address at which the browser gets it.
func (s *Server) addContent(ctx context.Context, d *preview) error {
	kind := mediaType(d.Name)
	d.Kind, _, _ = strings.Cut(kind, "/")
	switch {
	case kind == "":
		return nil
	case kind == pdfType:
		d.Kind, d.URL = "pdf", "/web/pdf/"+url.PathEscape(fileName(d.Name))+"?"+url.Values{"of": {d.Path}}.Encode()
		return nil
	case kind == tiffType:
		d.URL = "/web/picture?" + url.Values{"of": {d.Path}}.Encode()
		return nil
	case d.Kind != "text":
		d.URL = mediaAddress(d.Path, kind)
		s.checkPicture(ctx, d)
		return nil
	}
	body, _, err := s.API.Read(ctx, d.Path)
	if err != nil {
		return err
	}
	defer body.Close()
	text := make([]byte, previewText)
	n, err := io.ReadFull(body, text)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	d.Text = strings.ToValidUTF8(string(text[:n]), "\uFFFD")
	return err
}
