package pinset

import (
	"cmp"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

// MaxLeaveExamples is the maximum length of LeaveResult.Examples.
const MaxLeaveExamples = 20

// OnlyCopies describes the items that can be lost without some members.
type OnlyCopies struct {
	CIDs        []cid.Cid // one for each item, and for each row of a list
	Items       int       // their number, with each list as one
	Names       []string  // of the first few
	Holders     []peer.ID // those of the members who may have one of the items
	Unconfirmed []peer.ID // other members who may have one, but have not confirmed that
	Silent      []peer.ID // other members who have confirmed a copy earlier, but do not answer now
	IsCertain   bool      // whether the reports prove that the holders have the items, and nobody else
}

// Add adds an item or a row by one of its pins. counted must be the same in all calls.
func (o *OnlyCopies) Add(p Pin, counted Counter) {
	o.CIDs = append(o.CIDs, p.CID)
	if !counted.IsNew(Item{Versions: []Pin{p}}) {
		return
	}

	const named = 5
	name := cmp.Or(p.Title(), p.CID.String())
	if list, isRow := PurposeList.NameOf(p.Owner); isRow {
		name = "rows of the list " + list
	}
	o.Items++
	if len(o.Names) < named {
		o.Names = append(o.Names, name)
	}
}

// LeaveResult describes what happens to a cluster's pins when a peer leaves the cluster.
type LeaveResult struct {
	Unpinned  Amount    `json:"unpinned"`            // copies that the peer unpins, because enough other members hold the data or the cluster no longer needs it
	Needed    Amount    `json:"needed"`              // copies that stay pinned, because too few other members hold them
	Claimed   Amount    `json:"claimed"`             // copies that stay pinned, because another cluster that this peer has left still needs them
	Short     Amount    `json:"short"`               // copies whose items would stay below their minimum, because too few members remain
	Owned     uint64    `json:"owned"`               // number of CIDs that stay pinned, because the owner of the IPFS node has pinned them
	Examples  []string  `json:"examples"`            // CIDs of the copies that Needed counts, at most MaxLeaveExamples
	WaitsFor  []peer.ID `json:"waits_for,omitempty"` // members that should hold the copies that Needed counts, and have not confirmed that they do
	Guests    []string  `json:"guests,omitempty"`    // names of the guests whose copies would count if an admin confirmed them
	Shortage  Reason    `json:"reason,omitempty"`    // why no other member may hold some of the copies that Needed counts
	Todo                // how the user can also unpin the copies that the cluster still needs
	NodeError string    `json:"node_error,omitempty"` // error of the IPFS node, or ""; after an error, the daemon unpins the copies at its next start

	Obstacle     Todo       `json:"obstacle,omitzero"`       // what the copies that Needed counts wait for
	Refusal      string     `json:"refusal,omitempty"`       // only in a dry run: why the peer would refuse to leave
	Instead      Todo       `json:"instead,omitzero"`        // what to do about Refusal
	Questions    []Question `json:"questions,omitempty"`     // what a person must agree to
	Announced    bool       `json:"announced"`               // false if there are other members, and none is online to hear that the peer leaves
	ClosesSecret bool       `json:"closes_secret,omitempty"` // whether leaving closes the shared secret, because this peer has opened it and is still an admin
}

// TooFewMembers is the question that is due if a LeaveResult has Short copies.
const TooFewMembers QuestionCode = "too-few-members"

// LastReader is the question that is due if no other member can open a private item.
const LastReader QuestionCode = "last-reader"

// Add increases the number of copies by one, and the number of bytes by the given size.
func (a *Amount) Add(bytes uint64) {
	a.Copies++
	a.Bytes += bytes
}

// Need counts a copy that must stay pinned. It lists the CID in Examples until this list
// is full.
func (w *LeaveResult) Need(cid string, bytes uint64) {
	w.Needed.Add(bytes)
	if len(w.Examples) < MaxLeaveExamples {
		w.Examples = append(w.Examples, cid)
	}
}
