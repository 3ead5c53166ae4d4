package allocation

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// A pin's holders are first the members that the user has named, and then those that rendezvous
// hashing selects (the draw). Two more kinds are appended: a member of another household, for an
// off-site copy, and mirrors. Appended holders never change the draw, so they replace nobody, and
// their copies do not count towards the minimum. They are chosen whatever the size of the DAG, and
// refuse it if it does not fit.

// appendHolders returns the named and drawn holders of a pin, followed by the appended ones.
func (v *View) appendHolders(q query, it *Item, holders []int32) []int32 {
	q.class = 0
	if i, ok := v.offSite(&q, it, holders); ok {
		holders = append(holders, i)
	}

	for again := true; again; { // a mirror can be mirrored too
		again = false
		for _, m := range v.mirrors {
			if !slices.Contains(holders, m.member) && m.wants(it, holders) && v.exclusion(m.member, &q) == notExcluded {
				holders = append(holders, m.member)
				again = true
			}
		}
	}
	return holders
}

// offSite returns the best-ranked member of another household, if a pin has two or more holders and
// all share one household. This copy is an extra one. If it were required, a household with little
// space would limit the whole cluster.
func (v *View) offSite(q *query, it *Item, holders []int32) (member int32, ok bool) {
	areAllNamed := len(holders) == len(q.include)
	isElsewhere := func(i int32) bool { return v.household[i] != v.household[holders[0]] }
	if len(holders) < 2 || areAllNamed || slices.ContainsFunc(holders, isElsewhere) {
		return 0, false
	}

	anySize := *q
	anySize.class = 0
	p := v.plan(&anySize)
	ranked := p.order(it.key(), len(p.members))
	if i := slices.IndexFunc(ranked, isElsewhere); i >= 0 {
		return ranked[i], true
	}
	return 0, false
}

// SameHousehold reports whether two members of the view share a household. A member without one is
// a household of its own.
func (v *View) SameHousehold(a, b peer.ID) bool {
	i, hasA := v.index[a]
	j, hasB := v.index[b]
	return hasA && hasB && v.household[i] == v.household[j]
}

// HasSharedHousehold reports whether any two members share a household.
func (v *View) HasSharedHousehold() bool { return v.hasSharedHousehold }

func (v *View) findHouseholds() {
	all := make([]int32, len(v.members))
	for i := range all {
		all[i] = int32(i)
	}

	homes := v.homes(all)
	v.hasSharedHousehold = len(homes) < len(all)
	v.household = make([]int, len(all))
	for n, home := range homes {
		for _, i := range home.members {
			v.household[i] = n
		}
	}
}

// mirror is a member that also holds the pinsets of others, or all pins.
type mirror struct {
	member int32
	all    bool
	of     pinsetOf
}

func (m mirror) wants(it *Item, holders []int32) bool { return m.all || m.of.contains(it, holders) }

func (v *View) findMirrors() {
	for i, m := range v.members {
		if m.isMirror() {
			v.mirrors = append(v.mirrors, mirror{int32(i), m.Mirror, v.pinsetOf(m.Mirrors...)})
		}
	}
}

func (m *Member) isMirror() bool { return m.Mirror || len(m.Mirrors) > 0 }

// pinsetOf selects the pins that certain peers should hold, or have added.
type pinsetOf struct {
	holders []int32
	adders  pinset.Adders
}

// pinsetOf returns the selector for some current or former members. A member that has replaced one of
// them counts as that member.
func (v *View) pinsetOf(ids ...peer.ID) pinsetOf {
	of := pinsetOf{adders: pinset.AddersOf(ids...)}
	for i, m := range v.members {
		if slices.Contains(ids, m.ID) || slices.Contains(ids, m.placementID()) {
			of.holders = append(of.holders, int32(i))
			of.adders = of.adders.With(pinset.AddersOf(m.ID, m.Replaces))
		}
	}
	return of
}

func (of pinsetOf) contains(it *Item, holders []int32) bool {
	isHolder := func(i int32) bool { return slices.Contains(holders, i) }
	return of.adders.Overlaps(it.By) || slices.ContainsFunc(of.holders, isHolder)
}

// InPinsetOf returns a function that reports whether a current or former member should hold a
// pin, or has added it.
func (v *View) InPinsetOf(id peer.ID) func(Item) bool {
	of := v.pinsetOf(id)
	return func(it Item) bool {
		q := v.query(&it)
		return !it.Split && of.contains(&it, v.appendHolders(q, &it, v.choose(&q, &it)))
	}
}

// Mirrors reports whether a member has asked to mirror a pin.
func (v *View) Mirrors(id peer.ID, it Item) bool {
	i := slices.IndexFunc(v.mirrors, func(m mirror) bool { return v.members[m.member].ID == id })
	if i < 0 {
		return false
	}

	m := v.mirrors[i]
	isMirrored := func(of peer.ID) bool { return v.InPinsetOf(of)(it) }
	return m.all || slices.ContainsFunc(v.members[m.member].Mirrors, isMirrored)
}
