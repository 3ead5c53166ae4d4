package web

import (
	"net/http"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/restclient"
)

func (s *Server) rotateSecret(r *http.Request) (*notice, error) {
	rotated, err := restclient.Get(r.Context(), s.API, rights.RotateSecret)
	text := "The cluster has a new rendezvous key"
	if rotated.Secret != "" {
		text += ", and the shared secret is " + string(rotated.Secret)
	}
	return &notice{Text: text}, err
}
