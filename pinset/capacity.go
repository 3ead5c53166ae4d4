package pinset

import (
	"github.com/libp2p/go-libp2p/core/peer"
)

// Capacity is the disk space of all members in bytes. A shared IPFS node counts once.
type Capacity struct {
	Members  int         `json:"members"`
	Lent     uint64      `json:"lent"` // disk space that all active members lend together
	Used     uint64      `json:"used"` // disk space that all members use together, according to their latest reports
	Usable   []Fit       `json:"usable"`
	Coded    uint64      `json:"usable_coded,omitempty"` // how much data fits with the erasure code 4+2
	Free     uint64      `json:"free"`                   // number of bytes of new data that fit if each pin gets its minimum number of copies on members that are online now
	Offline  int         `json:"offline,omitempty"`      // number of members that are offline, and so do not count for free
	Unbacked uint64      `json:"unbacked,omitempty"`     // how much more this computer lends than its disk has space for; the other figures include it
	Shared   [][]peer.ID `json:"shared"`                 // groups of members that share an IPFS node; only the first member of each group counts
}

// Fit returns how much data the members can hold with the given number of copies. A
// negative number means a copy on every member.
func (c Capacity) Fit(copies int) Fit {
	if copies < 0 || copies > len(c.Usable) {
		copies = len(c.Usable)
	}
	if copies == 0 {
		return Fit{}
	}
	return c.Usable[copies-1]
}

// Fit is the amount of data that the members can hold with a certain number of copies of
// each pin.
type Fit struct {
	Replication int    `json:"replication"` // number of copies of each pin
	Bytes       uint64 `json:"bytes"`       // total size of the pins that fit into the cluster; the copies of a pin count only once
}

// Room says in sentences how much new data fits, so that all views give the same figure.
func (c Capacity) Room() string {
	text := "There is room for " + FormatSize(c.Free) + " of new items"
	if c.Offline > 0 {
		text += " on the members that are online"
	}
	if c.Unbacked > 0 {
		return text + ". But this computer lends " + FormatSize(c.Unbacked) + " more than its disk has space for, so less may fit."
	}
	return text + "."
}
