package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// CodeOneHousehold is the code of the finding about items that one fire could destroy. They have
// their copies, so they are safe all the same.
const CodeOneHousehold = "one-household"

// householdCount counts these items during a scan.
type householdCount struct {
	view      *allocation.View
	items     map[pinset.ItemKey]bool
	obstacles map[string]int // for each reason why a copy elsewhere is missing, how often it is
}

func newHouseholdCount(view *allocation.View) *householdCount {
	return &householdCount{view: view, items: map[pinset.ItemKey]bool{}, obstacles: map[string]int{}}
}

func (c *householdCount) add(pins []pinset.Pin, it *Item) {
	atRisk := c.view.HasSharedHousehold() && copies.InOneHousehold(c.view, it.Holders)
	if it.Split != nil {
		atRisk = it.Split.OneHousehold
	}
	if !atRisk {
		return
	}

	for _, p := range pins {
		if p.Type().Listed() {
			c.items[p.ItemKey()] = true
		}
	}
	for _, m := range it.Missing {
		isElsewhere := it.Split != nil || !c.view.SameHousehold(m.Peer, it.Holders[0])
		if m.Peer != "" && isElsewhere {
			c.obstacles[fmt.Sprintf("%q %s", m.Name, cmp.Or(offSiteObstacles[m.Cause], "has no copy yet"))]++
		}
	}
}

var offSiteObstacles = map[Cause]string{CauseFull: "is full", CauseOffline: "is offline", CauseDiskAway: "cannot use its disk"}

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

	return []health.Finding{{
		Code: CodeOneHousehold, Severity: health.Info, Title: title,
		Detail: "a fire or a burglary there could destroy them; a member elsewhere gets a further copy if it is online and has space",
		Todo:   pinset.Advise("ask a member elsewhere to lend more, or invite somebody: %s", pinset.DoInvite),
	}}
}

func checkHouseholds(s *survey) []health.Finding {
	if s == nil {
		return nil
	}
	return s.oneHousehold
}
