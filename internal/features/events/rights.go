package events

import (
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// The changes with which somebody takes over a cluster. They are warnings, even if this peer has
// made them, because a thief can have one of its tokens.
const (
	EventSteward health.EventCode = "steward-changed"
	EventAdmin   health.EventCode = "admin-added"
	EventPolicy  health.EventCode = "policy-changed" // only for the keys trash and public
)

// EventReaders means that the first member whose IPFS node serves strangers has arrived. It is a warning, too.
const EventReaders health.EventCode = "readers-changed"

// Rights contains what every member should hear of at once when it changes.
type Rights struct {
	Steward string            `json:"steward"` // peer ID
	Admins  map[string]string `json:"admins"`  // names by peer ID, with the steward
	Trash   time.Duration     `json:"trash"`
	Public  bool              `json:"public"`

	MembersOnly bool   `json:"members_only,omitempty"` // see identity.Readers
	OpenedBy    string `json:"-"`                      // names of the other members who serve strangers

	NewComputer bool `json:"-"` // whether the steward is the new computer of the one before
}

// rightsOf returns nil until this peer has the state of its cluster.
func rightsOf(ms *members.Members, self peer.ID) *Rights {
	a := ms.Authority()
	if !a.EverMember(self) {
		return nil
	}
	r := &Rights{Steward: a.Steward().String(), Admins: map[string]string{}, Trash: a.Policy().Trash, Public: a.Policy().Public}
	r.NewComputer = a.StewardHasNewComputer()

	readers := a.Readers()
	r.MembersOnly = readers.MembersOnly()
	r.OpenedBy = membership.Names(a, slices.DeleteFunc(readers.Through, func(id peer.ID) bool { return id == self }))

	for _, id := range a.AllAdmins() {
		r.Admins[id.String()] = id.String()
		if record, ok := a.LastRecord(id); ok {
			r.Admins[id.String()] = record.Name
		}
	}
	return r
}

var askAdmins = pinset.Advise("no action is needed if you expected this. Otherwise ask the admins; a key may have been stolen. To see who they are: %s", pinset.DoPeers)

func (l *lastState) updateRights(now *Rights) (out []health.Event) {
	before := l.Rights
	if now == nil {
		return nil
	}

	l.Rights = now
	if before == nil {
		return nil
	}

	warn := func(code health.EventCode, id, text string) {
		about, _ := peer.Decode(id) // "" for a change of the policy
		out = append(out, health.Event{Code: code, Severity: health.Warning, Text: text, Todo: askAdmins, Peer: about, Name: now.Admins[id]})
	}
	for _, id := range slices.Sorted(maps.Keys(now.Admins)) {
		_, wasAdmin := before.Admins[id]
		isNewSteward := id == now.Steward && id != before.Steward
		if isNewSteward && now.NewComputer {
			warn(EventSteward, id, "the new computer of "+now.Admins[id]+" now appoints the admins")
		} else if isNewSteward {
			warn(EventSteward, id, now.Admins[id]+" is now the steward, who appoints the admins")
		} else if !wasAdmin {
			warn(EventAdmin, id, now.Admins[id]+" is now an admin")
		}
	}

	if now.Trash != before.Trash {
		warn(EventPolicy, "", "the policy's time for the trash is now "+pinset.FormatDuration(now.Trash)+", and was "+pinset.FormatDuration(before.Trash))
	}
	if now.Public && !before.Public {
		warn(EventPolicy, "", "the cluster is now public: everybody on the Internet can fetch its files")
	} else if before.Public && !now.Public {
		warn(EventPolicy, "", "the cluster is no longer public")
	}

	if before.MembersOnly && now.OpenedBy != "" {
		out = append(out, health.Event{
			Code: EventReaders, Severity: health.Warning, Text: "strangers who know a CID can now fetch the cluster's files from " + now.OpenedBy,
			Todo: pinset.Advise("no action is needed if the files are not secret. Otherwise see %s", pinset.Document("guide/who-can-fetch.md")),
		})
	}
	return out
}

// sameRights notices the changes that are no event, such as one admin less. before may be nil.
func sameRights(before, now *Rights) bool {
	return before != nil && maps.Equal(before.Admins, now.Admins) && before.MembersOnly == now.MembersOnly
}
