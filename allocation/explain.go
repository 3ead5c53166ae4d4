package allocation

import (
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// Values of pinset.RankedMember.Role. They say how a member serves a pin.
const (
	Named     = "named"    // the user chose this member for the pin
	Required  = "required" // holds a copy that counts towards the minimum
	Extra     = "extra"    // holds an extra copy, beyond the pin's minimum
	Spare     = "spare"    // holds no copy, but can replace a holder that leaves
	Mirroring = "mirror"   // holds an extra copy, because it mirrors all pins or another member
	OffSite   = "off-site" // holds an extra copy, because the other holders share a household
	None      = "none"     // cannot hold the pin
)

const (
	whyRanked   = "chosen by rendezvous hashing, which every peer repeats; more capacity means a larger share"
	whyCertain  = "preferred for items with these settings, because this member, its household or its region lends a large part of the space"
	whyNotFirst = "only one member in this household or region gets a copy, and another one there comes first"
)

// Explain returns for each member whether it holds a pin, and why. The members that can
// hold the pin come first, best first. Explain does not set the fields Name and Lent of
// the results.
func (v *View) Explain(it Item) []pinset.RankedMember {
	q := v.query(&it)
	placed := v.Allocate(it)
	ranked := v.Ranked(it)
	p := v.plan(&q)
	rows := make([]pinset.RankedMember, 0, len(v.members))
	done := make([]bool, len(v.members))
	add := func(i int32, role, why string) {
		done[i] = true
		rows = append(rows, pinset.RankedMember{Peer: v.members[i].ID, Role: role, Site: Site(v.domain(i, p.level)), Rule: why})
	}
	total := 0.0 // sum of the ranked members' effective capacities, in MiB
	for at, id := range ranked {
		i := v.index[id]
		switch {
		case at < len(q.include):
			add(i, Named, "the user chose this member for the item")
		case at < placed.Required:
			add(i, Required, p.why(i, at-len(q.include), whyRanked))
		case at < len(placed.Chosen()):
			add(i, Extra, p.why(i, at-len(q.include), whyRanked))
		default:
			add(i, Spare, p.why(i, at-len(q.include), "gets a copy if a holder leaves"))
		}

		rows[at].Rank = at + 1
		rows[at].Share = float64(v.effective[i])
		total += rows[at].Share
	}

	for at := range ranked {
		rows[at].Share /= max(total, 1)
	}
	if q.shards > 0 {
		v.explainShard(&q, &it, rows)
	}

	for i := range v.members {
		if !done[i] && v.members[i].State != Left {
			add(int32(i), None, v.whyNot(int32(i), &q))
		}
	}

	v.explainAppended(&q, &it, rows)
	return rows
}

// explainAppended corrects the rows of Explain for the appended holders.
func (v *View) explainAppended(q *query, it *Item, rows []pinset.RankedMember) {
	chosen := v.choose(q, it)
	offSite, hasOffSite := v.offSite(q, it, chosen)
	for _, i := range v.appendHolders(*q, it, chosen)[len(chosen):] {
		m := &v.members[i]
		row := &rows[slices.IndexFunc(rows, func(r pinset.RankedMember) bool { return r.Peer == m.ID })]
		switch {
		case hasOffSite && i == offSite:
			row.Role = OffSite
			row.Rule = "the other holders share a household"
		case m.Mirror:
			row.Role = Mirroring
			row.Rule = "mirrors everything"
		default:
			row.Role = Mirroring
			row.Rule = "mirrors a member that holds the item, or has added it"
		}
	}
}

// why explains a member's position in the ranking for a pin. The rank is 0 for the first
// member that the user did not choose.
func (p *plan) why(member int32, rank int, defaultReason string) string {
	switch {
	case rank >= p.groups:
		return whyNotFirst
	case slices.ContainsFunc(p.members, func(c candidate) bool { return c.member == member && c.weight >= certainWeight }):
		return whyCertain
	}
	return defaultReason
}

func (v *View) whyNot(i int32, q *query) string {
	r := v.exclusion(i, q)
	if r == notExcluded {
		return "in the same household or region as a member that the user chose for the item, so it keeps only temporary copies"
	}
	return q.text(r)
}
