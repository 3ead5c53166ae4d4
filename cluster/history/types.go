package history

import (
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Removed is a removed pin, which can still be restored for some time.
type Removed struct {
	Pin             pinset.Pin `json:"pin"`
	By              peer.ID    `json:"removed_by"` // member that removed the pin
	At              time.Time  `json:"removed_at"` // when the responding peer learned that the pin was removed
	RestorableUntil time.Time  `json:"until"`      // time until which the pin can be restored
}

// RemovedFilter selects removed pins. The zero RemovedFilter selects all removed pins.
type RemovedFilter struct {
	pinset.PinQuery
	CIDs  []cid.Cid
	Since time.Time // selects pins that were removed at this time or later
}

// Match reports whether the filter selects the given removed pin.
func (f *RemovedFilter) Match(r *Removed) bool {
	if !f.PinQuery.Match(&r.Pin) || r.At.Before(f.Since) {
		return false
	}
	if len(f.CIDs) == 0 {
		return true
	}
	for _, c := range f.CIDs {
		if pinset.V1(c).Equals(pinset.V1(r.Pin.CID)) {
			return true
		}
	}
	return false
}

// Merge describes how a peer merged concurrent changes, for example after a split.
type Merge struct {
	Began     time.Time      `json:"began"`
	Ended     time.Time      `json:"ended"`
	From      []MergeSource  `json:"from"`
	Contested []ContestedPin `json:"contested"`
	More      uint64         `json:"contested_more,omitempty"` // number of contested pins that the list Contested leaves out
}

// MergeSource counts the changes that a Merge has taken from one member.
type MergeSource struct {
	Author  peer.ID `json:"author"`
	Deltas  uint64  `json:"deltas"`
	Pinned  uint64  `json:"pinned"`
	Removed uint64  `json:"removed"`
}

// ContestedPin is a pin that several members changed concurrently.
type ContestedPin struct {
	CID    string    `json:"cid"`
	Owner  string    `json:"owner,omitempty"`
	Kept   bool      `json:"kept"`   // whether a member's removal of the pin had no effect, because another member changed the pin at the same time
	Winner peer.ID   `json:"winner"` // author of the change that took effect
	Others []peer.ID `json:"others"` // authors of the changes that had no effect
}
