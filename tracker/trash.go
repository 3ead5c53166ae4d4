package tracker

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// When the last pin of an item is removed, this peer keeps its copy in the trash, so that the
// removal can be undone. Every removal goes there first. Package history, which knows who has
// removed a pin, then calls Removed, and that frees the copies which need no trash.

const (
	// youngPin is the time in which the member that has added a pin can remove it for good.
	youngPin = pinset.YoungTime

	// revocableTime is how long other holders can take a new pin for a young one: a day from when
	// they first see it, which can be a day late.
	revocableTime = 2*youngPin + time.Hour

	// expirySlack is how much earlier than by this machine's clock a pin can expire.
	expirySlack = 10 * time.Minute
)

func pinnedExtent(pins []pinset.Pin) (x extent) {
	for _, p := range pins {
		x = max(x, ledger.ExtentOf(p.Mode))
	}
	return x
}

// lastExpiry returns when the last pin that needs the most of a DAG expires, in Unix
// milliseconds, or 0 for never.
func lastExpiry(pins []pinset.Pin) (last int64) {
	most := pinnedExtent(pins)
	for _, p := range pins {
		switch {
		case ledger.ExtentOf(p.Mode) < most:
		case p.ExpireAt.IsZero():
			return 0
		default:
			last = max(last, p.ExpireAt.UnixMilli())
		}
	}
	return last
}

// memberHash returns a short hash of a peer ID, which is never 0.
func memberHash(id peer.ID) uint64 {
	sum := sha256.Sum256([]byte(id))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// notePins records in a ledger entry what the trash needs to know about the item's pins, which
// will be gone by then. It takes the item out of the trash if it is pinned again.
func (t *Tracker) notePins(ctx context.Context, e *entry, view *allocation.View, pins []pinset.Pin) {
	if (e.Unlisted || e.Damaged) && !isRemoved(e, pins) {
		e.Unlisted, e.Damaged, e.Accepted = false, false, false
	}
	pins = withoutRules(pins)
	if !e.Exists() || isRemoved(e, pins) {
		return
	}

	now, first, expires := time.Now(), e.FirstSeen == 0, lastExpiry(pins)
	author := func() uint64 {
		hash, err := t.authorOf(ctx, pins)
		if err != nil && pins[0].IsPart() { // the part may have changed its owner since its pins were read
			current, readErr := t.deps.State.PinsOf(ctx, pinset.V1(pins[0].CID))
			if readErr == nil && len(current) > 0 {
				hash, err = t.authorOf(ctx, current)
			}
			if err != nil && pinset.KindOf(err) == pinset.KindNotFound && readErr == nil {
				return e.AddedBy // pins that are gone count as if this peer had never seen them
			}
		}
		return hash
	}

	e.Place = placeOf(pins)
	isRoot := pins[0].Metadata[pinset.FilesMetadata] != ""
	if first {
		e.FirstSeen, e.FilesRoot, e.Owner = now.UnixMilli(), isRoot, pins[0].Owner
		if isRoot || now.Sub(pins[0].Created).Abs() < youngPin { // a new holder also sees old pins for the first time
			e.AddedBy = author()
		}
	}

	e.FilesRoot = e.FilesRoot && isRoot
	if len(pins) > 1 || pins[0].Owner != e.Owner {
		// A part changes its owner when its split pin is finished.
		e.Shared = true
		if e.AddedBy != 0 && (!pins[0].IsPart() || !strings.HasPrefix(e.Owner, pinset.PartOwner) || author() != e.AddedBy) {
			e.AddedBy = 0
		}
	}
	if slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Metadata[pinset.AdoptedMetadata] != "" }) {
		e.AddedBy = 0
	}

	up := t.uptime.now()
	isAdder := func() bool { return e.AddedBy != 0 && skipsTrash(now, e, author()) }
	if expires > 0 && (e.Expires == 0 || expires < e.Expires) && !isAdder() {
		e.Shortened, e.ShortenedUp = now.UnixMilli(), up.Milliseconds()
	}
	if expires != e.Expires && expires > 0 {
		e.ExpiresUp = up.Milliseconds() + expires - now.UnixMilli()
	}

	notePinAge(now, up, e, pins, isAdder)
	options, policy := optionsHash(pins), policyHash(view)
	changed := e.Options != 0 && (policy != e.Policy || options != e.Options && !isAdder())
	if changed {
		e.Changed, e.ChangedUp, e.Cut = now.UnixMilli(), up.Milliseconds(), false
	}
	if changed || e.Trashed > 0 || e.Changed == 0 || e.Assigned > nothing { // a request or consent ends with the reason for which it was given
		e.Requested, e.Accepted = false, false
	}

	e.Options, e.Policy = options, policy
	e.Expires, e.Trashed, e.TrashedUp, e.Released = expires, 0, 0, false
}

// notePinAge notices when a copy gets a pin that passes for a new one: its old pin was removed and
// added again, or has become a root of `ipfs files`. Members that fetch the item now would let its
// removal skip the trash, so this peer must not rely on them.
func notePinAge(now time.Time, up time.Duration, e *entry, pins []pinset.Pin, isAdder func() bool) {
	created := oldestCreation(pins)
	addedAgain := e.Created != 0 && created.UnixMilli() != e.Created && now.Sub(created) < youngPin
	switch {
	case isFalseRoot(e, pins):
		e.RevocableUp = math.MaxInt64
	case e.RevocableUp == math.MaxInt64, addedAgain && !isAdder():
		e.RevocableUp = (up + revocableTime).Milliseconds()
	}
	e.Created = created.UnixMilli()
}

// markOld records that the data of an item was on this computer before its pin. However new the
// pin is, its end then goes through the trash.
func markOld(now time.Time, up time.Duration, e *entry) {
	if e.Expires > 0 && e.Shortened == 0 {
		e.Shortened, e.ShortenedUp = now.UnixMilli(), up.Milliseconds()
	}
	e.AddedBy, e.Shared = 0, true
}

// hasNoted reports whether notePins has seen these pins, and the policy with this hash.
func hasNoted(e entry, policy uint32, pins []pinset.Pin) bool {
	pins = withoutRules(pins)
	if e.FirstSeen == 0 || e.Unlisted || e.Policy != policy {
		return false
	}
	samePins := len(pins) > 0 && e.Created == oldestCreation(pins).UnixMilli() && isFalseRoot(&e, pins) == (e.RevocableUp == math.MaxInt64)
	return samePins && e.Expires == lastExpiry(pins) && e.Options == optionsHash(pins)
}

func oldestCreation(pins []pinset.Pin) time.Time {
	return slices.MinFunc(pins, func(a, b pinset.Pin) int { return a.Created.Compare(b.Created) }).Created
}

// isFalseRoot reports whether the only pin of an item says that it is a root of `ipfs files`,
// although this peer has known the item as something else.
func isFalseRoot(e *entry, pins []pinset.Pin) bool {
	return len(pins) == 1 && pins[0].Metadata[pinset.FilesMetadata] != "" && !e.FilesRoot
}

// withoutRules leaves out the pins of rules. A rule only adds copies, and does not decide about the trash.
func withoutRules(pins []pinset.Pin) []pinset.Pin {
	isRule := func(p pinset.Pin) bool { return strings.HasPrefix(p.Owner, pinset.RuleOwner) }
	if !slices.ContainsFunc(pins, isRule) {
		return pins
	}
	return slices.DeleteFunc(slices.Clone(pins), isRule)
}

// authorOf returns the memberHash of the member that has written a pin, or all pins of a part. It
// returns 0 if there is no such member.
func (t *Tracker) authorOf(ctx context.Context, pins []pinset.Pin) (uint64, error) {
	var all peer.ID
	for _, p := range pins {
		id, _, err := t.deps.State.Origin(ctx, p.Key())
		if err != nil || len(pins) > 1 && !p.IsPart() || all != "" && id != all {
			return 0, err // if in doubt, the copy goes into the trash
		}
		all = id
	}
	return memberHash(all), nil
}

// skipsTrash reports whether a member can end an item's pin without the trash, because it has
// added the pin a short time ago, or for `ipfs files`.
func skipsTrash(now time.Time, e *entry, member uint64) bool {
	return e.AddedBy != 0 && member == e.AddedBy && (e.FilesRoot || now.Sub(time.UnixMilli(e.FirstSeen)).Abs() < youngPin)
}

// isAwaited reports whether an item is a removed part that a restored archive may need.
func (t *Tracker) isAwaited(ctx context.Context, e entry, pins []pinset.Pin) bool {
	wasPart := strings.HasPrefix(e.Owner, pinset.PartOwner)
	return wasPart && len(pins) == 0 && t.cfg.AwaitsParts != nil && t.cfg.AwaitsParts(ctx)
}

// Removed tells the tracker who has removed a pin of a CID. If this member had added the pin
// within the last day, or for `ipfs files`, the copy does not stay in the trash.
func (t *Tracker) Removed(ctx context.Context, c cid.Cid, by peer.ID) error {
	return t.release(ctx, pinset.V1(c), func(e *entry) bool { return skipsTrash(time.Now(), e, memberHash(by)) })
}

// ReleaseSole frees the copy of a removed pin at once, unless the item has had another owner.
func (t *Tracker) ReleaseSole(ctx context.Context, c cid.Cid, owner string) error {
	return t.release(ctx, pinset.V1(c), func(e *entry) bool { return !e.Shared && e.Owner == owner })
}

// release frees the copy of an item whose pins were removed, if may returns true.
func (t *Tracker) release(ctx context.Context, k cid.Cid, may func(*entry) bool) error {
	_, err := t.edit(ctx, k, func(e *entry, pins []pinset.Pin) {
		if isRemoved(e, pins) && may(e) {
			e.Released = true
		}
	})
	return err
}

// EmptyTrash acts on the copies of the given CIDs that are in the trash, or on all of them if cids
// is nil. It returns what it has found. The IPFS node unpins the freed data a moment later.
func (t *Tracker) EmptyTrash(ctx context.Context, cids []cid.Cid, choice pinset.TrashChoice) (out pinset.EmptiedTrash, err error) {
	if cids == nil {
		for it, err := range t.ledger.All(ctx) {
			if err != nil {
				return out, err
			}
			if it.Entry.Placed > it.Entry.Assigned || it.Entry.InTrash() {
				cids = append(cids, it.CID)
			}
		}
	}

	for _, c := range cids {
		var found entry
		_, err := t.edit(ctx, pinset.V1(c), func(e *entry, pins []pinset.Pin) {
			found = entry{}
			if !belongsInTrash(e, pins) || choice == pinset.OwnerAccepts && !e.Requested {
				return
			}
			if !e.Cut {
				t.periods().startTrash(time.Now(), e)
			}
			e.Requested, e.Accepted = true, choice != pinset.AdminRequests
			found = *e
		})
		if err != nil {
			return out, err
		}

		switch bytes := found.UsedBytes(); {
		case found.Placed == nothing && !found.Damaged:
		case t.periods().timeInTrash(time.Now(), found) > 0:
			out.Waiting.Add(max(bytes, 1))
		default:
			out.Freed.Add(max(bytes, 1))
		}
	}
	return out, nil
}

// belongsInTrash reports whether a copy is in the trash, or will be once a worker has seen its removal.
func belongsInTrash(e *entry, pins []pinset.Pin) bool {
	if e.Unlisted || e.Released || e.Accepted || e.FirstSeen == 0 {
		return false
	}
	return e.Cut || isRemoved(e, pins)
}

// edit lets a function change an item's ledger entry, given the item's pins, and makes a worker
// look at the item. The function can be called twice. The result is zero if nothing has changed.
func (t *Tracker) edit(ctx context.Context, k cid.Cid, edit func(*entry, []pinset.Pin)) (change, error) {
	if !t.hasPinset() {
		return change{}, nil // the pin may only seem to be removed
	}
	plan := func() (change, error) {
		e, err := t.ledger.Get(ctx, k)
		if err != nil || !e.Exists() {
			return change{}, err
		}
		pins, err := t.deps.State.PinsOf(ctx, k)
		if err != nil {
			return change{}, err
		}
		c := change{CID: k, Old: e, New: e}
		edit(&c.New, pins)
		return c, nil
	}
	if c, err := plan(); c.New == c.Old { // look first, because taking the job waits for a running fetch
		return change{}, err
	}

	j, err := t.takeJob(ctx, k)
	if err != nil {
		return change{}, err
	}
	defer t.requeue(j)

	c, err := plan()
	if c.New == c.Old {
		return change{}, err
	}
	return c, t.countWrite(ctx, t.ledger.Note(ctx, c), nil, c)
}

// requeue lets a worker look at an item whose job was taken.
func (t *Tracker) requeue(j *queue.Job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j.Lane = queue.Recheck
	t.queue.Schedule(j, time.Now(), time.Time{})
	wait.Signal(t.dispatchNow)
}

// scheduleUnassigned is like scheduleCheck, but does not report the item as missing meanwhile.
func (t *Tracker) scheduleUnassigned(k cid.Cid) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queue.IsBusy(k) {
		return // the next sweep looks again
	}
	j := t.queue.GetOrAdd(k)
	t.queue.Take(j)
	j.Lane = queue.Recheck
	t.queue.Schedule(j, time.Now(), time.Time{})
	wait.Signal(t.dispatchNow)
}

// TrashedUntil returns until when this peer keeps the data of a removed pin, or zero if it does
// not have the data. If the CID is still held for another reason, the time is in the year 9999.
// If the peer is off in the meantime, it can keep the data for longer.
func (t *Tracker) TrashedUntil(ctx context.Context, c cid.Cid) (time.Time, error) {
	e, err := t.ledger.Get(ctx, pinset.V1(c))
	if err != nil || e.State != pinset.StatusPinned || e.Released || e.Accepted || t.wrongNode() != nil {
		return time.Time{}, err
	}
	pins, err := t.deps.State.PinsOf(ctx, c)
	if e.Unlisted || len(pins) > 0 && !e.InTrash() {
		return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), err
	}
	now := time.Now()
	return after(now, t.periods().timeInTrash(now, e)), err
}

// HasRemains reports whether the IPFS node still has the first block of a CID. It may then have
// all the data, for example in another pin or until the next garbage collection.
func (t *Tracker) HasRemains(ctx context.Context, c cid.Cid) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return t.wrongNode() == nil && !t.nodeOffline() && t.findData(ctx, c) == nil
}

// trashHint begins a hint for a user whose data does not fit. It is "" if the trash is empty.
func (t *Tracker) trashHint() string {
	if bytes := t.Stats().Trash.Bytes; bytes > 0 {
		return fmt.Sprintf("%s are in the trash, which an admin can empty with `pinfold trash empty`. Or ", pinset.FormatSize(bytes))
	}
	return ""
}
