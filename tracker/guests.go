package tracker

import (
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Any writer can bring in guests that lend a lot of space, and so attract most pins. If their word
// counted, the other members would delete their copies.

func (t *Tracker) isGuest(id peer.ID) bool {
	_, is := t.deps.Holders.Unconfirmed(id)
	return is
}

// withoutGuests leaves only confirmed members in a requirement. If these are too few, it
// remembers the guests for checkGuests.
func (t *Tracker) withoutGuests(r requirement) requirement {
	all := r.among
	r.among = slices.DeleteFunc(slices.Clone(all), t.isGuest)
	for _, id := range all {
		if len(r.among) < r.need && !slices.Contains(r.among, id) {
			t.guests.Store(id, true)
		}
	}
	return r
}

// awaitedGuests returns the names of the guests because of which this peer keeps copies.
func (t *Tracker) awaitedGuests() (names []string) {
	for key := range t.guests.Range {
		id := key.(peer.ID)
		if name, is := t.deps.Holders.Unconfirmed(id); is && t.deps.Views.View().Has(id) {
			names = append(names, name)
		} else {
			t.guests.Delete(id)
		}
	}
	slices.Sort(names)
	return names
}

// checkGuests explains why copies stay that have moved to other members.
func (t *Tracker) checkGuests(lacksSpace bool) []health.Finding {
	names := t.awaitedGuests()
	if len(names) == 0 {
		return nil
	}

	f := health.Finding{
		Code: "kept-for-guests", Severity: health.Info,
		Title:  "this peer keeps copies that have moved to guests: " + strings.Join(names, ", "),
		Detail: "it deletes a copy only when enough members that an admin has confirmed have the data",
		Todo:   pinset.Advise("an admin who knows them can run: %s", pinset.DoPeersConfirm.With(names[0]).Elsewhere()),
	}
	if lacksSpace {
		f.Severity = health.Warning
	}
	return []health.Finding{f}
}
