package overview

import (
	"context"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// Figures is what the catalog must have in common with a full count.
type Figures struct {
	CIDs                      map[string]string
	Counts                    map[pinset.State]int
	Obstacles                 map[string]Affected
	Short, Coming             int
	Bytes, Missing, NeedSpace uint64
}

func (f *Figures) addSums(t *tally) {
	f.Counts = t.Counts
	f.Coming = t.Coming
	f.Missing, f.NeedSpace = t.Missing, t.NeedSpace
	f.Obstacles = map[string]Affected{}
	for _, o := range t.Obstacles {
		f.Obstacles[fmt.Sprint(o.Cause, " ", o.Reason, " ", o.Name)] = Affected{o.Items, o.Rows, o.Older}
	}
}

func (f *Figures) addLacking(k cid.Cid, it Item) {
	f.CIDs[pinset.V1(k).String()] = fmt.Sprint(it.State, it.Copies, it.Online, it.Want, it.Size, it.Holders, it.Missing)
}

// CatalogCount returns the figures of the latest snapshot.
func (ag *Aggregator) CatalogCount(ctx context.Context) (Figures, error) {
	s, err := ag.await(ctx)
	if err != nil {
		return Figures{}, err
	}

	f := Figures{CIDs: map[string]string{}, Short: s.short, Bytes: s.bytes}
	for k, e := range s.entries.All {
		if e.lacksCopy {
			f.addLacking(k, e.item(k))
		}
	}
	f.addSums(s.sum)
	return f, nil
}

// FullCount inspects each pin, without the catalog and without shortcuts.
func (ag *Aggregator) FullCount(ctx context.Context) (Figures, error) {
	f := Figures{CIDs: map[string]string{}}
	newest := pinset.Newest{}
	for item, err := range pinset.Items(ag.state.QueryPins(ctx, pinset.PinQuery{})) {
		if err != nil {
			return f, err
		}
		newest[item.Key] = item.Newest()
	}

	t := newTally(ag.self)
	lists := listItems{}
	now := ag.status.CircumstancesNow()
	now.CutOff = false // applies when an answer is read
	for pins, err := range stream.GroupByCID(ag.state.SizedPins(ctx, "")) {
		if err != nil {
			return f, err
		}
		if areParts(pins) {
			continue
		}
		facts, err := ag.inspect(ctx, pins[0].CID, now.Offline)
		if err != nil {
			return f, err
		}

		it := itemOf(facts.Pins, judge.Item(facts, now, nil))
		lasting, err := ag.lastKnown.LastingFacts(ctx, facts.CID, now.Offline)
		if err != nil {
			return f, err
		}
		it.AddLasting(judge.Item(lasting, now, nil), now.Now)

		isSought := it.IsSought() && AreRows(pins)
		if !it.HasMinimum() || len(it.Missing) > 0 || it.IsMoving {
			f.addLacking(facts.CID, it)
		}
		lacksData := isSought || it.State == pinset.StatePartlyFound || it.State == pinset.StateNotFound
		if facts.Short > 0 && !facts.IsPlaceholder() && !lacksData {
			f.Short++
		}
		if countItemsOf(pins, newest) > 0 || !slices.ContainsFunc(pins, newest.Replaces) {
			f.Bytes += pins[0].Size
		}

		if items := pinset.GroupItems(pins); len(items) == 1 && len(items[0].Versions) == 1 {
			t.sizes.items[pinset.V1(facts.CID)] = items[0].Key
		}
		t.addFetches(it, AffectedBy(pins, newest))
		t.Coming += it.Coming()
		if !isSought || it.IsMoving {
			t.addCopies(it, AffectedBy(pins, newest))
		}
		if it.HasMinimum() {
			t.count(it.State, countItemsOf(pins, newest))
		} else {
			t.count(it.State, countItemsOf(pins, nil))
		}
		for _, p := range pins {
			if isRow(p) {
				lists.add(p.Owner, &entry{size: p.Size, class: &class{state: it.State, isSought: it.IsSought()}}, it.State)
			}
		}
	}

	for _, list := range lists {
		t.count(list.State, 1)
	}
	f.addSums(t)
	return f, nil
}
