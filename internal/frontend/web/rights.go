package web

import (
	"net/http"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// A browser on another device may change all rights. The owner of a computer without a screen has
// no other page, and such a browser can download this peer's key anyway.

// dryRun returns what a change of rights would do.
func (s *Server) dryRun(r *http.Request, c rights.Change) (rights.Outcome, error) {
	c.DryRun = true
	return s.API.Call(r.Context(), rights.ChangeRights, api.BodyOf(c))
}

// rightsPlan is what a change of rights would do.
type rightsPlan struct {
	rights.Outcome
	LossWithGuests string // if the user also drops the guests; "" unless that loses more
}

// planRights returns what a change would do and cost.
func (s *Server) planRights(r *http.Request, c rights.Change) (p rightsPlan, err error) {
	if p.Outcome, err = s.dryRun(r, c); err != nil || len(p.Guests) == 0 {
		return p, err
	}

	c.Guests = rights.DropGuests
	dropped, err := s.dryRun(r, c)
	if dropped.Loss != p.Loss {
		p.LossWithGuests = dropped.Loss
	}
	return p, err
}

// changeRights makes a change with the answers from the template "questions". If one is missing,
// the dialog appears again and asks for it.
func (s *Server) changeRights(r *http.Request, c rights.Change) (rights.Outcome, error) {
	c.Guests = r.PostForm.Get("guests")
	c.Revive = r.PostForm.Has("revive") || c.Action == rights.ClaimSteward
	c.Alone = r.PostForm.Has("alone")
	c.Force = r.PostForm.Has("lose") || c.Action == rights.ClaimSteward || c.Action == rights.AcceptSteward
	plan, err := s.dryRun(r, c)
	if err != nil {
		return plan, err
	}
	lacksGuests := len(plan.Guests) > 0 && c.Guests == ""
	lacksRevive := len(plan.Revived) > 0 && !c.Revive
	if lacksGuests || lacksRevive {
		return plan, pinset.Errorf(pinset.KindConflict, "nothing has changed yet").WithHint("answer the question above first")
	}
	if plan.Loss != "" && !c.Force {
		return plan, pinset.Errorf(pinset.KindRefused, "nothing was changed, because items could be lost").WithHint("drain the member and wait, or tick the box")
	}
	return s.API.Call(r.Context(), rights.ChangeRights, api.BodyOf(c))
}

func (s *Server) confirmGuest(r *http.Request) (*notice, error) {
	id, err := peer.Decode(r.PostForm.Get("guest"))
	if err != nil {
		return nil, pinset.Invalid("the form is incomplete")
	}
	_, err = s.changeRights(r, rights.Change{Action: rights.Confirm, Member: id})
	return &notice{Text: "The guest is now a confirmed member"}, err
}

// stewardDialog asks about a change of the steward.
type stewardDialog struct {
	Do      string // give, claim, claimed, accept or again
	Steward rights.Steward
	Member  rights.Claim   // the next steward, for give and accept
	Old     string         // for claim: evict or writer; "" until the user has chosen
	Since   string         // for claim: how far to go back, as the user has typed it
	Plan    *rightsPlan    // nil if there is none yet, or if Problem says why not
	Invite  *pinset.Invite // for claimed
	Problem *problem
}

func (s *Server) stewardDialog(r *http.Request, v *view) (_ *stewardDialog, err error) {
	d := &stewardDialog{Do: r.FormValue("steward"), Old: r.FormValue("old"), Since: r.FormValue("since"), Problem: v.Problem.In("steward")}
	if !slices.Contains([]string{"give", "claim", "claimed", "accept", "again"}, d.Do) {
		return nil, nil
	}
	if d.Steward, err = s.API.Get(r.Context(), rights.GetSteward); err != nil {
		return nil, err
	}

	d.Member = nextSteward(r.FormValue("next"), d.Steward, v.Members)
	d.Invite = s.claimInvite.Load()
	if hasPlan := d.Do == "give" || d.Do == "accept" || d.Old != ""; !hasPlan {
		return d, nil
	}

	var plan rightsPlan
	change, err := stewardChange(r)
	if err == nil {
		plan, err = s.planRights(r, change)
	}
	if err != nil {
		d.Problem = v.problem("", err)
	} else {
		d.Plan = &plan
	}
	return d, nil
}

// nextSteward finds a peer among the claims or else among the members.
func nextSteward(id string, s rights.Steward, all []memberBar) rights.Claim {
	if i := slices.IndexFunc(s.Claims, func(c rights.Claim) bool { return c.ID.String() == id }); i >= 0 {
		return s.Claims[i]
	}
	if i := slices.IndexFunc(all, func(m memberBar) bool { return m.ID == id }); i >= 0 {
		return rights.Claim{ID: all[i].Peer.ID, Name: all[i].Name}
	}
	return rights.Claim{Name: "this member"}
}

// stewardChange reads the fields of the template "steward".
func stewardChange(r *http.Request) (c rights.Change, err error) {
	switch c.Action = rights.Action(r.FormValue("steward")); c.Action {
	case rights.GiveSteward, rights.AcceptSteward:
		c.Member, err = peer.Decode(r.FormValue("next"))
		return c, pinset.Wrap(pinset.KindInvalid, err, "choose a member")
	case rights.ClaimSteward:
		if r.FormValue("old") == "writer" {
			c.Role = "writer"
		}
		if text := strings.TrimSpace(r.FormValue("since")); text != "" {
			c.Since, err = pinset.ParseDuration(text)
		}
		return c, pinset.Wrap(pinset.KindInvalid, err, "read the time")
	}
	return c, pinset.Invalid("the form is incomplete")
}

func (s *Server) changeSteward(r *http.Request) (*notice, error) {
	if r.PostForm.Get("steward") == "again" {
		_, err := s.API.Call(r.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: r.PostForm.Get("again"), Again: true}))
		return &notice{Text: "pinfold restarts, and fetches the cluster’s list anew"}, err
	}

	change, err := stewardChange(r)
	if err != nil {
		return nil, err
	}

	out, err := s.changeRights(r, change)
	if err != nil {
		return nil, err
	}
	if change.Action == rights.ClaimSteward {
		s.claimInvite.Store(out.Invite)
	}
	if len(out.Warnings) > 0 {
		return &notice{Text: "You are the steward, but " + strings.Join(out.Warnings, "; ")}, nil
	}
	if len(out.Notes) > 0 {
		return &notice{Text: sentence(out.Notes[0])}, nil
	}
	return &notice{Text: "The cluster has a new steward"}, nil
}
