package allocation

import (
	"cmp"
	"encoding/binary"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/pinset"
)

// Item contains the fields of a pin that affect which members hold it.
type Item struct {
	Hash         multihash.Multihash // multihash of the root; the CID's version and codec do not matter
	Salt         uint8               // selects one of several possible placements; see Balancer
	PlacementKey pinset.PlacementKey // if it is not 0, it replaces Hash and Salt
	Replication  pinset.Replication  // minimum and maximum number of copies; zero means the policy's default
	Tags         []string            // only members with all of these tags can hold the pin
	Include      []peer.ID           // members that the user chose for the pin
	By           pinset.Adders       // members that have added the pin
	Size         uint64              // size in bytes, 0 if unknown
	Split        bool                // the pin itself has no holders, because the data is in parts or not known yet
	Raid         pinset.Raid         // erasure code of a split pin or a shard
	Shard        uint8               // number of a shard in its stripe, counted from 1; 0 for other pins
	Index        bool                // a part without which the other parts cannot be read
}

// ItemOf returns the Item of a pin. size is the published size of the DAG, or 0. It replaces the
// size in the pin, which nobody may have measured.
func ItemOf(p pinset.Pin, size uint64) Item {
	return Item{Hash: p.CID.Hash(), Salt: p.Salt, PlacementKey: p.PlacementKey, Replication: p.Replication, Tags: p.Tags, Include: p.Include, By: p.By, Size: cmp.Or(size, p.Size),
		Split: !p.Type().HasHolders(), Raid: p.Raid, Shard: p.Shard, Index: p.IsIndex()}
}

// PlacementKeyOf returns the key from which a pin's holders are computed. A pin of another CID with this
// PlacementKey and the same options gets the same holders.
func PlacementKeyOf(p pinset.Pin) pinset.PlacementKey {
	it := ItemOf(p, 0)
	return pinset.PlacementKey(it.key())
}

// Placement lists the members that hold a pin.
type Placement struct {
	// Holders starts with the members that the user chose. The drawn ones follow, best first,
	// and then the appended ones.
	Holders []peer.ID
	// Appended is how many Holders have the off-site copy, or are there as mirrors.
	Appended int
	// Required is how many Holders the pin needs for its minimum number of copies. The
	// others, at the end of the list, hold extra copies.
	Required int
	Short    int           // number of copies that are missing to reach the minimum
	Shortage pinset.Reason // why copies are missing
	Reason   string        // Shortage in words, with the numbers of members; empty if none are missing
}

// Chosen returns the holders without mirrors and the holder of the off-site copy. A client that waits
// for copies waits only for these holders.
func (p Placement) Chosen() []peer.ID { return slices.Clip(p.Holders[:len(p.Holders)-p.Appended]) }

// View allocates pins to a fixed set of members. It is immutable.
type View struct {
	policy      Policy
	members     []Member // sorted by ID
	effective   []uint64 // amount of data that each member wants to hold, in MiB
	keys        []uint64 // hashes of the members' IDs
	mirrors     []mirror
	replication pinset.Replication // default number of copies
	index       map[peer.ID]int32
	digest      [32]byte
	plans       cache.LRU[planKey, *plan]

	household          []int // for each member, a number that it shares with the others in its household
	hasSharedHousehold bool
}

// NewView returns a view of the given members. Their order does not matter.
func NewView(members []Member, p Policy) *View {
	v := &View{policy: p.withDefaults(), members: normalised(members), index: make(map[peer.ID]int32, len(members))}
	v.digest = digest(v.members)
	v.plans, _ = lru.New[planKey, *plan](maxPlans) // the error would mean that maxPlans is not positive
	for i := range v.members {
		m := &v.members[i]
		v.effective = append(v.effective, m.effective(v.policy.FillDays))
		v.keys = append(v.keys, key(memberDomain, m.placementID()))
		v.index[m.ID] = int32(i)
	}

	v.findMirrors()
	v.findHouseholds()
	v.replication = v.policy.Replication
	if v.perRegion() {
		regions := max(1, len(v.groupsAt(v.eligible(&query{}), 0)))
		v.replication = pinset.Replication{Min: regions, Max: regions}
	}
	return v
}

func (v *View) perRegion() bool { return v.policy.Replication.Max == pinset.PerRegion }

// Replication returns the default number of copies of a pin. If the policy asks for one
// copy in each region, this is the number of regions.
func (v *View) Replication() pinset.Replication { return v.replication }

// Policy returns the policy with which the view was made, with its defaults.
func (v *View) Policy() Policy { return v.policy }

// Digest returns a hash of all members. Two views with the same digest and policy assign
// every pin to the same members.
func (v *View) Digest() [32]byte { return v.digest }

// Members returns a copy of the members, sorted by ID.
func (v *View) Members() []Member { return normalised(v.members) }

// Has reports whether a member is in the view.
func (v *View) Has(id peer.ID) bool {
	_, ok := v.index[id]
	return ok
}

// Incarnation returns that of a member, or 0 if it is not in the view.
func (v *View) Incarnation(id peer.ID) uint64 {
	if i, ok := v.index[id]; ok {
		return v.members[i].Incarnation
	}
	return 0
}

// Without returns a copy of the view without the given members.
func (v *View) Without(ids ...peer.ID) *View {
	if !slices.ContainsFunc(ids, v.Has) {
		return v
	}
	return NewView(slices.DeleteFunc(v.Members(), func(m Member) bool { return slices.Contains(ids, m.ID) }), v.policy)
}

// Usable returns the total size in MiB of the pins that fit if each pin has r copies.
func (v *View) Usable(r int) uint64 {
	members := v.eligible(&query{})
	if r == pinset.Everywhere {
		r = len(members)
	}
	groups, _ := v.strictGroups(members, r)
	return usable(groups, r)
}

// Allocate returns the holders of a pin, and the reason if there are too few. A split pin has no
// holders, and all its copies are reported as missing. So a caller that ignores its parts never takes
// it for safe.
func (v *View) Allocate(it Item) Placement {
	if it.Split {
		return Placement{Short: max(1, v.CopiesOf(it).Min)}
	}
	q := v.query(&it)
	chosen := v.choose(&q, &it)
	out := Placement{Holders: v.ids(v.appendHolders(q, &it, chosen))}
	out.Appended = len(out.Holders) - len(chosen)

	least := q.min
	if q.every {
		least = max(1, len(chosen))
	}
	out.Required = min(least, len(chosen))
	out.Short = least - out.Required
	if out.Short > 0 {
		out.Shortage, out.Reason = v.shortage(&q)
	}
	return out
}

// choose returns the holders that the user has named, and then the drawn ones.
func (v *View) choose(q *query, it *Item) []int32 {
	if q.shards > 0 {
		return v.shardHolder(q, it)
	}

	p := v.plan(q)
	copies := q.copies()
	if q.every {
		copies = len(p.members)
	}
	return slices.Insert(p.order(it.key(), copies), 0, q.include...)
}

// CopiesOf returns the number of copies that a pin asks for. For a split pin with an erasure
// code, it is the number of whole copies that would survive the same losses.
func (v *View) CopiesOf(it Item) pinset.Replication {
	if it.Split && it.Raid != 0 {
		return pinset.Replication{Min: it.Raid.Parity() + 1, Max: it.Raid.Parity() + 1}
	}
	return it.Replication.Or(v.replication)
}

// Ranked returns the members that can hold the pin, best first.
func (v *View) Ranked(it Item) []peer.ID {
	q := v.query(&it)
	if q.shards > 0 {
		ranked, _ := v.rankForShard(&q, &it)
		return v.ids(ranked)
	}
	p := v.plan(&q)
	return append(v.ids(q.include), v.ids(p.order(it.key(), len(p.members)))...)
}

// Holds reports whether a member should hold the pin.
func (v *View) Holds(id peer.ID, it Item) bool {
	i, ok := v.index[id]
	if !ok || it.Split {
		return false
	}

	q := v.query(&it)
	switch {
	case slices.Contains(q.include, i):
		return true
	case v.hasSharedHousehold || v.members[i].isMirror():
		return slices.Contains(v.appendHolders(q, &it, v.choose(&q, &it)), i)
	case q.shards > 0:
		return slices.Contains(v.shardHolder(&q, &it), i)
	case !q.every && q.copies() == 0:
		return false
	}

	p := v.plan(&q)
	at := slices.IndexFunc(p.members, func(c candidate) bool { return c.member == i })
	return at >= 0 && (q.every || p.holds(it.key(), q.copies(), &p.members[at]))
}

// Everywhere reports whether all suitable members should hold the pin.
func (v *View) Everywhere(it Item) bool { return v.query(&it).every }

func (v *View) ids(at []int32) []peer.ID {
	if len(at) == 0 {
		return nil
	}
	out := make([]peer.ID, len(at))
	for i, m := range at {
		out[i] = v.members[m].ID
	}
	return out
}

// query returns the requirements of a pin, with the policy's defaults filled in. Members
// that the user chose for the pin are left out if they drain, or have left the cluster.
func (v *View) query(it *Item) query {
	want := it.Replication.Or(v.replication)
	q := query{min: max(want.Min, 0), max: max(want.Max, 0), class: sizeClass(it.Size), tags: it.Tags}
	q.every = want.Min == pinset.Everywhere || want.Max == pinset.Everywhere
	q.max = max(q.max, q.min)
	for _, id := range it.Include {
		if i, ok := v.index[id]; ok && v.members[i].State == Active && !slices.Contains(q.include, i) {
			q.include = append(q.include, i)
		}
	}

	if it.Shard > 0 { // all shards of a stripe need the same plan
		q = query{min: 1, max: 1, tags: it.Tags, shards: max(it.Raid.Shards(), int(it.Shard))}
	}
	slices.Sort(q.include)
	if it.Index && q.copies() > 0 { // any member can get a part, so each gets an extra copy of the index
		q.max = max(q.max, len(v.members))
	}
	return q
}

// copies returns how many copies the pin needs besides those on the chosen members.
func (q *query) copies() int { return max(0, q.max-len(q.include)) }

func (v *View) plan(q *query) *plan {
	k := planKey{copies: max(q.copies(), q.shards), stripe: q.shards > 0, class: q.class}
	if q.every {
		k.copies = pinset.Everywhere
	}
	if len(q.tags) > 0 {
		k.tags = string(appendTexts(nil, q.tags))
	}
	if len(q.include) > 0 {
		b := make([]byte, 0, 4*len(q.include))
		for _, i := range q.include {
			b = binary.BigEndian.AppendUint32(b, uint32(i))
		}
		k.include = string(b)
	}

	p, ok := v.plans.Get(k)
	if !ok {
		p = v.newPlan(q, k.copies)
		v.plans.Add(k, p)
	}
	return p
}
