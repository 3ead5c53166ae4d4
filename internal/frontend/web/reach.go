package web

import (
	"net/http"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
)

// reachData says who can open share links, and which buttons change that.
type reachData struct {
	Who, Missing, Advice, Note string
	Public, OnlyHere           bool
	CanOpen, CanClose          bool
}

func (s *Server) newReachData(r *http.Request, reach gateway.Reach) reachData {
	var v view
	s.addClusters(&v)
	d := reachData{Who: sentence(reach.Who), Missing: sentence(reach.Missing), Advice: v.plainAdvice(reach.Todo), Note: reach.Note, Public: reach.Public}
	d.OnlyHere = reach.Audience == gateway.Computer
	d.CanOpen = !isRemote(r) && reach.Audience != gateway.Internet
	d.CanClose = !isRemote(r) && reach.Open
	switch {
	case reach.Open || reach.Audience == gateway.Internet || s.InContainer:
	case d.CanOpen:
		d.Advice = "pinfold can open a port for others, and ask your router to forward it."
	default:
		d.Advice = "To let others open share links, run this on the computer itself: " + v.Command("share open")
	}
	return d
}

// switchSharePort lets others reach the links, or ends that.
func (s *Server) switchSharePort(r *http.Request) (*notice, error) {
	if isRemote(r) {
		return nil, errRemote()
	}
	endpoint := gateway.CloseSharePort
	if r.PostForm.Get("do") == "open" {
		endpoint = gateway.OpenSharePort
	}
	reach, err := s.API.Call(r.Context(), endpoint, api.None{})
	d := s.newReachData(r, reach)
	return &notice{Text: strings.TrimSpace(d.Who + " " + d.Missing)}, err
}
