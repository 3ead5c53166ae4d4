package follow

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// nodeScans decides about the pins of a followed node. It has no clock, network or disk.
//
// A busy node always has a pin that is still on its way, so its latest scan would never be complete.
// One scan is therefore the goal, until it has arrived, or has lost a pin that had not.
type nodeScans struct {
	goal   *goal     // nil if no scan is awaited
	latest time.Time // of the last scan, unless that has been the goal
}

// goal is a scan whose data is awaited.
type goal struct {
	Scan                    // what has arrived
	at      time.Time       // see Pass.Corrected
	missing map[string]bool // keys of the other pins
}

// arrivals says what the members have of a pin.
type arrivals interface {
	size(pinset.Pin) uint64 // as measured, in bytes; 0 if not known
	hasArrived(pinset.Pin) bool
	isUnmeasured(pinset.Pin) bool // whether it has a copy, but no size
}

// isListed reports whether the node had a pin at the last scan.
func isListed(p pinset.Pin) bool { return endOf(p).IsZero() && p.ExpireAt.IsZero() }

// plan returns the pins that must change after a scan, so that the cluster has the listed pins of a node.
// It lets none expire.
func (l *nodeScans) plan(existing []pinset.Pin, listed map[string]pinset.NodePin, template pinset.Pin, r Pass, m *memory, facts arrivals) []pinset.Pin {
	l.latest = r.Corrected
	added := maps.Clone(listed)
	next := slices.Clone(existing)
	excused := map[string]bool{}
	for i, p := range existing {
		found, isFound := listed[p.Key()]
		delete(added, p.Key())
		if !isFound {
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
		if m.Excused[p.Key()] || r.Accepts && !facts.hasArrived(p) {
			excused[p.Key()] = true
		}
	}
	m.Excused = excused

	left := departuresOf(next, facts)
	if r.Accepts {
		r.Accept(&m.HighWaterMarks, left)
		l.goal = nil
	} else if len(left) > 0 {
		r.CheckAnomalies(&m.HighWaterMarks, amountsOf(next, facts), left)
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
func (l *nodeScans) settle(pins []pinset.Pin, r Pass, m *memory, facts arrivals) (changed, missing []pinset.Pin) {
	next := slices.Clone(pins)
	left := departuresOf(next, facts)

	var arrived time.Time // of the last scan that has become complete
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
		return hasEndedBy(*d.Pin, arrived) && (d.isAccepted() || !facts.isUnmeasured(*d.Pin))
	})
	return changesOf(pins, next), missing
}

func newGoal(pins []pinset.Pin, at time.Time) *goal {
	g := &goal{at: at, missing: map[string]bool{}}
	for _, p := range pins {
		if !isListed(p) {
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
func (g *goal) check(pins []pinset.Pin, excused map[string]bool, facts arrivals) (missing []pinset.Pin) {
	for _, p := range pins {
		switch key := p.Key(); {
		case !g.missing[key]:
		case excused[key] || facts.hasArrived(p):
			delete(g.missing, key)
			g.Add(Extent{1, facts.size(p)})
		case isListed(p):
			missing = append(missing, p)
		}
	}
	return missing
}

// amountsOf returns the pins that the node has.
func amountsOf(pins []pinset.Pin, facts arrivals) (kept []Amount) {
	for _, p := range pins {
		if isListed(p) {
			kept = append(kept, Amount{Extent{1, facts.size(p)}, p.Created})
		}
	}
	return kept
}

// departuresOf returns the pins that have left the node, and do not expire yet. They point into pins.
func departuresOf(pins []pinset.Pin, facts arrivals) (left []Departure) {
	for i, p := range pins {
		if !endOf(p).IsZero() {
			left = append(left, Departure{&pins[i], Amount{Extent{1, facts.size(p)}, p.Created}})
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
