package httpproxy

import (
	"cmp"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A list of pins shows the whole pinset, so that others can mirror it. A question about one CID is
// answered from the caller's own pins, because the caller then relies on that pin, or removes it.

// sees reports whether the caller's lists may contain a pin.
func (c *call) sees(p *pinset.Pin) bool {
	switch {
	case !strings.HasPrefix(p.Name, c.grant.NamePrefix), p.ReplacedBy() != "", p.IsPlaceholder():
		return false
	case p.Owner == c.grant.Owner:
		return true
	case c.anonymous && p.Type().Purpose == pinset.PurposeUser: // otherwise one owner could see the others by leaving out its token
		return false
	}
	return c.grant.Owner == "" && p.Type().Listed()
}

// shownPin returns the pin that stands for a CID in the caller's lists, or nil. Its name contains the given text.
func (c *call) shownPin(pins []pinset.Pin, name string) (shown *pinset.Pin) {
	for i := range pins {
		p := &pins[i]
		if !c.sees(p) || !strings.Contains(p.Name, name) {
			continue
		}

		// A recursive pin comes first, and then the one that has come through the fewest clusters. Of
		// equal ones, the first is that of the default owner.
		if shown == nil || cmp.Or(cmp.Compare(p.Mode, shown.Mode), len(p.Via())-len(shown.Via())) < 0 {
			shown = p
		}
	}
	return shown
}

func (c *call) isShown(k cid.Cid) bool {
	pins, _ := c.s.deps.Cluster.PinsOf(c.ctx, k) // after an error, there are none
	return c.shownPin(pins, "") != nil
}

// otherOwner returns the owner for whose sake the caller's lists show a CID with the given pins. It
// returns "" if they do not, or if the caller has a pin of its own.
func (c *call) otherOwner(pins []pinset.Pin) string {
	if c.grant.Owner != "" || cmp.Or(c.ownPin(pins), c.ownTarget(pins)) != nil {
		return ""
	}
	if p := c.shownPin(pins, ""); p != nil {
		return p.Owner
	}

	for _, p := range pins {
		if p.Type().Purpose != pinset.PurposeTarget || !strings.HasPrefix(p.Name, c.grant.NamePrefix) {
			continue
		}
		for alias, err := range c.s.deps.Cluster.QueryPins(c.ctx, pinset.PinQuery{Kind: pinset.AddressPins, Family: pinset.FamilyOf(p.Owner)}) {
			if err == nil && c.sees(&alias) {
				return alias.Owner
			}
		}
	}
	return ""
}

// isPinned reports whether Kubo's clients may take a CID for pinned. It stays pinned while the member that may
// have its only copy does not answer. Another cluster deletes copies because of the answer, so for it, the CID
// must have its minimum of copies now.
func (c *call) isPinned(s pinset.Summary) bool {
	if c.isCluster() {
		return s.Stored()
	}
	return c.s.deps.Cluster.CountsAsPinned(c.ctx, s)
}
