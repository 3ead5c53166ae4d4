package web

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/web/internal/thumbnail"
)

const (
	thumbnailCache = 32 << 20    // memory for thumbnails in bytes, which is enough for about 2000
	thumbnailTime  = time.Minute // maximum time to wait for other thumbnails, and to read the file
)

// keepPicture lets the browser keep a picture. Its address contains a CID, so it never changes.
const keepPicture = "private, max-age=2592000, immutable"

// hasThumbnail reports whether a name is that of a picture which package thumbnail can read.
func hasThumbnail(name string) bool {
	return slices.Contains([]string{"image/bmp", "image/gif", "image/jpeg", "image/png", "image/tiff", "image/webp"}, mediaType(name))
}

// thumbnail responds with the thumbnail of the picture at a path of the form CID/name/name. If there
// is none, it responds with an icon, so that the browser shows no broken picture.
func (s *Server) thumbnail(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), thumbnailTime)
	defer cancel()
	var data []byte
	file, err := s.pictureFile(ctx, r.URL.Query().Get("of"))
	if err == nil {
		data, err = s.thumbnails.Get(ctx, file)
	}
	h := w.Header()
	h.Set("Content-Type", "image/jpeg")
	h.Set("Cache-Control", keepPicture)
	if err != nil {
		if data = noPicture; !errors.Is(err, thumbnail.ErrUnusable) {
			h.Set("Cache-Control", "no-store") // the data may arrive later
		}
		h.Set("Content-Type", "image/svg+xml")
	}
	_, _ = w.Write(data)
}

// picture responds with a JPEG copy of the TIFF file at a path of the form CID/name/name. If it
// cannot make one, the browser gets the file itself, which some browsers can show.
func (s *Server) picture(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), thumbnailTime)
	defer cancel()
	at := r.URL.Query().Get("of")
	var data []byte
	file, err := s.pictureFile(ctx, at)
	if err == nil {
		data, err = s.thumbnails.Large(ctx, file)
	}
	if err != nil {
		redirect(w, r, mediaAddress(at, tiffType))
		return
	}
	w.Header().Set("Content-Type", "image/jpeg")
	w.Header().Set("Cache-Control", keepPicture)
	_, _ = w.Write(data)
}

func (s *Server) pictureFile(ctx context.Context, at string) (thumbnail.File, error) {
	l, err := s.API.Stat(ctx, at)
	open := func(offset int64) (io.ReadCloser, error) { return s.API.PreviewFrom(ctx, at, offset) }
	return thumbnail.File{Key: l.CID, Size: l.Size, Open: open}, err
}

// noPicture is the icon of a picture as an SVG file. Its grey suits the light and the dark page.
var noPicture = func() []byte {
	element, _ := icon("image")
	_, shapes, _ := bytes.Cut([]byte(element), []byte(">"))
	return append([]byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="-28 -28 80 80" fill="none" stroke="#858d96" stroke-width="1.5" stroke-linecap="round" stroke-linejoin="round">`), shapes...)
}()

// checkPicture keeps the browser from loading a huge picture. With all others, the browser finds out
// whether it can show them. It ignores errors of reading, because a slow picture can still arrive.
func (s *Server) checkPicture(ctx context.Context, d *preview) {
	if !hasThumbnail(d.Name) {
		return
	}
	body, _, err := s.API.Preview(ctx, d.Path)
	if err != nil {
		return
	}
	defer body.Close()
	if thumbnail.IsTooLarge(ctx, body) {
		d.Kind, d.URL = "huge", ""
	}
}

// isPictureOrVideo reports whether the viewer shows a file when the user goes to the next picture.
func isPictureOrVideo(name string) bool {
	kind, _, _ := strings.Cut(mediaType(name), "/")
	return kind == "image" || kind == "video"
}
