package rights

import (
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
)

// Leaver is a member that loses its entitlement through a Change.
type Leaver struct {
	ID   peer.ID `json:"id"`
	Name string  `json:"name"`
}

// addCosts sets Leaving and Costs. It leaves out the guests about whom the user has not decided.
func (o *Outcome) addCosts(before, after *identity.Authority, undecided []Guest) {
	var leaving, silenced []string
	for _, id := range before.EverMembers() {
		if slices.ContainsFunc(undecided, func(g Guest) bool { return g.ID == id }) {
			continue
		}

		name := membership.LastName(before, id)
		if before.IsEntitled(id) && !after.IsEntitled(id) {
			o.Leaving = append(o.Leaving, Leaver{id, name})
			leaving = append(leaving, name)
		}
		if before.CanWrite(id) && !after.IsWriter(id) {
			silenced = append(silenced, name)
		}
	}

	if len(leaving) > 0 {
		o.Costs = append(o.Costs, "any share links made by "+strings.Join(leaving, " or ")+" end")
	}
	if len(silenced) > 0 {
		o.Costs = append(o.Costs, "any folders followed by "+strings.Join(silenced, " or ")+" are no longer saved")
	}
}

// LeavingWithGuests returns who loses its entitlement if the user drops the guests.
func (o Outcome) LeavingWithGuests() []Leaver {
	all := slices.Clone(o.Leaving)
	for _, g := range o.Guests {
		if l := (Leaver{g.ID, g.Name}); !slices.Contains(all, l) {
			all = append(all, l)
		}
	}
	return all
}
