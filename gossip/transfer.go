package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

var errLaterEpoch = errors.New("the members have compacted the cluster's history, and this computer will soon fetch the result")

const (
	maxWanted = 128         // missing heads to remember for each peer
	maxTurn   = time.Minute // maximum time of a transfer; after that, the next peer gets its turn
)

// fetchHeads fetches heads that the given peers have announced or forwarded, and their
// missing ancestors. It returns at once.
func (n *Network) fetchHeads(heads []cid.Cid, from ...peer.ID) {
	for _, p := range from {
		n.mu.Lock()
		wanted := n.wanted[p]
		for _, h := range heads {
			if !slices.Contains(wanted, h) {
				wanted = append(wanted, h)
			}
		}
		n.wanted[p] = wanted[max(0, len(wanted)-maxWanted):]
		n.mu.Unlock()
		n.enqueue(&n.transfers, p)
	}
}

// fetchWanted fetches the heads that p has announced. Only one transfer runs at a time,
// because two heads usually have most ancestors in common.
func (n *Network) fetchWanted(ctx context.Context, p peer.ID) error {
	n.mu.Lock()
	wanted := n.wanted[p]
	delete(n.wanted, p)
	n.mu.Unlock()
	missing := slices.DeleteFunc(wanted, func(h cid.Cid) bool { return !n.anyMissing(ctx, []cid.Cid{h}) })
	if len(missing) == 0 || n.isPostponed(p) {
		return nil
	}

	turn, cancel := context.WithTimeout(ctx, maxTurn)
	defer cancel()
	begin := time.Now()
	err := n.fetch(turn, p, missing[max(0, len(missing)-wire.MaxHeads):])
	if n.postpone(p, err) {
		return nil
	}
	if err != nil {
		n.failedTransfers.Add(1)
	} else {
		n.failedTransfers.Store(0)
		n.noteFetched(ctx, missing)
	}

	pauseAfter(ctx, time.Since(begin))
	return err
}

// postponeTime is how long this peer fetches nothing from a member whose changes wait for another
// steward. It would get the same changes each time, and could store none of them.
const postponeTime = 10 * time.Minute

// postponement is a pause in fetching from one member. It ends early if either peer accepts
// another steward.
type postponement struct {
	until      time.Time
	own, other identity.Succession
}

// postpone begins a pause if the error of a transfer from p calls for one, and reports that.
func (n *Network) postpone(p peer.ID, err error) bool {
	if !errors.Is(err, identity.ErrOtherSteward) {
		return false
	}
	own := n.cfg.Stewards.Succession()
	n.peers.update(p, func(info *peerInfo) {
		// If this peer obeys all of p's stewards by now, its user has accepted them during the
		// transfer, and no pause is needed.
		if !own.BeginsWith(info.Stewards) {
			info.postponed = postponement{time.Now().Add(postponeTime), own, info.Stewards}
		}
	})
	return true
}

func (n *Network) isPostponed(p peer.ID) (yes bool) {
	own := n.cfg.Stewards.Succession()
	n.peers.update(p, func(info *peerInfo) {
		w := info.postponed
		yes = time.Now().Before(w.until) && slices.Equal(w.own, own) && slices.Equal(w.other, info.Stewards)
	})
	return yes
}

// fetch fetches heads and their missing ancestors from p. If there is an error, this peer
// keeps the deltas that have already arrived.
func (n *Network) fetch(ctx context.Context, p peer.ID, heads []cid.Cid) error {
	have, err := n.deps.Blocks.Haves(ctx)
	if err != nil {
		return fmt.Errorf("list the changes that this computer has: %w", err)
	}

	a, data, end, err := n.request(ctx, p, wire.Request{
		Heartbeat: n.heartbeat(false), Want: wire.CIDBytes(heads), Have: wire.CIDBytes(have[:min(len(have), wire.MaxCIDs)]),
	})
	if err != nil {
		return err
	}
	defer end()

	n.peers.onHeartbeat(p, &a.Heartbeat, false)
	if n.deps.Epochs.NeedsSnapshot(a.Heartbeat.Epoch) {
		return errLaterEpoch // the next exchange calls fetchSnapshot
	}

	next, done, err := n.receive(p, data, a.Heartbeat.Blocks-min(a.Heartbeat.Blocks, n.deps.Summary().Blocks))
	if err != nil {
		return err
	}
	defer done()

	_, err = n.deps.Blocks.Receive(ctx, heads, next)
	if n.deps.Refused(err) {
		err = fmt.Errorf("%w: %w", wire.ErrForm, err)
	}
	if err != nil {
		return fmt.Errorf("fetch changes from %s: %w", p, err)
	}
	return nil
}

// receive returns a function that reads the next delta or piece of a snapshot from p.
// Network.Peers shows the progress until the caller calls done. The parameter deltas is
// the expected number of deltas, or 0 for a snapshot.
func (n *Network) receive(p peer.ID, data io.Reader, deltas uint64) (next func() ([]byte, error), done func(), err error) {
	r, err := wire.NewBlockReader(data)
	if err != nil {
		return nil, nil, err
	}
	progress := pinset.SyncProgress{Since: time.Now(), Total: deltas}
	n.peers.update(p, func(info *peerInfo) { info.Sync = &progress })
	next = func() ([]byte, error) {
		raw, err := r.Next()
		// Blocks counts only deltas, so it stays 0 for a snapshot.
		n.peers.update(p, func(*peerInfo) { progress.Blocks += min(deltas, 1); progress.Bytes += uint64(len(raw)) })
		return raw, err
	}
	return next, func() { n.peers.update(p, func(info *peerInfo) { info.Sync = nil }) }, nil
}

func (n *Network) sendDeltas(ctx context.Context, s wire.TimedStream, req *wire.Request) error {
	want, err := wire.ParseCIDs(req.Want, wire.MaxHeads)
	if err != nil {
		return err
	}

	have, err := wire.ParseCIDs(req.Have, wire.MaxCIDs)
	if err != nil {
		return err
	}

	w, err := wire.NewBlockWriter(s)
	if err != nil {
		return err
	}

	known := slices.DeleteFunc(want, func(c cid.Cid) bool { return n.anyMissing(ctx, []cid.Cid{c}) })
	if len(known) > 0 {
		if err := n.deps.Blocks.Send(ctx, known, have, w.Write); err != nil {
			return err
		}
	}
	return w.End()
}

// compactionRecords returns the compaction records to send to another peer. It selects
// some at random if they do not fit into one message.
func (n *Network) compactionRecords() [][]byte {
	records := n.deps.Epochs.CompactionRecords()
	size := 0
	rand.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	for i, raw := range records {
		size += len(raw)
		if size > wire.MaxCompactionRecords {
			return records[:i]
		}
	}
	return records
}

// addCompactionRecords stores compaction records, and reports whether one of them was new.
func (n *Network) addCompactionRecords(ctx context.Context, from peer.ID, records [][]byte) (anyNew bool) {
	for _, raw := range records {
		isNew, err := n.deps.Epochs.AddCompactionRecord(ctx, raw)
		if err != nil && ctx.Err() == nil {
			n.blame(from, fmt.Errorf("%w: compaction record: %w", wire.ErrForm, err))
			break
		}
		anyNew = anyNew || isNew
	}
	return anyNew
}

// fetchSnapshot installs the snapshot with which a member's current epoch began, if this
// peer needs it.
func (n *Network) fetchSnapshot(ctx context.Context, p peer.ID, epoch uint64) (installed bool, err error) {
	if !n.deps.Epochs.NeedsSnapshot(epoch) || n.isPostponed(p) || !n.installSnapshot.TryLock() {
		return false, nil
	}
	defer n.installSnapshot.Unlock()

	root, have := n.deps.Epochs.SnapshotProgress()
	_, data, end, err := n.request(ctx, p, wire.Request{Heartbeat: n.heartbeat(false), Snapshot: &wire.SnapshotRequest{Root: root, Have: uint64(have)}})
	if err != nil {
		return false, err
	}
	defer end()

	next, done, err := n.receive(p, data, 0)
	if err != nil {
		return false, err
	}
	defer done()

	err = n.deps.Epochs.InstallSnapshot(ctx, func() ([]byte, error) {
		raw, err := next()
		if err != nil {
			return nil, err
		}
		return raw[1:], nil // drop the zero byte that sendSnapshot has added
	})
	if err != nil {
		n.refusedSnapshots.note(p, epoch, err)
		n.postpone(p, err)
		return false, fmt.Errorf("install snapshot from %s: %w", p, err)
	}

	wait.Signal(n.heartbeatSoon)
	return true, nil
}

// sendSnapshot sends the current snapshot as a stream of blocks. It adds a zero byte to
// the start of each block, so that no block is empty.
func (n *Network) sendSnapshot(ctx context.Context, s wire.TimedStream, req *wire.SnapshotRequest) error {
	w, err := wire.NewBlockWriter(s)
	if err != nil {
		return err
	}
	if err := n.deps.Epochs.Snapshot(ctx, req.Root, int(req.Have), func(raw []byte) error {
		return w.Write(append([]byte{0}, raw...))
	}); err != nil {
		return err
	}
	return w.End()
}
