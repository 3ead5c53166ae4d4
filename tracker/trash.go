package tracker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
)

// The trash has one rule: when the last pin of an item is removed or expires, this peer keeps its
// copy for the policy's trash and for tracker.keep, whoever has removed the pin. Only three things
// end that time early: an admin's request ends the first part, the consent of the person at this
// computer ends both, and fresh trash gives way when its space is needed (freshtrash.go).

// notePins records in a ledger entry what the trash needs to know about the item's pins, which
// will be gone by then. It takes the item out of the trash if it is pinned again.
func (t *Tracker) notePins(e *ledger.Entry, view *allocation.View, pins []pinset.Pin) {
	t.noteVanished(e, pins)
	if !e.Exists() || isRemoved(e, pins) {
		return
	}
	e.Apply(retention.Listed{})

	pins = withoutRules(pins)
	if isRemoved(e, pins) {
		if e.Placed == ledger.Nothing {
			e.Apply(retention.Provisional{})
		}
		return
	}

	e.Place = placeOf(pins)
	noteParent(e, pins)
	e.Apply(retention.Pinned{
		At:      retention.Clocks{Wall: time.Now(), Uptime: t.uptime.now()},
		Options: optionsHash(pins), Policy: policyHash(view),
		IsPart: pins[0].IsPart(), IsOld: slices.ContainsFunc(pins, isOld), IsAssigned: e.Assigned > ledger.Nothing,
	})
}

func isOld(p pinset.Pin) bool { return time.Since(p.Created).Abs() >= retention.FreshTime }

// hasNoted reports whether notePins has seen these pins, and the policy with this hash.
func hasNoted(e ledger.Entry, policy uint32, pins []pinset.Pin) bool {
	pins = withoutRules(pins)
	return len(pins) > 0 && e.Retention.IsPinnedWith(optionsHash(pins), policy)
}

// withoutRules leaves out the pins of rules. A rule only adds copies, and does not decide about the trash.
func withoutRules(pins []pinset.Pin) []pinset.Pin {
	isRule := func(p pinset.Pin) bool { return strings.HasPrefix(p.Owner, pinset.RuleOwner) }
	if !slices.ContainsFunc(pins, isRule) {
		return pins
	}
	return slices.DeleteFunc(slices.Clone(pins), isRule)
}

// isAwaited reports whether an item is a removed part that a restored split pin may need.
func (t *Tracker) isAwaited(ctx context.Context, e ledger.Entry, pins []pinset.Pin) bool {
	return e.Retention.IsPart() && len(pins) == 0 && t.cfg.AwaitsParts != nil && t.cfg.AwaitsParts(ctx)
}

// EmptyTrash acts on the copies of the given CIDs that are in the trash, or on all of them if cids
// is nil. It returns what it has found. The IPFS node unpins the freed data a moment later.
func (t *Tracker) EmptyTrash(ctx context.Context, cids []cid.Cid, choice pinset.TrashChoice) (out pinset.EmptiedTrash, err error) {
	if cids == nil {
		t.awaitRemovals(ctx)
		for it, err := range t.account.All(ctx) {
			if err != nil {
				return out, err
			}
			if it.Entry.Placed > it.Entry.Assigned || it.Entry.InTrash() {
				cids = append(cids, it.CID)
			}
		}
	}

	for _, c := range t.account.WithRemnants(cids) {
		var found ledger.Entry
		_, err := t.edit(ctx, pinset.V1(c), func(e *ledger.Entry, pins []pinset.Pin) {
			found = ledger.Entry{}
			if !belongsInTrash(e, pins) || choice == pinset.OwnerAccepts && !e.Retention.IsRequested() {
				return
			}
			if !e.Retention.IsCut() {
				e.Apply(retention.Removed{At: t.periods().At(time.Now())})
			}
			e.Apply(retention.Requested{})
			if choice != pinset.AdminRequests {
				e.Apply(retention.Accepted{})
			}
			found = *e
		})
		if err != nil {
			return out, err
		}

		switch bytes := found.UsedBytes(); {
		case found.Placed == ledger.Nothing && !found.Retention.IsDamaged():
		case found.Retention.TimeLeft(time.Now(), t.periods()) > 0:
			out.Waiting.Add(max(bytes, 1))
		default:
			out.Freed.Add(max(bytes, 1))
		}
	}
	return out, nil
}

// awaitRemovals waits a moment until the ledger shows what the user may have removed just before.
func (t *Tracker) awaitRemovals(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	t.scheduler.AwaitEvaluation(ctx, t.deps.State.Vector())
}

// belongsInTrash reports whether a copy is in the trash, or will be once a worker has seen its removal.
func belongsInTrash(e *ledger.Entry, pins []pinset.Pin) bool {
	if e.Retention.IsUnlisted() || e.Retention.IsAccepted() || !e.Retention.WasSeen() {
		return false
	}
	return e.Retention.IsCut() || isRemoved(e, pins)
}

// edit lets a function change an item's ledger entry, given the item's pins, and makes a worker
// look at the item. The function can be called twice. The result is zero if nothing has changed.
func (t *Tracker) edit(ctx context.Context, k cid.Cid, edit func(*ledger.Entry, []pinset.Pin)) (changed ledger.Entry, err error) {
	if !t.holders.HasPinset() {
		return ledger.Entry{}, nil // the pin may only seem to be removed
	}
	edited := func(e ledger.Entry) (ledger.Entry, error) {
		if !e.Exists() {
			return e, nil
		}
		pins, err := t.holders.Pins(ctx, k)
		if err == nil {
			t.noteVanished(&e, pins)
			edit(&e, pins)
		}
		return e, err
	}

	// Look first, because acquiring the lease waits for a running fetch.
	stored, err := t.account.Get(ctx, k)
	if err != nil {
		return ledger.Entry{}, err
	}
	if e, err := edited(stored); e == stored {
		return ledger.Entry{}, err
	}

	l, err := t.scheduler.Acquire(ctx, k)
	if err != nil {
		return ledger.Entry{}, err
	}
	defer l.ReleaseForCheck()

	e, err := edited(l.Entry())
	if e == l.Entry() {
		return ledger.Entry{}, err
	}
	return e, l.WriteBuffered(ctx, e)
}

// InTrash says what this peer has of the data of a removed pin.
func (t *Tracker) InTrash(ctx context.Context, c cid.Cid) (pinset.Trashed, error) {
	e, err := t.account.Get(ctx, pinset.V1(c))
	if err != nil || t.node.IdentityError() != nil {
		return pinset.Trashed{}, err
	}

	if kept := t.Remnants(c); e.Held() == ledger.Nothing && len(kept) > 0 {
		return t.InTrash(ctx, kept[0].CID)
	}

	if e.State == pinset.StatusPinned && !e.Retention.IsAccepted() {
		pins, err := t.holders.Pins(ctx, e.Family(c)) // the pin of a remnant goes a moment after that of its parent
		if e.Retention.IsUnlisted() || len(pins) > 0 && !e.InTrash() {
			return pinset.Trashed{Until: pinset.NotInTrash}, err
		}

		now, periods := time.Now(), t.periods()
		if !e.Retention.IsCut() {
			e.Apply(retention.Removed{At: periods.At(now)}) // a worker may not have seen the removal yet
		}
		if wait := e.Retention.TimeLeft(now, periods); wait > 0 || err != nil {
			return pinset.Trashed{Until: now.Add(wait).Unix(), Fresh: e.Retention.IsFresh()}, err
		}
	}
	return pinset.Trashed{Garbage: t.node.HasRoot(ctx, c)}, nil
}

// trashHint begins a hint for a user whose data does not fit. It is empty if the trash is.
func (t *Tracker) trashHint() pinset.Todo {
	if bytes := t.account.AfterCollection().Trash; bytes > 0 {
		return pinset.Advise("%s are in the trash, which an admin can empty with %q. Or ", pinset.FormatSize(bytes), pinset.DoTrashEmpty)
	}
	return pinset.Todo{}
}
