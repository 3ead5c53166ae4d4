package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/pinset"
)

const (
	folderTime = 15 * time.Second // maximum time to list a folder whose first block has arrived
	searchTime = 3 * time.Second
)

// folderData is one page of a folder, or of a search in it.
type folderData struct {
	Path, Name string  // path inside the item, and the last name in it
	Download   string  // the path in the form CID/name/name
	Address    string  // address of the folder's first page, without a search
	Above      []crumb // the folders that contain it, beginning with the item
	Search     string

	fileview.Entries
	Offset             int // number of entries before this page
	First, Last, Total int // numbers of the entries on this page, counted from 1
	Incomplete         bool
	Previous, Next     string // addresses of the pages before and after this one, or ""

	Fixed string // why the files cannot be changed, or "" if they can

	CanWithdraw bool // whether it is worth asking the peer
}

type crumb struct{ Name, URL string }

// viewerData describes the place of an open file in its folder.
type viewerData struct {
	File, Size     string // path inside the item
	Entry          string // ID of the file's element in the folder
	Number, Total  int    // its place among the files, counted from 1
	Previous, Next string // addresses of the files before and after this one, or ""
	Close          string // address of the folder's page that contains the file
}

// listing is the folder or search that a request selects.
type listing struct {
	folders.FolderQuery
	ref string // see itemRef
}

func (l listing) pathOf(e api.Link) string {
	return path.Join(l.Path, cmp.Or(string(e.RawName), e.Name))
}

func (l listing) pageAddress(offset int) string {
	return fileAddress(l.ref, l.Path, "q", l.Search, "offset", strings.TrimPrefix(strconv.Itoa(offset), "0"))
}

func (l listing) entryAddress(e api.Link) string {
	if e.Dir || l.Search == "" {
		return fileAddress(l.ref, l.pathOf(e))
	}
	return fileAddress(l.ref, l.pathOf(e), "q", l.Search, "in", l.Path)
}

// addFolder lists the folder that the parameter "file" names, or the one that contains this file.
// The parameter "q" is a search, and "in" is its folder if a file is open.
func (s *Server) addFolder(r *http.Request, p *pinset.Pin, d *preview, isDir bool) error {
	ctx, cancel := context.WithTimeout(r.Context(), folderTime)
	defer cancel()
	query := r.URL.Query()
	file := cleanPath(query.Get("file"))
	l := listing{folders.FolderQuery{CID: p.CID, Path: file, Limit: fileview.PageSize, Search: strings.TrimSpace(query.Get("q")), SearchTime: searchTime}, refOf(p)}
	if offset, err := strconv.ParseUint(query.Get("offset"), 10, 31); err == nil {
		l.Offset = int(offset)
	}
	if !isDir {
		l.Path = parent(file)
		if l.Search != "" {
			l.Path = cleanPath(query.Get("in"))
		}
		l.At = strings.TrimPrefix(file, l.Path+"/")
	}

	page, err := s.API.Call(ctx, folders.ListFolder, l.FolderQuery)
	if err != nil {
		return err
	}

	d.Folder = newFolderData(p, l, page)
	if i := slices.IndexFunc(page.Entries, func(e api.Link) bool { return l.pathOf(e) == file }); i >= 0 && !isDir {
		d.Viewer = &viewerData{File: file, Size: size(page.Entries[i].Size), Entry: fileview.EntryID(file), Close: l.pageAddress(page.Offset),
			Previous: s.neighbour(ctx, l, page, i, -1), Next: s.neighbour(ctx, l, page, i, 1)}
		d.Viewer.Number, d.Viewer.Total = fileview.Position(page, i)
	}
	return nil
}

func newFolderData(p *pinset.Pin, l listing, page api.FolderPage) *folderData {
	root := p.CID.String()
	f := &folderData{Path: l.Path, Name: nameOf(p), Download: path.Join(root, l.Path), Address: fileAddress(l.ref, l.Path), Search: l.Search,
		Offset: page.Offset, First: page.Offset + 1, Last: page.Offset + len(page.Entries), Total: page.Total, Incomplete: page.Incomplete}
	above := ""
	for name := range strings.FieldsFuncSeq(l.Path, func(r rune) bool { return r == '/' }) {
		f.Above = append(f.Above, crumb{f.Name, fileAddress(l.ref, above)})
		f.Name = name
		above = path.Join(above, name)
	}

	if page.Offset > 0 {
		f.Previous = l.pageAddress(max(0, page.Offset-fileview.PageSize))
	}
	if f.Last < f.Total {
		f.Next = l.pageAddress(f.Last)
	}
	if err := folders.CheckChangeable(*p, ""); err != nil {
		f.Fixed = new(view).errorText(err)
	}
	f.CanWithdraw = f.Fixed == "" || (p.Type().Purpose == pinset.PurposeSource || p.IsPrivate()) && !p.IsSplit()

	for _, e := range page.Entries {
		file := l.pathOf(e)
		f.Add(e, file, l.entryAddress(e), thumbnailAddress(root+"/"+file))
	}
	return f
}

// neighbour returns the address of the file before (step -1) or after (step 1) entry i of a page, or "".
func (s *Server) neighbour(ctx context.Context, l listing, page api.FolderPage, i, step int) string {
	e, found := fileview.Neighbour(page, i, step, func(offset int) (api.FolderPage, error) {
		l.At = ""
		l.Offset = offset
		return s.API.Call(ctx, folders.ListFolder, l.FolderQuery)
	})
	if !found {
		return ""
	}
	return l.entryAddress(e)
}

// removeFile makes a new version without the file or folder in the parameter "file".
func (s *Server) removeFile(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}
	file := cleanPath(r.URL.Query().Get("file"))
	q := folders.RemoveQuery{CID: ref.CID, Owner: ref.Owner, Path: file}
	if r.PostForm.Has("other") {
		q.Links = folders.KeepLinks
	} else if r.PostForm.Has("agreed") {
		q.Links = folders.EndLinks
	}

	made, err := s.API.Call(r.Context(), folders.RemoveFromFolder, q)
	if errors.Is(err, pinset.ErrStillShared) {
		open := ask(r, "Remove, and end the link", sentence(pinset.Message(err)))
		open.Other = "Remove, and keep the link"
		return nil, open
	}
	if err != nil {
		return nil, err
	}
	r.PostForm.Set("then", fileAddress(refText(made.CID, made.Owner), parent(file), "offset", r.PostForm.Get("offset")))
	shared := s.stillShared(r, gateway.RemovedData{CID: ref.CID, Path: file})
	return withUndo(made, fmt.Sprintf("Removed %.200s. %s%s.", path.Base(file), s.stillHaving(r, made, file), shared)), nil
}

// stillHaving names the versions that have a file which the newest one has lost.
func (s *Server) stillHaving(r *http.Request, made api.NewVersion, file string) string {
	ctx, cancel := context.WithTimeout(r.Context(), withdrawalSearch)
	defer cancel()
	root, _ := cid.Decode(made.CID) // the peer has written it
	left, err := s.API.Call(ctx, items.GetWithdrawal, api.FolderChange{CID: root, Owner: made.Owner, Path: file})
	var numbers []int
	for _, v := range left.Having {
		numbers = append(numbers, v.VersionNumber())
	}
	if err != nil || len(numbers) == 0 {
		return "Older versions still have it"
	}
	return "It is still in " + pinset.NameVersions("this item", numbers...) + ", where you can withdraw it"
}

// restoreFile adds the file or folder in the parameter "file" from an older version to the newest one.
func (s *Server) restoreFile(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}

	file := cleanPath(r.URL.Query().Get("file"))
	made, err := s.API.Call(r.Context(), folders.RestoreFile, api.FolderChange{CID: ref.CID, Owner: ref.Owner, Path: file})
	if err != nil {
		return nil, err
	}

	r.PostForm.Set("then", fileAddress(refText(made.CID, made.Owner), parent(file)))
	text := "%.200s is back in the newest version."
	if len(made.LeftOut) > 0 {
		return &notice{Text: sentence(pinset.NameLeftOut(made.LeftOut))}, nil
	} else if made.CID == made.Before {
		text = "The newest version has %.200s already."
	} else if len(made.Renamed) > 0 {
		text += " Where a name was taken, it has got a number."
	}
	return &notice{Text: fmt.Sprintf(text, path.Base(file))}, nil
}

// restoreVersion makes an older version the newest one again.
func (s *Server) restoreVersion(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err == nil {
		_, err = s.API.Call(r.Context(), folders.RestoreVersion, folders.RestoreQuery{CID: ref.CID, Owner: ref.Owner, Over: r.PostForm.Get("over")})
	}
	r.PostForm.Set("then", fileAddress(ref.String(), ""))
	return &notice{Text: "This is the newest version again"}, err
}

// mergeVersion adds the files of the versions that conflict with the newest one to it.
func (s *Server) mergeVersion(r *http.Request) (*notice, error) {
	ref, err := parseRef(r.PathValue("cid"))
	if err != nil {
		return nil, err
	}
	made, err := s.API.Call(r.Context(), folders.MergeVersion, folders.MergeQuery{CID: ref.CID, Owner: ref.Owner})
	r.PostForm.Set("then", fileAddress(refText(made.CID, made.Owner), ""))
	return &notice{Text: strings.TrimSuffix("The newest version now has the files of both, but pinfold has "+pinset.NameLeftOut(made.LeftOut), ", but pinfold has ")}, err
}
