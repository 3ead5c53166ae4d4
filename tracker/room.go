package tracker

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/holders"
	"github.com/pinfold/pinfold/tracker/internal/ledger"
	"github.com/pinfold/pinfold/tracker/internal/retention"
	"github.com/pinfold/pinfold/tracker/internal/scheduler"
)

// When the disk quota has no space for a copy that a pin needs, or for data that a user adds,
// fresh trash gives way (freshtrash.go). If that is not enough, this peer gives up spare copies.
// It first takes those that are not assigned to it, without their grace period. Then it takes
// those for which it is ranked after the required holders. In both cases, enough other members
// must confirm their copies at that moment.

const (
	roomInterval   = 2 * time.Second  // minimum time between two searches for spare copies in the background
	maxRoomRest    = time.Minute      // time between two such searches if they find nothing
	roomKept       = 10 * time.Minute // time for which extra copies do not take the space that was freed for an upload
	reportWait     = 15 * time.Second // maximum time until this peer's status report lists a refusal
	refusalSettles = 20 * time.Second // time that a full member may need to make room for a new pin
	uploadRoomWait = 20 * time.Second // how long an upload waits for space that it may not need
	importRoomWait = time.Minute      // how long an import waits for space that it needs
)

// room coordinates the searches for spare copies.
type room struct {
	turn chan struct{} // contains a value while a search runs

	mu         sync.Mutex
	forFetches uint64 // bytes that refused fetches need, as far as spare copies can provide them
	forUploads uint64 // bytes that the last upload has asked for
	uploadAt   time.Time
	uploadDue  bool   // no search has run for forUploads yet
	forRetry   uint64 // bytes that a refused upload has asked for, until the next upload begins
}

// begin waits until no other search runs. The caller must call end afterwards.
func (r *room) begin(ctx context.Context) error {
	select {
	case r.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *room) end() { <-r.turn }

// spareCopy is a copy that this peer could give up.
type spareCopy struct {
	cid      cid.Cid
	assigned holders.Assignment
	pins     []pinset.Pin
	view     *allocation.View
	bytes    uint64
	required []holders.Requirement
	holders  int // number of members that keep the item if the requirements are met
}

// isValid reports whether the item's pins and holders are still those that were checked.
func (c *spareCopy) isValid(g *inspection) bool {
	return g.view == c.view && g.assigned == c.assigned && reflect.DeepEqual(g.pins, c.pins)
}

// wantedRoom returns how many bytes of the quota extra copies must leave free.
func (t *Tracker) wantedRoom() uint64 {
	t.room.mu.Lock()
	defer t.room.mu.Unlock()
	if time.Since(t.room.uploadAt) > roomKept {
		return t.room.forFetches
	}
	return t.room.forFetches + t.room.forUploads
}

// wantRoom makes keepRoom free space for the next upload.
func (t *Tracker) wantRoom(bytes uint64) {
	t.room.mu.Lock()
	defer t.room.mu.Unlock()
	t.room.forUploads, t.room.uploadAt, t.room.uploadDue = bytes, time.Now(), true
}

// wantRoomForRetry is wantRoom for an upload that was refused. If the next upload begins before
// that space is free, it waits for it.
func (t *Tracker) wantRoomForRetry(bytes uint64) {
	t.wantRoom(bytes)
	t.room.mu.Lock()
	defer t.room.mu.Unlock()
	t.room.forRetry = bytes
}

// roomForUpload returns how much space to free before an upload begins.
func (t *Tracker) roomForUpload() uint64 {
	t.room.mu.Lock()
	retry := t.room.forRetry
	t.room.forRetry = 0
	if time.Since(t.room.uploadAt) > roomKept {
		retry = 0
	}
	t.room.mu.Unlock()

	return max(t.roomStep(), min(retry, t.account.Lent()))
}

// roomStep returns how much space to free at once for an upload of unknown size.
func (t *Tracker) roomStep() uint64 { return min(t.account.Lent()/10, 256<<20) }

// MakeMoreRoom deletes fresh trash and spare copies for data that a user is adding, and for which the IPFS node
// has no space left. It waits at most a minute, for example until other members have fetched
// the data that was added before. The node must then collect garbage.
func (t *Tracker) MakeMoreRoom(ctx context.Context) {
	_ = t.account.RefreshDisk(ctx)                                                                      // RefreshDisk has recorded the error
	if space := t.account.AfterCollection(); space.Room() < t.roomStep() && !space.Over(t.roomStep()) { // the disk is full, and not the quota
		t.giveWayFor(ctx, space.Room()+t.roomStep())
		return
	}
	t.makeRoom(ctx, min(t.account.Left()+t.roomStep(), t.account.Lent()), t.account.Left, importRoomWait)
}

// makeRoom deletes fresh trash and spare copies until left returns the given number of bytes, and
// reports whether it does. It waits for copies that other members are about to make, and for a
// garbage collection if that would help.
func (t *Tracker) makeRoom(ctx context.Context, bytes uint64, left func() uint64, patience time.Duration) bool {
	if left() >= bytes || bytes > t.account.Lent() || !t.holders.HasPinset() {
		return left() >= bytes
	}
	t.wantRoom(bytes)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for delay := 50 * time.Millisecond; left() < bytes; delay = min(2*delay, time.Second) {
		freed, soon, err := t.freeSpace(ctx, []uint64{bytes}, true)
		collecting := left() < t.account.LeftAfterCollection()
		if err != nil || freed == 0 && !soon && !collecting || left() < bytes && wait.Sleep(ctx, delay) != nil {
			break
		}
	}
	return left() >= bytes
}

// shortage changes whenever a refused copy may have got a chance.
type shortage struct {
	version uint64 // of the report
	fresh   uint64 // bytes of fresh trash
	garbage uint64 // bytes that pinfold can have collected
}

func (t *Tracker) shortage() shortage {
	return shortage{version: t.scheduler.Stats().Version, fresh: t.account.Totals().Fresh.Bytes, garbage: t.account.Collectable()}
}

// trashIsInTheWay reports whether a refused copy, which is not an extra one, would fit without the
// fresh trash and the garbage.
func (t *Tracker) trashIsInTheWay(s shortage) bool {
	if s.fresh+s.garbage == 0 {
		return false
	}
	space := t.account.Now()
	roomNow, roomThen := space.Room(), space.Without(s.fresh+s.garbage).Room()

	return slices.ContainsFunc(t.scheduler.Refusals(), func(refused scheduler.Refusal) bool {
		return !refused.IsExcess && roomNow < refused.Need && refused.Need <= roomThen
	})
}

// keepRoom makes space for fetches that were refused. It rests after each search, and for longer
// if that has found nothing. But no copy waits for the end of a rest while only trash is in its way.
func (t *Tracker) keepRoom(ctx context.Context) error {
	if !t.holders.AwaitPinset(ctx) {
		return ctx.Err()
	}
	var rest time.Duration
	var rested, next time.Time // the earliest next search, and its time if nothing changes
	var seen shortage
	for last := 0; wait.Sleep(ctx, roomInterval) == nil; {
		t.giveWayEarly(ctx)

		if t.node.IsOffline() {
			continue
		}

		current := t.shortage()
		urgent := current != seen && t.trashIsInTheWay(current)
		seen = current
		if !urgent && time.Now().Before(rested) {
			continue
		}

		refused := t.scheduler.Stats().Refused
		t.room.mu.Lock()
		upload, due := t.room.forUploads, t.room.uploadDue
		t.room.uploadDue = false
		t.room.mu.Unlock()
		changed := urgent || refused != last
		if !due && !changed && time.Now().Before(next) {
			continue
		}

		began := time.Now()
		freed, err := t.freeForFetches(ctx)
		if due && err == nil {
			_, _, err = t.freeSpace(ctx, []uint64{upload}, true)
		}
		if err != nil && ctx.Err() == nil {
			t.cfg.Log.Debug("cannot give up extra copies, will retry", "err", err)
		}

		rest = min(max(2*rest, roomInterval), maxRoomRest)
		if freed > 0 || changed {
			rest = 0
		}

		last, next = refused, time.Now().Add(rest)
		rested = time.Now().Add(min(10*time.Since(began), maxRoomRest))
	}
	return ctx.Err()
}

// freeForFetches makes space for refused copies that their pins need, and retries them.
func (t *Tracker) freeForFetches(ctx context.Context) (freed uint64, err error) {
	refused := map[cid.Cid]uint64{}
	for _, job := range t.scheduler.Refusals() {
		if !job.IsLeased {
			refused[job.CID] = job.Need
		}
	}

	var needs []uint64
	for k, need := range refused {
		_, w, err := t.holders.Read(ctx, t.holders.View(), k)
		if err != nil {
			return 0, err
		}
		if w.Spare || max(w.Extent, w.Temporary) == ledger.Nothing {
			delete(refused, k)
		} else {
			needs = append(needs, need)
		}
	}

	freed, _, err = t.freeSpace(ctx, needs, false)
	if t.account.Collectable() > 0 {
		return freed, err // a running fetch would put off the collection, which retries them anyway
	}

	left := t.account.Left()
	if len(refused) > 0 && (freed > 0 || t.wantedRoom() > 0) {
		t.scheduler.Retry(func(k cid.Cid) bool { return refused[k] > 0 && refused[k] <= left })
	}
	return freed, err
}

// freeSpace deletes fresh trash and spare copies so that items of the given sizes fit, as many as
// possible. It deletes nothing for an item that would still not fit, except for an upload, whose size
// is only a guess. soon is true if further copies will probably become spare in a moment.
func (t *Tracker) freeSpace(ctx context.Context, needs []uint64, upload bool) (freed uint64, soon bool, err error) {
	if err := t.room.begin(ctx); err != nil {
		return 0, false, err
	}
	defer t.room.end()

	space := t.account.AfterCollection()
	target := fitting(needs, space.Lent)
	forTrash := target
	if upload {
		forTrash = min(needs[0], space.Lent)
	}

	var fresh []ledger.Item
	if forTrash > 0 && space.Lacking(forTrash) > 0 {
		if fresh, err = t.findFresh(ctx); err != nil {
			return 0, false, err
		}
	}

	rest := space.Without(usedBy(fresh))
	var spare []spareCopy
	if target > 0 && rest.Over(target) && t.holders.IsMember() {
		if spare, soon, err = t.findSpare(ctx, rest.Used+target-rest.Lent); err != nil {
			return 0, false, err
		}
	}

	if !upload {
		forTrash = fitting(needs, rest.Without(totalBytes(spare)).Room())
		reachable := rest.Lent + totalBytes(spare)
		target = fitting(needs, reachable-min(reachable, rest.Used))
		if !t.account.Now().Over(target) && rest.Refusal(target) != "" {
			target = 0 // the disk is full, and not the quota
		}
		t.room.mu.Lock()
		t.room.forFetches = target
		t.room.mu.Unlock()
	}

	if forTrash > 0 {
		freed = t.giveWay(ctx, fresh, space.Lacking(forTrash))
	}

	n := 0
	for ; n < len(spare) && target > 0 && rest.Over(target); n++ {
		rest = rest.Without(spare[n].bytes)
	}
	freed += t.giveUp(ctx, spare[:n])
	if len(needs) > 0 { // garbage counts as free above, also that which was there before
		t.requestCollection()
	}
	return freed, soon || n > 0, nil
}

// fitting returns the total size of as many items as fit into the given space.
func fitting(sizes []uint64, space uint64) (total uint64) {
	for _, size := range slices.Sorted(slices.Values(sizes)) {
		if size > space-total {
			break
		}
		total += size
	}
	return total
}

func totalBytes(copies []spareCopy) (total uint64) {
	for _, c := range copies {
		total += c.bytes
	}
	return total
}

// findSpare returns copies that enough other members confirm, until they have the given total
// size. Those that are not assigned to this peer come first.
func (t *Tracker) findSpare(ctx context.Context, bytes uint64) (found []spareCopy, soon bool, err error) {
	for _, assigned := range []bool{false, true} {
		for batch, err := range ledger.InBatches(t.account.All(ctx), holders.MaxBatch) {
			if err != nil {
				return nil, false, err
			}
			var candidates []spareCopy
			for _, it := range batch {
				e := it.Entry
				mustStay := e.InTrash() && !(e.Retention.IsCut() && e.Retention.IsFresh())
				if mustStay || e.Placed == ledger.Nothing || e.State != pinset.StatusPinned || (e.Assigned > ledger.Nothing) != assigned {
					continue
				}
				if c, err := t.asSpare(ctx, it); err != nil {
					return nil, false, err
				} else if c != nil {
					candidates = append(candidates, *c)
				} else if !soon {
					soon = t.standsInBriefly(ctx, it.CID)
				}
			}

			confirmed := t.confirmedNow(ctx, candidates)
			soon = soon || len(confirmed) < len(candidates) && slices.ContainsFunc(candidates, func(c spareCopy) bool { return t.holders.WasBeingRead(c.cid) || t.isBeingCopied(ctx, &c) })
			if found = append(found, confirmed...); totalBytes(found) >= bytes {
				return found, soon, nil
			}
		}
	}
	return found, soon, nil
}

// asSpare returns nil if a pin needs this peer's copy of an item, or if the copy is not pinned
// any more, and so belongs into the trash.
func (t *Tracker) asSpare(ctx context.Context, it ledger.Item) (*spareCopy, error) {
	view := t.holders.View()
	pins, w, err := t.holders.Read(ctx, view, it.CID)
	if err != nil || ledger.PinnedExtent(pins) < it.Entry.Placed || w.Temporary > ledger.Nothing || w.Extent > ledger.Nothing && !w.Spare {
		return nil, err
	}

	required, possible, err := t.holders.Requirements(ctx, view, pins, ledger.Nothing, it.Entry.Retention.FirstSeen())
	if err != nil || !possible {
		return nil, err
	}
	t.holders.AddHandoffs(it.CID, required)

	c := &spareCopy{cid: it.CID, assigned: w, pins: pins, view: view, bytes: it.Entry.Size, required: required, holders: holders.CountSplit(view, pins)}
	t.trash.NotePins(&it.Entry, view, pins)
	periods := t.trash.Periods()
	periods.NeedsSpace = true
	if !c.requireEnough(periods, &it.Entry) {
		return nil, nil
	}
	return c, nil
}

// requireEnough raises the requirements if a change of options would otherwise leave too few
// holders. It returns false if there are not that many.
func (c *spareCopy) requireEnough(p retention.Periods, e *ledger.Entry) bool {
	isEnough := func() bool { return deletion.Decide(e.Retention.Excess(time.Now(), p, c.holders)).Allowed() }
	var widest *holders.Requirement // of those that cover all pinned data, the one with most members
	for i := range c.required {
		r := &c.required[i]
		if ledger.ExtentOf(r.Pin.Mode) < ledger.PinnedExtent(c.pins) {
			continue
		}
		c.holders = max(c.holders, r.Need)
		if widest == nil || len(r.Among) > len(widest.Among) {
			widest = r
		}
	}

	if !isEnough() && widest != nil && len(widest.Among) >= deletion.SafeHolders {
		widest.Need, c.holders = deletion.SafeHolders, deletion.SafeHolders
	}
	return isEnough()
}

// isBeingCopied reports whether enough members are online and willing to hold an item, although
// their reports do not cover it yet.
func (t *Tracker) isBeingCopied(ctx context.Context, c *spareCopy) bool {
	young := slices.ContainsFunc(c.pins, func(p pinset.Pin) bool { return time.Since(p.Created) < roomKept })
	return young && t.holders.AreOnline(c.required) && !t.holders.IsCovered(ctx, c.required)
}

// standsInBriefly reports whether this peer holds a new item only because its required holders
// have just refused it. They are then giving up their own spare copies, which takes a moment.
func (t *Tracker) standsInBriefly(ctx context.Context, k cid.Cid) bool {
	if !t.holders.IsDeclined(k) {
		return false
	}
	pins, w, err := t.holders.Read(ctx, t.holders.View(), k)
	return err == nil && !w.Required && slices.ContainsFunc(pins, func(p pinset.Pin) bool { return time.Since(p.Created).Abs() < refusalSettles })
}

// confirmedNow asks the holders, and returns the copies that enough of them confirm.
func (t *Tracker) confirmedNow(ctx context.Context, copies []spareCopy) []spareCopy {
	required := map[cid.Cid][]holders.Requirement{}
	for _, c := range copies {
		required[c.cid] = c.required
	}
	confirmed := t.holders.ConfirmedNow(ctx, required)
	return slices.DeleteFunc(slices.Clone(copies), func(c spareCopy) bool { return !confirmed[c.cid] })
}

// giveUp unpins spare copies, and returns their total size. This peer first stops confirming
// them, and reports the assigned ones as refused. Only then does it ask the holders again.
func (t *Tracker) giveUp(ctx context.Context, copies []spareCopy) (freed uint64) {
	for part := range slices.Chunk(copies, holders.MaxBatch) {
		isAssigned := map[cid.Cid]bool{}
		for _, c := range part {
			isAssigned[c.cid] = c.assigned.Extent > ledger.Nothing
		}
		leases, err := t.scheduler.Withdraw(ctx, isAssigned)
		if err != nil {
			t.cfg.Log.Debug("cannot give up extra copies", "err", err)
			continue
		}

		part = slices.DeleteFunc(slices.Clone(part), func(c spareCopy) bool { return leases[c.cid] == nil })
		for _, c := range t.confirmedNow(ctx, t.awaitRefusals(ctx, part)) {
			if t.unpinSpare(ctx, leases[c.cid], &c) {
				freed += c.bytes
			}
		}

		for _, l := range leases {
			l.ReleaseForCheck() // the worker finds out whether the copy is still there
		}
	}
	return freed
}

// awaitRefusals waits until this peer's own status report no longer claims the given copies. It
// returns those for which that has happened in time.
func (t *Tracker) awaitRefusals(ctx context.Context, copies []spareCopy) []spareCopy {
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	isClaimed := func(c spareCopy) bool {
		return c.assigned.Extent > ledger.Nothing && t.holders.IsClaimed(context.WithoutCancel(ctx), c.pins)
	}
	for slices.ContainsFunc(copies, isClaimed) && wait.Sleep(ctx, 50*time.Millisecond) == nil {
	}
	return slices.DeleteFunc(copies, isClaimed)
}

// unpinSpare unpins a copy, and reports whether it is gone.
func (t *Tracker) unpinSpare(ctx context.Context, l *scheduler.Lease, c *spareCopy) bool {
	out, err := t.reconcile(ctx, l, cause{excess: c})
	if next := c.assigned.Plan(time.Now(), out.Entry, len(c.pins)); err == nil && !out.Entry.Exists() && next != out.Entry {
		next.Expected = max(next.Expected, c.bytes)
		err = l.Write(ctx, next)
	}
	if err != nil {
		t.cfg.Log.Debug("cannot give up an extra copy", "cid", c.cid, "err", err)
	}
	return err == nil && out.Entry.Placed == ledger.Nothing
}
