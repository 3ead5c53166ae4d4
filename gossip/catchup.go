package gossip

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/work/catchup"
)

// settleTime is how long after a change of connections the topic is not expected to bring everything. It
// covers a subscription, and the heartbeat that tells what was sent before it.
const settleTime = subscribeTime + 2*changeInterval

// arrivals records what the topic has brought. It tells which finds of heartbeats and exchanges are
// catch-ups. The zero value is ready for use.
type arrivals struct {
	mu        sync.Mutex
	authors   map[peer.ID]arrived
	records   time.Time // when the last compaction record came
	unsettled time.Time // when a member last connected, disconnected, or was heard after a silence
}

type arrived struct {
	heads  []cid.Cid // the last ones that the member has announced, or that the topic cannot have brought
	report time.Time // when its last status report came
	heard  time.Time // by the wall clock, which goes on while this computer sleeps
}

func (a *arrivals) update(author peer.ID, change func(*arrived)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.authors == nil {
		a.authors = map[peer.ID]arrived{}
	}
	info := a.authors[author]
	change(&info)
	a.authors[author] = info
}

// onBatch records messages from the topic.
func (a *arrivals) onBatch(b *batch, heads []cid.Cid) {
	a.update(b.author, func(info *arrived) {
		if len(heads) > 0 {
			info.heads = heads
		}
		if b.StatusReport != nil {
			info.report = time.Now()
		}
		if len(b.CompactionRecords) > 0 {
			a.records = time.Now()
		}
	})
}

// onHeartbeat records a heartbeat. The author was away if its last one is older than silence.
func (a *arrivals) onHeartbeat(author peer.ID, heads []cid.Cid, silence time.Duration) {
	a.update(author, func(info *arrived) {
		now := time.Now()
		if now.Round(0).Sub(info.heard) > silence {
			a.unsettled = now
		}
		info.heard = now.Round(0)
		if now.Sub(a.unsettled) < settleTime {
			info.heads = heads
		}
	})
}

func (a *arrivals) onConnection() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsettled = time.Now()
}

func (a *arrivals) heads() (all []cid.Cid) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, info := range a.authors {
		all = append(all, info.heads...)
	}
	return all
}

// hasReport reports whether the topic has brought a status report of an author since the given time, or
// could not be expected to.
func (a *arrivals) hasReport(author peer.ID, since time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.authors[author].report.Before(since) || since.Sub(a.unsettled) < settleTime
}

// hasRecords is like hasReport, for compaction records.
func (a *arrivals) hasRecords(since time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.records.Before(since) || since.Sub(a.unsettled) < settleTime
}

var errUnannounced = errors.New("no member has announced this delta")

// noteFetched counts fetched heads as a catch-up, unless they are among the announced heads and their
// ancestors. That cannot be told while an announced head is still on its way.
func (n *Network) noteFetched(ctx context.Context, heads []cid.Cid) {
	n.deps.CatchUps.Found(catchup.Delta, func() bool {
		announced := n.arrivals.heads()
		err := n.deps.Blocks.Send(ctx, heads, announced, func([]byte) error { return errUnannounced })
		return !errors.Is(err, errUnannounced) || n.anyMissing(ctx, announced)
	})
}

// noteReports counts the status reports that an exchange has brought. The argument seqs has the
// sequence numbers from the time at which it began.
func (n *Network) noteReports(began time.Time, seqs map[peer.ID]uint64) {
	for author, seq := range n.deps.StatusReports.Seqs() {
		if author != n.ID() && seq > seqs[author] && fitsTopic(n.deps.StatusReports.StatusReport(author)) {
			n.deps.CatchUps.Found(catchup.StatusReport, func() bool { return n.arrivals.hasReport(author, began) })
		}
	}
}
