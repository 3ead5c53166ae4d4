package gossip

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/work/wait"
)

const (
	gapPerDelta      = 4 * time.Millisecond  // pause before a message, for each delta in it; more deltas can be added during the pause
	maxGap           = 20 * time.Millisecond // upper limit for the sum of gapPerDelta; also the pause before a message without deltas
	busyGap          = 50 * time.Millisecond // pause if this peer announces deltas faster than busyRate, unless the message has exactly one delta
	busyRate         = 400 << 10             // threshold for busyGap, in bytes of deltas per second
	maxQueuedBlocks  = 40 << 10              // maximum total size of the deltas in a message in bytes; larger ones must be fetched
	maxQueuedRecords = 16                    // maximum number of compaction records in a message; members get the others in exchanges
)

// outbox collects the content of this peer's next message on the topic.
type outbox struct {
	mu        sync.Mutex
	next      wire.Message
	bytes     int // total size of the deltas in the message, in bytes
	announced int // total size of the deltas announced since the last message, in bytes
	wake      chan struct{}
}

// gap returns the minimum time between this peer's last message and the next one. It is
// short for a single delta, because clients often wait for a pin before they add the next.
func (o *outbox) gap(sinceLast time.Duration) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch deltas := len(o.next.Blocks); {
	case deltas != 1 && float64(o.announced) > busyRate*max(sinceLast, maxGap).Seconds():
		return busyGap
	case deltas == 0:
		return maxGap
	default:
		return min(time.Duration(deltas)*gapPerDelta, maxGap)
	}
}

// collect waits until the next message may be sent, so that several announcements can
// share it. It returns false if ctx ends first.
func (o *outbox) collect(ctx context.Context, lastMessage time.Time) bool {
	for {
		since := time.Since(lastMessage)
		wait := o.gap(since) - since
		if wait <= 0 {
			return true
		}
		select {
		case <-time.After(wait):
		case <-o.wake: // the first delta makes the pause shorter
		case <-ctx.Done():
			return false
		}
	}
}

// announce adds a new head and its delta to the next message. Other members must fetch
// deltas that are too large for the message.
func (o *outbox) announce(head cid.Cid, block []byte) {
	o.mu.Lock()
	o.next.Heads = [][]byte{head.Bytes()}
	o.announced += len(block)
	switch {
	case len(block) == 0 || len(block) > wire.MaxInline || o.bytes+len(block) > maxQueuedBlocks:
		o.next.Blocks = nil // without this delta, receivers could not use later ones, so the message contains no deltas at all

		// The message now counts as full, so later deltas stay out, too.
		o.bytes = maxQueuedBlocks
	default:
		o.next.Blocks = append(o.next.Blocks, block)
		o.bytes += len(block)
	}
	o.mu.Unlock()
	wait.Signal(o.wake)
}

// take removes the collected content and returns it as a message, or nil if there is
// nothing to send.
func (o *outbox) take(withStatusReport bool) *wire.Message {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := o.next
	o.next = wire.Message{}
	o.bytes = 0
	o.announced = 0
	if !withStatusReport {
		m.StatusReport, o.next.StatusReport = nil, m.StatusReport
	}
	if m.Heads == nil && m.StatusReport == nil && m.CompactionRecords == nil {
		return nil
	}
	return &m
}

// Announce tells the other members about a new head and its encoded delta. It never waits
// for the network.
func (n *Network) Announce(head cid.Cid, block []byte) { n.outbox.announce(head, block) }

// ShareStatusReport sends this peer's latest status report to the other members. It never
// waits for the network.
func (n *Network) ShareStatusReport(raw []byte) {
	if !fitsTopic(raw) {
		wait.Signal(n.heartbeatSoon)
		return
	}
	n.outbox.mu.Lock()
	n.outbox.next.StatusReport = raw
	n.outbox.mu.Unlock()
	wait.Signal(n.outbox.wake)
}

// fitsTopic reports whether a status report is sent on the topic. Members fetch a larger one when
// they see its sequence number in a heartbeat.
func fitsTopic(statusReport []byte) bool { return len(statusReport) <= wire.MaxMessage/2 }

// ShareCompactionRecord sends a compaction record of this peer to the other members. It
// never waits for the network.
func (n *Network) ShareCompactionRecord(raw []byte) {
	n.outbox.mu.Lock()
	if len(n.outbox.next.CompactionRecords) < maxQueuedRecords {
		n.outbox.next.CompactionRecords = append(n.outbox.next.CompactionRecords, raw)
	}
	n.outbox.mu.Unlock()
	wait.Signal(n.outbox.wake)
}
