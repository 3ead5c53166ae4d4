package web

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
)

// Limits of the pages that list files of several folders.
const (
	maxFileRows = 500
	findTime    = 30 * time.Second
)

// fileListData is the result of a search inside items, or of a comparison of two versions.
type fileListData struct {
	Rows   []fileListRow
	IsCut  bool     // whether there can be more rows
	Unread []string // names of the items that could not be searched in full
	Closed []string // names of the private items for which this computer has no key

	Search      string
	AllVersions bool

	Name, Ref string // of the compared item
	Diff      items.VersionDiff
}

type fileListRow struct {
	Path, Note  string
	Address     string // of the file in its version, or ""
	Icon, Cover string
}

// isUpdate reports whether an open page is updating itself. Such a page keeps its list of files,
// because making that again could cost the uplinks of other members.
func isUpdate(r *http.Request) bool { return r.Header.Get("Shown") != "" }

func (s *Server) findPage(r *http.Request, v *view) (string, error) {
	d := &fileListData{Search: r.URL.Query().Get("search"), AllVersions: r.URL.Query().Has("older")}
	v.Title = "Search inside items"
	v.Data = d
	if isUpdate(r) {
		return "find", nil
	}

	ctx, cancel := context.WithTimeout(r.Context(), findTime)
	defer cancel()
	for f, err := range s.API.Stream(ctx, items.FindFiles, items.FindQuery{Pattern: d.Search, AllVersions: d.AllVersions}) {
		switch {
		case err != nil && ctx.Err() == nil:
			return "", err
		case err != nil || len(d.Rows)+len(d.Unread) == maxFileRows:
			d.IsCut = true
			return "find", nil
		case f.IsPrivate:
			d.Closed = append(d.Closed, f.Item)
		case f.File == nil:
			d.Unread = append(d.Unread, f.Item)
		default:
			d.Rows = append(d.Rows, newFoundRow(f, v.Now))
		}
	}
	return "find", nil
}

func newFoundRow(f items.Found, now time.Time) fileListRow {
	row := fileListRow{Path: f.Path(), Icon: fileview.FileIcon(cmp.Or(f.FileName, f.Path())), Address: "/web/items/" + refText(f.Pin.CID, f.Pin.Owner)}
	if f.File.Name != "" {
		row.Address = fileAddress(refText(f.Pin.CID, f.Pin.Owner), cmp.Or(string(f.File.RawName), f.File.Name))
	}
	if f.File.Dir {
		row.Icon = "folder"
	}

	row.Note = size(f.File.Size) + ", " + when(f.Date(), now)
	if f.File.Missing {
		row.Note = "No copy online"
	}
	row.Note += ", version " + f.VersionRanges()
	return row
}

// changesPage lists what a version has changed.
func (s *Server) changesPage(r *http.Request, v *view) (string, error) {
	it, err := s.shownItem(r)
	if err != nil {
		return "", err
	}
	d := &fileListData{Name: nameOf(&it.Pin), Ref: refOf(&it.Pin)}
	v.Title = "Changes of " + d.Name
	v.Data = d
	if isUpdate(r) {
		return "diff", nil
	}

	q := items.DiffQuery{FileQuery: items.FileQuery{CID: it.Pin.CID, Owner: &it.Pin.Owner}}
	if d.Diff, err = s.API.Call(r.Context(), items.DiffVersions, q); err != nil {
		return "", err
	}

	lines := d.Diff.Lines()
	d.IsCut = len(lines) > maxFileRows
	for _, f := range lines[:min(len(lines), maxFileRows)] {
		row := fileListRow{Path: cmp.Or(f.File.Name, d.Name), Icon: fileview.FileIcon(f.File.Name), Note: size(f.File.Size) + ", " + f.Change}
		if f.From != "" {
			row.Note += " from " + f.From
		}
		if f.Change != "removed" && f.File.Name != "" {
			row.Address = fileAddress(d.Ref, cmp.Or(string(f.File.RawName), f.File.Name))
		}
		d.Rows = append(d.Rows, row)
	}
	return "diff", nil
}
