package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/lists/listfolder"
	"github.com/pinfold/pinfold/internal/frontend/fileview"
	"github.com/pinfold/pinfold/pinset"
)

// A list is one of the items. In addresses and forms, the path of its folder takes the place of a CID.

// addresses is like items, for the rows of lists.
func addresses(n int, one, many string) string {
	if n == 1 {
		return "1 address " + one
	}
	return count(n) + " addresses " + many
}

// newListRow is newItemRow for a list.
func newListRow(it *overview.Item, added string) itemRow {
	l := it.List
	row := itemRow{Ref: listfolder.Path(lists.ByName{Name: l.Name}), Name: l.Name, Added: added, Icon: "list"}
	row.Note = addresses(l.Total, "in a list", "in a list")
	if it.Size > 0 {
		row.Size = size(it.Size)
	}

	switch n := l.Counts[it.State]; it.State {
	case pinset.StateSafe:
	case pinset.StateUnknown:
		row.Reason = &itemReason{"circle-question-mark", "unknown", "Not known yet."}
	case pinset.StateNoCopyOnline:
		row.Reason = &itemReason{"circle-x", "lost", addresses(n, "has", "have") + " no copy online."}
	case pinset.StateLost:
		row.Reason = &itemReason{"circle-x", "lost", addresses(n, "is", "are") + " lost."}
	case pinset.StateShortOfCopies, pinset.StateRefused:
		row.Reason = &itemReason{"triangle-alert", "short", addresses(n, "is", "are") + " " + it.State.Words() + "."}
	case pinset.StateFetching, pinset.StateWaiting:
		row.Reason = &itemReason{"circle-arrow-down", "busy", addresses(n, "is", "are") + " waiting for copies."}
	default:
		row.Reason = &itemReason{"clock", "busy", addresses(l.Total-l.Counts[pinset.StateSafe], "has", "have") + " not arrived, or only in part."}
	}
	return row
}

func (s *Server) listNamed(ctx context.Context, list lists.ByName) (lists.List, error) {
	all, err := s.API.Get(ctx, lists.All)
	if err != nil {
		return lists.List{}, err
	}
	i := slices.IndexFunc(all, func(l lists.List) bool { return l.Name == list.Name })
	if i < 0 {
		return lists.List{}, pinset.NotFound("there is no list “%s”", list.Name)
	}
	return all[i], nil
}

type listItemData struct {
	List lists.List
	Ref  string
	fileview.Entries
	First, Last    int    // positions of the rows on this page, counted from 1
	Previous, Next string // addresses of the pages before and after this one
}

// listItem shows one page of a list's rows as a folder.
func (s *Server) listItem(r *http.Request, v *view, list lists.ByName) (string, error) {
	summary, err := s.listNamed(r.Context(), list)
	if err != nil {
		return "", err
	}

	d := &listItemData{List: summary, Ref: listfolder.Path(list)}
	offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
	offset = max(0, min(offset, d.List.Total-1))
	d.First = offset + 1
	pageAt := func(offset int) string { return fmt.Sprintf("/web/items/%s?offset=%d", d.Ref, offset) }
	if offset > 0 {
		d.Previous = pageAt(max(0, offset-fileview.PageSize))
	}

	var rows []lists.Row
	for row, err := range s.API.Stream(r.Context(), lists.Show, lists.ShowQuery{ByName: list}) {
		if err != nil {
			return "", err
		}
		if len(rows) == fileview.PageSize {
			d.Next = pageAt(d.Last)
			break
		}
		d.Last++
		if d.Last > offset {
			rows = append(rows, row)
		}
	}

	limited, cancel := context.WithTimeout(r.Context(), previewTime)
	defer cancel()
	links, _ := listfolder.Describe(limited, s.API, rows) // a row that does not arrive in time looks like any file
	for i, row := range rows {
		d.addRow(row, links[i])
	}

	v.Title = list.Name
	v.Data = d
	return "listitem", nil
}

func (d *listItemData) addRow(row lists.Row, l api.Link) {
	e := fileview.Entry{ID: fileview.EntryID(row.Address), Name: visible(row.Name, row.Address), Icon: fileview.FileIcon(l.Name), Size: size(cmp.Or(l.Size, row.Bytes))}
	e.URL = "/web/items/" + new(listsData).Ref(row)
	if row.State != pinset.StateSafe {
		e.Size = row.State.Words()
	}

	switch {
	case l.Missing:
		e.Icon = "circle-question-mark"
		d.Files = append(d.Files, e)
	case l.Dir:
		e.Icon = "folder"
		d.Folders = append(d.Folders, e)
	case fileview.HasThumbnail(l.Name) && row.Kept == nil:
		e.Thumbnail = thumbnailAddress(l.CID)
		d.Pictures = append(d.Pictures, e)
	default:
		d.Files = append(d.Files, e)
	}
}

// fileNameOfRow returns the name of a row's file, with the extension that its content needs.
func (s *Server) fileNameOfRow(ctx context.Context, p *pinset.Pin, file api.Link) string {
	row := lists.Row{Address: cmp.Or(p.Address, file.CID), Name: p.Name, CID: file.CID}
	return listfolder.FileName(ctx, s.API, row)
}

// removeLists removes the lists among the selected items. It returns their names, and for each one
// a text for restoreItems.
func (s *Server) removeLists(r *http.Request) (names, undo []string, err error) {
	for _, ref := range r.PostForm["cid"] {
		list, isList := listfolder.ListOf(ref)
		if !isList {
			continue
		}

		removed, err := s.API.Call(r.Context(), lists.Remove, lists.RemoveQuery{ByName: list})
		if pinset.KindOf(err) == pinset.KindRefused {
			err = pinset.Errorf(pinset.KindRefused, "%w", err).WithHint("to remove it anyway, choose “Lists”")
		}
		if pinset.KindOf(err) == pinset.KindNotFound {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		names = append(names, list.Name)
		undo = append(undo, fmt.Sprint(ref, "~", removed.Since.Unix()))
	}
	return names, undo, nil
}

// removedList returns the query for a text from removeLists.
func removedList(undo string) (q history.Query, ok bool) {
	owner, since, _ := strings.Cut(undo, "~")
	_, isList := listfolder.ListOf(owner)
	seconds, err := strconv.ParseInt(since, 10, 64)
	return history.Query{Owner: &owner, Since: time.Unix(seconds, 0)}, isList && err == nil
}
