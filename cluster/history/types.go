package history

import (
	"fmt"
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

	// The list of removed pins also says whether the data is still there.
	Holders   []peer.ID `json:"holders,omitempty"`   // members that still have the data
	DataUntil time.Time `json:"data_until,omitzero"` // when the last of them deletes it, but not later than RestorableUntil
	NotAsked  int       `json:"not_asked,omitempty"` // number of members that are offline or did not answer, and may have the data, too
	InParts   bool      `json:"in_parts,omitempty"`  // whether each holder has only some parts; DataUntil is then when the first data goes
	Partial   bool      `json:"partial,omitempty"`   // whether the holders together lack some of the data
}

// RemovedFilter selects removed pins. The zero RemovedFilter selects all removed pins.
type RemovedFilter struct {
	pinset.PinQuery
	CIDs  []cid.Cid
	Since time.Time // selects pins that were removed at this time or later
	By    peer.ID   // selects pins that this member has removed; "" for all
}

// Match reports whether the filter selects the given removed pin.
func (f *RemovedFilter) Match(r *Removed) bool {
	if !f.PinQuery.Match(&r.Pin) || r.At.Before(f.Since) || f.By != "" && r.By != f.By {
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

// Data tells the user whether the data of a removed pin is still there.
func (r *Removed) Data() string {
	switch n := len(r.Holders); {
	case n > 0 && r.Partial && r.NotAsked > 0:
		return "the members that are online have only some of the data"
	case n > 0 && r.Partial:
		return "the members have only some of the data"
	case n > 1 && r.InParts:
		return fmt.Sprintf("%d members together have the data until %s", n, r.DataUntil.Local().Format("2006-01-02 15:04"))
	case n == 1:
		return "1 member has the data until " + r.DataUntil.Local().Format("2006-01-02 15:04")
	case n > 1:
		return fmt.Sprintf("%d members have the data until %s", n, r.DataUntil.Local().Format("2006-01-02 15:04"))
	case r.NotAsked > 0:
		return "no member that is online has the data any more"
	}
	return "no member has the data any more"
}

// Emptied says what each member has deleted from its trash.
type Emptied struct {
	Members []EmptiedAt `json:"members"`
}

// EmptiedAt is the part of Emptied about one member.
type EmptiedAt struct {
	Peer  peer.ID       `json:"peer"`
	Name  string        `json:"name"`
	Freed pinset.Amount `json:"freed"`
	Error string        `json:"error,omitempty"` // why the member has not emptied its trash, or ""
}
