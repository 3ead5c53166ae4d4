package events

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

const (
	lasting  = time.Minute      // a problem becomes an event when it has lasted for this long
	unproven = time.Hour        // the same for a missing proof
	solved   = 10 * time.Minute // a problem counts as solved when it has not occurred for this long
)

// lastState is the state of the cluster at the last check. It is stored as JSON.
type lastState struct {
	Members  map[string]lastMember `json:"members"`  // members by peer ID; nil until this peer is a member
	Problems map[string]*problem   `json:"problems"` // health findings by problemKey
	Rights   *Rights               `json:"rights,omitempty"`
	Repairs  map[string]uint64     `json:"repairs,omitempty"` // number of repairs by peer ID
}

type lastMember struct {
	Name string `json:"name"`
	Away bool   `json:"away"`
}

type problem struct {
	Title string `json:"title"` // title of the health finding; "" until the problem has lasted long enough for an event

	began, seen time.Time
	delay       time.Duration // how long it must last
}

func (l *lastState) updateMembers(members []Member) (out []health.Event) {
	if members == nil {
		return nil
	}
	next := map[string]lastMember{}
	for _, m := range members {
		id := m.ID.String()
		was, known := l.Members[id]
		m.Away = m.Away || was.Away && m.Offline
		next[id] = lastMember{m.Name, m.Away}
		e := health.Event{Severity: health.Info, Peer: m.ID, Name: m.Name}
		switch {
		case l.Members == nil:
			continue
		case !known:
			e.Code, e.Text = health.EventJoined, m.Name+" joined the cluster"
		case m.Away && !was.Away:
			e.Code, e.Text = health.EventOffline, m.Name+" is offline"
			if !m.Doubted { // otherwise a health check says what to do
				e.Todo = pinset.Advise("no action is needed if they will be back. Otherwise: %s", pinset.DoPeersEvict.With(m.Name))
			}
		case was.Away && !m.Away:
			e.Code, e.Text = health.EventOnline, m.Name+" is online again"
		default:
			continue
		}
		out = append(out, e)
	}

	for _, id := range slices.Sorted(maps.Keys(l.Members)) {
		if _, ok := next[id]; !ok {
			e := health.Event{Code: health.EventLeft, Severity: health.Info, Name: l.Members[id].Name}
			e.Text = e.Name + " is no longer a member"
			_ = e.Peer.UnmarshalText([]byte(id)) // cannot fail, because peer.ID.String returned the text
			out = append(out, e)
		}
	}

	l.Members = next
	return out
}

// updateProblems returns events about problems that have begun or ended. It ignores short
// interruptions. A problem has lasted only for the time since this peer is awake.
func (l *lastState) updateProblems(now, awake time.Time, found []health.Finding) (out []health.Event) {
	if l.Problems == nil {
		l.Problems = map[string]*problem{}
	}
	for _, f := range found {
		key, delay := problemKey(f)
		p := l.Problems[key]
		if p == nil {
			p = &problem{began: now}
			l.Problems[key] = p
		}
		p.seen, p.delay = now, delay
		if p.Title == "" && min(now.Sub(p.began), now.Sub(awake)) >= delay {
			p.Title = f.Title
			out = append(out, health.Event{Code: health.EventProblem, Severity: eventSeverity(f), Text: f.Title, Detail: f.Detail, Todo: f.Todo, Problem: f.Code})
		}
	}

	for _, key := range slices.Sorted(maps.Keys(l.Problems)) {
		switch p := l.Problems[key]; {
		case p.Title == "" && p.seen != now:
			delete(l.Problems, key)
		case p.Title != "" && now.Sub(p.seen) >= solved:
			delete(l.Problems, key)
			code, _, _ := strings.Cut(key, " ")
			out = append(out, health.Event{Code: health.EventSolved, Severity: health.Info, Text: "solved: " + p.Title, Problem: code})
		}
	}
	return out
}

// eventSeverity returns the severity of the event about a problem. A proof that stays missing needs a person.
func eventSeverity(f health.Finding) health.Severity {
	if f.Severity == health.Unknown {
		return health.Warning
	}
	return f.Severity
}
