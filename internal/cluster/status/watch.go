package status

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	watchInterval = 2 * time.Second  // time after which Watch again asks the members that have not pinned the CID yet
	changesTime   = 15 * time.Second // how long a member answers a changesRequest; shorter than members.TaskTimeout
	maxChanged    = 10_000           // maximum number of CIDs in the answer to a changesRequest
	maxListeners  = 16               // maximum number of concurrent changesRequests, so that a peer can still answer other requests
)

// watches wakes the callers of Watch when the status of their CID changes anywhere.
type watches struct {
	mu        sync.Mutex
	running   map[*watch]struct{}
	followed  map[peer.ID]*followed
	listeners map[*listener]struct{}
}

type watch struct {
	cid     cid.Cid // always converted to CIDv1
	began   time.Time
	changed chan struct{}
	again   bool // whether to ask members again if they have not pinned the CID yet
}

// followed is a member that reports status changes to this peer.
type followed struct {
	since   time.Time // time from which the member reports all changes; zero if it has not answered yet
	reports map[cid.Cid]report
}

type report struct {
	pinset.Local
	at time.Time
}

// listener is a member to which this peer reports status changes.
type listener struct {
	changed map[cid.Cid]struct{}
	wake    chan struct{}
}

func (w *watches) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// statusChanged tells all callers of Watch that a CID's status on this peer has changed.
func (rp *Reporter) statusChanged(k cid.Cid) {
	rp.watches.mu.Lock()
	defer rp.watches.mu.Unlock()
	for l := range rp.watches.listeners {
		if len(l.changed) <= maxChanged {
			l.changed[k] = struct{}{}
		}
		wait.Signal(l.wake)
	}
	rp.watches.wake(k)
}

// wake wakes the callers that watch a CID, or all if it is undefined. w.mu must be held.
func (w *watches) wake(k cid.Cid) {
	for one := range w.running {
		if !k.Defined() || one.cid == k {
			wait.Signal(one.changed)
		}
	}
}

// sendChanges tells another member when the status of a CID changes on this peer. It
// first sends an empty frame to confirm the request.
func (rp *Reporter) sendChanges(ctx context.Context, _ peer.ID, _ ask.None, reply ask.Reply[ask.Statuses]) error {
	w := &rp.watches
	l := &listener{changed: map[cid.Cid]struct{}{}, wake: make(chan struct{}, 1)}
	tooMany := false
	w.locked(func() {
		if tooMany = len(w.listeners) >= maxListeners; !tooMany {
			w.listeners[l] = struct{}{}
		}
	})
	if tooMany {
		return pinset.Errorf(pinset.KindUnavailable, "this computer already reports changes to %d other members; try again later", maxListeners)
	}
	defer w.locked(func() { delete(w.listeners, l) })

	ctx, cancel := context.WithTimeout(ctx, changesTime)
	defer cancel()
	sent := map[cid.Cid]pinset.Status{}
	err := reply.Send(nil)
	for err == nil {
		if err = reply.Flush(); err != nil {
			break
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return nil
		}

		var changed map[cid.Cid]struct{} // CIDs whose status has changed since the last frame
		w.locked(func() { changed, l.changed = l.changed, map[cid.Cid]struct{}{} })
		if len(sent)+len(changed) > maxChanged {
			return nil // if the other member still needs the changes, it sends a new request
		}

		var locals []pinset.Local
		for k := range changed {
			s, err := rp.tracker.Local(ctx, k)
			if err != nil {
				return err
			}
			if last, ok := sent[k]; ok && last == s.Status || !ok && isBeforePinning(s.Status) {
				continue
			}
			sent[k] = s.Status
			locals = append(locals, s)
		}

		for part := range slices.Chunk(locals, ask.BatchStatuses) {
			err = cmp.Or(err, reply.Send(part))
		}
	}
	return err
}

// isBeforePinning reports whether a CID is neither pinned nor failed.
func isBeforePinning(s pinset.Status) bool {
	return s == pinset.StatusQueued || s == pinset.StatusPinning || s == pinset.StatusRemote || s == pinset.StatusUnpinned
}

// Watch yields the status of a CID in the whole cluster: at once, after each change, and
// every few seconds.
func (rp *Reporter) Watch(ctx context.Context, k cid.Cid) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		w := &watch{cid: pinset.V1(k), began: time.Now(), changed: make(chan struct{}, 1)}
		rp.watches.locked(func() { rp.watches.running[w] = struct{}{} })
		defer rp.watches.locked(func() { delete(rp.watches.running, w) })
		ticker := time.NewTicker(watchInterval)
		defer ticker.Stop()

		for {
			a, err := rp.reports.AssignmentOf(ctx, k)
			if err != nil {
				yield(pinset.Summary{}, err)
				return
			}

			began := time.Now()
			s, err := rp.withParts(ctx, a.Summary(k, rp.holdings(ctx, k, a, w)))
			s.StandIns = rp.StandIns(s)
			took := time.Since(began)
			if !yield(s, err) || err != nil {
				return
			}
			if s.Split != nil || slices.ContainsFunc(s.Pins, func(p pinset.Pin) bool { return p.Address != "" }) { // other pins change, and not the CID itself
				ticker.Reset(max(splitInterval, 10*took))
			}

			select {
			case <-w.changed:
				w.again = false
			case <-ticker.C:
				w.again = true
			case <-ctx.Done():
				yield(pinset.Summary{}, context.Cause(ctx))
				return
			}
		}
	}
}

// reportOf returns what a member has reported about the watched CID. If known is false,
// the caller must ask the member.
func (rp *Reporter) reportOf(ctx context.Context, w *watch, id peer.ID) (l pinset.Local, known bool) {
	if w == nil {
		return l, false
	}
	rp.watches.mu.Lock()
	defer rp.watches.mu.Unlock()

	f := rp.watches.followed[id]
	if f == nil {
		f = &followed{reports: map[cid.Cid]report{}}
		rp.watches.followed[id] = f
		rp.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) { rp.follow(ctx, id, f) })
	}
	if r, ok := f.reports[w.cid]; ok {
		if r.Status == pinset.StatusPinned {
			return r.Local, !r.at.Before(w.began) // an older report is not enough, because the member may have unpinned the CID after sending it
		}
		return r.Local, !w.again
	}

	// The member has not reported this CID. If it began to report changes only recently, it
	// may have pinned the CID before that, and the caller must ask it.
	if f.since.IsZero() {
		return l, !w.again && time.Since(w.began) < time.Second
	}
	return l, !w.again && w.began.After(f.since.Add(time.Second))
}

// follow records the status changes that a member sends, for at most changesTime.
func (rp *Reporter) follow(ctx context.Context, id peer.ID, f *followed) {
	var err error
	for frame, failed := range rp.members.AskStream(ctx, id, changesRequest, ask.None{}) {
		if err = failed; err == nil {
			rp.watches.received(f, frame)
		}
	}

	rp.watches.mu.Lock()
	defer rp.watches.mu.Unlock()
	delete(rp.watches.followed, id)
	if err != nil { // Watch tries again after watchInterval
		rp.log.Debug("cannot receive status changes from a member", "peer", id, "err", err)
		return
	}
	rp.watches.wake(cid.Undef)
}

// answered stores a member's answer about a CID, unless the member has sent a newer status.
func (w *watches) answered(id peer.ID, k cid.Cid, r report) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.followed[id]; f != nil && !f.reports[k].at.After(r.at) {
		f.reports[k] = r
	}
}

func (w *watches) received(f *followed, locals []pinset.Local) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if f.since.IsZero() {
		f.since = now
		w.wake(cid.Undef)
	}
	for _, l := range locals {
		k := pinset.V1(l.CID)
		f.reports[k] = report{l, now}
		w.wake(k)
	}
}
