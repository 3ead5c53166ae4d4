package fetch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// A copy walks a DAG on the receiving side, and asks members for the blocks that the IPFS node
// lacks, many at a time. So nothing is sent twice, and an interrupted copy needs no state.

const (
	checkWorkers = 8  // number of blocks that are looked up on the IPFS node at the same time
	nodeWorkers  = 32 // number of blocks that the IPFS node fetches at the same time
	tightWorkers = 8  // replaces nodeWorkers if space is short, because each worker borrows room for a block of the maximum size
)

var errNoSource = pinset.NotFound("no member that is online has the rest of the data")

// Copy stores the missing blocks of a DAG on this peer's IPFS node, without pinning them. They
// come from the given members, or, if there are none, the node fetches them itself. The error is
// KindRefused if opts.Reserve or opts.Announced refuses. The blocks of a shard that no member has
// are rebuilt.
//
// A block that nobody sends does not keep Copy from storing the others. In the end, a copy from
// members fails with KindNotFound, and the node searches on until ctx ends.
//
// Do not pin the DAG at the same time: a running Pin can miss the blocks that Copy stores.
func (ft *Fetcher) Copy(ctx context.Context, root cid.Cid, from []peer.ID, opts pinset.CopyOptions) error {
	c := ft.newCopier(root, opts, pinset.Progress{})
	err := c.orFromGateway(ctx, from)
	if errors.Is(err, errNoSource) {
		if pin, isShard := ft.shardPin(ctx, root); isShard {
			return ft.repair(ctx, pin, c)
		}
	}
	return err
}

// newCopier returns a copier that has already counted the given blocks.
func (ft *Fetcher) newCopier(root cid.Cid, opts pinset.CopyOptions, done pinset.Progress) *copier {
	if opts.OnlyNew || opts.Mode == pinset.Direct { // the size of the whole DAG does not matter
		opts.Announced = nil
	}
	return &copier{ft: ft, root: root, opts: opts, seen: dagwalk.Set{}, meter: dagwalk.NewMeter(root, opts.PinOptions, done)}
}

func (c *copier) run(ctx context.Context, from []peer.ID) error {
	ft := c.ft
	root := c.root
	c.job = c.jobFor(ctx, from)
	c.changed.L = &c.mu
	c.lastRoom = make(chan struct{}, 1)
	c.importer = make(chan *importer, 1)
	c.importer <- nil
	ctx, c.stop = context.WithCancelCause(ctx)
	defer c.stop(nil)
	defer context.AfterFunc(ctx, func() { c.update(func() {}) })()

	defer ft.KeepCopies(root)()
	c.keep = ft.kept.of(root)

	c.seen.Visit(root)
	c.base = dagwalk.NewBase(c.opts.Base.CID, ft.node.LocalLinks)
	c.update(func() { c.add([]dagwalk.Ref{{CID: root}}) })
	var workers sync.WaitGroup
	for range checkWorkers {
		workers.Go(func() { c.each(ctx, &c.unchecked, c.check) })
	}

	if c.gateway != nil {
		workers.Go(func() { c.gateway.fetchAll(ctx) })
	} else if len(from) == 0 {
		c.startNode(ctx, &workers)
	}

	endRequests := func() {}
	if len(from) > 0 {
		endRequests = c.askMembers(ctx, from)
	}

	workers.Wait()
	endRequests()
	err := context.Cause(ctx)
	if err == nil && c.incomplete {
		err = errNoSource
	}
	if failed := c.finishImport(); failed != nil {
		err = errors.Join(err, failed)
	}
	return err
}

// jobFor returns the job whose batches keep the blocks from Kubo's collector, or nil. Only a copy between homes
// takes long enough to need them.
func (c *copier) jobFor(ctx context.Context, from []peer.ID) *batch.Job {
	isFar := func(id peer.ID) bool { return id != c.ft.self && !c.ft.blocks.lines.isNearby(ctx, id) }
	if c.opts.Job == "" || c.ft.job == nil || !slices.ContainsFunc(from, isFar) {
		return nil
	}
	return c.ft.job(c.opts.Job)
}

// copier is the state of one call of Copy.
type copier struct {
	ft   *Fetcher
	root cid.Cid
	opts pinset.CopyOptions
	stop context.CancelCauseFunc
	keep func(cid.Cid) // protects a block from garbage collection while the copy runs

	meter *dagwalk.Meter
	job   *batch.Job // see jobFor

	rebuilt map[cid.Cid][]byte // blocks that this peer has computed
	gateway *gatewayCopy       // if set, the source of all missing blocks

	mu        sync.Mutex
	changed   sync.Cond
	seen      dagwalk.Set
	limit     dagwalk.Limit
	base      *dagwalk.Base // nil if there is none
	unchecked []dagwalk.Ref // blocks that the node may have
	missing   []dagwalk.Ref // blocks that the node lacks, and that nobody was asked for yet
	open      int           // number of blocks in a list or in the hands of a worker

	incomplete bool // whether there is a block that no source has sent

	// For a copy by the node or from gateways:
	holes       []hole    // blocks that have not come in time, the oldest first
	misses      int       // number of requests that have timed out since the latest block came
	lastBlock   time.Time // when the latest block came
	lastSilence time.Time // when a request last found that no block had come for holeTime

	lastRoom chan struct{}  // held while the node fetches a block into the last free space
	importer chan *importer // holds the running import or nil, unless a worker uses it
}

// asLinked returns the CID under which strangers and gateways are asked for a block.
func (c *copier) asLinked(k cid.Cid) cid.Cid {
	if k.Equals(c.root) && c.opts.Linked.Defined() {
		return c.opts.Linked
	}
	return k
}

func (c *copier) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.changed.Broadcast()
}

// add queues links, so that the first is taken first. c.mu must be held.
func (c *copier) add(links []dagwalk.Ref) {
	slices.Reverse(links)
	c.unchecked = append(c.unchecked, links...)
	c.open += len(links)
}

// addMissing queues a block in the order of the files, in which the disks of both sides read fastest. c.mu must be held.
func (c *copier) addMissing(l dagwalk.Ref) {
	const window = 4096 // bounds the work
	i := len(c.missing)
	for i > max(0, len(c.missing)-window) && c.missing[i-1].Offset < l.Offset {
		i--
	}
	c.missing = slices.Insert(c.missing, i, l)
}

// finished ends the work on a block, and queues those of its links that are new.
func (c *copier) finished(ctx context.Context, block dagwalk.Ref, links []dagwalk.Ref) {
	c.update(func() {
		c.open--
		if c.opts.Mode == pinset.Direct {
			return
		}
		offset := block.Offset
		for i, l := range links {
			links[i].Offset = offset
			offset += max(l.Size, 1)
		}

		links = dagwalk.NewLinks(links, c.seen.Visit)
		if err := c.limit.Check(links, c.open+c.base.Waiting()+len(links)); err != nil {
			c.stop(err)
			return
		}
		c.add(c.base.Filter(block, links))
		if c.open == 0 && c.base.Waiting() > 0 {
			// Next reads blocks while c.mu is held. That delays no other worker, because none has anything to do
			// until Next returns.
			defer c.keepActive()()
			next, _ := c.base.Next(ctx) // run returns the cause of the context
			c.add(next)
		}
	})
}

// await waits until there is work. It returns false if the copy has ended. c.mu must be held.
func (c *copier) await(ctx context.Context, hasWork func() bool) bool {
	for !hasWork() && c.open > 0 && ctx.Err() == nil {
		c.changed.Wait()
	}
	return c.open > 0 && ctx.Err() == nil
}

// each takes links from a list until the copy ends. It takes the latest first, which keeps the
// list short.
func (c *copier) each(ctx context.Context, list *[]dagwalk.Ref, do func(context.Context, dagwalk.Ref) error) {
	for {
		c.mu.Lock()
		if !c.await(ctx, func() bool { return len(*list) > 0 }) {
			c.mu.Unlock()
			return
		}
		l := takeLink(list, false)
		c.mu.Unlock()
		if err := do(ctx, l); err != nil {
			c.stop(err)
		}
	}
}

// check looks for a block on the IPFS node.
func (c *copier) check(ctx context.Context, l dagwalk.Ref) error {
	c.keep(l.CID)
	links, size, err := c.ft.node.LocalLinks(ctx, l.CID)
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound {
		c.update(func() { c.addMissing(l) })
		return nil
	}
	if err != nil {
		return err
	}

	c.active()
	if !c.opts.OnlyNew {
		if err := c.count(ctx, l.CID, size, links); err != nil {
			return err
		}
	}

	c.finished(ctx, l, dagwalk.Refs(links))
	return nil
}

// count reports a block to the caller of Copy. After an error, the block must not be stored.
func (c *copier) count(ctx context.Context, k cid.Cid, size uint64, links []pinset.Link) error {
	if err := c.meter.Announce(k, size, links); err != nil {
		return err
	}
	return c.countStored(ctx, size)
}

func (c *copier) countStored(ctx context.Context, size uint64) error {
	if err := c.meter.Reserve(size); err != nil {
		return err
	}
	c.meter.Count(size, size)
	return context.Cause(ctx) // the caller's functions can have ended the copy
}

// store hands a block that a member has sent to the IPFS node.
func (c *copier) store(ctx context.Context, l dagwalk.Ref, data []byte) error {
	k := l.CID
	size := uint64(len(data))
	links, err := dagwalk.Links(k, data)
	if err != nil {
		return err
	}

	c.meter.Receive(size)
	c.active()

	// Like a node, keep the root of a DAG that declares too much. Its size decides whether the pin is split.
	tooLarge := c.meter.Announce(k, size, links)
	// The import can take long. Refs are much smaller than links, so only they stay in memory meanwhile.
	below := dagwalk.Refs(links)
	if err := c.countStored(ctx, size); err != nil {
		return cmp.Or(tooLarge, err)
	}

	b, err := blocks.NewBlockWithCid(data, k)
	if err != nil {
		return err
	}

	if err := cmp.Or(tooLarge, c.importBlock(ctx, b)); err != nil {
		return err
	}

	c.finished(ctx, l, below)
	return nil
}

func (c *copier) importBlock(ctx context.Context, b blocks.Block) error {
	im := <-c.importer
	if im == nil {
		im = c.newImporter(ctx)
	}
	defer func() { c.importer <- im }()

	select {
	case im.blocks <- b:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// finishImport waits until the node has stored all blocks so far. While an import runs, Kubo holds
// its latest blocks back, and collects no garbage.
func (c *copier) finishImport() error {
	im := <-c.importer
	c.importer <- nil
	if im == nil {
		return nil
	}
	return im.finish()
}

// importer sends blocks to the IPFS node, as one import. Their hashes must have been checked.
type importer struct {
	blocks chan blocks.Block
	result chan error
	cancel context.CancelFunc
}

// newImporter starts an import that outlives ctx. Kubo would drop the latest blocks of an
// import that breaks off.
func (c *copier) newImporter(ctx context.Context) *importer {
	im := &importer{blocks: make(chan blocks.Block, 8), result: make(chan error, 1)}
	ctx, im.cancel = context.WithCancel(context.WithoutCancel(ctx))
	// A caller that sets Progress accounts for the disk space itself; see pinset.CopyOptions.
	opts := ipfsclient.ImportOptions{NotUpload: c.opts.Progress != nil, Pending: c.opts.Pending, Job: c.job}

	source := func(put func(blocks.Block) error) error {
		for b := range im.blocks {
			if err := put(b); err != nil {
				return err
			}
		}
		return nil
	}

	go func() {
		err := c.ft.node.ImportBlocks(ctx, source, opts)
		if err != nil {
			c.stop(err)
		}
		im.result <- err
	}()
	return im
}

// finish waits until the node has stored all blocks.
func (im *importer) finish() error {
	close(im.blocks)
	defer im.cancel()
	defer time.AfterFunc(blockTimeout, im.cancel).Stop()
	return <-im.result
}
