package web

import (
	"net/http"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/pinset"
)

// successor is an online member with the name of one that is offline or has left. That happens
// when somebody whose computer has died joins again without the key.
type successor struct {
	Name         string
	Old, New     peer.ID
	OldHasLeft   bool
	OldIsSteward bool
	Then         string // see pageAfter
}

// replaced returns the members of which this peer is a successor.
func (v *view) replaced() (old []peer.ID) {
	for _, m := range v.Members {
		if m.Offline && m.Peer.Name == v.Self.Name {
			old = append(old, m.Peer.ID)
		}
	}
	return old
}

// successors lists the successors of offline members, and with ofFormer also those of former ones.
func (s *Server) successors(r *http.Request, v *view, ofFormer bool) (out []successor, err error) {
	list, err := client.Get(r.Context(), s.API, members.ListInvites)
	if err != nil {
		return nil, err
	}

	for _, m := range v.Members {
		if m.Offline {
			continue
		}
		for _, old := range v.Members {
			if old.Offline && old.Peer.Name == m.Peer.Name {
				out = append(out, successor{Name: m.Name, Old: old.Peer.ID, New: m.Peer.ID, OldIsSteward: old.Peer.Steward, Then: pageAfter(old.Peer.ID, old.Peer.Steward, list)})
			}
		}

		for _, old := range list.Former {
			if ofFormer && old.Name == m.Peer.Name {
				out = append(out, successor{Name: m.Name, Old: old.ID, New: m.Peer.ID, OldHasLeft: true, Then: pageAfter(old.ID, false, list)})
			}
		}
	}
	return out, nil
}

// pageAfter returns the address of the dialog that bans a replaced key. Nobody can ban the steward, so
// somebody must take over from it. There is no dialog while a ban would close a shared secret.
func pageAfter(old peer.ID, isSteward bool, list members.InviteList) string {
	switch {
	case isSteward:
		return "/web/members?steward=claim"
	case list.SecretOpen:
		return "/web/members"
	}
	return "/web/members?former=" + old.String()
}

// confirmSuccessor gives a new computer the place and the role of the old one.
func (s *Server) confirmSuccessor(r *http.Request) (*notice, error) {
	old, err1 := peer.Decode(r.PostForm.Get("old"))
	by, err2 := peer.Decode(r.PostForm.Get("by"))
	if err1 != nil || err2 != nil {
		return nil, pinset.Invalid("the form is incomplete")
	}
	if err := client.Do(r.Context(), s.API, members.Replace, members.Replacement{ID: old, By: by}); err != nil {
		return nil, err
	}

	text := "The new computer has the place of the old one. The old one is removed, but its key can return."
	steward, _ := client.Get(r.Context(), s.API, members.GetSteward) // the member is replaced even if this fails
	for p, err := range s.API.KnownPeers(r.Context()) {
		if err == nil && p.ID == by && steward.MustPromote(p) {
			text += " Only " + steward.Name + " can make the new one an admin."
		}
	}
	return &notice{Text: text}, nil
}
