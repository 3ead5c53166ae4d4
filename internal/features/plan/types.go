package plan

import (
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Plan predicts how a change of the members or the policy affects the current pins. All
// versions of an item count as one pin.
type Plan struct {
	If       []string        `json:"if"`
	Pins     uint64          `json:"pins"`
	Bytes    uint64          `json:"bytes"`                    // total size of all pins in bytes, without pins of unknown size
	Unsized  uint64          `json:"unsized"`                  // number of pins of unknown size
	Older    uint64          `json:"older_versions,omitempty"` // number of older versions; if there are any, all sizes are a minimum, because an item counts with its largest version only
	Moved    pinset.Amount   `json:"moved"`                    // copies that members would have to fetch
	Members  []PlannedMember `json:"members"`
	Short    BeforeAfter     `json:"short"`              // number of pins that cannot get their minimum number of copies
	AtRisk   uint64          `json:"at_risk"`            // number of pins that would temporarily have too few copies if all leaving members went offline at once
	OneCopy  uint64          `json:"one_copy,omitempty"` // number of pins that have several copies, and would then have only one
	NoRoom   uint64          `json:"no_room,omitempty"`  // bytes of needed copies for which no member would have room
	Lost     uint64          `json:"lost"`               // number of items that can be lost with the leaving members, by the check that an eviction must pass
	Loss     string          `json:"loss,omitempty"`     // which these are, or why the check cannot run; empty only if nothing would be lost
	Below    []ShortPin      `json:"below"`              // the first pins that cannot get their minimum number of copies
	Usable   []Usable        `json:"usable"`
	Coded    BeforeAfter     `json:"usable_coded,omitzero"` // how much data fits with the erasure code 4+2
	Warnings []string        `json:"warnings"`
}

// BeforeAfter is a value before and after a change.
type BeforeAfter struct {
	Before uint64 `json:"before"`
	After  uint64 `json:"after"`
}

// Values of PlannedMember.Note that views test.
const (
	NoteJoins    = "joins"
	NoteLeaves   = "leaves"
	NoteDraining = "draining"
)

// PlannedMember predicts how a change affects one member.
type PlannedMember struct {
	Peer   peer.ID       `json:"peer,omitempty"` // peer ID of the member; "" for a member that would join
	Name   string        `json:"name"`
	Site   string        `json:"site,omitempty"` // region and household of the member, as in "region/household"
	Lent   BeforeAfter   `json:"lent"`           // disk space that the member lends, in bytes
	Before pinset.Amount `json:"before"`         // copies that the member has reported
	After  pinset.Amount `json:"after"`
	In     pinset.Amount `json:"in"`             // copies that the member would have to fetch
	Out    pinset.Amount `json:"out"`            // copies that the member holds now, and would remove because of the change
	Note   string        `json:"note,omitempty"` // note for users, for example that the member would join, leave, or exceed the space that it lends
}

// ShortPin is a pin that would have fewer copies than its minimum.
type ShortPin struct {
	CID    string `json:"cid"`
	Name   string `json:"name,omitempty"`
	Short  int    `json:"short"` // number of missing copies
	Reason string `json:"reason,omitempty"`
}

// Usable compares how much data the members can hold before and after a planned change,
// with a certain number of copies of each pin.
type Usable struct {
	Copies int         `json:"copies"`
	Bytes  BeforeAfter `json:"bytes"`
}

// Balance shows how full each member is, and what prevents a more even distribution.
type Balance struct {
	Members []Fill   `json:"members"` // members, the fullest first
	Spread  Spread   `json:"spread"`
	Usable  []Usable `json:"usable"`                 // how much data fits into the cluster, for different numbers of copies; both values of BeforeAfter are the same, because nothing changes
	Coded   uint64   `json:"usable_coded,omitempty"` // how much data fits with the erasure code 4+2
	Pins    uint64   `json:"pins"`
	Bytes   uint64   `json:"bytes"`
	Unsized uint64   `json:"unsized"`                  // number of pins of unknown size, whose data Bytes does not include
	Older   uint64   `json:"older_versions,omitempty"` // number of older versions; if there are any, all sizes are a minimum, because an item counts with its largest version only
	Limits  []Limit  `json:"limits"`                   // reasons why the data cannot be distributed more evenly, the most important first
}

// Fill shows how full one member is.
type Fill struct {
	Peer     peer.ID       `json:"peer"`
	Name     string        `json:"name"`
	Site     string        `json:"site,omitempty"`
	Role     string        `json:"role,omitempty"` // "mirror", "observer" or "draining" if the member gets no share of the pins, otherwise ""
	Lent     uint64        `json:"lent"`           // disk space that the member lends, in bytes
	Assigned pinset.Amount `json:"assigned"`       // copies that are assigned to the member
	Used     uint64        `json:"used"`           // disk space that the member reports as used, in bytes
	Fill     float64       `json:"fill"`           // Assigned.Bytes divided by Lent
	UsedFill float64       `json:"used_fill"`      // Used divided by Lent
}

// Spread compares how full the members are. It leaves out members that get no share of
// the pins.
type Spread struct {
	Least  float64 `json:"least"`
	Mean   float64 `json:"mean"` // assigned bytes of all members divided by the bytes that they lend
	Most   float64 `json:"most"`
	Points float64 `json:"points"` // difference between the fullest and the emptiest member, in percentage points
}

// Limit is a reason why the data cannot be distributed evenly among the members.
type Limit struct {
	Code        string `json:"code"` // identifier for programs, such as "site-too-large"
	Title       string `json:"title"`
	pinset.Todo        // what the user can do about the problem
}

// Explanation shows why certain members hold a CID.
type Explanation struct {
	CID  string         `json:"cid"`
	Pins []ExplainedPin `json:"pins"` // pins of the CID, one for each owner
}

// ExplainedPin shows which members should hold a pin, and why.
type ExplainedPin struct {
	Owner   string                `json:"owner"`
	Name    string                `json:"name"`
	Rule    string                `json:"rule,omitempty"`  // name of the rule that has made this pin, or ""
	Until   time.Time             `json:"until,omitzero"`  // when the pin expires
	Min     int                   `json:"replication_min"` // minimum number of copies, from the pin or the cluster's policy
	Max     int                   `json:"replication_max"`
	Size    uint64                `json:"size"`            // size of the data in bytes, 0 if not known
	Split   bool                  `json:"split,omitempty"` // whether the data is kept in parts
	Raid    pinset.Raid           `json:"raid,omitempty"`  // erasure code of the parts
	Tags    []string              `json:"tags,omitempty"`
	Short   int                   `json:"short"`            // number of missing copies
	Reason  string                `json:"reason,omitempty"` // why copies are missing, or ""
	Members []pinset.RankedMember `json:"members"`          // members of the cluster, sorted by rank; members without a rank come last
}
