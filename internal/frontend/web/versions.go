package web

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

type versionRow struct {
	CID, Owner, Added, Size, Changes string
	Cost                             string // see items.Version.Cost
	Ref                              string // see itemRef
	Number                           int
	Shown                            bool // whether the page is about this version
	Conflict                         bool // see items.Version
}

// versionsOf returns the versions of the item that a pin belongs to, the oldest first.
func (s *Server) versionsOf(r *http.Request, p *pinset.Pin, compare time.Duration) ([]items.Version, error) {
	return restclient.Call(r.Context(), s.API, items.ListVersions, items.VersionQuery{CID: p.CID, Owner: &p.Owner, Compare: compare})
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
		row.Cost = v.Cost()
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

// withOlderVersions returns a pin, and all older versions if it is the newest one.
func (s *Server) withOlderVersions(r *http.Request, p pinset.Pin) (pins []pinset.Pin, err error) {
	if p.Item == 0 { // this is the first version
		return []pinset.Pin{p}, nil
	}
	versions, err := s.versionsOf(r, &p, 0)
	if err != nil || len(versions) == 0 || versions[len(versions)-1].Pin.Key() != p.Key() {
		return []pinset.Pin{p}, err
	}
	for _, v := range versions {
		pins = append(pins, v.Pin)
	}
	return pins, nil
}

// changeVersions applies options to a pin, and gives a new name to all other versions too. The pin
// comes first, so that a refusal changes nothing.
func (s *Server) changeVersions(r *http.Request, p *pinset.Pin, options url.Values) error {
	versions, err := s.versionsOf(r, p, 0)
	if err == nil {
		_, err = s.API.PinWith(r.Context(), p.CID.String(), options)
	}

	for _, v := range versions {
		if err == nil && options.Has("name") && v.Pin.Key() != p.Key() {
			renamed := changeOptions(&v.Pin)
			renamed.Set("name", options.Get("name"))
			_, err = s.API.PinWith(r.Context(), v.Pin.CID.String(), renamed)
		}
	}
	return err
}

// removeVersion removes one version of an item, which can also be one of a source.
func (s *Server) removeVersion(r *http.Request) (*notice, error) {
	id, err := cid.Decode(r.PostForm.Get("cid"))
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "remove the version")
	}

	owner := r.PostForm.Get("owner")
	if pinset.UserOf(owner) != "" && pinset.PurposeOf(owner) != pinset.PurposeSource {
		return nil, pinset.Errorf(pinset.KindRefused, "this version stays, because %s keeps it", owner).
			WithHint("to remove it all the same, type: %s", pinset.DoPinRm.With("--owner", owner, id))
	}

	if !r.PostForm.Has("anyway") {
		files, err := restclient.Call(r.Context(), s.API, items.ListOnlyFiles, items.OnlyQuery{CID: id, Owner: &owner})
		if err != nil {
			return nil, err
		}
		if warning := files.Warning(); warning != "" {
			return nil, pinset.Errorf(pinset.KindConflict, "this version stays: %s", warning).WithHint("to remove it, choose “Remove anyway”")
		}
	}

	removed, err := s.API.Unpin(r.Context(), pinset.Removal{CID: id, Owner: owner})
	if err != nil {
		return nil, err
	}

	text := "Removed " + pinset.NameVersions(nameOf(&removed.Pin), removed.VersionNumber()) + s.stillShared(r, gateway.RemovedData{CID: id})
	return &notice{Text: text, Undo: "/web/items/restore",
		With: map[string]string{"form": "restore", "cid": removedRef(&pinset.Pin{CID: id, Owner: owner})}}, nil
}
