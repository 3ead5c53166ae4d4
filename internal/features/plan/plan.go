package plan

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

const maxBelow = 100

var usualCode = allocation.Item{Raid: pinset.UsualRaid}

// Outlook returns how much data would move after changes such as "join:2TB@home3",
// "leave:alice", "drain:alice", "give:bob=1TB", "mirror:carol=alice" or "replication=3".
// It changes nothing.
func (pl *Planner) Outlook(ctx context.Context, changes []string) (Plan, error) {
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	sim := Simulate(pl.state.Authority())
	before := sim.View()
	for _, text := range changes {
		if err := sim.Apply(text); err != nil {
			return Plan{}, err
		}
	}

	after := sim.View()
	diff := Compare(before, after)
	diff.startFrom(ctx, pl.reports, sim.lent)

	loss, only := pl.losses.LossOf(ctx, sim.leavers)
	diff.lost = map[cid.Cid]bool{}
	for _, k := range only.CIDs {
		diff.lost[k] = true
	}

	below, err := pl.addAll(ctx, diff)
	if err != nil {
		return Plan{}, err
	}

	out := diff.Totals
	out.Loss = loss
	out.Lost = uint64(only.Items)
	out.Coded = BeforeAfter{before.UsableCoded(usualCode) << 20, after.UsableCoded(usualCode) << 20}
	out.If = changes
	out.Members = sim.Members(diff)
	out.Below = below
	out.Usable = usable(before, after)
	out.Warnings = slices.Sorted(slices.Values(sim.Warnings))
	return out, nil
}

// Balance returns how evenly the members are filled, and how to improve it.
func (pl *Planner) Balance(ctx context.Context) (Balance, error) {
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()
	used := map[peer.ID]uint64{}
	for p, err := range pl.peers.Peers(ctx) {
		if err != nil {
			return Balance{}, err
		}
		used[p.ID] = p.Used
	}

	a := pl.state.Authority()
	sim := Simulate(a)
	view := sim.View()
	same := Compare(view, view)
	if _, err := pl.addAll(ctx, same); err != nil {
		return Balance{}, err
	}

	b := Balance{Coded: view.UsableCoded(usualCode) << 20, Usable: usable(view, view), Pins: same.Totals.Pins, Bytes: same.Totals.Bytes, Unsized: same.Totals.Unsized, Older: same.Totals.Older}
	for _, m := range sim.Members(same) {
		r, _ := a.Member(m.Peer)
		b.Members = append(b.Members, MemberFill(a, r, m.Before, used[m.Peer]))
	}

	slices.SortFunc(b.Members, func(x, y Fill) int {
		return cmp.Or(cmp.Compare(y.Fill, x.Fill), strings.Compare(x.Name, y.Name), cmp.Compare(x.Peer, y.Peer))
	})
	b.Spread = spreadOf(b.Members)
	b.Limits = ExplainBalance(a, view, b)
	return b, nil
}

// Explain returns why the allocation chose the holders of a CID.
func (pl *Planner) Explain(ctx context.Context, k cid.Cid) (Explanation, error) {
	if !k.Defined() {
		return Explanation{}, pinset.Invalid("cid: missing")
	}
	k, err := pinset.DataOf(ctx, pl.state, k)
	if err != nil {
		return Explanation{}, err
	}
	pins, err := pl.state.PinsOf(ctx, k)
	if err != nil {
		return Explanation{}, err
	}
	if len(pins) == 0 {
		return Explanation{}, pinset.NotPinned(k).WithHint("%s", pinset.DoPinLs)
	}

	size, err := pl.state.Size(ctx, k)
	if err != nil {
		return Explanation{}, err
	}

	out := Explanation{CID: k.String()}
	for _, p := range pins {
		explained := pl.explainPin(p, size)
		if p.Split {
			if err := pl.explainSplit(ctx, p, &explained); err != nil {
				return Explanation{}, err
			}
		}
		out.Pins = append(out.Pins, explained)
	}
	return out, nil
}

func (pl *Planner) explainPin(p pinset.Pin, size uint64) ExplainedPin {
	a := pl.state.Authority()
	it := allocation.ItemOf(p, size)
	view := pl.reports.View()
	placed := view.Allocate(it)
	want := p.Replication.Or(view.Replication())
	out := ExplainedPin{
		Owner: p.Owner, Name: p.Name, Min: want.Min, Max: want.Max, Size: it.Size, Tags: p.Tags, Short: placed.Short, Reason: placed.Reason,
	}
	if rule, ok := pinset.PurposeRule.NameOf(p.Owner); ok {
		out.Rule = rule
	}

	out.Until = p.ExpireAt
	if it.Split {
		it.Size = 0 // members that are too small for the whole can hold parts
	}

	members := view.Explain(it)
	hash := copies.ItemHash(p.CID)
	refusing := pl.reports.Refusing(hash)
	temporary := pl.reports.TemporaryHolders(hash)
	for _, m := range members {
		r, _ := a.Member(m.Peer)
		m.Name = r.Name
		m.Lent = r.Lent
		switch {
		case slices.Contains(refusing, m.Peer):
			m.Rule += "; " + pl.reports.Why(p.CID, m.Peer).Text("this member")
		case slices.Contains(temporary, m.Peer):
			m.Rule += "; this member holds a temporary copy"
		}
		out.Members = append(out.Members, m)
	}
	return out
}
