package tracker

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/queue"
)

// When the last pin of an item is removed, this peer keeps its copy in the trash, so that the
// removal can be undone. Every removal goes there first. Package history, which knows who has
// removed a pin, then calls Removed, and that frees the copies which need no trash.

const (
	// youngPin is the time in which the member that has added a pin can remove it for good.
	youngPin = 24 * time.Hour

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
func (t *Tracker) notePins(ctx context.Context, e *entry, pins []pinset.Pin) {
	if isRule := func(p pinset.Pin) bool { return strings.HasPrefix(p.Owner, pinset.RuleOwner) }; slices.ContainsFunc(pins, isRule) {
		pins = slices.DeleteFunc(slices.Clone(pins), isRule) // a rule only adds copies, and does not decide about the trash
	}
	if !e.Exists() || pinnedExtent(pins) < max(e.Placed, oneBlock) {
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
	if e.FilesRoot = e.FilesRoot && isRoot; len(pins) > 1 || pins[0].Owner != e.Owner {
		// A part changes its owner when its split pin is finished.
		if e.Shared = true; e.AddedBy != 0 && (!pins[0].IsPart() || !strings.HasPrefix(e.Owner, pinset.PartOwner) || author() != e.AddedBy) {
			e.AddedBy = 0
		}
	}
	if expires > 0 && (e.Expires == 0 || expires < e.Expires) && !skipsTrash(now, e, author()) {
		e.Shortened = now.UnixMilli()
	}
	e.Expires, e.Trashed, e.Released = expires, 0, false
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

// trashEnd returns until when an item stays in the trash, or zero if it does not belong there.
// It records when this time has begun.
func trashEnd(now time.Time, f *facts, ours bool) time.Time {
	e := &f.entry
	// The node's pin counts, too, because a crash can lose the record of a fetch together with the pin's delta.
	if f.trash == 0 || e.Released || e.FirstSeen == 0 || max(e.Placed, f.node.extent) <= f.pinned || !ours {
		return time.Time{}
	}
	if e.Trashed == 0 || e.Trashed > now.UnixMilli() { // a time in the future comes from a wrong clock
		e.Trashed = now.UnixMilli()
		if e.Expires > 0 && now.Add(expirySlack).UnixMilli() >= e.Expires { // the pin has expired as announced
			e.Trashed = min(max(e.Shortened, 1), e.Trashed)
		}
	}
	return time.UnixMilli(e.Trashed).Add(f.trash)
}

// Removed tells the tracker who has removed a pin of a CID. If this member had added the pin
// within the last day, or for `ipfs files`, the copy does not stay in the trash.
func (t *Tracker) Removed(ctx context.Context, c cid.Cid, by peer.ID) error {
	_, err := t.release(ctx, pinset.V1(c), func(e *entry) bool { return skipsTrash(time.Now(), e, memberHash(by)) })
	return err
}

// ReleaseSole frees the copy of a removed pin at once, unless the item has had another owner.
func (t *Tracker) ReleaseSole(ctx context.Context, c cid.Cid, owner string) error {
	_, err := t.release(ctx, pinset.V1(c), func(e *entry) bool { return !e.Shared && e.Owner == owner })
	return err
}

// EmptyTrash deletes the copies of the given CIDs that are in the trash, or all of them if cids
// is nil. It returns what it has found. The IPFS node unpins the data a moment later.
func (t *Tracker) EmptyTrash(ctx context.Context, cids []cid.Cid) (emptied pinset.Amount, err error) {
	if cids == nil {
		for it, err := range t.ledger.All(ctx) {
			if err != nil {
				return emptied, err
			}
			if it.Entry.Placed > it.Entry.Assigned {
				cids = append(cids, it.CID)
			}
		}
	}
	for _, c := range cids {
		bytes, err := t.release(ctx, pinset.V1(c), func(*entry) bool { return true })
		if err != nil {
			return emptied, err
		}
		if bytes > 0 {
			emptied.Add(bytes)
		}
	}
	return emptied, nil
}

// release frees the copy of an item whose pins were removed, if may returns true. It returns the
// size of the copy, or 0 if it has freed nothing.
func (t *Tracker) release(ctx context.Context, k cid.Cid, may func(*entry) bool) (bytes uint64, err error) {
	if !t.hasPinset() {
		return 0, nil // the pin may only seem to be removed
	}
	mayRelease := func() (e entry, ok bool, err error) {
		if e, err = t.ledger.Get(ctx, k); err != nil || !e.Exists() || e.Released || !may(&e) {
			return e, false, err
		}
		pins, err := t.deps.State.PinsOf(ctx, k)
		return e, err == nil && pinnedExtent(pins) < max(e.Placed, oneBlock), err
	}
	if _, ok, err := mayRelease(); !ok { // look first, because taking the job waits for a running fetch
		return 0, err
	}
	j, err := t.takeJob(ctx, k)
	if err != nil {
		return 0, err
	}
	defer t.requeue(j)
	old, ok, err := mayRelease()
	if !ok {
		return 0, err
	}
	c := change{CID: k, Old: old, New: old}
	c.New.Released = true
	if err := t.countWrite(ctx, t.ledger.Note(ctx, c), nil, c); err != nil || old.Placed == nothing {
		return 0, err
	}
	return max(old.Size, 1), nil
}

// requeue lets a worker look at an item whose job was taken.
func (t *Tracker) requeue(j *queue.Job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j.Lane = queue.Recheck
	t.queue.Schedule(j, time.Now(), time.Time{})
	wake(t.dispatchNow)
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
	wake(t.dispatchNow)
}

// TrashedUntil returns until when this peer keeps the data of a removed pin, or zero if it does
// not have the data. If the CID is still held for another reason, the time is in the year 9999.
func (t *Tracker) TrashedUntil(ctx context.Context, c cid.Cid) (time.Time, error) {
	e, err := t.ledger.Get(ctx, pinset.V1(c))
	switch {
	case err != nil || e.State != pinset.StatusPinned || e.Released || t.wrongNode() != nil:
		return time.Time{}, err
	case e.Trashed > 0:
		return time.UnixMilli(e.Trashed).Add(t.cfg.TrashPeriod()), nil
	}
	pins, err := t.deps.State.PinsOf(ctx, c)
	if len(pins) > 0 {
		return time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), err
	}
	f := facts{entry: e, trash: t.cfg.TrashPeriod()} // no worker has seen the removal yet
	if end := trashEnd(time.Now(), &f, true); end.After(time.Now()) {
		return end, err
	}
	return time.Time{}, err
}

// trashHint begins a hint for a user whose data does not fit. It is "" if the trash is empty.
func (t *Tracker) trashHint() string {
	if bytes := t.Stats().Trash.Bytes; bytes > 0 {
		return fmt.Sprintf("%s are in the trash, which an admin can empty with `pinfold trash empty`. Or ", pinset.FormatSize(bytes))
	}
	return ""
}
