package web

import (
	"net/http"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/dav"
	"github.com/pinfold/pinfold/pinset"
)

// createDAVToken creates a token for WebDAV.
func (s *Server) createDAVToken(r *http.Request) (*notice, error) {
	name := strings.TrimSpace(r.PostForm.Get("device"))
	if name == "" {
		return nil, pinset.Invalid("enter a name, such as laptop")
	}
	made, err := s.API.AddToken(r.Context(), dav.Token(name), "")
	if err == nil {
		s.davToken.Store(&made)
	}
	return nil, err
}

// newDAVAccess returns the values of the token that the user has just created, or nil.
func (s *Server) newDAVAccess(r *http.Request, phone api.PhoneAccess) *dav.Access {
	made := s.davToken.Load()
	if made == nil || !r.URL.Query().Has("dav") || time.Since(made.Created) > tokenShown {
		return nil
	}
	access := dav.AccessOf(*made, phone)
	return &access
}
