package derived

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
)

// IsResponsible reports whether self does the background work for a pin. That is the author,
// who has last changed the pin, or else the first online writer in its ranking. Members can disagree
// about who is online, so two who both do the work must write the same pins.
func IsResponsible(ms *members.Members, self, author peer.ID, it allocation.Item) bool {
	a := ms.Authority()
	offline := ms.Offline()
	ranked := slices.Concat([]peer.ID{author}, ms.Reports().View().Ranked(it), ms.IDs())
	i := slices.IndexFunc(ranked, func(id peer.ID) bool { return a.IsMember(id) && a.CanWrite(id) && !slices.Contains(offline, id) })
	return i >= 0 && ranked[i] == self
}
