package plan

import (
	"context"
	"fmt"
	"math/bits"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// A split pin has no holders. Its parts count for the members' disks, and it counts as one pin,
// which is as safe as its worst part.

// splitPin is what a Comparison knows about the split pins that share an owner of parts. Each of
// them counts as if it had all these parts.
type splitPin struct {
	was, is      allocation.Placement
	lost, atRisk bool
	stripes      map[pinset.PlacementKey]stripe // the versions of a stripe have the same placement key and holders
}

// stripe has a bit for each number of a shard that is in the pinset, and that the change loses.
type stripe struct{ pinned, lost uint64 }

func (a *splitPin) addPart(p pinset.Pin, m move) {
	a.was, a.is = worse(a.was, m.was), worse(a.is, m.is)
	if p.Shard == 0 {
		a.lost = a.lost || m.lost
		a.atRisk = a.atRisk || m.atRisk
		return
	}
	s := a.stripes[p.PlacementKey]
	s.pinned |= 1 << p.Shard
	if m.lost {
		s.lost |= 1 << p.Shard
		a.atRisk = true
	}
	a.stripes[p.PlacementKey] = s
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
	for _, s := range a.stripes {
		left := bits.OnesCount64(s.pinned &^ s.lost)
		a.lost = a.lost || left < it.Raid.Data() && parent.Manifest != ""
	}
	return move{a.was, a.is, a.lost, a.atRisk}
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
