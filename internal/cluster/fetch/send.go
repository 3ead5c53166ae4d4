package fetch

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cache"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/pinset"
)

// A busy sender sends no block twice. While it is asked for blocks that it has not yet sent to anybody, it answers
// a request for one that it has sent with the name of the member who got it. That member passes the block on.

const (
	busyTime    = 3 * time.Second // an answer ends long before its data has left the buffers
	arrivalTime = 5 * time.Second // how long a block may wait for a named member

	maxHandouts = 1 << 16  // number of blocks of which a sender remembers who got them
	maxArrived  = 16 << 20 // size of the latest blocks that stay in memory, in bytes
)

// answerBlocks sends blocks to a member, or the names of those who have got them.
func (b *Blocks) answerBlocks(ctx context.Context, asker peer.ID, r blocksArgs, reply ask.Reply[[]byte]) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// A block that has not arrived yet is no sign of damage, so no copy is suspect.
	if r.IsNamed {
		r.Root = cid.Undef
	}
	read := func(i int) chan fetched {
		result := make(chan fetched, 1)
		if data, ok := b.arrivals.get(r.CIDs[i]); ok && r.IsNamed {
			result <- fetched{data: data}
			return result
		}
		reading.Go(func() {
			data, err := b.storedPart(ctx, r.Root, r.CIDs[i], r.span(i))
			result <- fetched{data, err}
		})
		return result
	}

	out := bufio.NewWriterSize(pieceWriter(func(piece []byte) error {
		if err := b.send.WaitN(ctx, len(piece)); err != nil {
			return err
		}
		return b.pacer.send(ctx, asker, piece, len(r.Reach) == 0, func(part []byte) error { return errors.Join(reply.Send(part), reply.Flush()) })
	}), copyPiece)

	var ahead []chan fetched
	mayWait := r.IsNamed // after one block has not come, the others would only take as long again
	for i, k := range r.CIDs {
		for len(ahead) < readAhead && i+len(ahead) < len(r.CIDs) {
			ahead = append(ahead, read(i+len(ahead)))
		}
		block := <-ahead[0]
		ahead = ahead[1:]

		if block.err != nil && mayWait {
			if err := out.Flush(); err != nil {
				return err
			}
			block.data, block.err = b.awaitArrival(ctx, k)
			mayWait = block.err == nil
		}
		if err := b.handOut(out, asker, r.Reach, k, block); err != nil {
			return err
		}
	}
	return out.Flush()
}

// handOut writes one part of an answer. It decides only now who gets the block, so that a member who
// is named has it within moments.
func (b *Blocks) handOut(out *bufio.Writer, asker peer.ID, reach []peer.ID, k cid.Cid, block fetched) error {
	if block.err != nil || len(block.data) > pinset.MaxSentBlock {
		return out.WriteByte(0)
	}

	named, end := b.handouts.claim(k, asker, reach)
	defer end()
	if named != "" {
		_, err := out.Write(appendBlock(binary.AppendUvarint(nil, nameFollows), []byte(named)))
		return err
	}
	_, err := out.Write(appendBlock(nil, block.data))
	return err
}

// handouts remembers who has got the latest blocks from this peer. It is safe for concurrent use.
type handouts struct {
	seed maphash.Seed

	mu        sync.Mutex
	sentTo    cache.LRU[uint64, peer.ID] // a collision only gives a wrong name
	sending   int                        // number of blocks that are being sent for the first time
	lastFirst time.Time                  // when the last of them was written
}

func newHandouts() *handouts {
	h := &handouts{seed: maphash.MakeSeed()}
	h.sentTo, _ = lru.New[uint64, peer.ID](maxHandouts) // fails only if the size is not positive
	return h
}

// claim returns the member to name in place of a block, or "" if the asker gets the block. The caller must
// call end when it has written either. An asker without a reach gets no names, and is never named.
func (h *handouts) claim(k cid.Cid, asker peer.ID, reach []peer.ID) (named peer.ID, end func()) {
	if len(reach) == 0 {
		return "", func() {}
	}
	key := maphash.Bytes(h.seed, k.Hash())
	h.mu.Lock()
	defer h.mu.Unlock()

	other, wasSent := h.sentTo.Get(key)
	isBusy := h.sending > 0 || time.Since(h.lastFirst) < busyTime
	if wasSent && isBusy && other != asker && slices.Contains(reach, other) {
		return other, func() {}
	}

	h.sentTo.Add(key, asker)
	if wasSent {
		return "", func() {}
	}
	h.sending++
	return "", func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.sending--
		h.lastFirst = time.Now()
	}
}

// arrivals has the latest blocks that copies have received, because Kubo holds the latest blocks of an import
// back. They answer only requests that follow a name. They are on no disk, so an audit must not see them.
type arrivals struct {
	mu      sync.Mutex
	blocks  cache.Ordered[string, []byte] // by multihash
	bytes   int
	latest  time.Time
	copies  int           // number of running copies
	changed chan struct{} // closed and replaced when a block arrives, or a copy ends
}

func newArrivals() *arrivals {
	a := &arrivals{changed: make(chan struct{})}
	a.blocks, _ = simplelru.NewLRU(cacheEntries, func(_ string, data []byte) { a.bytes -= len(data) }) // fails only if the size is not positive
	return a
}

func (a *arrivals) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
	close(a.changed)
	a.changed = make(chan struct{})
}

// expect says that blocks can arrive until end is called.
func (a *arrivals) expect() (end func()) {
	a.update(func() { a.copies++ })
	return func() { a.update(func() { a.copies-- }) }
}

// add takes a block whose hash was checked.
func (a *arrivals) add(k cid.Cid, data []byte) {
	a.update(func() {
		a.latest = time.Now()
		a.blocks.Remove(string(k.Hash()))
		a.blocks.Add(string(k.Hash()), data)
		for a.bytes += len(data); a.bytes > maxArrived; {
			a.blocks.RemoveOldest()
		}
	})
}

func (a *arrivals) get(k cid.Cid) ([]byte, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.blocks.Get(string(k.Hash()))
}

// next returns a channel that is closed at the next change, or nil if no block can arrive.
func (a *arrivals) next() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.copies == 0 {
		return nil
	}
	return a.changed
}

func (a *arrivals) dropExpired() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.latest) > cacheTime {
		a.blocks.Purge()
	}
}

// awaitArrival returns a block that is on its way to this peer.
func (b *Blocks) awaitArrival(ctx context.Context, k cid.Cid) ([]byte, error) {
	limited, cancel := context.WithTimeout(ctx, arrivalTime)
	defer cancel()
	for {
		changed := b.arrivals.next()
		if data, ok := b.arrivals.get(k); ok {
			return data, nil
		}
		if changed == nil {
			return b.stored(ctx, cid.Undef, k)
		}

		select {
		case <-changed:
		case <-limited.Done():
			return b.stored(ctx, cid.Undef, k)
		}
	}
}
