package overview

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// itemOf returns the item for the pins of a CID.
func itemOf(pins []pinset.Pin, a judge.Answer) Item {
	it := Item{Pin: firstItem(pins), Answer: a}
	for _, p := range pins {
		if it.Pin.Name == "" && isRow(p) { // the item also stands for the rows of lists
			it.Pin.Name = p.Name
		}
	}
	return it
}

// firstItem returns the pin that stands for a CID if nobody asks for a certain one.
func firstItem(pins []pinset.Pin) pinset.Pin {
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() && !pinset.IsFurtherOwner(p.Owner) && !isRow(p) }); i >= 0 {
		return pins[i]
	}
	if i := slices.IndexFunc(pins, isRow); i >= 0 {
		return pins[i]
	}
	return pins[max(0, slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Type().Listed() }))]
}

// Item returns the state of a CID. It asks the members for their status.
func (ag *Aggregator) Item(ctx context.Context, k cid.Cid) (Item, error) {
	s, err := ag.lastKnown.Status(ctx, k, false)
	if err != nil {
		return Item{}, err
	}
	if areParts(s.Pins) {
		return Item{}, pinset.NotPinned(k).WithHint("%s", pinset.DoPinLs)
	}

	if s.Short > 0 {
		ag.status.Fetches(ctx, judge.MaxFetchesAge) // tells which members are busy
	}
	a, err := ag.lastKnown.Judge(ctx, s, ag.status.CircumstancesNow())
	return itemOf(s.Pins, a), err
}

// ItemOf is like Item, but returns the pin of one owner.
func (ag *Aggregator) ItemOf(ctx context.Context, k cid.Cid, owner string) (Item, error) {
	it, err := ag.Item(ctx, k)
	if err == nil {
		it.Pin, err = ag.state.Pin(ctx, k, owner)
	}
	return it, err
}
