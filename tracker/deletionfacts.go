package tracker

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
)

// This file turns a ledger entry into the facts for package deletion, which alone decides
// whether a copy may be deleted.

// periods contains what the trash needs to know about time, besides the clock.
type periods struct {
	trash  time.Duration // the policy's trash
	keep   time.Duration // the setting tracker.keep
	uptime time.Duration // see the type uptime

	needsSpace bool // the space of this copy is needed, which ends both periods if it is fresh
}

func (t *Tracker) periods() periods {
	return periods{trash: t.cfg.TrashPeriod(), keep: t.cfg.Keep, uptime: t.uptime.now()}
}

// since returns the facts about a change at the given clock time and uptime, in milliseconds.
func (p periods) since(now time.Time, clock, uptime int64) deletion.Facts {
	age := deletion.Age{Clock: now.Sub(time.UnixMilli(clock)), Running: p.uptime - time.Duration(uptime)*time.Millisecond}
	return deletion.Facts{Trash: p.trash, Keep: p.keep, Age: age}
}

// garbage is the verdict on data that has never counted as a copy, such as a fetch that does not fit.
func garbage() deletion.Verdict { return deletion.Decide(deletion.Facts{Claim: deletion.Garbage}) }

// removalFacts describes a copy of which the pinset no longer needs all. It records in the entry
// when the time in the trash has begun.
func (p periods) removalFacts(now time.Time, e *ledger.Entry) deletion.Facts {
	switch {
	case e.Unlisted:
		return deletion.Facts{Claim: deletion.Unknown, Consent: e.Accepted}
	case e.FirstSeen == 0:
		return deletion.Facts{Claim: deletion.Garbage} // an import whose pin was never made, or a copy for a rule
	}
	p.startTrash(now, e)
	f := p.since(now, e.Trashed, e.TrashedUp)
	f.Claim, f.Consent, f.Requested = deletion.Removed, e.Accepted, e.Requested
	f.Needed = p.needsSpace && e.IsFresh()
	return f
}

func (p periods) startTrash(now time.Time, e *ledger.Entry) {
	if e.Trashed > now.UnixMilli() { // a time in the future comes from a wrong clock
		e.Trashed = now.UnixMilli()
	}
	if e.Trashed > 0 {
		return
	}

	e.Trashed, e.TrashedUp = now.UnixMilli(), p.uptime.Milliseconds()
	e.Requested, e.Accepted = false, false // these were about something else
}

// surplusFacts describes a copy that is still pinned, and of which the required holders have
// confirmed theirs. holders is the number of all members that have done so.
func (p periods) surplusFacts(now time.Time, e *ledger.Entry, holders int) deletion.Facts {
	f := p.since(now, e.Changed, e.ChangedUp)
	f.Claim, f.Confirmed, f.Holders, f.Changed = deletion.Pinned, true, holders, e.Changed > 0
	f.Consent, f.Requested = e.Accepted, e.Requested
	f.Needed = p.needsSpace && e.IsFresh()
	return f
}

// timeInTrash returns how much longer a copy in the trash stays there if the peer keeps running.
func (p periods) timeInTrash(now time.Time, e ledger.Entry) time.Duration {
	if e.Cut {
		return deletion.Decide(p.surplusFacts(now, &e, 1)).Wait
	}
	return deletion.Decide(p.removalFacts(now, &e)).Wait
}

// isRemoved reports whether the pins need less of an item than this peer holds.
func isRemoved(e *ledger.Entry, pins []pinset.Pin) bool {
	return ledger.PinnedExtent(pins) < max(e.Placed, ledger.OneBlock)
}

// optionsHash returns a hash of everything in an item's pins that selects the holders. It is never 0.
func optionsHash(pins []pinset.Pin) uint32 {
	texts := make([]string, len(pins))
	for i, p := range pins {
		texts[i] = fmt.Sprint(uint64(allocation.PlaceOf(p)), p.Replication.Min, p.Replication.Max, p.Tags, p.Include, p.By, p.Split, p.Raid, p.Shard)
	}
	slices.Sort(texts)
	return shortHash(fmt.Sprint(slices.Compact(texts)))
}

// policyHash is like optionsHash for the policy.
func policyHash(view *allocation.View) uint32 { return shortHash(fmt.Sprint(view.Policy())) }

func shortHash(text string) uint32 {
	sum := sha256.Sum256([]byte(text))
	return binary.BigEndian.Uint32(sum[:]) | 1
}
