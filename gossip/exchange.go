package gossip

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

const (
	exchangeInterval = 30 * time.Second // time between two exchanges with randomly chosen members
	maxExchanges     = 4                // exchanges that this peer runs at the same time
)

// queue runs a task for peers. It never runs two tasks for the same peer at the same time.
type queue struct {
	task  func(context.Context, peer.ID) error
	slots chan struct{}    // limits how many tasks run at the same time
	again map[peer.ID]bool // peers whose task is running or waiting; true if it must run once more
}

func newQueue(limit int, task func(context.Context, peer.ID) error) queue {
	return queue{task, make(chan struct{}, limit), make(map[peer.ID]bool)}
}

// enqueue runs the queue's task for a peer in the background. If this task is already
// running, it runs once more afterwards.
func (n *Network) enqueue(q *queue, p peer.ID) {
	n.mu.Lock()
	ctx := n.runCtx
	_, running := q.again[p]
	q.again[p] = running
	n.mu.Unlock()
	if running {
		return
	}

	n.spawn(func() {
		for again := true; again; {
			select {
			case q.slots <- struct{}{}:
			case <-ctx.Done():
				return
			}

			if err := q.task(ctx, p); err != nil && ctx.Err() == nil {
				n.blame(p, err)
				n.log.Debug("cannot exchange changes with a peer, but will try again", "peer", p, "err", err)
			}

			<-q.slots
			n.mu.Lock()
			if again = q.again[p]; again {
				q.again[p] = false
			} else {
				delete(q.again, p)
			}
			n.mu.Unlock()
		}
	})
}

func (n *Network) queueExchange(p peer.ID) { n.enqueue(&n.exchanges, p) }

// Refresh asks a connected member for its heads now, instead of waiting for its next heartbeat.
// If the member is not connected, Refresh dials it. It returns at once, and Peers later shows
// the answer.
func (n *Network) Refresh(p peer.ID) {
	if n.host.Network().Connectedness(p) == network.Connected {
		n.queueExchange(p)
		return
	}
	n.peers.update(p, func(info *peerInfo) { info.nextDial = time.Time{} })
}

// exchangeAndJoin runs an exchange with p. If p may not know this peer as a member yet,
// exchangeAndJoin also sends this peer's member record.
func (n *Network) exchangeAndJoin(ctx context.Context, p peer.ID) error {
	authority := n.deps.Authority()
	canRejoin := n.canRejoin(authority)
	if canRejoin && !authority.IsMember(n.ID()) {
		if err := n.showRecord(ctx, p); err != nil {
			return err
		}
		canRejoin = false
	}

	err := n.exchange(ctx, p, !n.askedAddresses.Load() || n.addressMissing())
	if err == nil || !canRejoin || ctx.Err() != nil {
		return err
	}
	if err := n.showRecord(ctx, p); err != nil {
		return err
	}
	return n.exchange(ctx, p, true)
}

func (n *Network) exchange(ctx context.Context, p peer.ID, withAddresses bool) error {
	download := ctx // context without exchangeTimeout, because downloading a snapshot can take longer
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	began := time.Now()
	seqs := n.deps.StatusReports.Seqs()
	needsHints := n.cfg.Public.NeedsHints()
	a, _, end, err := n.request(ctx, p, wire.Request{
		Heartbeat: n.heartbeat(true), Exchange: true, Addresses: withAddresses, Seqs: wire.SeqsOf(seqs),
		OwnReport: n.reportHash(n.ID()), Nodes: needsHints,
	})
	if err != nil {
		return err
	}
	defer end()

	n.noteRefusal(p, "")

	// Process status reports before heads. A former member that joins again must continue
	// from its last report, so it needs that report first.
	err = n.acceptStatusReports(ctx, a.StatusReports)
	n.noteReports(began, seqs)
	n.peers.update(p, func(info *peerInfo) { info.lastExchange = time.Now() })
	n.follow(p, &a.Heartbeat, p)
	n.storeAddrs(false, a.Addresses...)
	if withAddresses {
		n.askedAddresses.Store(true)
	}
	if needsHints {
		n.takeHints(a.Nodes)
	}

	installed, snapshotErr := n.fetchSnapshot(download, p, a.Heartbeat.Epoch)
	if installed {
		n.follow(p, &a.Heartbeat, p) // process the heartbeat again, because this peer needed the snapshot before it could fetch the heads
	}
	return errors.Join(err, snapshotErr)
}

// follow stores a heartbeat of p, and fetches the deltas that this peer lacks. It fetches them from
// the peers in from: p itself, and the peer that has forwarded the heartbeat, if any. It returns false
// if the heartbeat is invalid.
func (n *Network) follow(p peer.ID, h *wire.Heartbeat, from ...peer.ID) bool {
	isForwarded := slices.ContainsFunc(from, func(sender peer.ID) bool { return sender != p })
	heads, ok := n.peers.onHeartbeat(p, h, isForwarded)
	if ok {
		n.arrivals.onHeartbeat(p, heads, 3*n.scaled(n.cfg.Heartbeat))
		n.storeAddrs(false, h.Addrs)
		n.fetchHeads(heads, from...)
	}
	return ok
}

func (n *Network) acceptStatusReports(ctx context.Context, statusReports [][]byte) error {
	for _, raw := range statusReports {
		if len(raw) > wire.MaxStatusReport {
			return wire.ErrTooLarge
		}
		if _, err := n.deps.StatusReports.Accept(ctx, raw); err != nil {
			return fmt.Errorf("%w: status report: %w", wire.ErrForm, err)
		}
	}
	return nil
}

// newerStatusReports returns status reports that are newer than seqs, as many as fit into
// one message.
func (n *Network) newerStatusReports(from peer.ID, seqs []wire.Seq, ownReport []byte) [][]byte {
	theirs := make(map[peer.ID]uint64, len(seqs))
	for _, s := range seqs {
		theirs[peer.ID(s.Peer)] = s.Seq
	}

	var out [][]byte
	total := 0
	for p, seq := range n.deps.StatusReports.Seqs() {
		// A peer that was restored from a backup can give a new report a number that it has used
		// before. Send it the stored report with that number, so that it notices and signs another
		// one.
		reused := p == from && seq == theirs[p] && !bytes.Equal(ownReport, n.reportHash(p))
		if seq <= theirs[p] && !reused {
			continue
		}

		raw := n.deps.StatusReports.StatusReport(p)
		total += len(raw)
		if len(raw) == 0 || len(raw) > wire.MaxStatusReport {
			continue
		}
		if total > wire.MaxStatusReports {
			break
		}
		out = append(out, raw)
	}
	return out
}

// reportHash returns a short hash of a member's latest status report.
func (n *Network) reportHash(p peer.ID) []byte {
	h := sha256.Sum256(n.deps.StatusReports.StatusReport(p))
	return h[:8]
}
