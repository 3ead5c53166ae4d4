package web

import (
	"net/http"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/features/unlisted"
	"github.com/pinfold/pinfold/internal/health"
)

// onlyUnlisted is the answer if the list of items is empty, but the disk is not.
var onlyUnlisted = answer{
	Icon: "triangle-alert", Title: "This computer has files that the cluster does not list", Short: "Files found",
	Text: "They may have no other copy. pinfold keeps them until you decide.",
}

// unlistedData returns the finding about data that no pin lists, or nil.
func (v *view) unlistedData() *health.Finding {
	i := slices.IndexFunc(v.Findings, func(f health.Finding) bool { return f.Code == unlisted.Code })
	if i < 0 {
		return nil
	}
	found := v.Findings[i]
	return &found
}

func (s *Server) pinUnlisted(r *http.Request) (*notice, error) {
	done, err := s.API.Call(r.Context(), unlisted.Pin, unlisted.Selection{})
	if err != nil {
		return nil, err
	}
	text := "Added " + english.Plural(done.Items, "item", "") + " again"
	if done.Partial > 0 {
		text += ". This computer has only some parts of " + english.Plural(done.Partial, "large item", "") + ", so the disks of other members are needed too"
	}
	if done.Left > 0 {
		text += ". The rest are only fragments of files or split items"
	}
	return &notice{Text: text}, nil
}

func (s *Server) deleteUnlisted(r *http.Request) (*notice, error) {
	if isRemote(r) {
		return nil, errRemote()
	}
	done, err := s.API.Call(r.Context(), unlisted.Delete, unlisted.Selection{})
	if err != nil {
		return nil, err
	}
	return &notice{Text: "Deleted " + english.Plural(done.Items, "item", "")}, nil
}
