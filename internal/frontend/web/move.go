package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/pinset"
)

// moveEntries is the number of entries among which one page looks for folders. Most folders come
// first; see folders.ListFolder.
const moveEntries = 200

// moveData is the page on which the user renames a file or folder, or chooses its new place.
type moveData struct {
	Name string // of the file or folder
	Back crumb  // the folder that contains it
	Here string // address of this page

	Into    string  // name of the folder that the user is looking at
	Stays   bool    // whether that is the folder that contains the entry now
	Above   []crumb // the folders above that one, beginning with the item
	Folders []crumb // the folders in it
	More    string  // address of the page that looks at its next entries, or ""
}

// movePage is about the entry in the parameter "file". The parameter "into" is the folder that the
// user is looking at.
func (s *Server) movePage(r *http.Request, v *view) (string, error) {
	it, err := s.shownItem(r)
	if err != nil {
		return "", err
	}
	if err := folders.CheckChangeable(it.Pin, ""); err != nil {
		return "", err
	}

	file, into := movePaths(r)
	if file == "" {
		return "", pinset.Invalid("the address of this page names no file")
	}

	ref := refOf(&it.Pin)
	address := func(into string) string {
		return "/web/items/" + ref + "/move?" + url.Values{"file": {file}, "into": {into}}.Encode()
	}
	d := &moveData{Name: path.Base(file), Back: crumb{nameOf(&it.Pin), fileAddress(ref, parent(file))}, Here: address(into),
		Into: nameOf(&it.Pin), Stays: into == parent(file)}
	if parent(file) != "" {
		d.Back.Name = path.Base(parent(file))
	}

	above := ""
	for name := range strings.FieldsFuncSeq(into, func(r rune) bool { return r == '/' }) {
		d.Above = append(d.Above, crumb{d.Into, address(above)})
		d.Into = name
		above = path.Join(above, name)
	}

	offset, _ := strconv.ParseUint(r.URL.Query().Get("offset"), 10, 31) // the first page is the default
	l := listing{FolderQuery: folders.FolderQuery{CID: it.Pin.CID, Path: into, Offset: int(offset), Limit: moveEntries}}
	ctx, cancel := context.WithTimeout(r.Context(), folderTime)
	defer cancel()

	page, err := s.API.Call(ctx, folders.ListFolder, l.FolderQuery)
	if err != nil {
		return "", err
	}

	for _, e := range page.Entries {
		if e.Dir && l.pathOf(e) != file {
			d.Folders = append(d.Folders, crumb{e.Name, address(l.pathOf(e))})
		}
	}

	if next := page.Offset + len(page.Entries); next < page.Total {
		d.More = d.Here + "&offset=" + strconv.Itoa(next)
	}
	v.Title = "Rename or move"
	v.Data = d
	return "move", nil
}

// movePaths returns the parameters of movePage. By default, into is the folder that contains file.
func movePaths(r *http.Request) (file, into string) {
	query := r.URL.Query()
	file = cleanPath(query.Get("file"))
	if !query.Has("into") {
		return file, parent(file)
	}
	return file, cleanPath(query.Get("into"))
}

// moveFile handles both forms of movePage: the one with a new name, and the one without.
func (s *Server) moveFile(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}

	file, into := movePaths(r)
	q := folders.MoveQuery{CID: ref.CID, Owner: ref.Owner, Path: file}
	text := fmt.Sprintf("Moved %.200s to this folder.", path.Base(file))
	if r.PostForm.Has("name") {
		q.Name = new(strings.TrimSpace(r.PostForm.Get("name")))
		into = parent(file)
		text = fmt.Sprintf("Renamed %.200s to %.200s.", path.Base(file), *q.Name)
	} else {
		q.Into = &into
	}

	dry := q
	dry.DryRun = true
	plan, _ := s.API.Call(r.Context(), folders.MoveInFolder, dry) // the real run reports an error
	broken := "The share link to " + pinset.NamePaths(plan.BrokenLinks, len(plan.BrokenLinks)) + " will no longer open."
	if open := ask(r, "Move anyway", broken); open != nil && len(plan.BrokenLinks) > 0 {
		return nil, open
	}

	made, err := s.API.Call(r.Context(), folders.MoveInFolder, q)
	if err != nil {
		return nil, err
	}
	return showVersion(r, made, into, text), nil
}

// makeFolder makes an empty folder inside the one in the parameter "file".
func (s *Server) makeFolder(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}
	q := folders.NewFolderQuery{CID: ref.CID, Owner: ref.Owner, Path: cleanPath(r.URL.Query().Get("file")), Name: strings.TrimSpace(r.PostForm.Get("name"))}
	made, err := s.API.Call(r.Context(), folders.MakeFolder, q)
	if err != nil {
		return nil, err
	}
	return showVersion(r, made, q.Path, fmt.Sprintf("Made the folder %.200s.", q.Name)), nil
}

// showVersion sends the browser to a folder of a new version, and returns a notice that can undo
// the change.
func showVersion(r *http.Request, made api.NewVersion, folder, text string) *notice {
	r.PostForm.Set("then", fileAddress(refText(made.CID, made.Owner), folder))
	if made.CID == made.Before {
		return &notice{Text: "Nothing has changed"}
	}
	return withUndo(made, text)
}

// withUndo returns a notice whose Undo removes the version that a change has made. If that was an older one
// before, it must stay, and so the last one becomes the newest again.
func withUndo(made api.NewVersion, text string) *notice {
	before := "/web/items/" + refText(made.Before, made.BeforeOwner)
	if made.WasNumber > 0 {
		return &notice{Text: strings.TrimSuffix(text, ".") + ": " + cluster.Renumbered(made.WasNumber, made.Number), Undo: before + "/restore-version", With: map[string]string{"form": "older", "over": made.CID}}
	}
	return &notice{Text: text, Undo: before + "/undo-change", With: map[string]string{"form": "older", "cid": made.CID, "owner": made.Owner}}
}
