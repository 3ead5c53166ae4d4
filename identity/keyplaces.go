package identity

import (
	"github.com/libp2p/go-libp2p/core/peer"
)

// KeyPlaces returns where each reading key exists, by its ID: on which members' computers, and on which confirmed sheets.
// A place has the same text for all its keys, because it is lost as a whole. The result is nil unless a member has ever
// added a private item. without can be nil, and names members whose computers and sheets do not count.
func (a *Authority) KeyPlaces(without func(peer.ID) bool) map[string][]string {
	if !a.HasPrivate() {
		return nil
	}

	var members, former []Record
	for _, id := range a.EverMembers() {
		switch r, _ := a.LastRecord(id); {
		case without != nil && without(id):
		case a.IsMember(id):
			members = append(members, r)
		default:
			former = append(former, r)
		}
	}

	places := map[string][]string{}
	add := func(keys []string, place string) {
		for _, key := range keys {
			places[key] = append(places[key], place)
		}
	}
	for _, m := range members {
		add(m.Reading().Keys(), "computer "+string(m.Peer))
		add(m.Reading().Saved(), "sheet "+string(m.Peer))
	}

	// The sheet of a former member can have left with it, unless that one may return, or a member has its key.
	for _, m := range former {
		if a.MayReturn(m.Peer) || len(places[m.Reading().Key]) > 0 {
			add(m.Reading().Saved(), "sheet "+string(m.Peer))
		}
	}
	return places
}
