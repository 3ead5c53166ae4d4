// Package copier copies a DAG to this peer's IPFS node. It walks the DAG, meters it, and imports the blocks that a
// Source brings. So nothing is sent twice, and an interrupted copy needs no state.
//
// A new version is copied beside its base, the latest version that the node has pinned. The walk stops
// at each link that the base has, so it reads about the change.
package copier

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// checkWorkers is the number of blocks that are looked up on the IPFS node at the same time.
const checkWorkers = 8

// ErrNoSource means that a copy has stored all blocks that it could get, and some are missing.
var ErrNoSource = pinset.NotFound("no member that is online has the rest of the data")

// Source takes the missing blocks from the Backlog, and calls Store, Stored or Skip for each. It returns when Await fails.
type Source func(context.Context)

// Backlog is what a copy has left to do.
type Backlog struct {
	Missing []dagwalk.Ref // blocks that the node lacks, and that nobody was asked for yet; the next one is last
	Open    int           // number of blocks in a list or in the hands of a worker
}

// Copy is one walk of a DAG.
type Copy struct {
	Root  cid.Cid
	Opts  pinset.CopyOptions
	Meter *dagwalk.Meter
	Job   *batch.Job // whose batches keep the blocks from Kubo's collector, or nil; set it before Run

	// Both can be called during Run.
	Stop context.CancelCauseFunc
	Keep func(cid.Cid) // protects a block from garbage collection

	copier   *Copier
	importer chan *importer // holds the running import or nil, unless a worker uses it

	mu         sync.Mutex
	changed    sync.Cond
	backlog    Backlog
	seen       dagwalk.Set
	limit      dagwalk.Limit
	base       *dagwalk.Base // nil if there is none
	unchecked  []dagwalk.Ref // blocks that the node may have
	incomplete bool          // whether a block was skipped
}

// Begin returns a copy that has not run yet.
func (cp *Copier) Begin(root cid.Cid, opts pinset.CopyOptions) *Copy {
	if opts.OnlyNew || opts.Mode == pinset.Direct { // the size of the whole DAG does not matter
		opts.Announced = nil
	}
	return &Copy{copier: cp, Root: root, Opts: opts, seen: dagwalk.Set{}, Meter: dagwalk.NewMeter(root, opts.PinOptions, pinset.Progress{})}
}

// Again returns a copy that walks the same DAG once more, without some blocks, and continues the counts of c.
// isReceived says whether its blocks come over the network.
func (c *Copy) Again(isReceived bool, without ...cid.Cid) *Copy {
	next := c.copier.Begin(c.Root, c.Opts)
	for _, k := range without {
		next.seen.Visit(k)
	}

	done := pinset.Progress{}
	if c.Opts.OnlyNew { // otherwise the walk counts the stored blocks again
		done = c.Meter.Done()
	}
	next.Opts.Received = nil
	if isReceived && c.Opts.Received != nil {
		before := c.Meter.Received()
		next.Opts.Received = func(bytes uint64) { c.Opts.Received(before + bytes) }
	}
	next.Meter = dagwalk.NewMeter(c.Root, next.Opts.PinOptions, done)
	return next
}

// Run copies the DAG. Call it only once.
func (c *Copy) Run(ctx context.Context, source Source) error {
	c.changed.L = &c.mu
	c.importer = make(chan *importer, 1)
	c.importer <- nil
	ctx, c.Stop = context.WithCancelCause(ctx)
	defer c.Stop(nil)
	defer context.AfterFunc(ctx, func() { c.Update(func() {}) })()

	defer c.copier.KeepCopies(c.Root)()
	c.Keep = c.copier.keeperOf(c.Root)

	c.seen.Visit(c.Root)
	c.base = dagwalk.NewBase(c.Opts.Base.CID, c.copier.node.LocalLinks)
	c.Update(func() { c.add([]dagwalk.Ref{{CID: c.Root}}) })
	var workers sync.WaitGroup
	workers.Go(func() { source(ctx) })
	c.each(ctx, checkWorkers, &c.unchecked, func(l dagwalk.Ref) error { return c.check(ctx, l) })
	workers.Wait()

	err := context.Cause(ctx)
	if err == nil && c.incomplete {
		err = ErrNoSource
	}
	if failed := c.FinishImport(); failed != nil {
		err = errors.Join(err, failed)
	}
	return err
}

// AsLinked returns the CID under which strangers and gateways are asked for a block.
func (c *Copy) AsLinked(k cid.Cid) cid.Cid {
	if k.Equals(c.Root) && c.Opts.Linked.Defined() {
		return c.Opts.Linked
	}
	return k
}

// Update makes a change, and wakes the calls of Await. A source can guard its own lists in this way.
func (c *Copy) Update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.changed.Broadcast()
}

// View calls look while nothing changes.
func (c *Copy) View(look func(Backlog)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	look(c.backlog)
}

// Await calls take after each change, until that has found work. It returns false if the copy has ended.
func (c *Copy) Await(ctx context.Context, take func(*Backlog) bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.backlog.Open > 0 && ctx.Err() == nil {
		if take(&c.backlog) {
			return true
		}
		c.changed.Wait()
	}
	return false
}

// EachMissing calls do for each missing block, from some goroutines, until the copy ends. An error ends it.
func (c *Copy) EachMissing(ctx context.Context, workers int, do func(dagwalk.Ref) error) {
	c.each(ctx, workers, &c.backlog.Missing, do)
}

// each takes the latest link first, which keeps the list short.
func (c *Copy) each(ctx context.Context, workers int, list *[]dagwalk.Ref, do func(dagwalk.Ref) error) {
	var running sync.WaitGroup
	defer running.Wait()
	for range workers {
		running.Go(func() {
			var l dagwalk.Ref
			take := func(*Backlog) bool {
				last := len(*list) - 1
				if last >= 0 {
					l, *list = (*list)[last], (*list)[:last]
				}
				return last >= 0
			}
			for c.Await(ctx, take) {
				if err := do(l); err != nil {
					c.Stop(err)
				}
			}
		})
	}
}

// add queues links, so that the first is taken first. c.mu must be held.
func (c *Copy) add(links []dagwalk.Ref) {
	slices.Reverse(links)
	c.unchecked = append(c.unchecked, links...)
	c.backlog.Open += len(links)
}

// addMissing queues a block in the order of the files, in which the disks of both sides read fastest.
func (b *Backlog) addMissing(l dagwalk.Ref) {
	const window = 4096 // bounds the work
	i := len(b.Missing)
	for i > max(0, len(b.Missing)-window) && b.Missing[i-1].Offset < l.Offset {
		i--
	}
	b.Missing = slices.Insert(b.Missing, i, l)
}

// Claim takes those links of a block that the walk has not seen, for a source that gets them unasked. The source
// must finish each of them, or give it back with Unclaim.
func (c *Copy) Claim(links []dagwalk.Ref) (taken []dagwalk.Ref) {
	c.Update(func() {
		taken = slices.DeleteFunc(links, func(l dagwalk.Ref) bool { return !c.seen.Visit(l.CID) })
		c.backlog.Open += len(taken)
		if err := c.limit.Check(taken, c.backlog.Open); err != nil {
			c.Stop(err)
		}
	})
	return taken
}

// Unclaim gives blocks back to the walk.
func (c *Copy) Unclaim(links []dagwalk.Ref) {
	c.Update(func() { c.unchecked = append(c.unchecked, links...) })
}

// Skip lets the copy go on without a block.
func (c *Copy) Skip(ctx context.Context, block dagwalk.Ref) {
	c.Update(func() { c.incomplete = true })
	c.Stored(ctx, block, nil)
}

// Stored ends the work on a block, and queues those of its links that are new.
func (c *Copy) Stored(ctx context.Context, block dagwalk.Ref, links []dagwalk.Ref) {
	c.Update(func() {
		c.backlog.Open--
		if c.Opts.Mode == pinset.Direct {
			return
		}
		offset := block.Offset
		for i, l := range links {
			links[i].Offset = offset
			offset += max(l.Size, 1)
		}

		links = dagwalk.NewLinks(links, c.seen.Visit)
		if err := c.limit.Check(links, c.backlog.Open+c.base.Waiting()+len(links)); err != nil {
			c.Stop(err)
			return
		}
		c.add(c.base.Filter(block, links))
		if c.backlog.Open == 0 && c.base.Waiting() > 0 {
			// Next reads blocks while c.mu is held. That delays no other worker, because none has anything to do
			// until Next returns.
			defer c.KeepActive()()
			next, _ := c.base.Next(ctx) // Run returns the cause of the context
			c.add(next)
		}
	})
}

// check looks for a block on the IPFS node.
func (c *Copy) check(ctx context.Context, l dagwalk.Ref) error {
	c.Keep(l.CID)
	links, size, err := c.copier.node.LocalLinks(ctx, l.CID)
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
		c.Update(func() { c.backlog.addMissing(l) })
		return nil
	}
	if err != nil {
		return err
	}

	c.Active()
	if !c.Opts.OnlyNew {
		if err := c.Meter.Announce(l.CID, size, links); err != nil {
			return err
		}
		if err := c.count(ctx, size); err != nil {
			return err
		}
	}

	c.Stored(ctx, l, dagwalk.Refs(links))
	return nil
}

// count reports a block to the caller. After an error, the block must not be stored.
func (c *Copy) count(ctx context.Context, size uint64) error {
	if err := c.Meter.Reserve(size); err != nil {
		return err
	}
	c.Meter.Count(size, size)
	return context.Cause(ctx) // the caller's functions can have ended the copy
}

// Store hands a block whose hash was checked to the IPFS node.
func (c *Copy) Store(ctx context.Context, l dagwalk.Ref, data []byte) error {
	size := uint64(len(data))
	links, err := dagwalk.Links(l.CID, data)
	if err != nil {
		return err
	}

	c.Meter.Receive(size)
	c.Active()

	// Like a node, keep the root of a DAG that declares too much. Its size decides whether the pin is split.
	tooLarge := c.Meter.Announce(l.CID, size, links)
	// The import can take long. Refs are much smaller than links, so only they stay in memory meanwhile.
	below := dagwalk.Refs(links)
	if err := c.count(ctx, size); err != nil {
		return cmp.Or(tooLarge, err)
	}
	if err := cmp.Or(tooLarge, c.importBlock(ctx, l.CID, data)); err != nil {
		return err
	}

	c.Stored(ctx, l, below)
	return nil
}

// Active tells the caller that the copy has not stalled.
func (c *Copy) Active() {
	if c.Opts.Active != nil {
		c.Opts.Active()
	}
}

// KeepActive calls Active until end is called.
func (c *Copy) KeepActive() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var ticking sync.WaitGroup
	ticking.Go(func() { wait.Every(ctx, time.Second/2, c.Active) })
	return func() {
		cancel()
		ticking.Wait()
	}
}
