package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/internal/work/browse"
)

const (
	thumbnailCache = 32 << 20    // memory for thumbnails in bytes, which is enough for about 2000
	thumbnailTime  = time.Minute // maximum time to wait for other thumbnails, and to read the file
)

// keepPicture lets the browser keep a picture. Its address contains a CID, so it never changes.
const keepPicture = "private, max-age=2592000, immutable"

// cacheControl keeps the pictures of private items off the browser's disk.
func cacheControl(file thumbnail.File) string {
	if k, _ := cid.Decode(file.Key); private.IsMadeUp(k) {
		return "no-store"
	}
	return keepPicture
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
	sendThumbnail(w, data, err, fileview.NoPicture, cacheControl(file))
}

func thumbnailAddress(at string) string { return "/web/thumbnail?" + url.Values{"of": {at}}.Encode() }

func (s *Server) thumbnailOf(ctx context.Context, at string) ([]byte, error) {
	file, err := s.pictureFile(ctx, at)
	if err != nil {
		return nil, err
	}
	return s.thumbnails.Get(ctx, file)
}

// sendThumbnail responds with a JPEG file, or after an error with the SVG file in otherwise.
func sendThumbnail(w http.ResponseWriter, data []byte, err error, otherwise []byte, caching string) {
	h := w.Header()
	h.Set("Content-Type", "image/jpeg")
	h.Set("Cache-Control", caching)
	if err != nil {
		data = otherwise
		if !errors.Is(err, thumbnail.ErrUnusable) {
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
		redirect(w, r, mediaAddress(at, fileview.TIFFType))
		return
	}

	w.Header().Set("Content-Type", "image/jpeg")
	w.Header().Set("Cache-Control", cacheControl(file))
	_, _ = w.Write(data)
}

func (s *Server) pictureFile(ctx context.Context, at string) (thumbnail.File, error) {
	l, err := s.API.Stat(browse.Mark(ctx, browse.Files), at)
	open := func(offset int64) (io.ReadCloser, error) { return s.API.PreviewFrom(ctx, at, offset) }
	return thumbnail.File{Key: l.CID, Size: l.Size, Open: open}, err
}

// checkPicture keeps the browser from loading a huge picture. With all others, the browser finds out
// whether it can show them. It ignores errors of reading, because a slow picture can still arrive.
func (s *Server) checkPicture(ctx context.Context, d *preview) {
	body, _, err := s.API.Preview(ctx, d.Path)
	if err != nil {
		return
	}
	defer body.Close()
	if thumbnail.IsTooLarge(ctx, body) {
		d.Kind = "huge"
		d.URL = ""
	}
}
