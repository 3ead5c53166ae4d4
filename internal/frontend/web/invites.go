package web

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/pinset"
)

type invitesData struct {
	Open    []inviteRow
	Roles   []inviteRole // empty if this peer may not invite
	Form    bool         // whether to show the form for a new invite
	Problem *problem

	OffersKubo bool // whether the form lets an admin allow Kubo

	Former   []rights.FormerMember // those who can return without an invite
	Excluded []rights.FormerMember // those who cannot, and have no new computer
	Admin    bool
	Evict    *rights.FormerMember // the one that the dialog asks about, or nil
	Plan     rightsPlan           // what else evicting it would do

	Invite      *pinset.Invite // the new invite, if the page shows it
	Message     string         // text with which the user invites a friend
	ForComputer bool           // whether Invite is for the new computer of a member
}

type inviteRow struct {
	rights.ListedInvite
	RoleName, Used, Ends string
}

type inviteRole struct{ Value, Name, Text string }

func (s *Server) invites(r *http.Request, v *view) (*invitesData, error) {
	list, err := s.API.Get(r.Context(), rights.ListInvites)
	if err != nil {
		return nil, err
	}

	d := &invitesData{Problem: v.Problem}
	d.Former = list.Former
	d.Admin = v.IsAdmin()
	d.OffersKubo = d.Admin && v.Self.MembersOnly
	d.Excluded = list.Replaceable
	if i := slices.IndexFunc(d.Former, func(m rights.FormerMember) bool { return m.ID.String() == r.FormValue("former") }); i >= 0 && d.Admin {
		d.Evict = &d.Former[i]
		d.Plan, _ = s.planRights(r, rights.Change{Action: rights.Evict, Member: d.Evict.ID}) // if that fails, sending the form says why
	}

	for _, id := range list.Roles {
		d.Roles = append(d.Roles, inviteRoleOf(id))
	}
	if len(d.Roles) > 0 {
		d.Roles[0].Value = "" // without a role, the policy decides
		d.Form = r.FormValue("form") == "invite" || r.Form.Has("invite")
		d.Form = d.Form && v.Question == nil
	}

	for _, i := range slices.Backward(list.Invites) {
		if i.State != "open" {
			continue
		}
		row := inviteRow{i, inviteRoleOf(i.Role).Name, count(len(i.Joined)), "No end"}
		if i.Uses > 0 {
			row.Used += " of " + count(int(i.Uses))
		}

		row.Used += " joined"
		if len(i.Joined) > 0 {
			row.Used += ": " + strings.Join(i.Joined, ", ")
		}
		if !i.Expires.IsZero() {
			row.Ends = "Until " + i.Expires.In(v.Now.Location()).Format("2 Jan 2006 15:04")
		}

		d.Open = append(d.Open, row)
		if made := s.invite.Load(); made != nil && made.ID == i.ID && r.Form.Has("invited") {
			d.Invite = made
			d.Message = inviteMessage(v.Cluster, made.Text, i.Role == "observer")
		}
	}

	if d.Invite != nil && r.FormValue("invited") == "computer" {
		d.ForComputer = true
		d.Message = replacementMessage(v.Cluster, d.Invite.Text)
	}
	return d, nil
}

// mayInvite reports whether this peer may invite. For a writer, that depends on the policy.
func (s *Server) mayInvite(r *http.Request, v *view) (bool, error) {
	if v.IsAdmin() || !v.Writes() {
		return v.IsAdmin(), nil
	}
	list, err := s.API.Get(r.Context(), rights.ListInvites)
	return len(list.Roles) > 0, err
}

func inviteRoleOf(id string) inviteRole {
	for _, r := range memberRoles {
		if r.ID == id {
			return inviteRole{id, r.Name, r.Text}
		}
	}
	return inviteRole{Value: id, Name: id}
}

func (s *Server) createInvite(r *http.Request) (*notice, error) {
	uses, err1 := strconv.Atoi(r.PostForm.Get("uses"))
	expireIn, err2 := pinset.ParseDuration(r.PostForm.Get("expire"))
	if err1 != nil || err2 != nil {
		return nil, pinset.Invalid("say how many people can join, and for how long")
	}
	if err := s.confirmKubo(r); err != nil {
		return nil, err
	}

	invite, err := s.API.Call(r.Context(), rights.Invite, rights.InviteOptions{
		Uses: uses, ExpireIn: expireIn, Role: r.PostForm.Get("role"), Note: r.PostForm.Get("note"), Kubo: r.PostForm.Has("kubo"),
	})
	if err == nil {
		s.invite.Store(&invite)
	}
	return nil, err
}

// confirmKubo asks before an invite lets Kubo into a cluster that only members can read.
func (s *Server) confirmKubo(r *http.Request) error {
	open := ask(r, "Create the invite anyway", rights.KuboOpens)
	if open == nil || !r.PostForm.Has("kubo") {
		return nil
	}
	o, err := s.API.Get(r.Context(), items.PlanOpening)
	if err != nil {
		return err
	}
	open.Texts = append(open.Texts, sentence(o.Text))
	return open
}

func (s *Server) closeInvite(r *http.Request) (*notice, error) {
	return &notice{Text: "Closed the invite"}, s.API.Do(r.Context(), rights.CloseInvite, rights.ByInvite{ID: r.PostForm.Get("id")})
}
