package attempt

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	blocks "github.com/ipfs/go-block-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// The requests and syncs for a small DAG cost more than its data. So those that wait share them: a group collects
// their blocks in memory, level by level, and then gives the node all of them with their pins.
//
// A group is only a faster way to the same result. It explains no failure and never waits for space. Whatever is
// missing, slow, large or short of room leaves it, and gets an Attempt.

const (
	smallItem   = 256 << 10 // most bytes of a DAG in a group
	smallBlocks = 64        // most blocks of such a DAG
	groupItems  = 100
	groupBytes  = 4 << 20

	// Up to this many small DAGs at a time go alone and at once, because a group has requests of its own.
	fewItems = 4

	// A group gathers until no item has come for gatherPause, because their clients may be waiting for them. With
	// firstBlockTime, gatherTime makes the second by which a missing item can delay the others.
	gatherPause = 40 * time.Millisecond
	gatherTime  = 250 * time.Millisecond

	// groupMargin is the disk space and the traffic that groups leave, so that their reservations refuse no other fetch.
	groupMargin = 64 << 20
	listBytes   = 8 << 10 // disk space of the list that a request for a group leaves on Kubo

	// cancelTime lets Bitswap drop a request. Otherwise it can lose the next one for the same block
	// (github.com/ipfs/boxo/issues/1064).
	cancelTime = 100 * time.Millisecond
)

// Members sends the blocks of small DAGs; see package fetch.
type Members interface {
	SmallBlocks(ctx context.Context, wants []pinset.WantedBlock, got func(blocks.Block)) (isComplete bool)
}

// Groups forms the groups. It is safe for concurrent use.
type Groups struct {
	Config
	scheduler *scheduler.Scheduler
	members   Members
	gatherer  wait.Gatherer[*groupItem]
	records   wait.Gatherer[scheduler.Update]
	active    atomic.Int64 // number of small DAGs that are in a group, or have just begun alone
}

// NewGroups returns Groups. If members is nil, every DAG goes alone.
func NewGroups(cfg Config, s *scheduler.Scheduler, members Members) *Groups {
	return &Groups{
		Config: cfg, scheduler: s, members: members,
		gatherer: wait.Gatherer[*groupItem]{Runs: 2, Limit: groupBytes, Quiet: gatherPause, Most: gatherTime},
		records:  wait.Gatherer[scheduler.Update]{Runs: 1, Limit: groupItems, Quiet: time.Millisecond, Most: gatherPause},
	}
}

// Admit reports whether the fetch of a lease should be part of a group. Call end when the work on its CID is over.
func (gs *Groups) Admit(l *scheduler.Lease, pins []pinset.Pin, w holders.Assignment) (joins bool, end func()) {
	e := l.Entry()
	isNew := e.State == pinset.StatusQueued && e.Attempts == 0 && e.UsedBytes() == 0 && e.Held() == ledger.Nothing
	isSmall := w.Depth == ledger.WholeDAG && max(w.Size, e.Expected) <= smallItem
	isSpecial := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.IsPart() || p.IsRemnant() || p.Linked != "" })
	if gs.members == nil || !isNew || !isSmall || isSpecial {
		return false, func() {}
	}
	waiting, mayJoin := l.MayJoinGroup()
	if !mayJoin || !gs.Node.TakesGroups() {
		return false, func() {}
	}

	end = sync.OnceFunc(func() { gs.active.Add(-1) })
	if int(gs.active.Add(1))+waiting > fewItems && gs.hasRoom(l, cmp.Or(w.Size, pinset.MaxBlock)) {
		return true, end
	}
	time.AfterFunc(stallTimeout, end) // a fetch that takes longer is large, or lacks a provider
	return false, end
}

// SuitsImport reports whether an import is small, runs beside others, and cannot be refused. It then
// matters little whether the node's owner has just pinned the same data.
func (gs *Groups) SuitsImport(l *scheduler.Lease, size uint64, running int) bool {
	return running > 1 && size > 0 && size <= smallItem && gs.hasRoom(l, size)
}

// hasRoom reports whether some more bytes leave groupMargin.
func (gs *Groups) hasRoom(l *scheduler.Lease, bytes uint64) bool {
	_, reserved := gs.Account.Used()
	traffic := gs.Account.Traffic.May(time.Now(), nil, quota.FetchRequest{Bulk: l.Traffic.Bulk})
	return traffic.Reason == "" && min(traffic.Left, gs.Account.Now().Room()) >= reserved+bytes+groupMargin
}

// groupItem is one DAG in a group. Its worker waits while the group uses it.
type groupItem struct {
	Request
	lease     *scheduler.Lease
	entry     ledger.Entry // not written yet
	maySearch bool         // whether its CIDs may stand in a list for Bitswap

	wanted  []pinset.Link // the next level of the DAG
	seen    dagwalk.Set
	data    []blocks.Block
	got     pinset.Progress
	stored  uint64 // bytes that the node has, or may have
	hasLeft bool

	isRunning atomic.Bool
}

// State implements scheduler.Fetch. A group ends so soon that nothing needs to stop it.
func (it *groupItem) State() scheduler.FetchState {
	return scheduler.FetchState{Running: it.isRunning.Load()}
}
func (*groupItem) Abandon()     {}
func (*groupItem) Pause()       {}
func (*groupItem) CheckLimits() {}

// Fetch writes an entry, and fetches and pins its DAG in a group. If the DAG leaves that, the attempt is Interrupted with
// scheduler.ErrLeftGroup. The caller must write Result.Entry, unless the attempt has succeeded.
func (gs *Groups) Fetch(ctx context.Context, l *scheduler.Lease, e ledger.Entry, r Request) Result {
	root := pinset.Link{CID: e.PinnedCID(l.CID()), Size: r.Assigned.Size}
	isPrivate := pinset.IsMembersOnly(gs.Connector.Confine(ctx, l.CID(), r.Pins)) || slices.ContainsFunc(r.Pins, pinset.Pin.IsUploaded)
	it := &groupItem{Request: r, lease: l, entry: e, maySearch: !isPrivate, wanted: []pinset.Link{root}, seen: dagwalk.Set{}}

	it.isRunning.Store(true)
	defer it.isRunning.Store(false)
	l.Slot().Begin(it, false)
	l.Slot().StepAside(queue.Grouped) // if that class is full, no further job starts
	weight := max(int(r.Assigned.Size), groupBytes/groupItems+1)
	// All workers have the same ctx, so the group ends soon after it.
	err := gs.gatherer.Do(context.WithoutCancel(ctx), it, weight, func(items []*groupItem) error { return gs.run(ctx, items) })
	gs.Account.Traffic.Received(time.Now(), &l.Traffic, max(it.got.Bytes, it.stored))

	isPinned := err == nil && !it.hasLeft
	l.Slot().End(isPinned, false)
	if isPinned {
		return Result{End: Fetched, Entry: l.Entry(), Progress: it.got}
	}

	gs.Log.Debug("fetching data apart from its group", "cid", l.CID(), "err", err)
	if len(it.wanted) > 0 && it.maySearch {
		_ = wait.Sleep(ctx, cancelTime)
	}
	e.Partial = it.stored
	return Result{End: Interrupted, Entry: e, Err: scheduler.ErrLeftGroup}
}

// Record writes the entry of a DAG that a group has pinned, together with those of the others.
func (gs *Groups) Record(ctx context.Context, l *scheduler.Lease, e ledger.Entry) error {
	write := func(all []scheduler.Update) error { return gs.scheduler.WriteAll(ctx, all...) }
	return gs.records.Do(context.WithoutCancel(ctx), scheduler.Update{Lease: l, Entry: e}, 1, write)
}

// run brings the DAGs of a group to the node, and pins those that have not left it.
func (gs *Groups) run(ctx context.Context, items []*groupItem) error {
	items[0].lease.Slot().Progressed() // the group takes one download slot
	var before []scheduler.Update
	for _, it := range items {
		e := it.entry
		e.MaxPartial = cmp.Or(it.Assigned.Size, pinset.MaxBlock)
		if _, fits := gs.Account.Reserve(&it.lease.Space, 0, 0); fits && gs.reserve(it, e.MaxPartial) {
			before = append(before, scheduler.Update{Lease: it.lease, Entry: e})
		} else {
			it.hasLeft = true
		}
	}
	if err := gs.scheduler.Write(ctx, account.Synced, before...); err != nil {
		return err
	}

	for gs.nextLevel(ctx, items) {
	}

	var data []blocks.Block
	var copies []ledger.Replica
	for _, it := range items {
		it.hasLeft = it.hasLeft || len(it.wanted) > 0
		if !it.hasLeft {
			it.stored = it.got.Bytes
			data = append(data, it.data...)
			copies = append(copies, ledger.Replica{CID: it.lease.CID(), Entry: it.lease.Entry()})
		}
	}
	if len(copies) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()
	gs.Account.CountGarbage(listBytes)
	if err := gs.Node.PinGroup(ctx, data, copies); err != nil {
		return err
	}
	gs.Log.Debug("pinned a group", "items", len(copies))
	return nil
}

// reserve reserves the space and the traffic for a DAG of the given size.
func (gs *Groups) reserve(it *groupItem, bytes uint64) bool {
	l := it.lease
	if bytes <= gs.Account.Size(&l.Space) {
		return true
	}
	return gs.hasRoom(l, bytes) && gs.Account.Extend(&l.Space, bytes) &&
		gs.Account.Traffic.Reserve(time.Now(), &l.Traffic, quota.FetchRequest{Size: bytes, Bulk: l.Traffic.Bulk}).Reason == ""
}
