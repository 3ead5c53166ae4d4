package web

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/thumbnail"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// The cover of an item is the thumbnail of its first picture. The browser asks for it after the page
// has arrived. These limits make a cover equally cheap for items of all sizes.
const (
	coverBlocks   = 8                // number of blocks of folders that the search reads
	coverLinks    = 64               // number of links in each of them that it looks at
	coverPictures = 3                // number of pictures that it tries
	maxCoverFile  = 32 << 20         // size of the largest such picture, in bytes
	coverTime     = 10 * time.Second // maximum time for all that; the search itself has previewTime
)

// noCover is a transparent picture, through which the icon of the item shows.
const noCover = `<svg xmlns="http://www.w3.org/2000/svg"/>`

// coverAddress returns the address of the cover of a pin whose data can be read, or "" if its name
// or mode shows that it has none.
func coverAddress(p *pinset.Pin) string {
	isOtherFile := fileview.MediaType(p.Name) != "" && !fileview.HasThumbnail(p.Name)
	if isOtherFile || p.IsPrivate() || p.IsPlaceholder() || p.Mode == pinset.Direct {
		return ""
	}
	return "/web/cover?" + url.Values{"of": {p.CID.String()}}.Encode()
}

// cover responds with the cover of the CID in the parameter "of".
func (s *Server) cover(w http.ResponseWriter, r *http.Request) {
	data, err := s.makeCover(r.Context(), r.URL.Query().Get("of"))
	sendThumbnail(w, data, err, []byte(noCover), keepPicture)
}

// makeCover returns thumbnail.ErrUnusable if an item has no cover.
func (s *Server) makeCover(ctx context.Context, root string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, coverTime)
	defer cancel()

	pictures, err := s.firstPictures(ctx, root)
	if err != nil {
		return nil, err
	}

	for _, at := range pictures {
		data, err := s.thumbnailOf(ctx, at)
		if !errors.Is(err, thumbnail.ErrUnusable) {
			return data, err
		}
	}
	return nil, thumbnail.ErrUnusable
}

// firstPictures returns the CIDs of the files that may be the cover of an item. It reads single
// blocks, because a listing reads all blocks of a large folder. Their links lead to files, to
// folders, and to further blocks of the same folder.
func (s *Server) firstPictures(ctx context.Context, root string) ([]string, error) {
	ctx, cancel := context.WithTimeout(browse.Mark(ctx, browse.Files), previewTime)
	defer cancel()

	top, err := s.API.Stat(ctx, root)
	switch {
	case restclient.IsOtherData(err):
		return nil, nil
	case err != nil:
		return nil, err
	case !top.Dir && top.Size > maxCoverFile:
		return nil, nil
	case !top.Dir:
		return []string{root}, nil
	}

	var pictures []string
	blocks := []string{root}
	for read := 0; read < coverBlocks && len(blocks) > 0 && len(pictures) == 0; read++ {
		links, err := s.firstLinks(ctx, blocks[0])
		if err != nil {
			return nil, err
		}

		var below []string
		pictures, below = sortLinks(links)
		blocks = append(below, blocks[1:]...)
	}
	return pictures[:min(len(pictures), coverPictures)], nil
}

func (s *Server) firstLinks(ctx context.Context, block string) (links []api.Link, _ error) {
	for l, err := range s.API.BlockLinks(ctx, block) {
		if err != nil {
			return nil, err
		}

		links = append(links, l)
		if len(links) == coverLinks {
			break
		}
	}
	return links, nil
}

// sortLinks returns the CIDs of the links that are named like pictures, and of those named like folders.
func sortLinks(links []api.Link) (pictures, folders []string) {
	for _, l := range links {
		switch {
		case l.Name == "": // a piece of a file
		case strings.HasPrefix(l.Name, "."):
		case fileview.HasThumbnail(l.Name) && l.Size <= maxCoverFile:
			pictures = append(pictures, l.CID)
		case !fileview.HasExtension(l.Name):
			folders = append(folders, l.CID)
		}
	}
	return pictures, folders
}
