package health

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// settleTime is how long a peer must be awake before it trusts what it sees, or does not see.
const settleTime = time.Duration(TenMinutes)

// wakeTime is how long a computer that has just woken up gets to find its network and its disks.
const wakeTime = 2 * time.Minute

// HasWatched reports whether a peer may trust that something is overdue. awake is the length of this waking
// so far, and sinceDue the sum of all wakings since it became due.
func HasWatched(awake, sinceDue time.Duration) bool {
	return awake >= wakeTime && max(awake, sinceDue) >= settleTime
}

// Alerter decides which problems are alarms, and which are news. It has no clock, disk or network. The
// zero value knows no problems. It is safe for concurrent use.
//
// Nothing that deletes data may ask it.
type Alerter struct {
	mu       sync.Mutex
	records  map[Problem]*record
	observed time.Time // the time of the last call of Observe
	events   []Event   // those that News has not returned yet
}

// Problem tells one problem from all others.
type Problem struct {
	Code    string `json:"code"`
	Subject string `json:"subject,omitempty"`
}

// record is what an Alerter remembers of a problem.
type record struct {
	Problem
	Peer      peer.ID   `json:"peer,omitempty"`
	Witnesses []peer.ID `json:"witnesses,omitempty"` // set once the problem has lasted for settleTime
	Began     time.Time `json:"began"`
	Fired     time.Time `json:"fired,omitzero"` // zero while it is pending
	Told      *message  `json:"told,omitempty"`
	Mute      *mute     `json:"mute,omitempty"`
	IsUnmuted bool      `json:"unmuted,omitempty"` // whether a person has ended a mute, so that no command begins another

	Watched time.Duration `json:"watched,omitempty"` // for how long short wakings have seen it since its next message became due

	last    Finding       // as its check has last returned it; zero after a restart
	gone    time.Duration // for how long the checks could have found it since then
	counted time.Time     // when its count has last changed
}

// Moment describes the peer at the time of a look at its problems.
type Moment struct {
	Now     time.Time
	Awake   time.Time // when the peer has started, or its computer has last woken up
	IsAdmin bool
	Unheard []peer.ID // the members that it does not hear
}

func (m Moment) isSettled() bool { return m.Now.Sub(m.Awake) >= settleTime }

// concerns reports whether this peer's user can cure a problem.
func (m Moment) concerns(f Finding) bool {
	switch f.Kind.CuredBy {
	case Owner:
		return f.Peer == "" || m.IsAdmin
	case Admins:
		return m.IsAdmin
	}
	return true
}

// Observe takes the findings of all checks. Call it at least once a minute.
func (t *Alerter) Observe(m Moment, found []Finding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	passed := max(0, min(m.Now.Sub(t.observed), m.Now.Sub(m.Awake)))
	t.observed = m.Now

	// Two findings of one problem count as the worse one.
	current := map[Problem]Finding{}
	for _, f := range found {
		other, isKnown := current[f.Problem()]
		if f.Kind.CanAlarm() && m.concerns(f) && (!isKnown || f.outweighs(other)) {
			current[f.Problem()] = f
		}
	}
	for _, f := range current {
		t.see(m, f, passed)
	}

	isUnheard := func(id peer.ID) bool { return slices.Contains(m.Unheard, id) }
	for _, r := range t.sorted() {
		if _, isCurrent := current[r.Problem]; isCurrent || slices.ContainsFunc(r.Witnesses, isUnheard) {
			continue
		}
		r.gone += passed
		if r.gone >= settleTime {
			t.forget(r)
		}
	}
}

func (f Finding) outweighs(other Finding) bool {
	if f.IsConfirmed != other.IsConfirmed {
		return other.IsConfirmed
	}
	return cmp.Or(f.Severity.rank()-other.Severity.rank(), f.Count-other.Count) > 0
}

// see updates the record of a problem that exists now.
func (t *Alerter) see(m Moment, f Finding, passed time.Duration) {
	r := t.records[f.Problem()]
	if r != nil && f.LastGood.After(r.Began) && !f.LastGood.After(m.Now) {
		t.forget(r)
		r = nil
	}
	if r == nil {
		r = &record{Problem: f.Problem(), Began: m.Now}
		t.put(r)
	}

	if f.Count != r.last.Count {
		r.counted = m.Now
	}
	r.last = f
	r.Peer = f.Peer
	r.gone = 0
	r.setBackTo(m.Now)

	age := m.Now.Sub(r.Began)
	if age >= settleTime {
		r.Witnesses = f.Witnesses
	}
	isDue := age >= time.Duration(f.Kind.For)
	if isDue && r.awaitsWatching(m) {
		r.Watched += passed
	}
	if isDue && r.Fired.IsZero() && (f.Kind.For == 0 || r.isWatched(m)) {
		r.Fired = m.Now
	}
	r.noteImprovement(m)
	t.updateMute(r, m.Now)
}

func (r *record) isWatched(m Moment) bool { return HasWatched(m.Now.Sub(m.Awake), r.Watched) }

// awaitsWatching reports whether only time awake stands between a problem that is due and its message.
func (r *record) awaitsWatching(m Moment) bool {
	isDelayed := r.last.Kind.For > 0 || r.last.Kind.Severity == Unknown
	isUntold := r.isNews(m.Now) || !r.Told.IsDelivered
	return isDelayed && isUntold && r.Watched < settleTime && !m.isSettled()
}

// setBackTo keeps a clock that was once ahead from postponing an alarm.
func (r *record) setBackTo(now time.Time) {
	times := []*time.Time{&r.Began, &r.Fired}
	if r.Told != nil {
		times = append(times, &r.Told.At)
	}
	for _, at := range times {
		if at.After(now) {
			*at = now
		}
	}
}

func (t *Alerter) put(r *record) {
	if t.records == nil {
		t.records = map[Problem]*record{}
	}
	t.records[r.Problem] = r
}

func (t *Alerter) forget(r *record) {
	delete(t.records, r.Problem)
	if r.Told != nil {
		t.note(r, EventSolved, "solved: "+r.Told.Title)
	}
}

func (t *Alerter) note(r *record, code EventCode, text string) {
	t.events = append(t.events, Event{Code: code, Severity: Info, Text: text, Problem: r.Code, Subject: r.Subject})
}

func (t *Alerter) sorted() []*record {
	return slices.SortedFunc(maps.Values(t.records), func(a, b *record) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject))
	})
}

// Judge returns findings as people see them: with their states, and the most severe first. It changes
// nothing, so they can be a part of those that Observe has got.
func (t *Alerter) Judge(m Moment, found []Finding) []Finding {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := slices.Clone(found)
	for i := range out {
		f := &out[i]
		if !f.Kind.CanAlarm() {
			continue
		}

		if m.concerns(*f) {
			f.State = t.stateOf(*f)
		}
		if f.State != Firing && f.State != Hidden {
			f.Severity = Note
		}
		if f.State == Muted {
			f.MutedUntil = t.records[f.Problem()].Mute.Until
			f.InOverview = false
			f.Todo = withoutMute(f.Todo)
		}
	}

	Sort(out)
	return out
}

func (t *Alerter) stateOf(f Finding) State {
	r := cmp.Or(t.records[f.Problem()], &record{})
	switch {
	case r.Mute != nil:
		return Muted
	case r.Fired.IsZero() && f.Kind.For > 0:
		return Pending
	case t.hides(f):
		return Hidden
	}
	return Firing
}

// hides reports whether a cause of a finding is firing. A cause that is cured goes on hiding while its
// record stays, because its effects take a while to end.
func (t *Alerter) hides(f Finding) bool {
	for _, cause := range t.records {
		if cause.Fired.IsZero() || cause.Mute != nil || !slices.Contains(f.Kind.HiddenBy, cause.Code) {
			continue
		}
		if cause.Peer == f.Peer || cause.last.Kind != nil && cause.last.Kind.AffectsAll {
			return true
		}
	}
	return false
}

// MarshalJSON returns what must outlast a restart. It stays the same while the problems do.
func (t *Alerter) MarshalJSON() ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return json.Marshal(t.sorted())
}

// UnmarshalJSON adds the problems in the result of MarshalJSON.
func (t *Alerter) UnmarshalJSON(raw []byte) error {
	var all []record
	if err := json.Unmarshal(raw, &all); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range all {
		t.put(&r)
	}
	return nil
}
