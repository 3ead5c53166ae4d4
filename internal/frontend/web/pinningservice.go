package web

import (
	"net/http"
	"strings"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// tokenShown is how long the page shows the secret of a new token.
const tokenShown = 10 * time.Minute

// createPinningToken creates a token for the Pinning Service API.
func (s *Server) createPinningToken(r *http.Request) (*notice, error) {
	name := strings.TrimSpace(r.PostForm.Get("app"))
	if name == "" {
		return nil, pinset.Invalid("enter a name, such as laptop")
	}

	var quota uint64
	if text := strings.TrimSpace(r.PostForm.Get("quota")); text != "" {
		text, err := typedSize(text, "GB")
		if quota, _ = pinset.ParseSize(text); err != nil || quota == 0 {
			return nil, pinset.Invalid("enter a size such as 10 GB, or nothing for no limit")
		}
	}

	made, err := s.API.AddToken(r.Context(), api.PinningToken(name, quota), "")
	if err == nil {
		s.pinningToken.Store(&made)
	}
	return nil, err
}

// newPinningService returns the values of the token that the user has just created, or nil.
func (s *Server) newPinningService(r *http.Request) *api.PinningService {
	made := s.pinningToken.Load()
	if made == nil || !r.URL.Query().Has("pinning") || time.Since(made.Created) > tokenShown {
		return nil
	}
	values := made.PinningService()
	return &values
}
