package attempt

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/queue"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/internal/wait"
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
	active    atomic.Int64 // number of small DAGs that are in a group, or have just begun alone
}

// NewGroups returns Groups. If members is nil, every DAG goes alone.
func NewGroups(cfg Config, s *scheduler.Scheduler, members Members) *Groups {
	return &Groups{
		Config: cfg, scheduler: s, members: members,
		gatherer: wait.Gatherer[*groupItem]{Runs: 2, Limit: groupBytes, Quiet: gatherPause, Most: gatherTime},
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
	maySearch bool // whether its CIDs may stand in a list for Bitswap

	wanted  []pinset.Link // the next level of the DAG
	seen    dagwalk.Set
	data    []blocks.Block
	got     pinset.Progress
	stored  uint64 // bytes that the node has, or may have
	hasLeft bool
}

// Fetch fetches and pins a DAG in a group. If the DAG leaves that, the attempt is Interrupted with
// scheduler.ErrLeftGroup. The caller must write Result.Entry, unless the attempt has succeeded.
func (gs *Groups) Fetch(ctx context.Context, l *scheduler.Lease, r Request) Result {
	e := l.Entry()
	root := pinset.Link{CID: e.PinnedCID(l.CID()), Size: r.Assigned.Size}
	isPrivate := pinset.IsMembersOnly(gs.Connector.Confine(ctx, l.CID(), r.Pins)) || slices.ContainsFunc(r.Pins, pinset.Pin.IsUploaded)
	it := &groupItem{Request: r, lease: l, maySearch: !isPrivate, wanted: []pinset.Link{root}, seen: dagwalk.Set{}}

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

// run brings the DAGs of a group to the node, and pins those that have not left it.
func (gs *Groups) run(ctx context.Context, items []*groupItem) error {
	items[0].lease.Slot().Progressed() // the group takes one download slot
	var before []scheduler.Update
	for _, it := range items {
		e := it.lease.Entry()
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
	return gs.Node.PinGroup(ctx, data, copies)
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

// level has the blocks that a group has got in one step.
type level struct {
	blocks map[cid.Cid]blocks.Block
	bytes  int
}

// add keeps a block, unless DAGs that are larger than they claim would fill the memory.
func (lv *level) add(b blocks.Block) {
	if size := len(b.RawData()); size <= smallItem && lv.bytes+size <= groupItems*smallItem {
		lv.blocks[b.Cid()] = b
		lv.bytes += size
	}
}

// nextLevel gets the wanted blocks, and reports whether the group should go on. It ends with the first
// wait that has run out, so that the complete DAGs are not delayed twice.
func (gs *Groups) nextLevel(ctx context.Context, items []*groupItem) (goesOn bool) {
	level := &level{blocks: map[cid.Cid]blocks.Block{}}
	var wants []pinset.WantedBlock
	asked := dagwalk.Set{}
	for _, it := range items {
		if it.hasLeft || it.Assigned.NeverHad() {
			continue
		}
		for _, l := range it.wanted {
			if asked.Visit(l.CID) {
				wants = append(wants, pinset.WantedBlock{Link: l, Pins: it.Pins, Holders: holders.Of(it.View, it.Pins)})
			}
		}
	}
	isPrompt := gs.members.SmallBlocks(ctx, wants, level.add) && gs.search(ctx, items, level)

	for _, it := range items {
		it.hasLeft = it.hasLeft || !it.descend(level) || !gs.reserve(it, it.got.Bytes)
		goesOn = goesOn || !it.hasLeft && len(it.wanted) > 0
	}
	return goesOn && isPrompt
}

// search lets the node fetch what the members have not sent, and reports whether all of it has come.
func (gs *Groups) search(ctx context.Context, items []*groupItem, level *level) (isComplete bool) {
	var connecting sync.WaitGroup
	defer connecting.Wait()
	ctx, cancel := context.WithTimeout(ctx, node.RequestTimeout)
	defer cancel()

	var cids []cid.Cid
	wanting := map[cid.Cid][]*groupItem{}
	dialed := map[string]bool{}
	for _, it := range items {
		missing := slices.DeleteFunc(slices.Clone(it.wanted), func(l pinset.Link) bool { return level.blocks[l.CID] != nil })
		// The node stores a block before its size is known.
		if it.hasLeft || !it.maySearch || len(missing) == 0 || !gs.reserve(it, it.got.Bytes+uint64(len(missing))*pinset.MaxBlock) {
			continue
		}
		for _, l := range missing {
			if wanting[l.CID] == nil {
				cids = append(cids, l.CID)
			}
			wanting[l.CID] = append(wanting[l.CID], it)
		}

		if origins := originsOf(it.Pins); !dialed[origins] {
			dialed[origins] = true
			connecting.Go(func() { gs.Connector.ConnectHolders(ctx, it.lease.CID(), holders.Of(it.View, it.Pins)) })
		}
	}
	if len(cids) == 0 {
		return true
	}

	gs.Account.CountGarbage(listBytes)
	for b := range gs.Node.FetchBlocks(ctx, cids, firstBlockTime) {
		for _, it := range wanting[b.Cid()] {
			it.stored += uint64(len(b.RawData()))
		}
		delete(wanting, b.Cid())
		level.add(b)
	}
	return len(wanting) == 0
}

func originsOf(pins []pinset.Pin) (all string) {
	for _, p := range pins {
		all += strings.Join(p.Origins, " ")
	}
	return all
}

// descend takes the wanted blocks, and wants their links instead. It returns false if a block is missing, or
// if the DAG is not small.
func (it *groupItem) descend(level *level) bool {
	var next []pinset.Link
	for _, l := range it.wanted {
		b := level.blocks[l.CID]
		if b == nil {
			return false
		}
		size := uint64(len(b.RawData()))
		it.data = append(it.data, b)
		it.got.Blocks++
		it.got.Bytes += size

		links, err := dagwalk.Links(l.CID, b.RawData())
		declared := dagwalk.DeclaredSize(size, links)
		isVouchedFor := len(links) == 0 || declared > 0 || !it.Assigned.NeverHad()
		if err != nil || !isVouchedFor || max(declared, it.got.Bytes) > smallItem {
			return false
		}
		next = append(next, slices.DeleteFunc(links, func(l pinset.Link) bool { return !it.seen.Visit(l.CID) })...)
	}

	it.wanted = next
	return len(it.data)+len(next) <= smallBlocks
}
