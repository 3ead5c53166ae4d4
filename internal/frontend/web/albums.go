package web

import (
	"encoding/json"
	"net/http"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
)

// An album is an item that is a folder. Only its first block says so, and another member may have to
// send that. These limits keep the list quick in a large archive.
const (
	albumSearch = 1000 // number of the newest items that are considered
	maxAlbums   = 40   // number of those whose first block is read
)

// albumChoice is an item to which the page can add files.
type albumChoice struct {
	Name string `json:"name"`
	Ref  string `json:"ref"` // see itemRef
}

// albumChoices answers static/albums.js with the albums that have changed last, the newest first.
func (s *Server) albumChoices(w http.ResponseWriter, r *http.Request) {
	page, err := s.API.Call(r.Context(), overview.ListItems, overview.ItemQuery{Order: overview.ItemsNewest, Limit: albumSearch})
	if err != nil {
		s.fail(w, r, err)
		return
	}

	items := slices.DeleteFunc(page.Items, func(it overview.Item) bool { return !mayBeAlbum(&it) })
	items = items[:min(len(items), maxAlbums)]
	isFolder := make([]bool, len(items))
	var reads sync.WaitGroup
	for i, it := range items {
		reads.Go(func() { isFolder[i] = s.isFolderWithin(r.Context(), it.Pin.CID, previewTime) })
	}

	reads.Wait()
	choices := []albumChoice{}
	for i, it := range items {
		if isFolder[i] {
			choices = append(choices, albumChoice{it.Pin.Name, refOf(&it.Pin)})
		}
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(choices) // an error means that the browser has gone
}

func mayBeAlbum(it *overview.Item) bool {
	if it.List != nil {
		return false
	}
	if it.Older || it.Pin.IsPlaceholder() || folders.CheckChangeable(it.Pin, "") != nil {
		return false
	}
	return it.Pin.CID.Type() == cid.DagProtobuf && fileview.MediaType(it.Pin.Name) == ""
}
