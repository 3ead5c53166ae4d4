package members

import "github.com/pinfold/pinfold/pinset"

// RestsOnGuests reports whether some data of an item may exist only on other members that no admin
// has confirmed. No earlier version, and no parts, may then be removed because of the item.
func (ms *Members) RestsOnGuests(s pinset.Summary) bool {
	a, guests := ms.state.Authority(), 0
	for _, h := range s.Holdings {
		hasData := h.Status == pinset.StatusPinned || s.Split != nil && h.Progress.Bytes > 0
		if hasData && h.Peer != ms.self && !a.IsConfirmed(h.Peer) {
			guests++
		}
	}
	return guests > 0 && s.Copies <= guests
}
