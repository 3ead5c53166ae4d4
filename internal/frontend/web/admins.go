package web

import (
	"mime"
	"net/http"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// IsAdmin reports whether this peer may change members and the policy.
func (v *view) IsAdmin() bool { return v.Self.Role == "admin" && v.Self.State != "left" }

// Writes reports whether this peer may add, change and remove items.
func (v *view) Writes() bool { return v.IsAdmin() || v.Self.Role == "writer" && v.Self.State != "left" }

// adminNeeds says what the group needs so that it keeps an admin.
type adminNeeds struct {
	// Each piece of advice appears once. The overview has the most important one, and the page Members has the others.
	// These fields have the codes of their findings.
	First  string
	Chores []string

	Choices []memberBar // members that can become an admin

	NewComputers []rights.NewComputer

	Guests  []memberBar      // guests whom this peer could confirm
	Steward *rights.Steward  // nil unless the steward is away, or somebody claims the role
	Reports []health.Finding // other warnings about rights
}

// rightsReports are the codes of adminNeeds.Reports.
var rightsReports = []string{"steward-awaited", "steward-unconfirmed", "steward-not-accepted", "refused-by-member", "change-void", "decision-missed"}

func (s *Server) adminNeeds(r *http.Request, v *view) (n adminNeeds, err error) {
	has := func(code string) bool {
		return slices.ContainsFunc(v.Findings, func(f health.Finding) bool { return f.Code == code })
	}
	for _, code := range []string{"guests-wait", "key-not-saved", events.NoReceiverCode, "only-admin"} {
		switch {
		case !has(code):
		case n.First == "":
			n.First = code
		case code != events.NoReceiverCode: // it is not about members, and the page This computer has its setting
			n.Chores = append(n.Chores, code)
		}
	}

	n.Choices = slices.DeleteFunc(slices.Clone(v.Members), func(m memberBar) bool { return m.Peer.Role == "admin" })
	if has("guests-wait") {
		n.Guests = slices.DeleteFunc(slices.Clone(v.Members), func(m memberBar) bool { return !m.Peer.Guest })
	}
	if has(rights.NewComputerCode) {
		if n.NewComputers, err = s.API.Get(r.Context(), rights.ListNewComputers); err != nil {
			return n, err
		}
	}

	n.Reports = slices.DeleteFunc(slices.Clone(v.Findings), func(f health.Finding) bool {
		return !slices.Contains(rightsReports, f.Code)
	})
	if has("steward-claim") || has("steward-rival") || has("steward-away") {
		steward, err := s.API.Get(r.Context(), rights.GetSteward)
		n.Steward = &steward
		return n, err
	}
	return n, nil
}

// MemberName returns the name of a member.
func (v *view) MemberName(id peer.ID) string {
	if i := slices.IndexFunc(v.Members, func(m memberBar) bool { return m.Peer.ID == id }); i >= 0 {
		return v.Members[i].Name
	}
	return "A former member"
}

// HasSeveralAdmins reports whether it matters which admin is the steward. Otherwise the page
// avoids the word.
func (v *view) HasSeveralAdmins() bool {
	return slices.ContainsFunc(v.Members, func(m memberBar) bool { return m.Peer.Role == "admin" && !m.Peer.Steward })
}

// chooseAdmin appoints a second admin.
func (s *Server) chooseAdmin(r *http.Request) (*notice, error) {
	id, err := peer.Decode(r.PostForm.Get("admin"))
	if err != nil {
		return nil, pinset.Invalid("choose a member")
	}
	return &notice{Text: "The cluster now has a second admin"}, s.API.Do(r.Context(), rights.SetRole, rights.RoleChange{ID: id, Role: "admin"})
}

// saveKey sends this peer's key as a download.
func (s *Server) saveKey(w http.ResponseWriter, r *http.Request) {
	key, err := s.Key()
	if err != nil {
		s.fail(w, r, pinset.Wrap(pinset.KindUnavailable, err, "save the key"))
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": s.KeyFile}))
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(key)
}

// rename changes the name of this peer. Only a member itself can sign its name.
func (s *Server) rename(r *http.Request, _ peer.ID, _ string) (*notice, error) {
	_, err := s.API.Set(r.Context(), map[string]string{"name": r.PostForm.Get("to")})
	return &notice{Text: "Changed the name"}, err
}

// mayChange reports whether this peer's role allows an action of memberActions.
func (v *view) mayChange(m memberBar, do string) bool {
	switch do {
	case "rename":
		return m.Self
	case "mirror", "unmirror":
		return !m.Self
	}
	return v.IsAdmin()
}

// QuestionAbout returns the finding about a new computer, or nil.
func (v *view) QuestionAbout(n rights.NewComputer) *health.Finding {
	i := slices.IndexFunc(v.Findings, func(f health.Finding) bool { return f.Code == rights.NewComputerCode && f.Subject == n.Ref })
	if i < 0 {
		return nil
	}
	return &v.Findings[i]
}
