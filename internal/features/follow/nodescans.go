package follow

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// nodeScans decides about the pins of a followed node. It has no clock, network or disk.
//
// A busy node always has a pin that is still on its way, so its latest scan would never be complete.
// One scan is therefore the goal, until it has arrived, or has lost a pin that had not.
type nodeScans struct {
	goal   *goal                     // nil if no scan is awaited
	latest time.Time                 // of the last scan, unless that has been the goal
	added  map[string]pinset.NodePin // by their keys, the pins that were new in the last scan
}

// goal is a scan whose data is awaited.
type goal struct {
	Scan                    // what has arrived
	at      time.Time       // see Pass.Corrected
	missing map[string]bool // keys of the other pins
	gone    map[string]bool // keys of the pins that had left before the scan
}

// arrivals says what the members have of a pin.
type arrivals interface {
	size(pinset.Pin) uint64 // as measured, in bytes; 0 if not known
	hasArrived(pinset.Pin) bool
	isUnmeasured(pinset.Pin) bool // whether it has a copy, but no size
}

// pinFiles also knows the files in the pins.
type pinFiles interface {
	arrivals
	// count returns the number of files in a pin, and at least 1. isKnown is false if they cannot be read now.
	count(pinset.Pin) (files uint64, isKnown bool)
	// missing returns the files of each pin in gone that none of the others has.
	missing(gone, others []pinset.Pin) ([]dagwalk.Loss, error)
}

func extentOf(p pinset.Pin, facts pinFiles) Extent {
	files, _ := facts.count(p)
	return Extent{files, facts.size(p)}
}

// isCounted reports whether a pin has arrived, and its files were read.
func isCounted(p pinset.Pin, facts pinFiles) bool {
	_, isKnown := facts.count(p)
	return isKnown && facts.hasArrived(p)
}

// isListed reports whether the node had a pin at the last scan.
func isListed(p pinset.Pin) bool { return endOf(p).IsZero() && p.ExpireAt.IsZero() }

// plan returns the pins that must change after a scan, so that the cluster has the listed pins of a node.
// It lets none expire.
func (l *nodeScans) plan(existing []pinset.Pin, listed map[string]pinset.NodePin, template pinset.Pin, r Pass, m *memory, facts pinFiles) []pinset.Pin {
	l.latest = r.Corrected
	added := maps.Clone(listed)
	next := slices.Clone(existing)
	excused := map[string]bool{}
	for i, p := range existing {
		found, isFound := listed[p.Key()]
		delete(added, p.Key())
		if !isFound {
			if isListed(p) {
				m.Unjudged = cmp.Or(m.Unjudged, r.Now)
			}
			if !isExpiring(p) {
				next[i] = r.WithEnd(p)
			}
			continue
		}

		p = p.WithNotes(func(n *pinset.Notes) { n.Locked, n.Ends, n.Compared = "", 0, false })
		p.Name = cmp.Or(shorten(found.Name, pinset.MaxName), p.Name)
		p.Mode = min(found.Mode, p.Mode) // a recursive pin cannot become direct
		p.ExpireAt = time.Time{}
		next[i] = p.WithVia(found.Via)
		if m.Excused[p.Key()] || r.Accepts && !isCounted(p, facts) {
			excused[p.Key()] = true
		}
	}
	m.Excused = excused
	l.added = added

	if r.Accepts {
		r.Accept(&m.HighWaterMarks, departuresOf(next, facts))
		l.goal = nil
	}

	changed := changesOf(existing, next)
	for _, key := range slices.Sorted(maps.Keys(added)) {
		found := added[key]
		p := template
		p.CID = found.CID
		p.Mode = found.Mode
		p.Name = shorten(found.Name, pinset.MaxName)
		p.Created = r.Now
		changed = append(changed, p.WithVia(found.Via))
	}
	return changed
}

// settle notes the scans that have become complete. It returns the pins that are locked or expire
// because of that, and those for which the goal still waits.
func (l *nodeScans) settle(pins []pinset.Pin, r Pass, m *memory, facts pinFiles) (changed, missing []pinset.Pin) {
	next := slices.Clone(pins)
	left := departuresOf(next, facts)

	var arrived time.Time // of the last scan that has become complete
	var judged map[string]bool
	for l.goal != nil || !l.latest.IsZero() {
		if l.goal == nil {
			l.goal = newGoal(pins, l.latest)
			l.latest = time.Time{}
		}

		missing = l.goal.check(pins, m.Excused, facts)
		if len(missing) < len(l.goal.missing) { // the node has lost some of them
			l.goal = nil
			missing = nil
			continue
		}
		if len(missing) > 0 {
			break
		}

		if len(left) > 0 { // only pins that have arrived have a size
			kept := slices.DeleteFunc(amountsOf(pins, facts), func(a Amount) bool { return a.Bytes == 0 })
			r.Rebuild(&m.HighWaterMarks, kept, slices.DeleteFunc(slices.Clone(left), func(d Departure) bool { return d.Bytes == 0 }))
		}
		judged = l.judge(pins, left, r, m, facts)
		m.HighWaterMarks.Observe(l.goal.Scan, r)
		if l.latest.IsZero() {
			m.HighWaterMarks.NoteReturn(left)
		}
		arrived = l.goal.at
		m.Waiting = time.Time{}
		l.goal = nil
	}

	if len(missing) > 0 {
		m.Waiting = cmp.Or(m.Waiting, r.Now)
	}
	r.Keep(&m.HighWaterMarks, left, func(d Departure) bool {
		return hasEndedBy(*d.Pin, arrived) && (d.isAccepted() || judged[d.Pin.Key()] && !facts.isUnmeasured(*d.Pin))
	})
	return changesOf(pins, next), missing
}

// judge runs the anomaly check for the pins that had left before the goal, which has arrived. Only now is
// it known which of their files the node still has. It returns the keys of the pins that it has judged.
func (l *nodeScans) judge(pins []pinset.Pin, left []Departure, r Pass, m *memory, facts pinFiles) (judged map[string]bool) {
	// The check looks back for a week from the first loss that it has not seen, however long that has waited.
	unjudged := cmp.Or(m.Unjudged, r.Now).Truncate(time.Second)
	since := unjudged.Add(-week)
	judged = map[string]bool{}
	var gone []Departure
	var later time.Time
	for _, d := range left {
		_, isRead := facts.count(*d.Pin)
		at := r.leftAt(*d.Pin)
		switch {
		case d.isAccepted():
		case at.Before(since):
			judged[d.Pin.Key()] = true
		case l.goal.gone[d.Pin.Key()] && (isRead || d.Bytes == 0): // a pin without a size has never arrived
			judged[d.Pin.Key()] = true
			d.Lost = &dagwalk.Loss{Files: d.Files, Bytes: d.Bytes, Capped: min(d.Bytes, d.Files*dagwalk.LargeFile)}
			gone = append(gone, d)
		case !at.Before(unjudged) && (later.IsZero() || at.Before(later)):
			later = at
		}
	}

	var others, older []pinset.Pin
	for _, p := range pins {
		if l.goal.gone[p.Key()] || isExpiring(p) {
			continue
		}
		others = append(others, p)
		if _, isNew := l.added[p.Key()]; !isNew {
			older = append(older, p)
		}
	}
	kept := amountsOf(older, facts)

	// Finding the files that have stayed reads the whole node, and can only clear the suspicion.
	if r.suspects(since, kept, gone) {
		if narrowLosses(gone, others, facts) != nil {
			return nil // nothing expires, and the next scan tries again
		}
		r.checkAnomaliesSince(since, &m.HighWaterMarks, kept, gone)
	}
	m.Unjudged = later
	return judged
}

// suspects reports whether the anomaly check would lock a pin.
func (r Pass) suspects(since time.Time, kept []Amount, left []Departure) bool {
	left = slices.Clone(left)
	for i, d := range left {
		left[i].Pin = new(*d.Pin)
	}
	var m HighWaterMarks
	r.checkAnomaliesSince(since, &m, kept, left)
	return m.Alarm.Rate > 0
}

// narrowLosses takes the files that other pins have out of each Departure.Lost.
func narrowLosses(gone []Departure, others []pinset.Pin, facts pinFiles) error {
	pins := make([]pinset.Pin, len(gone))
	for i, d := range gone {
		pins[i] = *d.Pin
	}
	losses, err := facts.missing(pins, others)
	for i, l := range losses {
		if l.Files < gone[i].Files || l.Files > 1 {
			*gone[i].Lost = l
		}
	}
	return err
}

func newGoal(pins []pinset.Pin, at time.Time) *goal {
	g := &goal{at: at, missing: map[string]bool{}, gone: map[string]bool{}}
	for _, p := range pins {
		if !isListed(p) {
			g.gone[p.Key()] = true
			continue
		}
		g.missing[p.Key()] = true
		if p.Created.After(g.Until) {
			g.Until = p.Created
		}
	}
	return g
}

// check notes what has arrived. It returns the missing pins that the node still has.
func (g *goal) check(pins []pinset.Pin, excused map[string]bool, facts pinFiles) (missing []pinset.Pin) {
	for _, p := range pins {
		switch key := p.Key(); {
		case !g.missing[key]:
		case excused[key] || isCounted(p, facts):
			delete(g.missing, key)
			g.Add(extentOf(p, facts))
		case isListed(p):
			missing = append(missing, p)
		}
	}
	return missing
}

// amountsOf returns the pins that the node has.
func amountsOf(pins []pinset.Pin, facts pinFiles) (kept []Amount) {
	for _, p := range pins {
		if isListed(p) {
			kept = append(kept, Amount{extentOf(p, facts), p.Created})
		}
	}
	return kept
}

// departuresOf returns the pins that have left the node, and do not expire yet. They point into pins.
func departuresOf(pins []pinset.Pin, facts pinFiles) (left []Departure) {
	for i, p := range pins {
		if !endOf(p).IsZero() {
			left = append(left, Departure{Pin: &pins[i], Amount: Amount{extentOf(p, facts), p.Created}})
		}
	}
	return left
}

// changesOf returns the pins that differ from those at the same position before.
func changesOf(before, after []pinset.Pin) (changed []pinset.Pin) {
	for i, p := range after {
		if !isSame(p, before[i]) {
			changed = append(changed, p)
		}
	}
	return changed
}
