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

// hasThumbnail reports whether a name is that of a picture which package thumbnail can read.
func hasThumbnail(name string) bool {
	return slices.Contains([]string{"image/bmp", "image/gif", "image/jpeg", "image/png", "image/webp"}, mediaType(name))
}

// thumbnail responds with the thumbnail of the picture at a path of the form CID/name/name. If there
// is none, it responds with an icon, so that the browser shows no broken picture.
func (s *Server) thumbnail(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), thumbnailTime)
	defer cancel()
	at := r.URL.Query().Get("of")
	var data []byte
	l, err := s.API.Stat(ctx, at)
	if err == nil {
		data, err = s.thumbnails.Get(ctx, thumbnail.File{Key: l.CID, Size: l.Size, Open: func() (io.ReadCloser, error) {
			body, _, err := s.API.Preview(ctx, at)
			return body, err
		}})
	}
	h := w.Header()
	h.Set("Content-Type", "image/jpeg")
	h.Set("Cache-Control", "private, max-age=2592000, immutable")
	if err != nil {
		if data = noPicture; !errors.Is(err, thumbnail.ErrUnusable) {
			h.Set("Cache-Control", "no-store") // the data may arrive later
		}
		h.Set("Content-Type", "image/svg+xml")
	}
	_, _ = w.Write(data)
}

// noPicture is the icon of a picture as an SVG file. Its grey suits the light and the dark page.
var noPicture = func() []byte {
	element, _ := icon("image")
	_, shapes, _ := bytes.Cut([]byte(element), []byte(">"))
	return append([]byte(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="-28 -28 80 80" fill="none" stroke="#858d96" stroke-width="1.5" stroke-linecap="round" stroke-linejoin="round">`), shapes...)
}()

// checkPicture keeps the browser from loading a picture that is broken or huge. It ignores
// errors of reading, because a slow picture can still reach the browser.
func (s *Server) checkPicture(ctx context.Context, d *preview) {
	if !hasThumbnail(d.Name) {
		return
	}
	body, _, err := s.API.Preview(ctx, d.Path)
	if err == nil {
		defer body.Close()
		err = thumbnail.Check(ctx, body)
	}
	if errors.Is(err, thumbnail.ErrUnusable) {
		d.Kind, d.URL = "broken", ""
	}
}

// isPictureOrVideo reports whether the viewer shows a file when the user goes to the next picture.
func isPictureOrVideo(name string) bool {
	kind, _, _ := strings.Cut(mediaType(name), "/")
	return kind == "image" || kind == "video"
}
