package health

import "time"

const (
	worseInterval  = 24 * time.Hour      // a count that rises is news at most this often
	repeatInterval = 30 * 24 * time.Hour // an alarm that stands is news again after this time
	leastRise      = 20                  // a warning's count is worse if it has doubled, and risen by this much
)

// level says how bad a problem is.
type level struct {
	Severity Severity `json:"severity"`
	Count    int      `json:"count,omitempty"`
}

func (f Finding) level() level { return level{f.Severity, f.Count} }

func (f Finding) isWorseThan(before level) bool {
	switch {
	case f.Severity != before.Severity:
		return f.Severity.AtLeast(before.Severity)
	case f.Severity == Error, f.Kind.CountsLosses:
		return f.Count > before.Count
	}
	return f.Count >= max(2*before.Count, before.Count+leastRise)
}

// noteImprovement lowers the counts that were told and accepted, so that new trouble below the old peak
// is worse. A count can also fall because a member is asleep, unless it counts losses.
func (r *record) noteImprovement(m Moment) {
	seesAll := len(m.Unheard) == 0 || r.last.Kind.CountsLosses
	if !seesAll || !m.isSettled() || m.Now.Sub(r.counted) < settleTime {
		return
	}

	if r.Told != nil {
		r.Told.Count = min(r.Told.Count, r.last.Count)
	}
	if r.Mute != nil {
		r.Mute.Count = min(r.Mute.Count, r.last.Count)
	}
}

// message is the last event that has told of a problem.
type message struct {
	level
	Title       string    `json:"title"`
	At          time.Time `json:"at"`
	IsDelivered bool      `json:"delivered,omitempty"`
}

// News returns an event for each alarm that is new, worse or due again, and for each problem that was
// solved or muted since the last call. judged is the result of Judge. isLost reports whether an event
// that was made at some time, and is not Delivered yet, should be made again.
func (t *Alerter) News(m Moment, judged []Finding, isLost func(Severity, time.Time) bool) []Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := t.events
	t.events = nil

	for _, f := range judged {
		r := t.records[f.Problem()]
		if r == nil || f.State != Firing || r.Mute != nil || !r.hasLasted(m) {
			continue
		}

		f = r.last
		e := Event{Code: EventProblem, Severity: f.Severity, Text: f.Title, Detail: f.Detail, Todo: f.Todo, Problem: f.Code, Subject: f.Subject}
		if e.Severity == Unknown { // a proof that stays missing needs a person
			e.Severity = Warning
		}
		if r.isNews(m.Now) || !r.Told.IsDelivered && isLost(e.Severity, r.Told.At) {
			r.Told = &message{level: f.level(), Title: f.Title, At: m.Now}
			r.Watched = 0
			out = append(out, e)
		}
	}
	return out
}

// hasLasted reports whether an alarm has been firing for long enough to be worth a message.
func (r *record) hasLasted(m Moment) bool {
	kind := r.last.Kind
	firing := m.Now.Sub(r.Fired)
	awake := m.Now.Sub(m.Awake)
	switch {
	case kind.Message == Never, kind.For > 0 && !r.isWatched(m):
		return false
	case kind.Message == AtOnce: // a peer that catches up can take a handover for a claim, but only for a moment
		return min(firing, awake) >= 2*time.Second
	case kind.Severity == Unknown:
		return firing >= time.Hour && r.isWatched(m)
	}
	return min(firing, awake) >= time.Minute
}

func (r *record) isNews(now time.Time) bool {
	switch {
	case r.Told == nil, !r.Told.Severity.AtLeast(r.last.Severity):
		return true
	case r.last.isWorseThan(r.Told.level):
		return now.Sub(r.Told.At) >= worseInterval
	}
	return now.Sub(r.Told.At) >= repeatInterval
}

// Delivered records that a person has got an event. It ignores events that tell of no alarm.
func (t *Alerter) Delivered(e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.records[Problem{e.Problem, e.Subject}]
	if e.Code == EventProblem && r != nil && r.Told != nil {
		r.Told.IsDelivered = true
	}
}
