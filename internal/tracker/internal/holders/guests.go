package holders

import (
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
)

// Any writer can bring in guests that lend a lot of space, and so attract most pins. If their word
// counted, the other members would delete their copies.

func (h *Holders) isGuest(id peer.ID) bool {
	_, is := h.cfg.Members.Unconfirmed(id)
	return is
}

// withoutGuests leaves only confirmed members in a requirement. If these are too few, it
// remembers the guests for checkGuests.
func (h *Holders) withoutGuests(r Requirement) Requirement {
	all := r.Among
	r.Among = slices.DeleteFunc(slices.Clone(all), h.isGuest)
	for _, id := range all {
		if len(r.Among) < r.Need && !slices.Contains(r.Among, id) {
			h.guests.Store(id, true)
		}
	}
	return r
}

// AwaitedGuests returns the names of the guests because of which this peer keeps copies.
func (h *Holders) AwaitedGuests() (names []string) {
	for key := range h.guests.Range {
		id := key.(peer.ID)
		if name, is := h.cfg.Members.Unconfirmed(id); is && h.cfg.Views.View().Has(id) {
			names = append(names, name)
		} else {
			h.guests.Delete(id)
		}
	}
	slices.Sort(names)
	return names
}

// checkGuests explains why copies stay that have moved to other members.
func (h *Holders) checkGuests(lacksSpace bool) []health.Finding {
	names := h.AwaitedGuests()
	if len(names) == 0 {
		return nil
	}

	kind := kindRoomForGuests
	if lacksSpace {
		kind = kindKeptForGuests
	}
	f := kind.Found(health.Args{"members": strings.Join(names, ", "), "member": names[0]})
	return []health.Finding{f}
}

// IsConfirmedMember reports whether a member is no guest, so that its word can justify a deletion.
func (h *Holders) IsConfirmedMember(id peer.ID) bool {
	_, isGuest := h.cfg.Members.Unconfirmed(id)
	return !isGuest
}
