// Package health defines findings (current problems) and events (what has happened).
package health

import (
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Severity tells how urgent a finding is.
type Severity string

const (
	Info    Severity = "info"    // a tip, which does not change the verdict
	Note    Severity = "note"    // nobody has to act, but not everything is all right
	Unknown Severity = "unknown" // a check cannot run, or another proof is missing
	Warning Severity = "warning" // somebody has to act, and the advice ends the problem
	Error   Severity = "error"   // like Warning, but urgent
)

// Finding is a current problem. `pinfold health` shows it until it is solved.
type Finding struct {
	Code        string    `json:"code"` // name of the problem for scripts, such as "ipfs-offline"; it stays the same in later versions
	Severity    Severity  `json:"severity"`
	Title       string    `json:"title"` // description of the problem in one line
	Detail      string    `json:"detail,omitempty"`
	pinset.Todo           // what the user can do about the problem
	Since       time.Time `json:"since,omitzero"`
	Peer        peer.ID   `json:"peer,omitempty"` // set if the problem is on the computer of this other member

	QuietUntil time.Time `json:"-"` // nobody is notified before this time
}

// IsAlarm reports whether somebody has to act.
func (f Finding) IsAlarm() bool { return f.Severity.AtLeast(Warning) }

// SourceCode begins the code of each finding about a followed source.
const SourceCode = "source-"

// IsSourceAlarm reports whether a source is not saved or has lost much, and this peer's user has to act.
// Its items can have all their copies, and still be out of date.
func (f Finding) IsSourceAlarm() bool { return f.IsAlarm() && strings.HasPrefix(f.Code, SourceCode) }

// Event is something that has happened. `pinfold events` shows the latest ones.
type Event struct {
	ID          uint64      `json:"id"` // number of the event; later events have higher numbers
	Time        time.Time   `json:"time"`
	Code        EventCode   `json:"code"`
	Severity    Severity    `json:"severity"`
	Text        string      `json:"text"`             // description of the event in one sentence
	Detail      string      `json:"detail,omitempty"` // the reason, if it is known
	pinset.Todo             // what the user can do
	Peer        peer.ID     `json:"peer,omitempty"`       // member that the event is about, or that made the change
	Name        string      `json:"peername,omitempty"`   // name of this member
	Items       []EventItem `json:"items,omitempty"`      // items that the event is about; a long list is cut off
	Count       int         `json:"item_count,omitempty"` // number of these items, including those that were cut off
	Problem     string      `json:"problem,omitempty"`    // code of the health finding that the event is about
}

// EventItem is an item that an event is about.
type EventItem struct {
	CID  string `json:"cid"`
	Name string `json:"name,omitempty"`
}

// EventCode is the kind of an event. It stays the same in later versions.
type EventCode string

const (
	EventJoined   EventCode = "member-joined"
	EventLeft     EventCode = "member-left"
	EventOffline  EventCode = "member-offline" // the member has been offline for ten minutes
	EventOnline   EventCode = "member-online"  // the member is back after EventOffline
	EventAdded    EventCode = "items-added"
	EventRemoved  EventCode = "items-removed"
	EventRestored EventCode = "items-restored"
	EventExpired  EventCode = "items-expired"
	EventRepaired EventCode = "copies-repaired" // a member has fetched damaged data again
	EventProblem  EventCode = "problem"         // a health check has found a problem
	EventSolved   EventCode = "problem-solved"
)

// Severities lists all severities, the least urgent first.
func Severities() []Severity { return []Severity{Info, Note, Unknown, Warning, Error} }

// AtLeast reports whether s is at least as urgent as another severity. The severity "" is
// the least urgent one.
func (s Severity) AtLeast(other Severity) bool {
	return slices.Index(Severities(), s) >= slices.Index(Severities(), other)
}

// Sort puts the most severe findings first, and otherwise keeps their order.
func Sort(findings []Finding) {
	rank := Severities()
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return slices.Index(rank, b.Severity) - slices.Index(rank, a.Severity)
	})
}
