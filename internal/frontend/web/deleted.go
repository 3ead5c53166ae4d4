package web

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/storage/zipfile"
	"github.com/pinfold/pinfold/pinset"
)

// maxDeletedRows is the number of deleted files that the page lists.
const maxDeletedRows = 200

type deletedData struct {
	Name, Ref, Search string
	Rows              []deletedRow
	Total             int
	Unread            int  // number of versions that could not be compared
	CanRestore        bool // whether a writer can add a file to the newest version
	IsFollowed        bool
}

type deletedRow struct {
	Path, Size, Gone string
	Version          string // see itemRef
	Address          string // of the file in its version
	Icon, Cover      string
}

// deletedFiles returns the newest version of the item in a request, and those of its deleted files
// whose path contains the parameter q.
func (s *Server) deletedFiles(r *http.Request) (newest pinset.Pin, found items.DeletedFiles, err error) {
	it, err := s.shownItem(r)
	if err != nil {
		return newest, found, err
	}

	versions, err := s.versionsOf(r, &it.Pin, 0)
	if err != nil {
		return newest, found, err
	}

	newest = it.Pin
	if len(versions) > 0 {
		newest = versions[len(versions)-1].Pin
	}

	all, err := s.deleted.get(fmt.Sprint(newest.Key(), len(versions)), time.Minute, func() (items.DeletedFiles, error) {
		return s.API.Call(r.Context(), items.ListDeleted, items.FileQuery{CID: newest.CID, Owner: &newest.Owner})
	})
	found.Unread = all.Unread
	search := zipfile.FoldName(r.URL.Query().Get("q"))
	for _, f := range all.Files {
		if search == "" || strings.Contains(zipfile.FoldName(f.File.Name), search) {
			found.Files = append(found.Files, f)
		}
	}
	return newest, found, err
}

func exactPath(f items.DeletedFile) string { return cmp.Or(string(f.File.RawName), f.File.Name) }

func newDeletedRow(f items.DeletedFile, now time.Time) deletedRow {
	file := exactPath(f)
	version := refText(f.Pin.CID, f.Pin.Owner)
	row := deletedRow{Path: file, Size: size(f.File.Size), Gone: since(f.Gone, now), Version: version, Address: fileAddress(version, file), Icon: fileview.FileIcon(file)}
	if f.File.Dir {
		row.Icon = "folder"
	}
	if fileview.HasThumbnail(file) && !f.File.Missing {
		row.Cover = thumbnailAddress(f.Pin.CID + "/" + file)
	}
	return row
}

func (s *Server) deletedPage(r *http.Request, v *view) (string, error) {
	newest, found, err := s.deletedFiles(r)
	if err != nil {
		return "", err
	}
	d := &deletedData{Name: nameOf(&newest), Ref: refOf(&newest), Search: r.URL.Query().Get("q"), Total: len(found.Files), Unread: len(found.Unread),
		CanRestore: folders.CheckChangeable(newest, "") == nil, IsFollowed: newest.Type().Purpose == pinset.PurposeSource}
	for _, f := range found.Files[:min(len(found.Files), maxDeletedRows)] {
		d.Rows = append(d.Rows, newDeletedRow(f, v.Now))
	}
	v.Title = "Deleted files of " + d.Name
	v.Data = d
	return "deleted", nil
}

// downloadDeleted sends the deleted files as a ZIP archive, each at its path.
func (s *Server) downloadDeleted(w http.ResponseWriter, r *http.Request) {
	newest, found, err := s.deletedFiles(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	top := cmp.Or(zipfile.FileName(nameOf(&newest)), "_")
	zipfile.Attach(w, top+" (deleted files).zip")
	if err := writeDeleted(zipfile.NewWriter(r.Context(), w, s.API), top, found); err != nil {
		s.Log.Debug("download interrupted", "kind", pinset.KindOf(err))
		panic(http.ErrAbortHandler) // see download
	}
}

func writeDeleted(z *zipfile.Writer, top string, found items.DeletedFiles) error {
	top = z.FreeName(top)
	for _, n := range found.Unread {
		z.NoteMissing(fmt.Sprintf("%s/: the deleted files of version %d", top, n))
	}

	used := map[string]map[string]bool{top: {}} // maps each folder of the archive to the names in it
	paths := map[string]string{}                // maps each entry of the item to its path in the archive
	for _, f := range found.Files {
		own := exactPath(f)
		name := top
		parts := strings.Split(own, "/")
		for i, part := range parts {
			isFile := i == len(parts)-1 && !f.File.Dir
			entry := fmt.Sprint(isFile, strings.Join(parts[:i+1], "/")) // a path can be a file in one version, and a folder in another
			if isFile || paths[entry] == "" {
				paths[entry] = name + "/" + zipfile.SafeName(part, used[name])
				used[paths[entry]] = map[string]bool{}
			}
			name = paths[entry]
		}
		if name != top+"/"+own {
			z.NoteChanged(fmt.Sprintf("%s had the name %q", name, own))
		}

		d := zipfile.Item{Link: f.File, At: f.Pin.CID + "/" + own}
		if path.Clean(d.At) != d.At { // no path leads to such an entry
			d.At = f.File.CID
		}
		if err := z.Add(name, d); err != nil {
			return err
		}
	}
	return z.Close()
}
