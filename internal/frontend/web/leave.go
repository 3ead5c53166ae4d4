package web

import (
	"net/http"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

type leftData struct{ CanFree, Frees, WasRemoved bool }

// leave takes this computer out of the cluster. The peer then stops, so the answer is a page
// that needs nothing from it.
func (s *Server) leave(w http.ResponseWriter, r *http.Request) {
	err := r.ParseForm()
	if err == nil {
		err = s.checkLeave(r)
	}
	left := leftData{CanFree: s.FreeOnLeave != nil, Frees: r.PostForm.Has("free"), WasRemoved: r.PostForm.Has("removed")}
	if err == nil && left.CanFree {
		s.FreeOnLeave(left.Frees)
	}
	if err == nil {
		_, err = restclient.Call(r.Context(), s.API, api.LeaveCluster, api.LeaveQuery{KeepTrash: isRemote(r)})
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

// checkLeave refuses what `pinfold leave` refuses without --force.
func (s *Server) checkLeave(r *http.Request) error {
	self, err := s.API.Self(r.Context())
	if err != nil {
		return err
	}
	if self.State == "left" {
		_, findings, err := s.API.Health(r.Context())
		if i := slices.IndexFunc(findings, func(f health.Finding) bool { return f.Code == "unshared-pins" }); i >= 0 {
			return pinset.Errorf(pinset.KindRefused, "%s", findings[i].Title).WithHint("%s; then: %s", findings[i].Todo, pinset.DoLeaveForce)
		}
		return err
	}

	agreement, err := restclient.Get(r.Context(), s.API, members.GetAgreement)
	if err != nil || agreement.Members < 2 { // the peer decides whether the last member can leave
		return err
	}
	if len(self.Peers) < 2 {
		return pinset.Errorf(pinset.KindUnavailable, "no other member is online, so nobody would know").WithHint("try again later")
	}

	preview, err := s.API.PreviewLeave(r.Context())
	if why := preview.Shortage; why != pinset.NoReason {
		return pinset.Errorf(pinset.KindRefused, "nobody can take over some items, because %s", why.Words()).WithHint("%s", why.Cure(""))
	}
	if n := preview.Needed; err == nil && n.Copies > 0 {
		return pinset.Errorf(pinset.KindRefused, "the others still need %s (%s) from this computer", plural(int(n.Copies), "copy"), size(n.Bytes)).
			WithHint("move your copies to others, and try again later")
	}
	return err
}

// evictFormer keeps a former member from returning. A current member needs the checks of
// memberActions.
func (s *Server) evictFormer(r *http.Request) (*notice, error) {
	list, err := restclient.Get(r.Context(), s.API, rights.ListInvites)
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
