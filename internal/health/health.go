// Package health defines problems, and decides which of them a person must hear of.
//
// A Kind declares a problem once, with its severity, delay and cure. A check returns a Finding of that
// kind for as long as it sees the problem. The Alerter remembers the findings, gives each its State, and
// turns news into an Event. Views, metrics and notifications only read its results.
package health

import (
	"cmp"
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

	Subject    string    `json:"subject,omitempty"` // the source, member or item that tells this problem from others with its code
	Count      int       `json:"count,omitempty"`   // how many items it affects, if that is known
	State      State     `json:"state,omitempty"`   // pending, firing, hidden or muted; missing if it cannot become an alarm on this computer
	MutedUntil time.Time `json:"muted_until,omitzero"`
	InOverview bool      `json:"in_overview,omitempty"` // whether the overview's title, obstacles or members already say this

	// Only the Alerter reads these.
	Kind        *Kind     `json:"-"`
	LastGood    time.Time `json:"-"` // the latest evidence against the problem, after which its age begins again
	Witnesses   []peer.ID `json:"-"` // while one of these members is not heard, the problem can be out of sight without being solved
	IsConfirmed bool      `json:"-"` // whether the person at this computer has confirmed the command that has caused it
}

// State says what an Alerter makes of a problem. Pending and muted problems have the severity Note.
type State string

const (
	Pending State = "pending" // it is younger than the delay of its kind
	Firing  State = "firing"  // it is an alarm
	Hidden  State = "hidden"  // it is an alarm, but only its cause becomes a message
	Muted   State = "muted"   // a person has accepted it
)

// Problem returns what tells f from other findings.
func (f Finding) Problem() Problem { return Problem{f.Code, f.Subject} }

// About returns f with a subject.
func (f Finding) About(subject string) Finding {
	f.Subject = subject
	return f
}

// On returns f as a problem on another member's computer. That member is the subject, unless f has one.
func (f Finding) On(member peer.ID) Finding {
	f.Peer = member
	return f.SeenWith(member).About(cmp.Or(f.Subject, member.String()))
}

// SeenWith returns f with its Witnesses.
func (f Finding) SeenWith(members ...peer.ID) Finding {
	f.Witnesses = members
	return f
}

// Counting returns f with a count.
func (f Finding) Counting(n int) Finding {
	f.Count = n
	return f
}

// From returns f with the time at which the problem began.
func (f Finding) From(since time.Time) Finding {
	f.Since = since
	return f
}

// Because returns f with a detail.
func (f Finding) Because(detail string) Finding {
	f.Detail = detail
	return f
}

// WithCure returns f with more exact advice than that of its kind, unless that advice is empty.
func (f Finding) WithCure(cure pinset.Todo) Finding {
	if cure.Advice != "" {
		f.Todo = cure
	}
	return f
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
	Subject     string      `json:"subject,omitempty"`    // subject of this finding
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
	EventMuted    EventCode = "problem-muted"
	EventUnmuted  EventCode = "problem-unmuted"
	EventTest     EventCode = "test" // only a webhook gets this, when it is set
)

// Severities lists all severities, the least urgent first.
func Severities() []Severity { return []Severity{Info, Note, Unknown, Warning, Error} }

// AtLeast reports whether s is at least as urgent as another severity. The severity "" is
// the least urgent one.
func (s Severity) AtLeast(other Severity) bool { return s.rank() >= other.rank() }

func (s Severity) rank() int { return slices.Index(Severities(), s) }

// Sort puts the most severe findings first, and among equals a cause before what it hides, and a pending
// problem before other notes. Otherwise it keeps their order.
func Sort(findings []Finding) {
	states := []State{Firing, Hidden, Pending, Muted, ""}
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Or(b.Severity.rank()-a.Severity.rank(), slices.Index(states, a.State)-slices.Index(states, b.State))
	})
}

// WithoutNames returns a finding whose texts name no item and no source, for a client that may see only
// those of one owner. The caller must also clear Subject.
func (f Finding) WithoutNames() Finding {
	f.Title = "the cluster has the problem " + f.Code
	f.Detail = ""
	f.Todo = pinset.Todo{}
	return f
}

// FirstScanCode is the code of a followed folder that has no version yet.
const FirstScanCode = SourceCode + "first-scan"
