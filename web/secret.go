package web

import (
	"net/http"

	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
)

func (s *Server) rotateSecret(r *http.Request) (*notice, error) {
	return &notice{Text: "The archive has a new secret"}, client.Do(r.Context(), s.API, members.RotateSecret, api.None{})
}
