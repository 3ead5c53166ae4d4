package fetch

import (
	"context"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// Reads of one DAG from one member share their requests. A request leaves as soon as the member
// has a free slot, and takes all reads that have gathered until then. So a single read does not
// wait, and many reads need only a few round trips.

// maxGathered is the maximum number of reads in one request.
const maxGathered = 256

// origin is a member, and the DAG that is read from it.
type origin struct {
	member peer.ID
	root   cid.Cid // cid.Undef for spans of shards
}

// gatherer groups reads into batches.
type gatherer struct {
	mu   sync.Mutex
	open map[origin]*readBatch // batches that can take more reads
}

// readBatch is the reads of one request. gatherer.mu guards the fields that change.
type readBatch struct {
	origin
	ctx     context.Context // ends when no read waits any more
	cancel  context.CancelFunc
	reads   []*blockRead
	size    int // of the CIDs in the request, in bytes
	waiting int // number of reads that have not left
}

type blockRead struct {
	cid    cid.Cid
	span   span
	result chan fetched // has room for the result
	left   bool
}

// join adds a read to a batch. The caller must send the batch if it is new, and must call leave.
func (g *gatherer) join(from origin, r *blockRead) (batch *readBatch, isNew bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	size := sizeInRequest(r.cid)
	batch = g.open[from]
	isNew = batch == nil || !batch.hasRoom(size)
	if isNew {
		batch = &readBatch{origin: from}
		batch.ctx, batch.cancel = context.WithCancel(context.Background())
		g.open[from] = batch
	}

	batch.reads = append(batch.reads, r)
	batch.size += size
	batch.waiting++
	return batch, isNew
}

func (b *readBatch) hasRoom(size int) bool {
	return len(b.reads) < maxGathered && b.size+size <= maxCIDs
}

// leave ends a read. The last one ends the request.
func (g *gatherer) leave(batch *readBatch, r *blockRead) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r.left = true
	batch.waiting--
	if batch.waiting == 0 {
		g.seal(batch)
		batch.cancel()
	}
}

// take returns the reads of a batch that still wait. No more reads join it.
func (g *gatherer) take(batch *readBatch) []*blockRead {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seal(batch)
	return slices.DeleteFunc(batch.reads, func(r *blockRead) bool { return r.left })
}

// seal keeps further reads out of a batch. g.mu must be held.
func (g *gatherer) seal(batch *readBatch) {
	if g.open[batch.origin] == batch {
		delete(g.open, batch.origin)
	}
}

// gathered is like From, but shares its request with other reads. The root must be defined
// for a block, and undefined for a span.
func (b *Blocks) gathered(ctx context.Context, from origin, w wanted) ([]byte, error) {
	r := &blockRead{cid: w.cid, span: w.span, result: make(chan fetched, 1)}
	batch, isNew := b.gatherer.join(from, r)
	defer b.gatherer.leave(batch, r)
	if isNew {
		go b.sendBatch(batch)
	}

	select {
	case f := <-r.result:
		if f.err == nil && !w.accepts(f.data) {
			return nil, errLacks(w.cid)
		}
		return f.data, f.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// sendBatch gives each read of a batch what the member sends for it, unchecked.
func (b *Blocks) sendBatch(batch *readBatch) {
	release, err := b.awaitSlot(batch.ctx, batch.member)
	if err != nil {
		return // no read waits
	}
	defer release()

	reads := b.gatherer.take(batch)
	args := blocksArgs{Root: batch.root}
	for _, r := range reads {
		args.CIDs = append(args.CIDs, r.cid)
		if !r.span.isZero() {
			args.Spans = append(args.Spans, r.span)
		}
	}

	answer, end := b.ask(batch.ctx, batch.member, args, func(int) {})
	defer end()
	for i, r := range reads {
		data, _, err := readBlock(answer)
		if err != nil {
			failReads(reads[i:], pinset.Errorf(pinset.KindUnavailable, "%w", err))
			return
		}
		r.result <- fetched{data: data}
	}
}

func failReads(reads []*blockRead, err error) {
	for _, r := range reads {
		r.result <- fetched{err: err}
	}
}
