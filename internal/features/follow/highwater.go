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
//   - Only a complete scan, whose data has arrived, moves a high-water mark, or lets the pin of a set expire. Among
//     the versions that have arrived, the retention always applies, and the last of them stays.
//   - A mark is the most files, or the most bytes, that a complete scan has had. Under four fifths of
//     either mark, the source is short, and nothing expires.
//   - After a week of that, the last scan that was not short is locked, and a new mark begins. The retention lock
//     ends when that scan returns, or a person accepts the loss. Growth does not end it.
//
// The anomaly check in anomaly.go guesses whether a change is damage. It can only add retention locks.

const (
	day  = 24 * time.Hour
	week = 7 * day
)

// HasShrunk is the note Locked of the pins that a high-water mark locks. Other members compare it, so it must not change.
const HasShrunk = "the source has shrunk"

// isLockedByShrinking reports whether a pin is locked although nothing suggests damage.
func isLockedByShrinking(p pinset.Pin) bool { return p.Noted().Locked == HasShrunk }

// IsLockedByAnomaly reports whether a pin is locked because its source may be damaged.
func IsLockedByAnomaly(p pinset.Pin) bool { return isLocked(p) && !isLockedByShrinking(p) }

// Extent is how much a source has, or a part of that.
type Extent struct {
	Files uint64 `json:"files,omitempty"` // or the units of a list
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

// Scan is what a source had at one time.
type Scan struct {
	Extent
	Root  cid.Cid   `json:"root,omitzero"`  // the version, if the source has versions
	Until time.Time `json:"until,omitzero"` // otherwise, no pin of the scan was created after this
}

// highWaterMark is the most that a source has had, by one measure.
type highWaterMark struct {
	Size uint64    `json:"size,omitempty"`
	Full Scan      `json:"full,omitzero"` // the last complete scan that was not short
	Fell time.Time `json:"fell,omitzero"` // since when the source is short; zero if it is not
	Lows []dayLow  `json:"lows,omitempty"`
}

// dayLow is the smallest size within one day.
type dayLow struct {
	Began time.Time `json:"began"`
	Size  uint64    `json:"size"`
}

// keptUp notes a size, and returns the smallest one of the last week.
func (m *highWaterMark) keptUp(size uint64, now time.Time) uint64 {
	lows := slices.Clone(m.Lows) // copies of the high-water mark share the old list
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

func (m *highWaterMark) isShort() bool { return !m.Fell.IsZero() }

// HighWaterMarks is what a watcher remembers of the size of a source. It is never replicated. The zero value
// stands for missing high-water marks, which the watcher rebuilds from the cluster's pins.
type HighWaterMarks struct {
	Files highWaterMark `json:"files,omitzero"`
	Bytes highWaterMark `json:"bytes,omitzero"`
	Last  Scan          `json:"last,omitzero"` // the last complete scan

	Known time.Time `json:"known,omitzero"` // the latest Scan.Until so far

	// These say which scans are locked.
	Frozen time.Time `json:"frozen,omitzero"`  // each pin that was created until then is locked when it leaves
	ToLock []cid.Cid `json:"unheld,omitempty"` // versions whose retention lock is not yet in the cluster's state

	Alarm alarm `json:"alarm,omitzero"` // of the anomaly check
}

// IsShort reports whether the source is under four fifths of a high-water mark.
func (m *HighWaterMarks) IsShort() bool { return m.Files.isShort() || m.Bytes.isShort() }

func (m *HighWaterMarks) isMissing() bool { return m.Files.Size == 0 && m.Bytes.Size == 0 }

// Reset forgets how much the source has had, because a person has accepted what it has now.
func (m *HighWaterMarks) Reset() {
	*m = HighWaterMarks{Files: highWaterMark{Lows: m.Files.Lows}, Bytes: highWaterMark{Lows: m.Bytes.Lows}, Alarm: m.Alarm}
}

// Observe moves the high-water marks after a complete scan.
func (m *HighWaterMarks) Observe(scan Scan, r Pass) {
	level := Extent{m.Files.keptUp(scan.Files, r.Now), m.Bytes.keptUp(scan.Bytes, r.Now)}
	if r.Renews == 0 { // otherwise, spikes are to be expected
		level = scan.Extent
	}
	m.observe(scan, level, r.Now)
}

// observe is like Observe. The high-water marks rise no higher than level.
func (m *HighWaterMarks) observe(scan Scan, level Extent, now time.Time) {
	m.Last = scan
	if scan.Until.After(m.Known) {
		m.Known = scan.Until
	}
	m.move(&m.Files, scan.Files, level.Files, now)
	m.move(&m.Bytes, scan.Bytes, level.Bytes, now)
}

// observeLate raises the high-water marks for a scan that has become complete after a later one.
func (m *HighWaterMarks) observeLate(scan Scan, r Pass) {
	raise := func(one *highWaterMark, size, last uint64) {
		if size > one.Size && r.Renews == 0 { // otherwise, spikes are to be expected
			one.Full = scan
			m.move(one, last, size, r.Now)
		}
	}
	raise(&m.Files, scan.Files, m.Last.Files)
	raise(&m.Bytes, scan.Bytes, m.Last.Bytes)
}

func (m *HighWaterMarks) move(one *highWaterMark, size, level uint64, now time.Time) {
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

// beginAnew locks the last scan that was not short, and begins a new high-water mark.
func (m *HighWaterMarks) beginAnew(one *highWaterMark, size uint64) {
	if one.Full.Root.Defined() {
		m.ToLock = append(slices.Clip(m.ToLock), one.Full.Root)
	}
	if one.Full.Until.After(m.Frozen) {
		m.Frozen = one.Full.Until
	}
	*one = highWaterMark{Size: size, Full: m.Last, Lows: one.Lows}
}

// lockNow does not wait for the end of the week if isUrgent says so for the version that would be locked.
func (m *HighWaterMarks) lockNow(isUrgent func(version cid.Cid) bool) {
	if m.Files.isShort() && isUrgent(m.Files.Full.Root) {
		m.beginAnew(&m.Files, m.Last.Files)
	}
	if m.Bytes.isShort() && isUrgent(m.Bytes.Full.Root) {
		m.beginAnew(&m.Bytes, m.Last.Bytes)
	}
}

// awaited returns the versions that will be locked if the source stays short.
func (m *HighWaterMarks) awaited() (versions []cid.Cid) {
	for _, one := range []highWaterMark{m.Files, m.Bytes} {
		if one.isShort() && one.Full.Root.Defined() {
			versions = append(versions, one.Full.Root)
		}
	}
	return versions
}
