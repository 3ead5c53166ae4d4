package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/api"
)

const (
	previewTime = 2 * time.Second // maximum time to wait for data that another member may have to send
	previewText = 64 << 10        // maximum length of the text in a preview, in bytes
	maxEntries  = 100             // number of files up to which the page lists a whole folder
)

// mediaTypes contains the content types of files that browsers can show, by extension. Files
// that can contain scripts are missing: HTML, SVG and PDF.
var mediaTypes = map[string]string{
	".avif": "image/avif", ".bmp": "image/bmp", ".gif": "image/gif", ".heic": "image/heic", ".jpeg": "image/jpeg", ".jpg": "image/jpeg",
	".png": "image/png", ".tif": "image/tiff", ".tiff": "image/tiff", ".webp": "image/webp",
	".aac": "audio/aac", ".flac": "audio/flac", ".m4a": "audio/mp4", ".mp3": "audio/mpeg", ".ogg": "audio/ogg", ".opus": "audio/ogg", ".wav": "audio/wav",
	".m4v": "video/mp4", ".mkv": "video/x-matroska", ".mov": "video/quicktime", ".mp4": "video/mp4", ".webm": "video/webm",
	".csv": "text/plain", ".json": "text/plain", ".log": "text/plain", ".md": "text/plain", ".srt": "text/plain", ".txt": "text/plain",
}

func mediaType(name string) string { return mediaTypes[strings.ToLower(path.Ext(name))] }

// preview shows a file of an item, and the other files in the same folder.
type preview struct {
	Name, Path string // name of the file, and its path in the form CID/name/name
	Kind       string // "image", "audio", "video", "text", or "" if the page cannot show the file
	URL, Text  string // address of the image, audio or video, or the beginning of the text
	Up         string // address of the page with the parent folder, or "" for the item's root
	Entries    []previewEntry
	More       string // address of the page with all files, if some are missing
	Away       bool   // whether the data did not arrive in time
}

type previewEntry struct {
	Name, URL, Icon, Size string
	Current               bool
}

// preview returns the file that the query parameter "file" selects. If the parameter
// selects a folder, preview returns the first image in it.
func (s *Server) preview(r *http.Request, it *overview.Item) *preview {
	if len(it.Holders) == 0 || it.Pin.IsPlaceholder() {
		return &preview{Away: true}
	}
	ctx, cancel := context.WithTimeout(r.Context(), previewTime)
	defer cancel()
	all, root := r.URL.Query().Has("all"), it.Pin.CID.String()
	file := strings.Trim(path.Clean("/"+r.URL.Query().Get("file")), "/")
	d := &preview{Name: it.Pin.Name, Path: path.Join(root, file)}
	folder := file
	links, err := s.list(ctx, d.Path, all)
	switch {
	case err != nil:
	case len(links) > 0:
		d.Name, d.Path = firstImage(links), ""
		if d.Name != "" {
			d.Path = path.Join(root, folder, d.Name)
		}
	case file != "": // the path leads to a file, so list the folder that contains it
		d.Name, folder = path.Base(file), parent(file)
		links, err = s.list(ctx, path.Join(root, folder), all)
	}
	if folder != "" {
		d.Up = fileAddress(root, parent(folder))
	}
	if len(links) > maxEntries && !all {
		links, d.More = links[:maxEntries], fileAddress(root, folder)+"&all"
	}
	for _, l := range links {
		e := previewEntry{Name: l.Name, URL: fileAddress(root, path.Join(folder, l.Name)), Icon: fileIcon(l.Name), Size: size(l.Size), Current: l.Name == d.Name}
		if l.Missing {
			e.Size = "missing"
		}
		if l.Dir {
			e.Icon = "folder"
		} else if e.Icon == "folder" {
			e.Icon = "file"
		}
		d.Entries = append(d.Entries, e)
	}
	if err == nil && d.Path != "" {
		err = s.addContent(ctx, d)
	}
	d.Away = err != nil
	return d
}

func parent(file string) string { return strings.Trim(path.Dir("/"+file), "/") }

func fileAddress(root, file string) string {
	return "/web/items/" + root + "?" + url.Values{"file": {file}}.Encode()
}

func firstImage(links []api.Link) string {
	for _, l := range links {
		if !l.Dir && strings.HasPrefix(mediaType(l.Name), "image/") {
			return l.Name
		}
	}
	return ""
}

// list returns the files in a folder. If all is false, it returns at most maxEntries+1
// files.
func (s *Server) list(ctx context.Context, path string, all bool) (out []api.Link, err error) {
	for l, err := range s.API.List(ctx, path) {
		if err != nil {
			return out, err
		}
		if out = append(out, l); len(out) > maxEntries && !all {
			break
		}
	}
	return out, nil
}

// addContent adds the text of a file, or the address of an image, audio or video.
func (s *Server) addContent(ctx context.Context, d *preview) error {
	kind := mediaType(d.Name)
	d.Kind, _, _ = strings.Cut(kind, "/")
	switch d.Kind {
	case "":
		return nil
	case "image", "audio", "video":
		u := url.URL{Path: "/data/" + d.Path, RawQuery: url.Values{"type": {kind}}.Encode()}
		d.URL = u.String()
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
