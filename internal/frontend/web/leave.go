package web

import (
	"net/http"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

type leftData struct{ CanFree, Frees, WasRemoved bool }

// leave takes this computer out of the cluster. The peer then stops, so the answer is a page
// that needs nothing from it.
func (s *Server) leave(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	query := api.LeaveQuery{KeepTrash: isRemote(r), Ask: true}
	for _, code := range r.PostForm["yes"] {
		query.Yes = append(query.Yes, pinset.QuestionCode(code))
	}

	left := leftData{CanFree: s.FreeOnLeave != nil, Frees: r.PostForm.Has("free"), WasRemoved: r.PostForm.Has("removed")}
	if err == nil && left.CanFree {
		s.FreeOnLeave(left.Frees)
	}
	if err == nil {
		_, err = s.API.Call(r.Context(), api.LeaveCluster, query)
	}
	if err != nil {
		if left.CanFree {
			s.FreeOnLeave(false) // the choice must not apply to a later command
		}
		s.display(w, r, http.StatusUnprocessableEntity, s.computer, err)
		return
	}
	s.render(w, r, http.StatusOK, "left", &view{Title: "You have left", Data: left})
}

// evictFormer keeps a former member from returning. A current member needs the checks of
// memberActions.
func (s *Server) evictFormer(r *http.Request) (*notice, error) {
	list, err := s.API.Get(r.Context(), rights.ListInvites)
	if err != nil {
		return nil, err
	}
	id, _ := peer.Decode(r.PostForm.Get("former")) // an invalid ID is in no list
	i := slices.IndexFunc(list.Former, func(m rights.FormerMember) bool { return m.ID == id })
	if i < 0 {
		return nil, pinset.Errorf(pinset.KindConflict, "this is no longer a former member").WithHint("look at the list of members")
	}
	_, err = s.changeRights(r, rights.Change{Action: rights.Evict, Member: id})
	return &notice{Text: list.Former[i].Name + " can no longer return" + s.stillReadable(r)}, err
}
