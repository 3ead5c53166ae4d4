package events

import (
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// lastState is the state of the cluster at the last check. It is stored as JSON.
type lastState struct {
	Members map[string]lastMember `json:"members"` // members by peer ID; nil until this peer is a member
	Rights  *Rights               `json:"rights,omitempty"`
	Repairs map[string]uint64     `json:"repairs,omitempty"` // number of repairs by peer ID
}

type lastMember struct {
	Name string `json:"name"`
	Away bool   `json:"away"`
}

func (l *lastState) updateMembers(members []Member, nameOf func(peer.ID) string) (out []health.Event) {
	if members == nil {
		return nil
	}
	next := map[string]lastMember{}
	for _, m := range members {
		id := m.ID.String()
		was, known := l.Members[id]
		m.Away = m.Away || was.Away && m.Offline
		next[id] = lastMember{m.Name, m.Away}
		e := health.Event{Severity: health.Info, Peer: m.ID, Name: m.Name}
		switch {
		case l.Members == nil:
			continue
		case !known:
			e.Code = health.EventJoined
			e.Text = m.Name + " joined the cluster"
		case m.Away && !was.Away:
			e.Code = health.EventOffline
			e.Text = m.Name + " is offline"
			if !m.PresumedReplaced { // otherwise a health check says what to do
				e.Todo = pinset.Advise("no action is needed if they will be back. If pinfold runs there, check the network. If their computer has died: %s", pinset.DoInviteReplace.With(m.Name))
			}
		case was.Away && !m.Away:
			e.Code = health.EventOnline
			e.Text = m.Name + " is online again"
		default:
			continue
		}
		out = append(out, e)
	}

	for _, id := range slices.Sorted(maps.Keys(l.Members)) {
		if _, ok := next[id]; !ok {
			e := health.Event{Code: health.EventLeft, Severity: health.Info, Name: l.Members[id].Name}
			_ = e.Peer.UnmarshalText([]byte(id)) // cannot fail, because peer.ID.String returned the text
			if nameOf != nil {
				e.Name = nameOf(e.Peer)
			}
			e.Text = e.Name + " is no longer a member"
			out = append(out, e)
		}
	}

	l.Members = next
	return out
}
