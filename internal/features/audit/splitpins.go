package audit

import (
	"cmp"
	"slices"

	"github.com/pinfold/pinfold/pinset"
)

// splitLosses lets an audit name split pins instead of their parts. It maps the owner of the
// parts to the newest of their split pins.
type splitLosses map[string]pinset.Pin

func (a splitLosses) notePin(p pinset.Pin) {
	if !p.IsSplit() {
		return
	}
	owner := p.OwnerOfParts()
	if other, isShared := a[owner]; !isShared || other.IsPlaceholder() || !p.IsPlaceholder() && pinset.CompareVersions(p, other) > 0 {
		a[owner] = p
	}
}

// add appends the loss of a pin to a list. All parts that a member has lost of one split pin share an entry.
func (splitLosses) add(list []LostPromise, p pinset.Pin, l LostPromise) []LostPromise {
	if p.IsPart() {
		if i := slices.IndexFunc(list, func(o LostPromise) bool { return o.Owner == l.Owner && o.Peer == l.Peer }); i >= 0 {
			list[i].Parts++
			return list
		}
		l.Parts = 1
	}
	if len(list) >= maxLostListed {
		return list
	}
	return append(list, l)
}

// name replaces parts by their split pins, once notePin has seen all pins.
func (a splitLosses) name(lost []LostPromise, challenged []reportedPin) {
	for i, l := range lost {
		if p, ok := a[l.Owner]; ok {
			lost[i].CID = p.CID.String()
			lost[i].Pin = p.Title()
			lost[i].Owner = p.Owner
		}
	}
	for i, c := range challenged {
		if p, ok := a[c.pin.Owner]; ok {
			challenged[i].partOf = cmp.Or(p.Title(), p.CID.String())
		}
	}
}
