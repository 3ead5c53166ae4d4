package web

import (
	"net/http"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// replaceDialog asks whether a member gets the place of another one, or whether to invite one that does.
type replaceDialog struct {
	By      peer.ID                 // "" for an invite
	Plan    *rights.ReplacementPlan // nil if Problem says why not
	Problem *problem
}

func (s *Server) replaceDialog(r *http.Request, v *view) *replaceDialog {
	if r.FormValue("replace") == "" {
		return nil
	}

	d := &replaceDialog{Problem: v.Problem.In("replace")}
	d.By, _ = peer.Decode(r.FormValue("by"))
	plan, err := s.API.Call(r.Context(), rights.PlanReplacement, rights.ReplacementQuery{Of: r.FormValue("replace"), By: d.By})
	if err != nil {
		d.Problem = v.problem("", err)
	} else {
		d.Plan = &plan
	}
	return d
}

// replaceMember says yes to the new computer that the dialog has shown.
func (s *Server) replaceMember(r *http.Request) (*notice, error) {
	old, err1 := peer.Decode(r.PostForm.Get("replace"))
	by, err2 := peer.Decode(r.PostForm.Get("by"))
	if err1 != nil || err2 != nil {
		return nil, pinset.Invalid("the form is incomplete")
	}

	yes := rights.Replacement{ID: old, By: by, Step: rights.Step(r.PostForm.Get("step")), Force: r.PostForm.Has("lose")}
	done, err := s.API.Call(r.Context(), rights.Replace, yes)
	if done.Step == rights.StepMove {
		return &notice{Text: "The copies of " + done.Name + " now move to the other member"}, err
	}
	return &notice{Text: "The new computer of " + done.Name + " has replaced the old one"}, err
}

func (s *Server) inviteReplacement(r *http.Request) (*notice, error) {
	old, err := peer.Decode(r.PostForm.Get("replace"))
	if err != nil {
		return nil, pinset.Invalid("the form is incomplete")
	}

	invite, err := s.API.Call(r.Context(), rights.InviteReplacement, rights.ReplacementInvite{ID: old, ExpireIn: rights.DefaultInvite().ExpireIn})
	if err == nil {
		s.invite.Store(&invite)
	}
	return nil, err
}

func replacementMessage(cluster, invite string) string {
	return "Hi! With this invite, your new computer replaces the old one in “" + cluster + `”.

1. Install pinfold on the new computer. ` + howToOpenThePage + `

2. A page opens in your browser. Choose “Replace my old computer”, and paste the long line at the end of this message.

3. The page then offers to bring back your folders.

The invite is secret, because anyone who has it can become you. Please keep it to yourself:

` + invite
}
