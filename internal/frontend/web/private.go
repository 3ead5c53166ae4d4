package web

import (
	"net/http"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/pinset"
)

const sheetPath = "/web/computer/sheet"

// sheetPage shows the keys for private items. It offers no download, because people follow their downloads.
func (s *Server) sheetPage(r *http.Request, v *view) (string, error) {
	sheet, err := s.API.Get(r.Context(), privacy.GetSheet)
	v.Title = "Key for private items"
	v.Data = sheet
	return "sheet", err
}

// changeKeys confirms the sheet, or takes the keys of an earlier one.
func (s *Server) changeKeys(r *http.Request) (*notice, error) {
	typed := api.BodyOf(privacy.Typed{Text: r.PostForm.Get("text")})
	if r.PostForm.Get("form") == "confirm" {
		_, err := s.API.Call(r.Context(), privacy.ConfirmSheet, typed)
		return &notice{Text: "The sheet counts as a second copy of your key"}, err
	}
	_, err := s.API.Call(r.Context(), privacy.AddKeys, typed)
	return &notice{Text: "This computer now opens what that key opens"}, err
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
