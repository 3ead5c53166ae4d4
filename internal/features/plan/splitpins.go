package plan

import (
	"context"
	"fmt"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// A split pin has no holders. Its parts count for the members' disks, and it counts as one pin,
// which is as safe as its worst part.

// splitPin is what a Comparison knows about the split pins that share an owner of parts. Each of
// them counts as if it had all these parts.
type splitPin move

func (a *splitPin) addPart(p pinset.Pin, m move) {
	m.oneCopy = m.oneCopy && p.Shard == 0 // the other shards can rebuild one
	*a = splitPin(move(*a).worst(m))
}

func worse(a, b allocation.Placement) allocation.Placement {
	if b.Short > a.Short {
		return b
	}
	return a
}

// judgeSplit says what a change does to a split pin.
func (c *Comparison) judgeSplit(a splitPin, parent pinset.Pin) move {
	it := allocation.ItemOf(parent, 0)
	a.was, a.is = worse(codeShort(c.before, it), a.was), worse(codeShort(c.after, it), a.is)
	return move(a)
}

// codeShort returns a placement that lacks a copy if the shards of a split pin must share members or homes.
func codeShort(view *allocation.View, it allocation.Item) allocation.Placement {
	if it.Raid != 0 {
		if err := view.CheckCode(it); err != nil {
			return allocation.Placement{Short: 1, Reason: err.Error()}
		}
	}
	return allocation.Placement{}
}

// explainSplit changes the explanation of a split pin, so that it describes the parts.
func (pl *Planner) explainSplit(ctx context.Context, parent pinset.Pin, out *ExplainedPin) error {
	view := pl.reports.View()
	it := allocation.ItemOf(parent, 0)
	owner := parent.OwnerOfParts()
	worst := codeShort(view, it)
	shares := map[peer.ID]pinset.Amount{}
	for p, err := range pl.state.QueryPins(ctx, pinset.PinQuery{Owner: owner, Owned: true, Sized: true}) {
		if err != nil {
			return err
		}
		placed := view.Allocate(allocation.ItemOf(p, 0))
		worst = worse(worst, placed)
		for _, id := range placed.Holders {
			share := shares[id]
			share.Add(p.Size)
			shares[id] = share
		}
	}

	want := view.CopiesOf(it)
	out.Split = true
	out.Raid = parent.Raid
	out.Min = want.Min
	out.Max = want.Max
	out.Short = worst.Short
	out.Reason = worst.Reason
	for i := range out.Members {
		m := &out.Members[i]
		if share := shares[m.Peer]; share.Copies > 0 {
			m.Role = Parts
			m.Rule = fmt.Sprintf("gets %d of the parts, with %s", share.Copies, pinset.FormatSize(share.Bytes))
		} else if m.Rank > 0 {
			m.Role = allocation.Spare
			m.Rule = "gets none of the parts"
		}
		m.Rank = 0
	}
	return nil
}

// Parts is the value of pinset.RankedMember.Role for a member that holds parts of a split pin.
const Parts = "parts"
