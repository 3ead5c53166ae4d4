package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Safety tells whether every item in the collection has enough copies.
type Safety string

const (
	SafetyUnknown  Safety = "unknown"   // not known, because this computer is offline or the peer is still reading its state or counting
	SafetyLost     Safety = "lost"      // at least one item has no copy online
	SafetyShort    Safety = "short"     // copies are missing, and a person must do something about it
	SafetyBusy     Safety = "busy"      // copies are missing, and the members are making them
	SafetyNotFound Safety = "not_found" // some items were never found, or only in part, and all others have their copies
	SafetySafe     Safety = "safe"      // every item has all its copies, but lists may be incomplete
)

// ItemState is the state of a pinned CID.
type ItemState string

const (
	ItemSafe     ItemState = "safe"     // the CID has at least its minimum number of copies
	ItemPartial  ItemState = "partial"  // only a part of the data was ever found, and that part has its minimum number of copies
	ItemFetching ItemState = "fetching" // a member is fetching a missing copy
	ItemWaiting  ItemState = "waiting"  // a member will fetch a missing copy later, and nobody has to do anything
	ItemShort    ItemState = "short"    // copies are missing, and a person must do something about it
	ItemFailed   ItemState = "failed"   // no IPFS node that is online has the data
	ItemLost     ItemState = "lost"     // only members that are offline, or whose disk is away, have the data

	ItemIncomplete ItemState = "incomplete" // only for a list: some rows have not been found, or only in part, and all others have their copies
)

// ParseItemState returns the state with the given name.
func ParseItemState(name string) (ItemState, error) {
	if !slices.Contains(ItemStates(), ItemState(name)) {
		return "", pinset.Invalid("state %q: want one of %s", name, fmt.Sprint(ItemStates()))
	}
	return ItemState(name), nil
}

// ItemStates returns all values of ItemState, the best first.
func ItemStates() []ItemState {
	return []ItemState{ItemSafe, ItemIncomplete, ItemPartial, ItemFetching, ItemWaiting, ItemShort, ItemFailed, ItemLost}
}

// Cause is the class of a missing copy, from which the state of its item follows. People read its pinset.Reason.
type Cause string

const (
	CauseFetching    Cause = "fetching"    // the member is fetching it
	CauseUnconfirmed Cause = "unconfirmed" // the member has not reported yet whether it has the item, for example because the pin has just changed
	CauseQueued      Cause = "queued"      // the member fetches other items first
	CausePaused      Cause = "paused"      // fetching is paused, or allowed only at certain hours
	CauseOffline     Cause = "offline"     // the member is offline
	CauseDiskAway    Cause = "disk_away"   // the member's IPFS node or its disk does not work
	CauseFull        Cause = "full"        // the member refuses the copy
	CauseNoProvider  Cause = "no_provider" // no IPFS node that is online has the data
	CauseNoNetwork   Cause = "no_network"  // no member has ever had the data, and this one cannot reach the public IPFS network to search for it
	CauseError       Cause = "error"       // the member's IPFS node reports an error
	CauseTooFew      Cause = "too_few"     // the cluster has too few members for this number of copies
	CauseUnfinished  Cause = "unfinished"  // a user is still adding the item, or a member is still splitting it
)

// MissingCopy describes a copy that a member should have but does not have.
type MissingCopy struct {
	Cause    Cause           `json:"cause"`
	Reason   pinset.Reason   `json:"reason,omitempty"` // the exact reason, as the member or the allocation has given it
	Peer     peer.ID         `json:"peer,omitempty"`   // member that should make the copy, or that has one but is offline; "" for CauseTooFew
	Name     string          `json:"peername,omitempty"`
	Since    time.Time       `json:"since,omitzero"` // when the member went offline, or when the problem began
	Retry    time.Time       `json:"retry_at,omitzero"`
	Error    string          `json:"error,omitempty"` // the message of the member's IPFS node
	Progress pinset.Progress `json:"progress,omitzero"`
	Left     time.Duration   `json:"left,omitempty"` // estimated time until the copy is complete in nanoseconds, 0 if not known
}

// refusesAnyway reports whether the member would also refuse the copy if it lent more.
func (m MissingCopy) refusesAnyway() bool {
	return m.Cause == CauseFull && m.Reason.IsTrouble() && !m.Reason.NeedsLentSpace()
}

// TemporaryCopy says why a member still has an item.
type TemporaryCopy struct {
	Peer   peer.ID       `json:"peer"`
	Reason pinset.Reason `json:"reason"`
}

// Item is a pinned CID or a list of addresses, with its state in the cluster.
type Item struct {
	Pin     pinset.Pin    `json:"pin,omitzero"` // missing for a list; if several owners have pinned the CID, the pin of the first owner in alphabetical order
	State   ItemState     `json:"state"`
	Size    uint64        `json:"size"` // size in bytes, 0 if not known
	Copies  int           `json:"copies"`
	Online  int           `json:"copies_online"`     // like Copies, but only on the members that are online
	Want    int           `json:"want"`              // number of copies that the item needs to be safe, but never less than Copies
	Holders []peer.ID     `json:"holders,omitempty"` // members that have the item
	Missing []MissingCopy `json:"missing,omitempty"` // copies that do not exist yet, the most important one first

	Temporary []TemporaryCopy `json:"temporary,omitempty"` // only for a single item: copies on members to which it is not assigned

	Had bool `json:"had,omitempty"` // only set if there is no copy: whether a member has ever had the item, or what exists of it

	List *ListItem `json:"list,omitempty"` // set if the item is a list of addresses; it then has no pin, no holders and no copies of its own

	Split *pinset.SplitStatus `json:"split,omitempty"` // copies of the parts, if the item is split; each holder then has only a share

	Path *pinset.PathStatus `json:"path,omitempty"` // where the path leads, if the item is an address with one

	// Remnant is what the members keep if nobody has all of the item. Unless a member once had it, State,
	// Size and Missing are then about the remnant.
	Remnant *pinset.Remnant `json:"remnant,omitempty"`
	Keepers []peer.ID       `json:"keepers,omitempty"` // members that have the remnant

	Versions int  `json:"versions,omitempty"` // only in lists: number of versions, if this is the newest of several
	Older    bool `json:"older,omitempty"`    // only in lists: whether the item has a newer version
	Conflict bool `json:"conflict,omitempty"` // only in lists: whether this version and another one were made at the same time, and nobody has merged them

	MembersNeeded int `json:"members_needed"` // number of members that the item needs for its minimum of copies, or for its shards
}

// IsNotFound reports whether the members have searched for an item that none of them has ever had.
func (it *Item) IsNotFound() bool { return it.State == ItemFailed && !it.Had }

// IsCoded reports whether the item is kept with an erasure code. Copies then says how many whole
// copies would survive the same losses.
func (it *Item) IsCoded() bool { return it.Split != nil && it.Split.Raid != 0 }

// Obstacle counts the items that lack copies for the same reason. An item can count for
// several reasons.
type Obstacle struct {
	MissingCopy
	Items int    `json:"items"`
	Rows  int    `json:"rows,omitempty"` // how many of these are rows of lists, which count one by one here
	Bytes uint64 `json:"bytes"`          // total size of the counted items, without those of unknown size
}

// Affected counts CIDs that lack copies.
type Affected struct {
	Items int `json:"items"`
	Rows  int `json:"rows,omitempty"` // as in Obstacle
}

func (a Affected) with(it Item) Affected {
	a.Items++
	if isRow(it.Pin) {
		a.Rows++
	}
	return a
}

// String returns a text such as "2 items and 30 addresses".
func (a Affected) String() string {
	rows := humanize.Comma(int64(a.Rows)) + " addresses"
	if a.Rows == 1 {
		rows = "1 address"
	}

	switch a.Rows {
	case 0:
		return countItems(a.Items)
	case a.Items:
		return rows
	}
	return countItems(a.Items-a.Rows) + " and " + rows
}

// Overview answers whether all items are safe, and what is missing if they are not.
type Overview struct {
	State     Safety            `json:"state"`
	Reading   bool              `json:"reading,omitempty"` // whether the peer is still reading its state after a start
	At        time.Time         `json:"at"`                // time at which this peer last knew whether the items are safe; earlier than now if it hears no other member
	Items     int               `json:"items"`
	Counts    map[ItemState]int `json:"counts"`                  // number of items in each state
	Here      int               `json:"here"`                    // number of copies that this computer has, with those of older versions
	Copies    int               `json:"copies"`                  // minimum number of copies according to the cluster's policy
	Fewest    int               `json:"fewest"`                  // smallest number of copies that any item has
	Obstacles []Obstacle        `json:"obstacles"`               // reasons why members cannot make the missing copies now, the one with the most items first
	Fetching  []Item            `json:"fetching"`                // some of the items that members are fetching now
	Missing   uint64            `json:"missing"`                 // number of bytes that the members still have to fetch
	Left      time.Duration     `json:"left"`                    // estimated time until all missing copies exist, in nanoseconds; 0 if not known
	NeedSpace uint64            `json:"need_space"`              // disk space that the members would have to lend in addition, in bytes
	NeedAt    []SpaceNeed       `json:"need_space_at,omitempty"` // members that would make missing copies if they lent more, the largest amount first

	Words   map[Word]int               `json:"words,omitempty"`   // number of items for each word that people read
	Reasons map[pinset.Reason]Affected `json:"reasons,omitempty"` // what the obstacles with each reason affect together

	New       bool `json:"new,omitempty"`       // whether the cluster has never had a second member
	Volunteer bool `json:"volunteer,omitempty"` // whether the items belong to another cluster, so that one copy is enough

	FewestOnline  int  `json:"fewest_online"`   // like Fewest, but only on the members that are online
	Coded         bool `json:"coded,omitempty"` // whether an item has an erasure code; for it, Fewest counts the whole copies that would survive the same losses
	MembersNeeded int  `json:"members_needed"`  // largest number of members that an item needs for its minimum of copies, or for its shards

	NotFound int `json:"not_found,omitempty"` // number of the failed items that no member has ever had; they are no alarm

	Holes bool `json:"holes,omitempty"` // whether some data was not found, also of an item or list that is in a worse state

	Short int `json:"short,omitempty"` // number of CIDs with fewer copies than their minimum

	Counting bool          `json:"counting,omitempty"` // whether the latest changes are still being counted; the figures are then older, and the state is never safe
	Age      time.Duration `json:"age,omitempty"`      // only while counting: age of the figures in nanoseconds

	Revision string `json:"revision,omitempty"` // only with follow: a text that changes whenever pins, copies, members or problems change
}

// ItemQuery selects and sorts items.
type ItemQuery struct {
	Search string      `query:"search"`                                  // words that the name contains, regardless of upper and lower case; or a CID, or at least its first eight characters
	States []ItemState `query:"state"`                                   // only items in one of these states, separated by commas: safe, incomplete, partial, fetching, waiting, short, failed, lost
	Words  []Word      `query:"word"`                                    // only items with one of these words, separated by commas, such as: not found
	Here   bool        `query:"here"`                                    // only items that this computer has
	Peer   peer.ID     `query:"peer"`                                    // peer ID of a member; only items with a missing copy that this member should have
	Holder peer.ID     `query:"holder"`                                  // peer ID of a member; only items that this member has
	Only   bool        `query:"only"`                                    // with holder: only items that no other member has
	With   []peer.ID   `query:"with"`                                    // with only: peer IDs of further members, separated by commas; only items that would be lost without the holder and all of these
	Order  ItemOrder   `query:"sort" oneof:"newest,oldest,name,largest"` // newest (the default), oldest, name or largest
	Before time.Time   `query:"before"`                                  // only items that were added before this time, such as 2027-01-31T12:00:00Z, or 2h for two hours ago
	Offset int         `query:"offset"`                                  // number of items to leave out at the beginning
	Limit  int         `query:"limit" default:"50" max:"1000"`           // maximum length of the list, 50 by default

	Owner string // owner of the pins, where "" is the default owner; used only if Owned is set
	Owned bool
}

// Finds reports whether the query's search text matches a pin.
func (q *ItemQuery) Finds(p *pinset.Pin) bool {
	if q.Search == "" || strings.HasPrefix(p.CID.String(), q.Search) {
		return true
	}
	name := strings.ToLower(p.Name)
	for word := range strings.FieldsSeq(strings.ToLower(q.Search)) {
		if !strings.Contains(name, word) {
			return false
		}
	}
	return true
}

// ItemOrder is the order of a list of items.
type ItemOrder string

const (
	ItemsNewest  ItemOrder = "newest"
	ItemsOldest  ItemOrder = "oldest"
	ItemsByName  ItemOrder = "name"
	ItemsLargest ItemOrder = "largest"
)

// ItemPage is one page of the items that match an ItemQuery.
type ItemPage struct {
	Items  []Item            `json:"items"`
	Total  int               `json:"total"`           // number of items on all pages
	Counts map[ItemState]int `json:"counts"`          // number of items in each state, even if the query selects only some states
	Words  map[Word]int      `json:"words,omitempty"` // like Counts, for the words that people read
	Here   int               `json:"here"`            // number of items that this computer has
	All    int               `json:"all"`             // number of items in all states, even if the query selects only some
	Newer  int               `json:"newer"`           // number of items that were added after ItemQuery.Before

	Counting bool `json:"counting,omitempty"` // whether the latest changes are still being counted, so that the numbers are older

	versions map[versionKey]int // result of countVersions
}

// SpaceNeed is the disk space that one member would have to lend in addition.
type SpaceNeed struct {
	Peer  peer.ID `json:"peer"`
	Name  string  `json:"peername"`
	Self  bool    `json:"self,omitempty"` // whether the member is the responding peer
	Bytes uint64  `json:"bytes"`
}

// Lost returns how many items have had a copy, and have none online now.
func (o *Overview) Lost() int { return o.Counts[ItemLost] + o.Counts[ItemFailed] - o.NotFound }

// Partial returns how many items were found only in part, and have the copies of that part.
func (o *Overview) Partial() int { return o.Counts[ItemPartial] }

// NeedHere returns how many more bytes the responding peer should lend, or 0 if that would not help.
func (o *Overview) NeedHere() uint64 {
	for _, n := range o.NeedAt {
		if n.Self {
			return n.Bytes
		}
	}
	return 0
}
