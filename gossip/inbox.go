package gossip

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// inbox collects messages from the topic while this peer is still processing earlier
// ones. It puts the messages of each author into one batch.
type inbox struct {
	mu      sync.Mutex
	batches []*batch // at most one for each author, in the order in which their first messages arrived
	wake    chan struct{}
}

// batch holds the contents of one or more messages of the same author.
type batch struct {
	wire.Message // contents of the messages, except heartbeats, which were already processed
	author       peer.ID
	from         peer.ID // peer from which the last message arrived; it may have forwarded the message
	bytes        int     // total size of the deltas in all messages in bytes
}

const maxBatch = 512 << 10 // maximum total size of the deltas in a batch in bytes; further deltas are dropped and fetched later

func (i *inbox) add(author, from peer.ID, m *wire.Message) {
	i.mu.Lock()
	at := slices.IndexFunc(i.batches, func(b *batch) bool { return b.author == author })
	if at < 0 {
		at, i.batches = len(i.batches), append(i.batches, &batch{author: author})
	}

	b := i.batches[at]
	b.from = from

	// Keep the heads of all messages. After the beginning of a new epoch, the newest heads
	// are not descendants of the earlier ones.
	b.Heads = append(b.Heads, m.Heads...)
	b.Heads = b.Heads[max(0, len(b.Heads)-wire.MaxHeads):]
	for _, raw := range m.Blocks {
		b.bytes += len(raw)
		if b.bytes <= maxBatch {
			b.Blocks = append(b.Blocks, raw)
		}
	}

	if m.StatusReport != nil {
		b.StatusReport = m.StatusReport
	}
	if len(m.CompactionRecords) > 0 { // an acknowledgement can follow its proposal at once; the next exchange delivers older records
		earlier := b.CompactionRecords[max(0, len(b.CompactionRecords)-maxQueuedRecords):]
		b.CompactionRecords = slices.Concat(earlier, m.CompactionRecords)
	}

	i.mu.Unlock()
	wait.Signal(i.wake)
}

func (i *inbox) take() []*batch {
	i.mu.Lock()
	defer i.mu.Unlock()
	out := i.batches
	i.batches = nil
	return out
}

func (n *Network) processInbox(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.inbox.wake:
		}
		begin := time.Now()
		for _, b := range n.inbox.take() {
			n.process(ctx, b)
		}
		if !pauseAfter(ctx, time.Since(begin)) {
			return
		}
	}
}

func (n *Network) process(ctx context.Context, b *batch) {
	if b.StatusReport != nil {
		n.blame(b.author, n.acceptStatusReports(ctx, [][]byte{b.StatusReport}))
	}
	n.addCompactionRecords(ctx, b.author, b.CompactionRecords)
	heads, err := wire.ParseCIDs(b.Heads, wire.MaxHeads)
	n.arrivals.onBatch(b, heads)
	if err != nil || len(heads) == 0 {
		return
	}

	fromMember := n.gater.Status(b.author) == memberPeer
	if len(b.Blocks) > 0 && n.anyMissing(ctx, heads) {
		_, err := n.deps.Blocks.Receive(ctx, heads, blocksOf(b.Blocks))
		if err != nil {
			n.log.Debug("cannot store changes that another peer has announced", "peer", b.author, "err", err)
		} else if !fromMember {
			wait.Signal(n.heartbeatSoon) // some members ignore deltas of a peer that is still joining; a heartbeat tells them about the new heads
		}
	}
	if n.anyMissing(ctx, heads) {
		n.fetchHeads(heads, b.author, b.from)
	}
}

func (n *Network) anyMissing(ctx context.Context, heads []cid.Cid) bool {
	for _, h := range heads {
		if ok, err := n.deps.Blocks.Known(ctx, h); err != nil || !ok {
			return true
		}
	}
	return false
}

// blocksOf returns a function that returns one block after the other, and then io.EOF.
func blocksOf(blocks [][]byte) func() ([]byte, error) {
	return func() ([]byte, error) {
		if len(blocks) == 0 {
			return nil, io.EOF
		}
		raw := blocks[0]
		blocks = blocks[1:]
		return raw, nil
	}
}
