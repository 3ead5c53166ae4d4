package web

import (
	"context"
	"net/http"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

const (
	cachedKinds = 4096                   // number of CIDs of which the server remembers whether they are folders
	iconTime    = 300 * time.Millisecond // how long a page may wait for all its icons
)

// icons chooses the icons of the items on one page. Only an item's first block tells a folder from a
// file without an extension.
type icons struct {
	api      *restclient.Client
	isFolder cache.LRU[cid.Cid, bool]
	ctx      context.Context
	deadline time.Time
}

func (s *Server) icons(r *http.Request) *icons {
	return &icons{s.API, s.isFolder, browse.Mark(r.Context(), browse.Items), time.Now().Add(iconTime)}
}

// of returns the name of an item's icon. That is a question mark while its kind is not known.
func (i *icons) of(p *pinset.Pin, isReadable bool) string {
	if fileview.HasExtension(p.Name) || p.CID.Type() == cid.Raw {
		return fileview.FileIcon(p.Name)
	}

	isFolder, known := i.isFolder.Get(p.CID)
	if !known && isReadable {
		isFolder, known = i.read(p.CID)
	}
	switch {
	case !known:
		return "circle-question-mark"
	case isFolder:
		return "folder"
	}
	return "file"
}

func (i *icons) read(k cid.Cid) (isFolder, ok bool) {
	ctx, cancel := context.WithDeadline(i.ctx, i.deadline)
	defer cancel()

	top, err := i.api.Stat(ctx, k.String())
	if err != nil && !restclient.IsOtherData(err) {
		return false, false
	}
	i.isFolder.Add(k, top.Dir)
	return top.Dir, true
}
