package follow

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// A backup never shrinks by itself. The rule never asks why something has left a source:
//
//   - Only a complete look, whose data has arrived, moves a mark, or lets the pin of a set expire. Among
//     the versions that have arrived, the retention always applies, and the last of them stays.
//   - A mark is the most files, or the most bytes, that a complete look has had. Under four fifths of
//     either mark, the source is short, and nothing expires.
//   - After a week of that, the last look that was not short is held, and a new mark begins. The hold
//     ends when that look returns, or a person accepts the loss. Growth does not end it.
//
// The guard in guard.go guesses whether a change is damage. It can only add holds.

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// HasShrunk is the note Held of the pins that a mark holds. Other members compare it, so it must not change.
const HasShrunk = "the source has shrunk"

// isHeldByMark reports whether a pin is held although nothing suggests damage.
func isHeldByMark(p pinset.Pin) bool { return p.Noted().Held == HasShrunk }

// IsHeldByGuard reports whether a pin is held because its source may be damaged.
func IsHeldByGuard(p pinset.Pin) bool { return isHeld(p) && !isHeldByMark(p) }

// Extent is how much a source has, or a part of that.
type Extent struct {
	Files uint64 `json:"files,omitempty"` // or pins, or the units of a list
	Bytes uint64 `json:"bytes,omitempty"`
}

// Add adds another extent. The sums cannot overflow.
func (e *Extent) Add(other Extent) {
	e.Files += min(other.Files, math.MaxUint64-e.Files)
	e.Bytes += min(other.Bytes, math.MaxUint64-e.Bytes)
}

// Subtract takes another extent away, but goes no lower than zero.
func (e *Extent) Subtract(other Extent) {
	e.Files -= min(other.Files, e.Files)
	e.Bytes -= min(other.Bytes, e.Bytes)
}

// IsMostOf reports whether e is at least four fifths of a whole, by both measures.
func (e Extent) IsMostOf(whole Extent) bool {
	return isMostOf(e.Files, whole.Files) && isMostOf(e.Bytes, whole.Bytes)
}

func isMostOf(part, whole uint64) bool { return part >= whole-whole/5 }

// Look is what a source had at one time.
type Look struct {
	Extent
	Root  cid.Cid   `json:"root,omitzero"`  // the version, if the source has versions
	Until time.Time `json:"until,omitzero"` // otherwise, no pin of the look was created after this
}

// mark is the most that a source has had, by one measure.
type mark struct {
	Size uint64    `json:"size,omitempty"`
	Full Look      `json:"full,omitzero"` // the last complete look that was not short
	Fell time.Time `json:"fell,omitzero"` // since when the source is short; zero if it is not
	Lows []dayLow  `json:"lows,omitempty"`
}

// dayLow is the smallest size within one day.
type dayLow struct {
	Began time.Time `json:"began"`
	Size  uint64    `json:"size"`
}

// keptUp notes a size, and returns the smallest one of the last week.
func (m *mark) keptUp(size uint64, now time.Time) uint64 {
	lows := slices.Clone(m.Lows) // copies of the mark share the old list
	if last := len(lows) - 1; last >= 0 && now.Sub(lows[last].Began).Abs() < day {
		lows[last].Size = min(lows[last].Size, size)
	} else {
		lows = append(lows, dayLow{now, size})
	}
	for len(lows) > 1 && now.Sub(lows[1].Began).Abs() >= week {
		lows = lows[1:]
	}

	m.Lows = lows
	return slices.MinFunc(lows, func(a, b dayLow) int { return cmp.Compare(a.Size, b.Size) }).Size
}

func (m *mark) isShort() bool { return !m.Fell.IsZero() }

// Marks is what a watcher remembers of the size of a source. It is never replicated. The zero value
// stands for missing marks, which the watcher rebuilds from the cluster's pins.
type Marks struct {
	Files mark `json:"files,omitzero"`
	Bytes mark `json:"bytes,omitzero"`
	Last  Look `json:"last,omitzero"` // the last complete look

	Known time.Time `json:"known,omitzero"` // the latest Look.Until so far

	// These say which looks are held.
	Frozen time.Time `json:"frozen,omitzero"`  // each pin that was created until then is held when it leaves
	Unheld []cid.Cid `json:"unheld,omitempty"` // versions whose hold is not yet in the cluster's state

	Alarm alarm `json:"alarm,omitzero"` // of the guard
}

// IsShort reports whether the source is under four fifths of a mark.
func (m *Marks) IsShort() bool { return m.Files.isShort() || m.Bytes.isShort() }

func (m *Marks) isMissing() bool { return m.Files.Size == 0 && m.Bytes.Size == 0 }

// Reset forgets how much the source has had, because a person has accepted what it has now.
func (m *Marks) Reset() {
	*m = Marks{Files: mark{Lows: m.Files.Lows}, Bytes: mark{Lows: m.Bytes.Lows}, Alarm: m.Alarm}
}

// Note moves the marks after a complete look.
func (m *Marks) Note(look Look, r Pass) {
	level := Extent{m.Files.keptUp(look.Files, r.Now), m.Bytes.keptUp(look.Bytes, r.Now)}
	if r.Renews == 0 { // otherwise, spikes are to be expected
		level = look.Extent
	}
	m.note(look, level, r.Now)
}

// note is like Note. The marks rise no higher than level.
func (m *Marks) note(look Look, level Extent, now time.Time) {
	m.Last = look
	if look.Until.After(m.Known) {
		m.Known = look.Until
	}
	m.move(&m.Files, look.Files, level.Files, now)
	m.move(&m.Bytes, look.Bytes, level.Bytes, now)
}

// noteLate raises the marks for a look that has become complete after a later one.
func (m *Marks) noteLate(look Look, r Pass) {
	raise := func(one *mark, size, last uint64) {
		if size > one.Size && r.Renews == 0 { // otherwise, spikes are to be expected
			one.Full = look
			m.move(one, last, size, r.Now)
		}
	}
	raise(&m.Files, look.Files, m.Last.Files)
	raise(&m.Bytes, look.Bytes, m.Last.Bytes)
}

func (m *Marks) move(one *mark, size, level uint64, now time.Time) {
	one.Size = max(one.Size, level)
	switch {
	case isMostOf(size, one.Size):
		one.Full = m.Last
		one.Fell = time.Time{}
	case !one.isShort():
		one.Fell = now
	case now.Sub(one.Fell).Abs() >= week:
		m.beginAnew(one, level)
	}
}

// beginAnew holds the last look that was not short, and begins a new mark.
func (m *Marks) beginAnew(one *mark, size uint64) {
	if one.Full.Root.Defined() {
		m.Unheld = append(slices.Clip(m.Unheld), one.Full.Root)
	}
	if one.Full.Until.After(m.Frozen) {
		m.Frozen = one.Full.Until
	}
	*one = mark{Size: size, Full: m.Last, Lows: one.Lows}
}

// holdNow does not wait for the end of the week if isUrgent says so for the version that would be held.
func (m *Marks) holdNow(isUrgent func(version cid.Cid) bool) {
	if m.Files.isShort() && isUrgent(m.Files.Full.Root) {
		m.beginAnew(&m.Files, m.Last.Files)
	}
	if m.Bytes.isShort() && isUrgent(m.Bytes.Full.Root) {
		m.beginAnew(&m.Bytes, m.Last.Bytes)
	}
}

// awaited returns the versions that will be held if the source stays short.
func (m *Marks) awaited() (versions []cid.Cid) {
	for _, one := range []mark{m.Files, m.Bytes} {
		if one.isShort() && one.Full.Root.Defined() {
			versions = append(versions, one.Full.Root)
		}
	}
	return versions
}
