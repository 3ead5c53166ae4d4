package overview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// CodeOneHousehold is the code of the finding about items that one fire could destroy. They have
// their copies, so they are safe all the same.
const CodeOneHousehold = "one-household"

// householdRisk describes a CID whose copies are all in one household.
type householdRisk struct {
	items     []pinset.ItemKey
	obstacles []string // reasons why a copy elsewhere is missing
}

// riskOf returns nil if a CID survives the loss of any household.
func riskOf(view *allocation.View, pins []pinset.Pin, it *Item) *householdRisk {
	atRisk := view.HasSharedHousehold() && copies.InOneHousehold(view, it.Holders)
	if it.Split != nil {
		atRisk = it.Split.OneHousehold
	}
	if !atRisk {
		return nil
	}

	r := &householdRisk{}
	for _, p := range pins {
		if p.Type().Listed() {
			r.items = append(r.items, p.ItemKey())
		}
	}
	for _, m := range it.Missing {
		isElsewhere := it.Split != nil || !view.SameHousehold(m.Peer, it.Holders[0])
		if m.Peer != "" && isElsewhere {
			r.obstacles = append(r.obstacles, fmt.Sprintf("%q %s", m.Name, m.Reason.Words()))
		}
	}
	return r
}

// householdCount adds up the risks.
type householdCount struct {
	items     map[pinset.ItemKey]bool
	obstacles map[string]int
}

func newHouseholdCount() *householdCount {
	return &householdCount{items: map[pinset.ItemKey]bool{}, obstacles: map[string]int{}}
}

func (c *householdCount) add(r *householdRisk) {
	if r == nil {
		return
	}
	for _, key := range r.items {
		c.items[key] = true
	}
	for _, reason := range r.obstacles {
		c.obstacles[reason]++
	}
}

func (c *householdCount) findings() []health.Finding {
	if len(c.items) == 0 {
		return nil
	}

	title := "1 item has all copies in one household"
	if len(c.items) > 1 {
		title = fmt.Sprintf("%d items have all copies in one household", len(c.items))
	}
	if reasons := slices.Sorted(maps.Keys(c.obstacles)); len(reasons) > 0 {
		title += ": " + slices.MaxFunc(reasons, func(a, b string) int { return c.obstacles[a] - c.obstacles[b] })
	}

	return []health.Finding{kindOneHousehold.Found(health.Args{"summary": title})}
}
