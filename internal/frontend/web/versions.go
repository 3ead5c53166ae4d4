package web

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/pinset"
)

type versionRow struct {
	CID, Owner, Added, By, Size, Changes string
	Cost                                 string // see items.Version.Cost
	Ref                                  string // see itemRef
	Number                               int
	Shown                                bool // whether the page is about this version
	Conflict                             bool // see items.Version
}

// versionsOf returns the versions of the item that a pin belongs to, the oldest first.
func (s *Server) versionsOf(r *http.Request, p *pinset.Pin, compare time.Duration) ([]items.Version, error) {
	return s.API.Call(r.Context(), items.ListVersions, items.VersionQuery{CID: p.CID, Owner: &p.Owner, Compare: compare})
}

// comparedVersions is like versionsOf, and also says which files have changed. It remembers that,
// because the page is loaded again for each picture. folder is the open one, or nil.
func (s *Server) comparedVersions(r *http.Request, p *pinset.Pin, folder *folderData) ([]items.Version, error) {
	versions, err := s.versionsOf(r, p, 0)
	if err != nil || len(versions) < 2 {
		return versions, err
	}

	var key strings.Builder
	for _, v := range versions {
		key.WriteString(v.Pin.CID.KeyString())
	}

	limit := previewTime
	if folder != nil && folder.Total > 1000 { // its pictures matter more
		limit /= 4
	}

	compared, err := s.compared.get(key.String(), time.Minute, func() ([]items.Version, error) { return s.versionsOf(r, p, limit) })
	if len(compared) == len(versions) {
		for i := range versions {
			versions[i].Changes = compared[i].Changes
			versions[i].Alone = compared[i].Alone
		}
	}
	return versions, err
}

// addVersions lists the versions of an item that has several, the newest first.
func (d *itemData) addVersions(shown *pinset.Pin, versions []items.Version, now time.Time) {
	if len(versions) < 2 {
		return
	}
	for _, v := range slices.Backward(versions) {
		row := versionRow{CID: v.Pin.CID.String(), Ref: refOf(&v.Pin), Owner: v.Pin.Owner, Added: when(v.Pin.Created, now), Number: v.Pin.VersionNumber(), Shown: v.Pin.Key() == shown.Key(), Conflict: v.Conflict}
		row.Cost, row.By = v.Cost(), v.By
		if v.Size > 0 {
			row.Size = size(v.Size)
		}
		if v.Changes != nil {
			row.Changes = v.Changes.String()
		}
		d.Versions = append(d.Versions, row)
	}
	d.IsOlder = !d.Versions[0].Shown
	d.CanRestore = folders.CheckChangeable(versions[len(versions)-1].Pin, "") == nil
}
