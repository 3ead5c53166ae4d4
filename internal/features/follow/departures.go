package follow

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A pin that its source no longer needs gets a note of its end. This file applies the high-water marks and the
// anomaly check to such pins, for the sources that are sets of pins: nodes, and the shares of volunteers.

// Pass describes a good pass of a source.
type Pass struct {
	Now       time.Time     // by this peer's clock, which sets the ends
	Corrected time.Time     // says whether an end has passed; see members.CorrectedNow
	Hold      time.Duration // how long a pin stays after the source no longer needs it
	Percent   uint64        // the policy mass_removal
	Renews    uint32        // see Definition.Renews
	Accepts   bool          // whether a person accepts all losses so far
}

// NewPass returns a pass that happens now, with the options of a source.
func NewPass(ms *members.Members, clock wait.Clock, options Definition, accepts bool) Pass {
	return Pass{
		Now: clock.Now(), Corrected: ms.CorrectedNow(), Hold: options.hold(),
		Percent: ms.Authority().Policy().MassRemoval, Renews: options.Renews, Accepts: accepts,
	}
}

// WithEnd returns a pin that the source no longer needs, with a note of its end.
//
// Every member would act on an expiry time, also while the source is stopped or its computer is off.
// So the pin gets one only from letGo.
func (r Pass) WithEnd(p pinset.Pin) pinset.Pin {
	if !endOf(p).IsZero() {
		return p
	}
	return p.WithNotes(func(n *pinset.Notes) { n.Ends = r.Now.Add(r.Hold).Unix() })
}

// Postpone returns a pin whose loss cannot be judged yet. Its time begins again each day, so that
// the anomaly check still sees it when that has changed.
func (r Pass) Postpone(p pinset.Pin) pinset.Pin {
	if r.Now.Sub(r.leftAt(p)) < day {
		return p
	}
	return r.WithEnd(p.WithNotes(func(n *pinset.Notes) { n.Ends = 0 }))
}

// HasEnded reports whether the end of a pin has passed.
func (r Pass) HasEnded(p pinset.Pin) bool { return hasEndedBy(p, r.Corrected) }

// IsOverdue reports whether a pin is still there a day after its end.
func (r Pass) IsOverdue(p pinset.Pin) bool { return hasEndedBy(p, r.Corrected.Add(-day)) }

func hasEndedBy(p pinset.Pin, t time.Time) bool { return !endOf(p).IsZero() && !t.Before(endOf(p)) }

func (r Pass) leftAt(p pinset.Pin) time.Time { return endOf(p).Add(-r.Hold) }

// letGo returns a pin that expires soon.
func (r Pass) letGo(p pinset.Pin) pinset.Pin {
	// If somebody restores the pin, its time begins again.
	p = p.WithNotes(func(n *pinset.Notes) { n.Ends = 0 })
	p.ExpireAt = r.Now.Add(min(r.Hold, time.Minute) + time.Second).Truncate(time.Second) // pins store whole seconds, and must not have expired when they are stored
	return p
}

// isExpiring reports whether a pin was let go for good.
func isExpiring(p pinset.Pin) bool { return !p.ExpireAt.IsZero() && endOf(p).IsZero() }

// Amount is a part of a set.
type Amount struct {
	Extent
	Since time.Time // from when on the source has had it
}

// Departure is a pin that has left a set.
type Departure struct {
	Pin    *pinset.Pin // the result of Pass.WithEnd
	Amount             // what has gone with it; a pin that a later version has replaced counts no file

	Lost *dagwalk.Loss // the files of a node's pin that no other pin has; nil if the pin counts as one unit
}

func (d Departure) loss() dagwalk.Loss {
	if d.Lost != nil {
		return *d.Lost
	}
	return dagwalk.Loss{Files: d.Files, Bytes: d.Bytes, Capped: min(d.Bytes, dagwalk.LargeFile)}
}

// isAccepted reports whether a person has accepted the loss of a pin.
func (d Departure) isAccepted() bool { return d.Pin.Noted().Compared }

// Accept ends the retention locks of a set, and resets its high-water marks. The time of a locked pin begins now.
func (r Pass) Accept(m *HighWaterMarks, left []Departure) {
	m.Reset()
	for _, d := range left {
		if isLocked(*d.Pin) {
			*d.Pin = r.WithEnd(d.Pin.WithNotes(func(n *pinset.Notes) { n.Locked, n.Ends = "", 0 }))
		}
		*d.Pin = d.Pin.WithNotes(func(n *pinset.Notes) { n.Compared = true })
	}
}

// Rebuild gives the high-water marks what they have missed, because they were lost or come from a backup. It repeats
// the scan before each departure that nobody has accepted, as far as that had newer pins than they know.
func (r Pass) Rebuild(m *HighWaterMarks, kept []Amount, left []Departure) {
	var known time.Time
	if !m.isMissing() {
		known = cmp.Or(m.Known, m.Last.Until) // a stored file can have only the second
		if r.Renews > 0 {                     // the high-water marks ignore spikes
			return
		}
	}

	came := slices.Clone(kept)
	var went []Amount // with the times at which they did
	for _, d := range left {
		if d.isAccepted() || d.Files == 0 {
			continue
		}
		at := r.leftAt(*d.Pin)
		if !at.After(d.Since) { // both times have whole seconds
			at = d.Since.Add(time.Nanosecond)
		}
		came = append(came, d.Amount)
		went = append(went, Amount{d.Extent, at})
	}
	byTime := func(a, b Amount) int { return a.Since.Compare(b.Since) }
	slices.SortFunc(came, byTime)
	slices.SortFunc(went, byTime)

	var scan Scan
	for _, gone := range went {
		for ; len(came) > 0 && came[0].Since.Before(gone.Since); came = came[1:] {
			scan.Add(came[0].Extent)
			scan.Until = came[0].Since
		}
		if scan.Until.After(known) {
			m.observe(scan, scan.Extent, gone.Since)
		}
		scan.Subtract(gone.Extent)
	}
}

// CheckAnomalies locks the pins of a set that look like damage. kept is what the set still has.
func (r Pass) CheckAnomalies(m *HighWaterMarks, kept []Amount, left []Departure) {
	r.checkAnomaliesSince(r.Now.Add(-week), m, kept, left)
}

// checkAnomaliesSince ignores the pins that have left before a time.
func (r Pass) checkAnomaliesSince(since time.Time, m *HighWaterMarks, kept []Amount, left []Departure) {
	var recent []Departure
	passes := map[time.Time]bool{}
	for _, d := range left {
		if at := r.leftAt(*d.Pin); !d.isAccepted() && !at.Before(since) {
			recent = append(recent, d)
			passes[at] = true
		}
	}

	// The set is compared with what it had before some of the passes that have lost something.
	isStanding := slices.ContainsFunc(left, func(d Departure) bool { return IsLockedByAnomaly(*d.Pin) })
	for _, pass := range fewOf(slices.SortedFunc(maps.Keys(passes), time.Time.Compare)) {
		c, taken := r.changeSince(pass, kept, recent)
		found := r.judge(c)
		if found.text == "" {
			continue
		}

		m.Alarm.raise(found.rate, r.Now, isStanding)
		isStanding = true
		for _, p := range taken {
			if !IsLockedByAnomaly(*p) {
				*p = withRetentionLock(*p, found.text)
			}
		}
	}
}

// fewOf returns the first and the last element, and some between them whose distances from the last one double.
func fewOf[T any](all []T) (few []T) {
	for distance := 1; distance < len(all); distance *= 2 {
		few = append(few, all[len(all)-distance])
	}
	return slices.Concat(all[:min(1, len(all))], few)
}

// changeSince compares a set with what it had just before a pass. It also returns the pins that are gone.
func (r Pass) changeSince(pass time.Time, kept []Amount, left []Departure) (c change, taken []*pinset.Pin) {
	c.noun = "pins"
	isThisPass := !r.Now.Truncate(time.Second).After(pass)
	for _, a := range kept {
		if isThisPass || a.Since.Before(pass) {
			c.had.Add(a.Extent)
		}
	}

	days := map[int]bool{}
	for _, d := range left {
		at := r.leftAt(*d.Pin)
		wasThere := at.Equal(pass) || at.After(pass) && d.Since.Before(pass)
		if wasThere {
			c.had.Add(d.Extent)
		}
		if d.Lost != nil {
			c.noun = "files"
		}

		lost := d.loss()
		switch {
		case lost.Files == 0 && lost.Bytes == 0:
		case wasThere:
			c.lost.Add(Extent{lost.Files, lost.Bytes})
			c.capped += lost.Capped
			days[dayOf(at, pass)] = true
			taken = append(taken, d.Pin)
		case at.After(pass) && lost.Files < d.Files: // a later state of a folder, whose files have left on that day
			days[dayOf(at, pass)] = true
		}
	}

	c.days = uint64(len(days))
	return c, taken
}

// Keep locks the pins that belong to a locked scan. Unless the source is short, it lets the others expire
// whose end has passed, and for which mayGo returns true.
func (r Pass) Keep(m *HighWaterMarks, left []Departure, mayGo func(Departure) bool) {
	for _, d := range left {
		d.Pin.ExpireAt = time.Time{} // version 1 has set it at once
		switch {
		case isLocked(*d.Pin):
		case m.covers(d):
			*d.Pin = withRetentionLock(*d.Pin, HasShrunk)
		case !m.IsShort() && r.HasEnded(*d.Pin) && mayGo(d):
			*d.Pin = r.letGo(*d.Pin)
		}
	}
}

// covers reports whether a pin can belong to a locked scan.
func (m *HighWaterMarks) covers(d Departure) bool {
	return !m.Frozen.IsZero() && !d.isAccepted() && !d.Pin.Created.After(m.Frozen)
}

// NoteReturn ends the retention lock of a scan if the set has all its pins again. left must be from the last
// scan that the high-water marks have noted.
func (m *HighWaterMarks) NoteReturn(left []Departure) {
	if !slices.ContainsFunc(left, m.covers) {
		m.Frozen = time.Time{}
	}
}
