package web

import (
	"net/http"

	"github.com/pinfold/pinfold/internal/cluster/rights"
)

func (s *Server) rotateSecret(r *http.Request) (*notice, error) {
	rotated, err := s.API.Get(r.Context(), rights.RotateSecret)
	text := "The cluster has a new rendezvous key"
	if rotated.Secret != "" {
		text += ", and the shared secret is " + string(rotated.Secret)
	}
	return &notice{Text: text}, err
}
