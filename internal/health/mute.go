package health

import (
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// mute says that a person has accepted a problem as it was.
type mute struct {
	level
	Until     time.Time `json:"until,omitzero"`
	ByCommand bool      `json:"by_command,omitempty"` // it lasts while Finding.IsConfirmed
}

// Mute accepts a problem until it ends or gets worse, or until a time if that is not zero. It does
// nothing unless Observe has seen the problem.
func (t *Alerter) Mute(p Problem, until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.records[p]; r != nil {
		t.setMute(r, mute{level: r.last.level(), Until: until})
	}
}

// Unmute ends the mute of a problem, if it has one.
func (t *Alerter) Unmute(p Problem) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.records[p]; r != nil && r.Mute != nil {
		r.IsUnmuted = true
		t.endMute(r, "on request")
	}
}

func (t *Alerter) updateMute(r *record, now time.Time) {
	switch f := r.last; {
	case r.Mute == nil:
		if f.IsConfirmed && !r.IsUnmuted {
			t.setMute(r, mute{ByCommand: true})
		}
	case r.Mute.ByCommand && f.IsConfirmed:
	case r.Mute.ByCommand, f.isWorseThan(r.Mute.level):
		r.Told = nil
		t.endMute(r, "because it has got worse")
	case !r.Mute.Until.IsZero() && !now.Before(r.Mute.Until):
		r.Told = nil
		t.endMute(r, "because the time is over")
	}
}

func (t *Alerter) setMute(r *record, m mute) {
	r.Mute = &m
	t.note(r, EventMuted, "muted: "+r.last.Title)
}

func (t *Alerter) endMute(r *record, why string) {
	r.Mute = nil
	t.note(r, EventUnmuted, "no longer muted, "+why+": "+r.last.Title)
}

// withoutMute leaves out the line of a cure that advises a mute.
func withoutMute(cure pinset.Todo) pinset.Todo {
	i := slices.IndexFunc(cure.Actions, func(a pinset.Action) bool { return a.Kind == pinset.DoHealthMute })
	if i < 0 {
		return cure
	}

	hasMute := func(line string) bool { return strings.HasSuffix(line, cure.Actions[i].String()) }
	lines := slices.DeleteFunc(strings.Split(cure.Advice, "\n"), hasMute)
	return pinset.Todo{Advice: strings.Join(lines, "\n"), Actions: slices.Delete(slices.Clone(cure.Actions), i, i+1)}
}
