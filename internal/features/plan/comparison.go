package plan

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// Comparison counts how a change of the members or the policy affects the pins.
type Comparison struct {
	Totals        Plan // only the fields that count pins or bytes are set
	before, after *allocation.View
	members       map[peer.ID]*PlannedMember
	assigned      map[peer.ID]uint64 // bytes after the change, whether or not they fit

	// These are nil in a comparison of allocations, in which each member has all that it should.
	held func(pinset.Pin) []peer.ID
	room map[peer.ID]uint64 // bytes that each member can still take

	heldBack map[peer.ID]pinset.Reason // members whose own limits keep them from fetching now
	lost     map[cid.Cid]bool
}

// Compare returns a Comparison of two allocations.
func Compare(before, after *allocation.View) *Comparison {
	c := &Comparison{before: before, after: after, members: map[peer.ID]*PlannedMember{}, assigned: map[peer.ID]uint64{}}
	for _, m := range slices.Concat(before.Members(), after.Members()) {
		c.members[m.ID] = &PlannedMember{Peer: m.ID}
	}
	return c
}

// startFrom makes a comparison begin with the copies that the members have reported, and keep to the space that they will lend.
func (c *Comparison) startFrom(ctx context.Context, reports *members.Reports, lent map[peer.ID]uint64) {
	c.room = map[peer.ID]uint64{}
	for id, bytes := range lent {
		c.room[id] = bytes
		if r := reports.Latest(id); r != nil {
			c.room[id] -= min(bytes, r.Used()-min(r.Used(), r.Trash))
		}
	}

	known := reports.LastKnown(ctx)
	c.heldBack = map[peer.ID]pinset.Reason{}
	c.held = func(p pinset.Pin) (ids []peer.ID) {
		assigned := copies.Assign(c.before, []pinset.Pin{p}, p.Size)
		for _, proof := range known.Proofs(ctx, assigned).Copies {
			if c.members[proof.Member] != nil {
				ids = append(ids, proof.Member)
			}
		}

		for _, id := range assigned.Holders {
			if !slices.Contains(ids, id) && reports.Why(p.CID, id).IsHeldBack() {
				c.heldBack[id] = reports.Why(p.CID, id)
			}
		}
		return ids
	}
}

// move says what a change does to one pin.
type move struct {
	was, is allocation.Placement
	atRisk  bool // see Plan.AtRisk
	oneCopy bool // see Plan.OneCopy
	isLost  bool // see Plan.Lost
}

// worst returns the move of an item that needs two pins.
func (m move) worst(o move) move {
	return move{worse(m.was, o.was), worse(m.is, o.is), m.atRisk || o.atRisk, m.oneCopy || o.oneCopy, m.isLost || o.isLost}
}

// judge says what the change does to a pin, and who has it now. It counts nothing.
func (c *Comparison) judge(p pinset.Pin) (m move, had []peer.ID) {
	it := allocation.ItemOf(p, 0)
	m.was = c.before.Allocate(it)
	m.is = m.was
	if c.after != c.before {
		m.is = c.after.Allocate(it)
	}

	had = m.was.Holders
	if c.held != nil {
		had = c.held(p)
	}
	left := len(slices.DeleteFunc(slices.Clone(had), func(id peer.ID) bool { return !c.after.Has(id) }))
	needed := m.is.Required + m.is.Short
	m.atRisk = left < needed && (left < len(had) || needed > m.was.Required+m.was.Short)
	m.oneCopy = left == 1 && len(had) > 1
	return m, had
}

// move is like judge, and counts the copies of the pin for its members.
func (c *Comparison) move(p pinset.Pin) move {
	m, had := c.judge(p)
	it := allocation.ItemOf(p, 0)
	has := c.place(it, m.is, had)
	for _, id := range had {
		c.members[id].Before.Add(it.Size)
		if !slices.Contains(has, id) {
			c.members[id].Out.Add(it.Size)
		}
	}

	for _, id := range has {
		c.members[id].After.Add(it.Size)
		if !slices.Contains(had, id) {
			c.members[id].In.Add(it.Size)
			c.Totals.Moved.Add(it.Size)
		}
	}
	return m
}

// place returns who would end up with a pin. If its holders lack room for its minimum, other copies stay, or the next
// members of its ranking make temporary ones.
func (c *Comparison) place(it allocation.Item, is allocation.Placement, had []peer.ID) (has []peer.ID) {
	for _, id := range is.Holders {
		c.assigned[id] += it.Size
	}
	if c.room == nil {
		return is.Holders
	}

	take := func(ids []peer.ID, most int) {
		for _, id := range ids {
			switch {
			case len(has) >= most, slices.Contains(has, id), !c.after.Has(id):
			case slices.Contains(had, id):
				has = append(has, id)
			case c.room[id] >= it.Size:
				c.room[id] -= it.Size
				has = append(has, id)
			}
		}
	}
	take(is.Holders, len(is.Holders))
	if len(has) < is.Required {
		ranked := c.after.RankedWithReserve(it)
		take(slices.DeleteFunc(slices.Clone(ranked), func(id peer.ID) bool { return !slices.Contains(had, id) }), is.Required)
		take(ranked, is.Required)
		c.Totals.NoRoom += uint64(is.Required-len(has)) * it.Size
	}
	take(had, is.Required+is.Short) // nobody deletes a copy that an item needs

	for _, id := range had {
		if !slices.Contains(has, id) {
			c.room[id] += it.Size
		}
	}
	return has
}

func (c *Comparison) count(m itemSum) {
	if m.atRisk {
		c.Totals.AtRisk++
	}
	if m.oneCopy && !m.isLost {
		c.Totals.OneCopy++
	}
	if m.isUnsized {
		c.Totals.Unsized++
	}
	if m.was.Short > 0 {
		c.Totals.Short.Before++
	}
	if m.is.Short > 0 {
		c.Totals.Short.After++
	}
}
