package web

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/pinset"
)

const sheetPath = "/web/computer/sheet"

type sheetData struct {
	privacy.Sheet
	Lines, Rest string // of its text; a person may have to type the first
}

// sheetPage shows the member's sheet. It offers no download, because people follow their downloads.
func (s *Server) sheetPage(r *http.Request, v *view) (string, error) {
	sheet, err := s.API.Get(r.Context(), privacy.GetSheet)
	v.Title = "Your sheet"
	lines, rest, _ := strings.Cut(sheet.Text, "\n#\n")
	v.Data = sheetData{sheet, lines, rest}
	return "sheet", err
}

// changeKeys confirms the sheet, or takes the keys of an earlier one.
func (s *Server) changeKeys(r *http.Request) (*notice, error) {
	typed := privacy.Typed{Text: r.PostForm.Get("text") + "\n" + r.PostForm.Get("file"), IsAway: r.PostForm.Has("away")}
	if r.PostForm.Get("form") == "confirm" {
		return &notice{Text: "That is right"}, s.API.Do(r.Context(), privacy.ConfirmSheet, api.BodyOf(typed))
	}

	typed.Text = strings.TrimSpace(typed.Text)
	added, err := s.API.Call(r.Context(), privacy.AddKeys, api.BodyOf(typed))
	text := "This computer has the key. The cluster has no private item yet"
	if len(added.Opens) > 0 {
		text = "This computer now opens " + isolate(pinset.NamePaths(added.Opens, len(added.Opens)))
	}
	if added.Mended > 0 {
		text += ". One wrong character was mended"
	}
	if added.Bad > 0 {
		text += ". A key with more errors was left out"
	}
	return &notice{Text: text}, err
}

// fileNameOf returns the true name of a private item that is a single file, and otherwise "".
func (s *Server) fileNameOf(ctx context.Context, p *pinset.Pin) string {
	if !p.IsPrivate() {
		return ""
	}
	v, _ := s.API.Call(ctx, privacy.Describe, privacy.VersionQuery{CID: p.CID, Owner: &p.Owner}) // the read of the file reports the error
	return v.File
}

// chosenReaders returns the members that a form has ticked.
func chosenReaders(r *http.Request) *[]string {
	return new(append([]string{}, r.PostForm["reader"]...))
}

// changeReaders gives a private folder that this computer follows other readers.
func (s *Server) changeReaders(r *http.Request) (*notice, error) {
	all, err := s.API.Get(r.Context(), follow.List)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(source follow.Source) bool { return source.Name == r.PostForm.Get("source") })
	if i < 0 || !all[i].IsPrivate || all[i].Path == "" {
		return nil, pinset.NotFound("this computer follows no private folder of that name")
	}

	request := follow.SourceRequest{Source: all[i].Path, Name: all[i].Name, Readers: chosenReaders(r)}
	chooseHidden(r, &request)
	return s.startFollowing(request, "", "Saved the readers of "+isolate(all[i].Name))
}

// privacyOf returns zero for a plain item.
func (s *Server) privacyOf(r *http.Request, p *pinset.Pin) privacy.Version {
	v, _ := s.API.Call(r.Context(), privacy.Describe, privacy.VersionQuery{CID: p.CID, Owner: &p.Owner}) // the pin still tells
	v.IsPrivate = v.IsPrivate || p.IsPrivate()
	return v
}

// withoutKeptBack is the value of the field "readers" for a plain item, and the no to the guard's question.
const withoutKeptBack = "rest"

// chosenPrivacy returns the value of the field "readers" for a follow.SourceRequest.
func chosenPrivacy(r *http.Request) *bool {
	if choice := r.PostForm.Get("readers"); choice != "" && choice != withoutKeptBack {
		return new(choice == "private")
	}
	return nil
}

// IsIn reports whether some IDs name the member.
func (m memberBar) IsIn(ids []string) bool { return slices.Contains(ids, m.ID) }
