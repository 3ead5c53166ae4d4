package history

import (
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Removed is a removed pin, which can still be restored for some time.
type Removed struct {
	Pin             pinset.Pin `json:"pin"`
	By              peer.ID    `json:"removed_by"`       // member that removed the pin
	At              time.Time  `json:"removed_at"`       // when the responding peer learned that the pin was removed
	RestorableUntil time.Time  `json:"until"`            // time until which the pin is remembered; its data usually goes earlier
	Change          Change     `json:"change,omitempty"` // if set, the pin is still there, and Pin has the options from before this change

	Act       string `json:"act,omitempty"`        // the same for versions that one act has removed; missing if only the time can tell that
	ItemStays bool   `json:"item_stays,omitempty"` // whether only this version was removed, and its item still has others

	// The list of removed pins also says whether the data is still there.
	Holders   []peer.ID `json:"holders,omitempty"`   // members that still have the data
	DataUntil time.Time `json:"data_until,omitzero"` // when the last of them deletes it, but not later than RestorableUntil
	Fresh     bool      `json:"fresh,omitempty"`     // whether the data can go before DataUntil, because it is fresh trash that gives way when space is needed
	NotAsked  int       `json:"not_asked,omitempty"` // number of members that are offline or did not answer, and may have the data, too
	InParts   bool      `json:"in_parts,omitempty"`  // whether each holder has only some parts; DataUntil is then when the first data goes
	Partial   bool      `json:"partial,omitempty"`   // whether the holders together lack some of the data
	Garbage   int       `json:"garbage,omitempty"`   // number of other members that have some or all of it, but not in the trash
	Unknown   bool      `json:"unknown,omitempty"`   // whether the list of its parts cannot be read, so that nobody was asked for them
}

// Change is a change of a pin that counts as a removal.
type Change string

// The kinds of such changes.
const (
	OneCopy       Change = "one-copy"       // only one holder is left
	EarlierExpiry Change = "earlier-expiry" // the pin expires earlier than before
)

// actTime is how long a removal without a mark can take.
const actTime = time.Minute

// WasRemoved reports whether the pin is gone. Otherwise, it is still there after a Change.
func (r *Removed) WasRemoved() bool { return r.Change == "" }

// Together reports whether one act has removed two versions of an item. Removals without a mark come version by
// version, so they belong together if they are close in time.
func (r *Removed) Together(other *Removed) bool {
	isClose := r.By == other.By && r.At.Sub(other.At).Abs() <= actTime
	return r.Act == other.Act && (r.Act != "" || isClose)
}

// GroupRemoved puts the versions of an item together that a member has removed in one go, the newest
// version first. Those whose data is gone stay apart from the others.
func GroupRemoved(all []Removed) (items [][]Removed) {
	belongsTo := func(r, other *Removed) bool {
		return r.Change == other.Change && r.Together(other) && (len(r.Holders) > 0) == (len(other.Holders) > 0)
	}
	latest := map[pinset.ItemKey]int{} // index in items
	for _, r := range all {
		i, found := latest[r.Pin.ItemKey()]
		if !found || !belongsTo(&r, &items[i][0]) {
			i = len(items)
			latest[r.Pin.ItemKey()] = i
			items = append(items, nil)
		}
		items[i] = append(items[i], r)
	}

	for _, versions := range items {
		slices.SortStableFunc(versions, func(a, b Removed) int { return pinset.CompareVersions(b.Pin, a.Pin) })
	}
	return items
}

// NameRemoved says what one group of GroupRemoved is: the item with this name, or some of its versions.
func NameRemoved(name string, group []Removed) string {
	if !group[0].ItemStays {
		return name
	}
	var numbers []int
	for _, r := range group {
		numbers = append(numbers, r.Pin.VersionNumber())
	}
	return pinset.NameVersions(name, numbers...)
}

// CountRemoved returns a text such as "2 items and 1 version".
func CountRemoved(all []Removed) string {
	items := map[pinset.ItemKey]bool{}
	versions := 0
	for _, r := range all {
		if r.ItemStays {
			versions++
		} else {
			items[r.Pin.ItemKey()] = true
		}
	}
	return pinset.CountItems(len(items), versions)
}

// InTrash reports whether members keep data that a restore would save.
func (r *Removed) InTrash(now time.Time) bool {
	return len(r.Holders) > 0 || !r.WasRemoved() && now.Before(r.DataUntil)
}

// IsStored reports whether a member that is online has the data, or some of it.
func (r *Removed) IsStored() bool { return len(r.Holders)+r.Garbage > 0 }

// IsGone reports whether all members have said that they no longer have the data.
func (r *Removed) IsGone(now time.Time) bool {
	return !r.InTrash(now) && r.NotAsked+r.Garbage == 0 && !r.Unknown
}

// Done says what has happened to the pin, such as "removed".
func (r *Removed) Done() string {
	switch r.Change {
	case OneCopy:
		return "left with one copy"
	case EarlierExpiry:
		return "set to expire"
	}
	return "removed"
}

// Restored is a pin that is back.
type Restored struct {
	Pin     api.Pin `json:"pin"`
	Warning string  `json:"warning,omitempty"` // what the user should know about the data, or "" if members have all of it
	Missing bool    `json:"missing,omitempty"` // whether the members that are online certainly lack some of the data

	ItemStayed bool `json:"item_stayed,omitempty"` // whether only this version is back, because its item was not removed
}

func (r *Removed) restored(p pinset.Pin) Restored {
	out := Restored{Pin: api.Pin{Pin: p}, ItemStayed: r.ItemStays}
	if len(r.Holders) == 0 || r.Partial {
		out.Warning = r.Data()
		out.Missing = r.Garbage == 0 && !r.Unknown
	}
	return out
}

// RemovedFilter selects removed pins. The zero RemovedFilter selects all removed pins.
type RemovedFilter struct {
	pinset.PinQuery
	CIDs  []cid.Cid
	Keys  []string  // if there are any, selects only these pins and those of CIDs
	User  *string   // selects only pins with this result of pinset.UserOf
	Since time.Time // selects pins that were removed at this time or later
	By    peer.ID   // selects pins that this member has removed; "" for all
}

// Match reports whether the filter selects the given removed pin.
func (f *RemovedFilter) Match(r *Removed) bool {
	if !f.PinQuery.Match(&r.Pin) || r.At.Before(f.Since) || f.By != "" && r.By != f.By {
		return false
	}
	if f.User != nil && pinset.UserOf(r.Pin.Owner) != *f.User {
		return false
	}
	if len(f.CIDs)+len(f.Keys) == 0 || slices.Contains(f.Keys, r.Pin.Key()) {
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
	CID    string    `json:"cid"` // as in the list of pins
	Name   string    `json:"name,omitempty"`
	Owner  string    `json:"owner,omitempty"`
	Kept   bool      `json:"kept"`   // whether a member's removal of the pin had no effect, because another member changed the pin at the same time
	Winner peer.ID   `json:"winner"` // author of the change that took effect
	Others []peer.ID `json:"others"` // authors of the other changes

	Rivals []Rival `json:"rivals,omitempty"` // what became of the other changes; missing with kept, and if an older version has seen the merge
}

// Rival is a change of a pin that another change has won against.
type Rival struct {
	By peer.ID `json:"by"`

	// Stays is set if the member has added the same data as another item. Both items stay, and nothing is lost.
	Stays   bool           `json:"stays,omitempty"`
	Name    string         `json:"name,omitempty"`    // name of the pin as this member has written it
	Options []OptionChoice `json:"options,omitempty"` // the options in which the changes differ; none if it stays
}

// OptionChoice is an option of a pin with two values. An option that is not set has the value "".
type OptionChoice struct {
	Name string `json:"name"`
	Won  string `json:"won"`
	Lost string `json:"lost"`
}

func (r *Removed) dataEnd() string {
	end := r.DataUntil.Local().Format("2006-01-02 15:04")
	if r.Fresh && r.Pin.Rescued {
		return end + ", or for one hour after the removal if its space is needed, because it is fresh trash"
	}
	if r.Fresh {
		return end + ", or until its space is needed, because it is fresh trash"
	}
	return end
}

// Data tells the user whether the data of a removed pin is still there.
func (r *Removed) Data() string {
	switch n := len(r.Holders); {
	case r.Change == OneCopy:
		return "the other copies stay in the trash until " + r.DataUntil.Local().Format("2006-01-02 15:04") + ", unless it is emptied"
	case r.Change == EarlierExpiry:
		return "it now expires on " + r.DataUntil.Local().Format("2006-01-02 15:04")
	case r.Garbage > 0 && (n == 0 || r.Partial):
		return "the trash does not protect its data; members may still have all of it"
	case r.Unknown:
		return "no member that is online has the list of its parts, so pinfold cannot tell who has the data"
	case n > 0 && r.Partial && r.NotAsked > 0:
		return "the members that are online have only some of the data"
	case n > 0 && r.Partial:
		return "the members have only some of the data"
	case n > 1 && r.InParts:
		return fmt.Sprintf("%d members together have the data until %s", n, r.dataEnd())
	case n == 1:
		return "1 member has the data until " + r.dataEnd()
	case n > 1:
		return fmt.Sprintf("%d members have the data until %s", n, r.dataEnd())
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
	Peer    peer.ID       `json:"peer"`
	Name    string        `json:"name"`
	Freed   pinset.Amount `json:"freed"`
	Waiting pinset.Amount `json:"waiting,omitzero"` // stays until the member's owner accepts the request, or its own time is over
	Error   string        `json:"error,omitempty"`  // why the member has not emptied its trash, or ""

	Erasure pinset.Erasure `json:"erasure,omitempty"` // erased, left-to-kubo or left-to-cluster; unless it is erased, the data can still be on a disk, and freed is an upper bound
}

// Accepted says what this peer has deleted from its trash.
type Accepted struct {
	pinset.Amount
	Erasure pinset.Erasure `json:"erasure,omitempty"` // erased, left-to-kubo or left-to-cluster; unless it is erased, the data can still be on a disk, and bytes is an upper bound
}
