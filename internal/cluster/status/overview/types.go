package overview

import (
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Item is a pinned CID or a list of addresses, with its state in the cluster.
type Item struct {
	Pin pinset.Pin `json:"pin,omitzero"` // missing for a list; if several owners have pinned the CID, one of their pins
	judge.Answer

	List *ListItem `json:"list,omitempty"` // set if the item is a list of addresses; it then has no pin, no holders and no copies of its own

	Versions int  `json:"versions,omitempty"` // only in lists: number of versions, if this is the newest of several
	Older    bool `json:"older,omitempty"`    // only in lists: whether the item has a newer version
	Conflict bool `json:"conflict,omitempty"` // only in lists: whether this version and another one were made at the same time, and nobody has merged them
}

// Obstacle counts the items that lack copies for the same reason. An item can count for
// several reasons.
type Obstacle struct {
	judge.MissingCopy
	Items int    `json:"items"`
	Rows  int    `json:"rows,omitempty"`  // how many of these are rows of lists, which count one by one here
	Older int    `json:"older,omitempty"` // how many of these are older versions
	Bytes uint64 `json:"bytes"`           // total size of the counted items, without those of unknown size
}

// Affected counts entries of the list of items, such as those that lack copies.
type Affected struct {
	Items int `json:"items"`
	Rows  int `json:"rows,omitempty"`  // as in Obstacle
	Older int `json:"older,omitempty"` // as in Obstacle
}

// AffectedBy counts the entries that the pins of one CID have in the list of items.
func AffectedBy(pins []pinset.Pin, newest pinset.Newest) Affected {
	return affected(AreRows(pins), countItemsOf(pins, nil), countItemsOf(pins, newest))
}

// affected counts the entries of one CID. Some are current, and the others are older versions.
func affected(isRow bool, entries, current int) Affected {
	if isRow {
		return Affected{Items: 1, Rows: 1}
	}
	return Affected{Items: max(entries, 1), Older: entries - current}
}

// Plus returns the sum of two counts.
func (a Affected) Plus(b Affected) Affected {
	return Affected{a.Items + b.Items, a.Rows + b.Rows, a.Older + b.Older}
}

// String returns a text such as "2 items, 1 older version and 30 addresses".
func (a Affected) String() string {
	var parts []string
	if items := a.Items - a.Rows - a.Older; items > 0 || a.Items == 0 {
		parts = append(parts, countItems(items))
	}
	if a.Older > 0 {
		parts = append(parts, humanize.Comma(int64(a.Older))+english.PluralWord(a.Older, " older version", " older versions"))
	}
	if a.Rows > 0 {
		parts = append(parts, humanize.Comma(int64(a.Rows))+english.PluralWord(a.Rows, " address", " addresses"))
	}
	return english.WordSeries(parts, "and")
}

// In returns what the overview counts in some states.
func (o *Overview) In(states ...pinset.State) (a Affected) {
	for _, s := range states {
		a = a.Plus(Affected{Items: o.Counts[s], Older: min(o.Older[s], o.Counts[s])})
	}
	return a
}

// All returns what Items counts.
func (o *Overview) All() Affected {
	return Affected{Items: o.Items, Older: o.In(pinset.States()...).Older}
}

// Overview answers whether everything is all right, and what is missing if it is not.
type Overview struct {
	Verdict  pinset.Verdict   `json:"verdict"`         // danger, alone, attention, unknown, busy, noted or ok
	Title    string           `json:"title"`           // the verdict for people: a sentence without a period
	About    []pinset.State   `json:"about,omitempty"` // the states that the title counts
	Findings []health.Finding `json:"findings"`        // all problems and notes, the most severe first
	Ending   Ending           `json:"ending,omitzero"`

	State     pinset.State         `json:"state"`             // that of the worst item; unknown while this peer is counting, or hears no other member
	CutOff    bool                 `json:"cut_off,omitempty"` // whether this peer hears no other member
	Reading   bool                 `json:"reading,omitempty"` // whether the peer is still reading its state after a start
	At        time.Time            `json:"at"`                // time at which this peer last knew whether the items are safe; earlier than now if it hears no other member
	Items     int                  `json:"items"`
	Lists     int                  `json:"lists,omitempty"`         // how many of the items are lists of addresses
	Counts    map[pinset.State]int `json:"counts"`                  // number of items in each state
	Older     map[pinset.State]int `json:"older,omitempty"`         // how many of these are older versions, which count only while they lack copies
	Here      int                  `json:"here"`                    // number of copies that this computer has, with those of older versions
	Copies    int                  `json:"copies"`                  // minimum number of copies according to the cluster's policy
	Fewest    int                  `json:"fewest"`                  // smallest number of copies that any item has
	Obstacles []Obstacle           `json:"obstacles"`               // reasons why members cannot make the missing copies now, the one with the most items first
	Fetching  []Item               `json:"fetching"`                // some of the items that members are fetching now
	Missing   uint64               `json:"missing"`                 // number of bytes that the members still have to fetch
	Left      time.Duration        `json:"left"`                    // estimated time until all missing copies exist, in nanoseconds; 0 if not known
	NeedSpace uint64               `json:"need_space"`              // disk space that the members would have to lend in addition, in bytes
	NeedAt    []SpaceNeed          `json:"need_space_at,omitempty"` // members that would make missing copies if they lent more, the largest amount first

	Reasons map[pinset.Reason]Affected `json:"reasons,omitempty"` // what the obstacles with each reason affect together

	Linked    bool `json:"linked,omitempty"`    // whether all data is stored in one lower cluster, which makes the copies
	New       bool `json:"new,omitempty"`       // whether the cluster has never had a second member
	Volunteer bool `json:"volunteer,omitempty"` // whether the items belong to another cluster, so that one copy is enough

	OneCopy Affected `json:"one_copy,omitzero"` // items that have one copy, and need no more; not counted for a single owner

	FewestOnline  int  `json:"fewest_online"`   // like Fewest, but only on the members that are online
	Coded         bool `json:"coded,omitempty"` // whether an item has an erasure code; for it, Fewest counts the whole copies that would survive the same losses
	MembersNeeded int  `json:"members_needed"`  // largest number of members that an item needs for its minimum of copies, or for its shards

	Holes bool `json:"holes,omitempty"` // whether some data was not found, also of an item or list that is in a worse state

	Coming int `json:"coming,omitempty"` // number of assigned copies that members who are online still have to make, but at least one for each CID that has to move; the items can be safe meanwhile

	Moving Affected `json:"moving,omitzero"` // items that have their minimum only with surplus copies, such as those of a member that drains

	Short   int `json:"short,omitempty"`   // number of CIDs with fewer copies than their minimum
	Stalled int `json:"stalled,omitempty"` // number of those that wait, and have made no progress for a day or expect no copy

	Counting bool          `json:"counting,omitempty"` // whether the latest changes are still being counted; the figures are then older, and the state is unknown
	Age      time.Duration `json:"age,omitempty"`      // only while counting: age of the figures in nanoseconds

	Revision string `json:"revision,omitempty"` // only with follow: a text that changes whenever pins, copies, members or problems change
}

// ItemQuery selects and sorts items.
type ItemQuery struct {
	Search string         `query:"search"`                                  // words that the name contains, regardless of upper and lower case; or a CID, or at least its first eight characters
	States []pinset.State `query:"state"`                                   // only items in one of these states, separated by commas: unknown, safe, partly_found, not_found, fetching, waiting, short_of_copies, refused, lost, no_copy_online
	Here   bool           `query:"here"`                                    // only items that this computer has
	Rows   bool           `query:"rows"`                                    // also the rows of lists, which otherwise only a search finds
	Peer   peer.ID        `query:"peer"`                                    // peer ID of a member; only items with a missing copy that this member should have
	Holder peer.ID        `query:"holder"`                                  // peer ID of a member; only items that this member has
	Only   bool           `query:"only"`                                    // with holder: only items that no other member has
	With   []peer.ID      `query:"with"`                                    // with only: peer IDs of further members, separated by commas; only items that would be lost without the holder and all of these
	Order  ItemOrder      `query:"sort" oneof:"newest,oldest,name,largest"` // newest (the default), oldest, name or largest
	Before time.Time      `query:"before"`                                  // only items that were added before this time, such as 2027-01-31T12:00:00Z, or 2h for two hours ago
	Offset int            `query:"offset"`                                  // number of items to leave out at the beginning
	Limit  int            `query:"limit" default:"50" max:"1000"`           // maximum length of the list, 50 by default

	Owner string // owner of the pins, where "" is the default owner; used only if Owned is set
	Owned bool
}

// Finds reports whether the query's search text matches a pin.
func (q *ItemQuery) Finds(p *pinset.Pin) bool {
	if q.Search == "" || strings.HasPrefix(p.CID.String(), q.Search) {
		return true
	}
	name := fold(p.Name)
	for word := range strings.FieldsSeq(fold(q.Search)) {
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
	Items  []Item               `json:"items"`
	Total  int                  `json:"total"`  // number of items on all pages
	Counts map[pinset.State]int `json:"counts"` // number of items in each state, even if the query selects only some states
	Here   int                  `json:"here"`   // number of items that this computer has
	All    int                  `json:"all"`    // number of items in all states, even if the query selects only some
	Newer  int                  `json:"newer"`  // number of items that were added after ItemQuery.Before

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
func (o *Overview) Lost() int { return o.Counts[pinset.StateLost] + o.Counts[pinset.StateNoCopyOnline] }

// IsAboutAlarm reports whether the title counts items for which somebody has to act, now or if it lasts.
func (o *Overview) IsAboutAlarm() bool {
	return slices.ContainsFunc(o.About, pinset.State.IsAlarm) || o.Stalled > 0
}

// IsAboutSource reports whether the title is about a source that needs attention, and counts no items.
func (o *Overview) IsAboutSource() bool {
	return o.Verdict == pinset.VerdictAttention && !o.IsAboutAlarm() && slices.ContainsFunc(o.Findings, health.Finding.IsSourceAlarm)
}

// Ending counts the items that will go, without older versions.
type Ending struct {
	Items int       `json:"items"`
	First time.Time `json:"first"` // when the first of them will go
}

func (e *Ending) add(items int, until time.Time) {
	if items > 0 && (e.Items == 0 || until.Before(e.First)) {
		e.First = until
	}
	e.Items += items
}

// Text returns a sentence such as "1 item is kept only until 7 January", without a period.
func (e Ending) Text(now time.Time) string {
	if e.Items == 1 {
		return "1 item is kept only " + pinset.FormatUntil(e.First, now)
	}
	return countItems(e.Items) + " will expire, and the first is kept only " + pinset.FormatUntil(e.First, now)
}

// NeedHere returns how many more bytes the responding peer should lend, or 0 if that would not help.
func (o *Overview) NeedHere() uint64 {
	for _, n := range o.NeedAt {
		if n.Self {
			return n.Bytes
		}
	}
	return 0
}

// HasDrained reports whether no item needs the copies of a draining member any more. It can keep some until their grace ends.
func (o *Overview) HasDrained(p *pinset.Peer) bool {
	return p.State == "draining" && o.State == pinset.StateSafe && o.Moving.Items == 0
}
