// Package retention is the state machine of the trash. It remembers what has happened to the pins of
// one copy, and turns that into the facts for deletion.Decide. It does no I/O, and reads no clock.
//
//	             Provisional                  (no pin follows)
//	  new ─────────────────────► provisional ──────────────────► garbage
//	   │ Pinned                       │ Pinned
//	   ▼                              │
//	pinned ◄──────────────────────────┘
//	 │ │ │   Removed (also from new)
//	 │ │ └────────────────────► in the trash ─► may go when its time is over
//	 │ │     Cut
//	 │ └──────────────────────► in the trash ─► the same, if the last holder confirms its copy
//	 │       StateLost, LedgerRestored, Vanished
//	 └────────────────────────► unlisted ─────► may go only after Accepted
//
// A pin that returns leads back to pinned. Only the event Provisional lets data skip the trash, so an event
// that somebody forgets never does.
package retention

import (
	"time"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
)

// FreshTime is the age below which a removed copy can be fresh trash; see Retention.IsFresh.
const FreshTime = pinset.FreshTime

// Retention is the state of one copy. Only After changes it. The zero value is a new copy.
type Retention struct{ s Stored }

// Stored is a Retention as the ledger keeps it. Times are in Unix milliseconds, and 0 means never. The
// fields that end with Up repeat a time as the peer's total running time, in milliseconds.
type Stored struct {
	Provisional bool `cbor:"prov,omitempty"` // the data has never counted as a copy, and skips the trash

	FirstSeen   int64 `cbor:"first,omitempty"` // when this peer first saw a pin of the copy; see also Orphaned
	FirstSeenUp int64 `cbor:"firstup,omitempty"`
	Part        bool  `cbor:"part,omitempty"` // that pin was a part of a split pin
	Protected   bool  `cbor:"rely,omitempty"` // others may rely on the copy, so it is never fresh trash
	Rescued     bool  `cbor:"resc,omitempty"` // a pin of the copy, or of its item, was a rescue

	// Without these fields, the copy is not fresh. The first is for a removed copy, and the second for a cut one.
	OwnRemoval bool `cbor:"own,omitempty"` // see Judged
	OneAdder   bool `cbor:"one,omitempty"` // one member has added and changed all pins

	// These fields are only for a remnant, which is as fresh as its item.
	ItemSeen   int64 `cbor:"item,omitempty"` // when this peer first saw a pin of the item
	ItemSeenUp int64 `cbor:"itemup,omitempty"`
	ItemPinned bool  `cbor:"itempin,omitempty"` // the item still has a pin

	Trashed   int64 `cbor:"trash,omitempty"` // start of the time in the trash
	TrashedUp int64 `cbor:"trashup,omitempty"`
	UndoOver  bool  `cbor:"undo,omitempty"` // the last event Removed came after deletion.UndoTime; only for counting free space
	Requested bool  `cbor:"ask,omitempty"`  // an admin has asked to empty the trash
	Accepted  bool  `cbor:"yes,omitempty"`  // the person at this computer has agreed to delete the copy
	Damaged   bool  `cbor:"dmg,omitempty"`  // the copy has lost blocks, and is not repaired while it has no pin

	Unlisted bool `cbor:"lost,omitempty"` // the pin went missing together with a part of the state, and not by a removal
	Vanished bool `cbor:"gone,omitempty"` // it, or its split pin, went missing with a downloaded snapshot, so no delta can show that it was removed

	Options   uint32 `cbor:"opts,omitempty"` // hash of the options that select the holders, or 0
	Policy    uint32 `cbor:"pol,omitempty"`  // hash of the policy that selects them, or 0
	Changed   int64  `cbor:"chg,omitempty"`  // when one of the two has last changed
	ChangedUp int64  `cbor:"chgup,omitempty"`
	Cut       bool   `cbor:"cut,omitempty"` // the copy is in the trash, because this change has left only one holder
	Covered   int64  `cbor:"cov,omitempty"` // start of the grace period of a copy that others hold
}

// Load returns the Retention that was stored. Only the ledger may call it.
func Load(s Stored) Retention { return Retention{s} }

// Stored returns a copy of the fields.
func (r Retention) Stored() Stored { return r.s }

// Clocks is a moment by two clocks.
type Clocks struct {
	Wall   time.Time     // can jump
	Uptime time.Duration // the total time for which this peer has run
}

func (c Clocks) millis() (wall, uptime int64) { return c.Wall.UnixMilli(), c.Uptime.Milliseconds() }

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// An Event is something that has happened to a copy or its pins.
type Event interface{ apply(*Stored) }

// After returns the state after an event.
func (r Retention) After(e Event) Retention {
	e.apply(&r.s)
	return r
}

// Provisional means that this peer stores data that is no copy yet: an import before its pin, data for a pin
// that does not use the trash, or what a cancelled fetch may still pin. It does not affect a copy that has had a pin,
// or that is in the trash.
type Provisional struct{}

func (Provisional) apply(s *Stored) { s.Provisional = s.FirstSeen == 0 && s.Trashed == 0 }

// Pinned means that pins that use the trash need all of the copy. It takes the copy out of the trash.
type Pinned struct {
	At              Clocks
	Options, Policy uint32 // hashes of what selects the holders; never 0
	IsPart          bool
	IsOld           bool // a pin is older than FreshTime, so a new holder can soon have its only copy
	IsRescued       bool
	IsAssigned      bool
	HasOneAdder     bool
}

func (e Pinned) apply(s *Stored) {
	s.Provisional = false
	s.OwnRemoval = false
	s.OneAdder = e.HasOneAdder
	s.Rescued = s.Rescued || e.IsRescued
	if s.FirstSeen == 0 {
		s.FirstSeen, s.FirstSeenUp = e.At.millis()
		s.Part = e.IsPart
		s.Protected = s.Protected || e.IsOld
	}

	changed := s.Options != 0 && (e.Options != s.Options || e.Policy != s.Policy)
	if changed {
		s.Changed, s.ChangedUp = e.At.millis()
		s.Cut = false
	}
	s.Options, s.Policy = e.Options, e.Policy

	// A request or consent ends with the reason for which it was given.
	isSameCut := s.Changed > 0 && !changed && !e.IsAssigned
	if s.Trashed > 0 || !isSameCut {
		s.Requested = false
		s.Accepted = false
	}
	s.Trashed = 0
	s.TrashedUp = 0
}

// Listed means that pins of any type need all of the copy. It is then not unlisted, and gets repaired.
type Listed struct{}

func (Listed) apply(s *Stored) {
	if s.Unlisted || s.Damaged {
		// If the copy is not unlisted, Vanished comes from SplitPinVanished. The mark then stays, because the
		// part's own pin does not show that its split pin is back.
		s.Vanished = s.Vanished && !s.Unlisted
		s.Unlisted = false
		s.Damaged = false
		s.Accepted = false
	}
}

// Protected means that others may rely on the copy: this peer has confirmed it, the data is older than its pin,
// or a person has added it from files.
type Protected struct{}

func (Protected) apply(s *Stored) { s.Protected = true }

// Removed means that the pins need less than the copy. It starts the time in the trash, unless that runs.
type Removed struct{ At Clocks }

func (e Removed) apply(s *Stored) {
	if s.Provisional || s.Unlisted {
		return
	}
	if s.FirstSeen == 0 { // nobody knows how old the copy is
		s.Protected = true
	}

	s.Trashed = min(s.Trashed, e.At.Wall.UnixMilli()) // a time in the future comes from a wrong clock
	if s.Trashed <= 0 {
		s.Trashed, s.TrashedUp = e.At.millis()
		// A request or consent from before this removal does not apply to it.
		s.Requested = false
		s.Accepted = false
	}
	s.UndoOver = s.Rescued && e.At.Uptime-millis(s.TrashedUp) >= deletion.UndoTime
}

// Judged says who has removed the pins of a copy, or of its item.
type Judged struct {
	IsOwn bool // each pin had expired, or nobody but the author of its removal had added it
}

func (e Judged) apply(s *Stored) { s.OwnRemoval = e.IsOwn }

// ItemChecked says what has become of the item of a remnant. The item's removal begins the remnant's
// time in the trash anew, so that a restore finds it.
type ItemChecked struct {
	At   Clocks
	Item Retention // zero if the ledger has no entry of the item

	IsPinned, IsOld, IsRescued bool // what the item's pins say; see Pinned
}

func (e ItemChecked) apply(s *Stored) {
	item := e.Item.s
	s.Protected = s.Protected || item.Protected
	s.Rescued = s.Rescued || item.Rescued || e.IsRescued

	if s.ItemSeen == 0 {
		hasUnknownAge := !e.IsPinned && !e.Item.WasSeen() && s.FirstSeen == 0
		s.Protected = s.Protected || e.IsOld || hasUnknownAge

		s.ItemSeen, s.ItemSeenUp = e.At.millis()
		if e.Item.WasSeen() {
			s.ItemSeen, s.ItemSeenUp = item.FirstSeen, item.FirstSeenUp
		}
	}

	if s.ItemPinned && !e.IsPinned && s.Trashed > 0 {
		s.Trashed, s.TrashedUp = e.At.millis()
	}
	s.ItemPinned = e.IsPinned
}

// Orphaned means that a remnant has no pin, and that its parent does not need it. It can be the only copy
// of its blocks, so it counts as if it had had a pin until now, even if its entry began as provisional.
type Orphaned struct{ At Clocks }

func (e Orphaned) apply(s *Stored) {
	if s.FirstSeen == 0 {
		s.Provisional = false
		s.FirstSeen, s.FirstSeenUp = e.At.millis()
		s.Trashed = 0
		s.TrashedUp = 0
	}
}

// Requested means that an admin has asked to empty the trash.
type Requested struct{}

func (Requested) apply(s *Stored) { s.Requested = true }

// Accepted means that the person at this computer has agreed to delete the copy.
type Accepted struct{}

func (Accepted) apply(s *Stored) { s.Accepted = true }

// Inspected means that a worker judges the copy anew. It clears Damaged and Cut, and the worker applies these
// events again if they still hold.
type Inspected struct{}

func (Inspected) apply(s *Stored) { s.Damaged, s.Cut = false, false }

// Damaged means that a copy without a pin has lost blocks.
type Damaged struct{}

func (Damaged) apply(s *Stored) { s.Damaged = true }

// Cut means that a change of options has left one other holder, which counts as a removal.
type Cut struct{}

func (Cut) apply(s *Stored) { s.Cut = true }

// LastPinGone means that the CID has no pin any more. For a copy that was cut, the time in the trash begins again.
type LastPinGone struct{}

func (LastPinGone) apply(s *Stored) { s.Cut = false }

// Wanted means that this peer should hold the CID. That undoes a cut.
type Wanted struct{}

func (Wanted) apply(s *Stored) {
	if s.Cut {
		s.Cut = false
		s.Requested = false
		s.Accepted = false
	}
}

// Covered means that nobody needs this peer's copy. It starts the grace period, unless that runs.
type Covered struct{ At time.Time }

func (e Covered) apply(s *Stored) {
	if now := e.At.UnixMilli(); s.Covered == 0 || s.Covered > now { // a time in the future comes from a wrong clock
		s.Covered = now
	}
}

// Needed means that the copy is assigned, or that too few others report one. It ends the grace period.
type Needed struct{}

func (Needed) apply(s *Stored) { s.Covered = 0 }

// StateLost means that the copy has no pin in a state that lacks some deltas, and that WasRemoved is false.
type StateLost struct{}

func (StateLost) apply(s *Stored) {
	s.Unlisted = true
	s.Protected = true
	if s.Trashed > 0 { // a lost delta can contain a pin
		s.Trashed = 0
		s.TrashedUp = 0
		s.Requested = false
		s.Accepted = false
	}
}

// StateRecovered means that these deltas are back. A snapshot can claim deltas that it leaves out, so a
// vanished copy stays unlisted.
type StateRecovered struct{}

func (StateRecovered) apply(s *Stored) { s.Unlisted = s.Unlisted && s.Vanished }

// LedgerRestored means that the copy has no pin in a state and a ledger from a backup. Even a removal that
// these know may have been undone since.
type LedgerRestored struct{}

func (LedgerRestored) apply(s *Stored) {
	StateLost{}.apply(s)
	s.Requested = false
	s.Accepted = false
}

// Vanished means that the pin went missing with a downloaded snapshot.
type Vanished struct{}

func (Vanished) apply(s *Stored) {
	StateLost{}.apply(s)
	s.Vanished = true
}

// SplitPinVanished means that the split pin of a part went missing with a downloaded snapshot. The part
// becomes unlisted later, when it loses its own pin. A part that is in the trash already stays there.
type SplitPinVanished struct{}

func (SplitPinVanished) apply(s *Stored) { s.Vanished = s.Vanished || s.Trashed == 0 }

// WasSeen reports whether this peer has seen a pin of the copy, or the event Orphaned.
func (r Retention) WasSeen() bool { return r.s.FirstSeen > 0 }

// Each of these reports the field of Stored that has its name.

func (r Retention) IsPart() bool       { return r.s.Part }
func (r Retention) IsRequested() bool  { return r.s.Requested }
func (r Retention) IsAccepted() bool   { return r.s.Accepted }
func (r Retention) IsDamaged() bool    { return r.s.Damaged }
func (r Retention) IsUnlisted() bool   { return r.s.Unlisted }
func (r Retention) HasVanished() bool  { return r.s.Vanished }
func (r Retention) IsCut() bool        { return r.s.Cut }
func (r Retention) IsRescued() bool    { return r.s.Rescued }
func (r Retention) IsItemPinned() bool { return r.s.ItemPinned }

// FirstSeen returns when WasSeen became true, in Unix milliseconds, or 0.
func (r Retention) FirstSeen() int64 { return r.s.FirstSeen }

// WasRemoved reports whether this peer has seen the removal of the pins. A copy that has never had a
// pin can be in the trash without that.
func (r Retention) WasRemoved() bool { return r.WasSeen() && r.s.Trashed > 0 }

// IsPinnedWith reports whether the copy is pinned, and the last event Pinned had these hashes.
func (r Retention) IsPinnedWith(options, policy uint32) bool {
	return !r.s.Unlisted && !r.WasRemoved() && r.s.Options == options && r.s.Policy == policy
}

// GraceEnd returns when a grace period of the given length ends, or false if it has not begun.
func (r Retention) GraceEnd(grace time.Duration) (time.Time, bool) {
	return time.UnixMilli(r.s.Covered).Add(grace), r.s.Covered > 0
}

// InTrash reports whether the time in the trash has begun.
func (r Retention) InTrash() bool { return r.s.Trashed > 0 || r.s.Cut }

// IsFresh reports whether the copy's time in the trash began less than FreshTime after this peer
// got it, by the clock and by the running time, whether nobody relies on it, and whether no member has
// taken it from another. A remnant counts from the first sight of its item, and only once that has no pin.
func (r Retention) IsFresh() bool {
	s := r.s
	if s.Protected || s.Unlisted || s.ItemPinned || !r.WasSeen() {
		return false
	}
	began, beganUp := s.Trashed, s.TrashedUp
	isOwn := s.OwnRemoval
	if began == 0 {
		began, beganUp = s.Changed, s.ChangedUp
		isOwn = s.OneAdder
	}

	isRecent := func(wall, uptime int64) bool {
		return millis(began-wall).Abs() < FreshTime && millis(beganUp-uptime) < FreshTime
	}
	if s.ItemSeen > 0 && !isRecent(s.ItemSeen, s.ItemSeenUp) {
		return false
	}
	return isOwn && began != 0 && isRecent(s.FirstSeen, s.FirstSeenUp)
}

// GivesWay reports whether a removed copy may be deleted now if its space is needed. For a rescue,
// the result is as old as the last event Removed.
func (r Retention) GivesWay() bool { return r.IsFresh() && (!r.s.Rescued || r.s.UndoOver) }

// IsDue reports whether a worker should look at a copy in the trash: its time there is over, or it
// is fresh trash of a rescue whose deletion.UndoTime has just ended.
func (r Retention) IsDue(now time.Time, p Periods) bool {
	// With NeedsSpace, the time of a fresh rescue ends with its UndoTime, so that a worker records UndoOver.
	// Once a copy gives way, it is due only at the end of its full time in the trash.
	p.NeedsSpace = !r.s.Cut && !r.GivesWay()
	return r.TimeLeft(now, p) == 0
}

// CouldBecomeFresh reports whether a later removal could leave the copy as fresh trash. It ignores the
// clock, which can be set back, and allows for the running time that a crash can lose.
func (r Retention) CouldBecomeFresh(uptime time.Duration) bool {
	had := uptime - millis(r.s.FirstSeenUp)
	return !r.s.Protected && (!r.WasSeen() || r.IsFresh() || had < 2*FreshTime)
}

// Periods contains what the trash needs to know about time, besides the wall clock.
type Periods struct {
	Trash  time.Duration // the policy's trash
	Keep   time.Duration // the setting tracker.keep
	Uptime time.Duration // see Clocks

	NeedsSpace bool // the space of this copy is needed, which ends both periods if it is fresh
	Collects   bool // see deletion.Facts.Collected
}

// At returns the present moment, given the wall clock.
func (p Periods) At(now time.Time) Clocks { return Clocks{now, p.Uptime} }

// Removal describes a copy of which the pins no longer need all. Without the event Removed, its time in
// the trash begins now.
func (r Retention) Removal(now time.Time, p Periods) deletion.Facts {
	switch {
	case r.s.Unlisted:
		return deletion.Facts{Claim: deletion.Unknown, Consent: r.s.Accepted}
	case r.s.Provisional:
		return deletion.Facts{Claim: deletion.Garbage}
	}

	r = r.After(Removed{p.At(now)})
	f := r.since(now, p, r.s.Trashed, r.s.TrashedUp)
	f.Claim = deletion.Removed
	return f
}

// Excess describes a copy that is still pinned, and of which the required holders have
// confirmed theirs. holders is the number of all members that have done so.
func (r Retention) Excess(now time.Time, p Periods, holders int) deletion.Facts {
	f := r.since(now, p, r.s.Changed, r.s.ChangedUp)
	f.Claim = deletion.Pinned
	f.Confirmed = true
	f.Holders = holders
	f.Changed = r.s.Changed > 0
	return f
}

// since returns the facts about a change at the given times.
func (r Retention) since(now time.Time, p Periods, wall, uptime int64) deletion.Facts {
	return deletion.Facts{
		Trash: p.Trash, Keep: p.Keep,
		Age:     deletion.Age{Clock: now.Sub(time.UnixMilli(wall)), Running: p.Uptime - millis(uptime)},
		Consent: r.s.Accepted, Requested: r.s.Requested,
		Needed: p.NeedsSpace && r.IsFresh(), Rescued: r.s.Rescued, Collected: p.Collects,
	}
}

// TimeLeft returns how much longer a removed or cut copy stays in the trash if the peer keeps running.
func (r Retention) TimeLeft(now time.Time, p Periods) time.Duration {
	if r.s.Cut {
		return deletion.Decide(r.Excess(now, p, 1)).Wait // a cut has left one holder
	}
	return deletion.Decide(r.Removal(now, p)).Wait
}
