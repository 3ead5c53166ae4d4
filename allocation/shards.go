package allocation

import (
	"cmp"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// The shards of a stripe are placed together, so that they are on different members and in
// different homes. Each pair of a shard and a member gets a score, and the best pairs are taken
// first. When a member leaves, most other shards then stay where they are. Ceph's CRUSH does the
// same in its mode "indep".

// homes groups members by their whole location. A member without a home is a group of its own.
func (v *View) homes(members []int32) []group {
	return v.groupsBy(members, func(i int32) string { return v.groupID(i, len(v.members[i].Domains)-1) })
}

// CheckCode returns an error of KindRefused if the cluster has too few members or homes for the
// erasure code of a pin.
func (v *View) CheckCode(it Item) error {
	q := query{tags: it.Tags}
	members := v.eligible(&q)
	n := it.Raid.Shards()
	if len(members) < n {
		_, why := v.shortage(&q)
		return pinset.Errorf(pinset.KindRefused, "the code %s needs %d members, but %s", it.Raid, n, why).
			WithHint("choose a code with fewer shards, keep whole copies, or invite somebody: %s", pinset.DoInvite)
	}
	if homes := len(v.homes(members)); homes < n {
		return pinset.Errorf(pinset.KindRefused, "the code %s needs members in %d different households, but the %d members are in only %d", it.Raid, n, len(members), homes).
			WithHint("choose a code with fewer shards, keep whole copies, or invite somebody: %s", pinset.DoInvite)
	}
	return nil
}

// UsableCoded returns the total size in MiB of the pins that fit with the erasure code and the
// tags of an item.
func (v *View) UsableCoded(it Item) uint64 {
	return usable(v.homes(v.eligible(&query{tags: it.Tags})), it.Raid.Shards()) * uint64(it.Raid.Data())
}

// stripe is the placement of all shards of a stripe.
type stripe struct {
	pairs   []pair       // best first
	holders []*candidate // by the number of the shard, counted from 0; nil if it has none
}

type pair struct {
	scored
	shard int
}

func (v *View) placeStripe(q *query, it *Item) *stripe {
	p := v.plan(q)
	s := &stripe{pairs: make([]pair, 0, q.shards*len(p.members)), holders: make([]*candidate, q.shards)}
	for shard := range q.shards {
		key := it.key() + uint64(shard)*0x9e3779b97f4a7c15
		for i := range p.members {
			s.pairs = append(s.pairs, pair{scored{&p.members[i], p.members[i].score(key)}, shard})
		}
	}

	slices.SortFunc(s.pairs, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.shard, b.shard), cmp.Compare(a.member, b.member))
	})
	for perMember := 1; len(s.pairs) > 0 && slices.Contains(s.holders, nil); perMember++ {
		s.fill(perMember)
	}
	return s
}

// fill finds holders for the shards without one. No member gets more than perMember shards, and
// each home gets as few as possible.
func (s *stripe) fill(perMember int) {
	for perHome := 1; perHome <= len(s.holders) && slices.Contains(s.holders, nil); perHome++ {
		for _, p := range s.pairs {
			if s.holders[p.shard] != nil {
				continue
			}
			if onMember, inHome := s.load(p.candidate); onMember < perMember && inHome < perHome {
				s.holders[p.shard] = p.candidate
			}
		}
	}
}

// load returns the number of shards on a member, and in its home.
func (s *stripe) load(c *candidate) (onMember, inHome int) {
	for _, h := range s.holders {
		if h == c {
			onMember++
		}
		if h != nil && h.group == c.group {
			inHome++
		}
	}
	return onMember, inHome
}

// shardHolder returns the member that should hold a shard, or nothing if no member can.
func (v *View) shardHolder(q *query, it *Item) []int32 {
	if h := v.placeStripe(q, it).holders[it.Shard-1]; h != nil {
		return []int32{h.member}
	}
	return nil
}

// rankForShard returns the holder of a shard, then the members without a shard of the stripe, and
// then the others. free is the number of members in the first two groups.
func (v *View) rankForShard(q *query, it *Item) (ranked []int32, free int) {
	s := v.placeStripe(q, it)
	var busy []int32
	for _, p := range s.pairs {
		switch {
		case p.shard != int(it.Shard)-1:
		case p.candidate == s.holders[p.shard]:
			ranked = slices.Insert(ranked, 0, p.member)
		case slices.Contains(s.holders, p.candidate):
			busy = append(busy, p.member)
		default:
			ranked = append(ranked, p.member)
		}
	}
	return append(ranked, busy...), len(ranked)
}

// temporaryForShard returns the member that stands in for the holder of a shard. It is never one
// with another shard of the stripe, because the stripe would hardly be safer for it.
func (v *View) temporaryForShard(q *query, it *Item, away map[peer.ID]bool) []peer.ID {
	s := v.placeStripe(q, it)
	isAway := func(c *candidate) bool { return c != nil && away[v.members[c.member].ID] }
	if !isAway(s.holders[it.Shard-1]) {
		return nil
	}

	for i, h := range s.holders {
		if isAway(h) {
			s.holders[i] = nil
		}
	}

	s.pairs = slices.DeleteFunc(s.pairs, func(p pair) bool { return isAway(p.candidate) })
	s.fill(1)
	if s.holders[it.Shard-1] == nil {
		return nil
	}
	return []peer.ID{v.members[s.holders[it.Shard-1].member].ID}
}

// explainShard corrects the rows of Explain for a shard.
func (v *View) explainShard(q *query, it *Item, rows []pinset.RankedMember) {
	ranked, free := v.rankForShard(q, it)
	for at, i := range ranked {
		switch rows[at].Site = Site(v.members[i].Domains); {
		case at == 0:
			rows[at].Rule = "chosen by rendezvous hashing, so that the shards of a stripe are on different members and in different households"
		case at < free:
			rows[at].Rule = "can rebuild the shard if its holder leaves"
		default:
			rows[at].Rule = "holds another shard of the same stripe"
		}
	}
}
