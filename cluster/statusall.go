package cluster

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/ask"
	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

// StatusAll yields the status of every CID that is pinned or that a connected member has.
// It reads the sorted lists of all members side by side, so it needs little memory. If
// local is true, it asks only this peer. StatusAll reuses each summary's Pins and Holdings
// slices. Clone them to keep them past the current iteration.
func (c *Cluster) StatusAll(ctx context.Context, local bool) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		ctx, cancel := context.WithTimeout(ctx, streamTimeout)
		pins, lists := startReader(c.state.SizedPins(ctx, "")), c.memberLists(ctx, local)
		defer func() {
			cancel()
			pins.stop()
			for _, l := range lists {
				l.stop()
			}
		}()
		view, offline := c.View(), c.Offline()
		var group []pinset.Pin
		var holdings []pinset.Holding
		for {
			k, err := nextCID(pins, lists)
			if err == nil && !k.Defined() {
				err = ctx.Err()
			}
			if err != nil {
				yield(pinset.Summary{}, err)
			}
			if err != nil || !k.Defined() {
				return
			}
			group = group[:0]
			for p := pins.peek(); p != nil && sameCID(p.CID, k); p = pins.peek() {
				group = append(group, *p)
				pins.skip()
			}
			if len(group) == 0 {
				group = nil // Status also returns nil if a CID has no pins
			}
			a := copies.Assign(view, group, 0) // size 0, because pins from SizedPins already contain their size
			holdings = c.appendHoldings(ctx, holdings[:0], k, a, lists, local)
			markOffline(holdings, offline)
			if !yield(a.Summary(k, holdings), nil) {
				return
			}
		}
	}
}

type memberList struct {
	*reader[pinset.Local]
	peer  peer.ID
	empty pinset.Holding // what newHolding returns for a CID that is not assigned to the member
}

// memberLists returns each connected member's list of CIDs. The list of this peer comes
// first.
func (c *Cluster) memberLists(ctx context.Context, local bool) []memberList {
	none := copies.Assignment{}
	lists := []memberList{{startReader(c.tracker.All(ctx)), c.self, c.newHolding(none, c.self)}}
	if !local {
		for id := range c.connected() {
			lists = append(lists, memberList{startReader(c.listOf(ctx, id)), id, c.newHolding(none, id)})
		}
	}
	return lists
}

func (c *Cluster) listOf(ctx context.Context, id peer.ID) iter.Seq2[pinset.Local, error] {
	return func(yield func(pinset.Local, error) bool) {
		if err := c.checkResponsive(id); err != nil {
			yield(pinset.Local{}, err)
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		timedOut := func() {
			c.timeouts.Store(id, c.now())
			cancel()
		}
		last := cid.Undef
		for f, err := range withIdleTimeout(requestTimeout, timedOut, c.ask(ctx, id, ask.Request{What: ask.All})) {
			for _, l := range f.Locals {
				if last.Defined() && pinset.CompareCIDs(l.CID, last) <= 0 {
					err = pinset.Errorf(pinset.KindUnavailable, "the list of pins from member %s is not sorted", id)
					break
				}
				if !yield(l, nil) {
					return
				}
				last = l.CID
			}
			if err != nil {
				yield(pinset.Local{}, err)
				return
			}
		}
	}
}

// nextCID returns the smallest CID that comes next in the pinset or in a member's list,
// or cid.Undef.
func nextCID(pins *reader[pinset.Pin], lists []memberList) (k cid.Cid, err error) {
	if p := pins.peek(); p != nil {
		k = p.CID
	}
	for _, l := range lists {
		if item := l.peek(); item != nil && (!k.Defined() || pinset.CompareCIDs(item.CID, k) < 0) {
			k = item.CID
		}
	}
	if pins.err != nil {
		return k, pins.err
	}
	return k, lists[0].err
}

// appendHoldings appends each member's status for k to out. It takes the status of connected
// members from lists, and the status of other members from their last status reports.
func (c *Cluster) appendHoldings(ctx context.Context, out []pinset.Holding, k cid.Cid, a copies.Assignment, lists []memberList, local bool) []pinset.Holding {
	ids := a.All()
	for _, l := range lists {
		if !a.Includes(l.peer) {
			ids = append(ids, l.peer)
		}
	}
	for _, id := range ids {
		i := slices.IndexFunc(lists, func(l memberList) bool { return l.peer == id })
		if i < 0 {
			if !local {
				out = append(out, c.lastReported(ctx, k, a, id, nil))
			}
			continue
		}
		l := lists[i]
		h := l.empty
		h.CID, h.Mode, h.Assigned, h.Required = k, a.Mode, a.Includes(id), slices.Contains(a.Required, id)
		switch item := l.peek(); {
		case item != nil && sameCID(item.CID, k):
			h.Local = *item
			l.skip()
		case l.err != nil && h.Assigned:
			h = c.lastReported(ctx, k, a, id, l.err)
		case h.Assigned:
			h.Status = pinset.StatusQueued // the pin is so new that the member's list does not include it yet
		case local:
			h.Status = pinset.StatusRemote
		default:
			continue
		}
		out = append(out, h)
	}
	return out
}

// reader reads a sequence in its own goroutine, so that several sequences can be read at
// the same time. The goroutine passes on the elements in pages, which is faster than one
// by one.
type reader[T any] struct {
	pages   chan []T
	stopped chan struct{}
	page    []T   // remaining elements of the current page
	failed  error // error that ended the sequence; valid when pages is closed
	err     error // set to failed once the caller has read all elements
}

const (
	pageSize   = 256
	pagesAhead = 4 // number of full pages that can wait for the caller
)

func startReader[T any](seq iter.Seq2[T, error]) *reader[T] {
	r := &reader[T]{pages: make(chan []T, pagesAhead), stopped: make(chan struct{})}
	go func() {
		defer close(r.pages)
		var ring [pagesAhead + 2][]T // the waiting pages, the one that the caller reads, and the one that is being filled
		at := 0
		for v, err := range seq {
			if r.failed = err; err != nil {
				break
			}
			if ring[at] = append(ring[at], v); len(ring[at]) < pageSize {
				continue
			}
			select {
			case r.pages <- ring[at]:
			case <-r.stopped:
				return
			}
			at = (at + 1) % len(ring)
			ring[at] = ring[at][:0]
		}
		r.pages <- ring[at] // cannot block for ever, because stop drains the channel
	}()
	return r
}

// peek returns the next element of the sequence, or nil at the end. It returns the same
// element again until the caller calls skip. The pointer is valid only until then.
func (r *reader[T]) peek() *T {
	for open := true; len(r.page) == 0; {
		if r.page, open = <-r.pages; !open {
			r.err = r.failed
			return nil
		}
	}
	return &r.page[0]
}

func (r *reader[T]) skip() { r.page = r.page[1:] }

// stop ends the goroutine that reads the sequence. If the goroutine may be waiting for a
// request, cancel the request first.
func (r *reader[T]) stop() {
	close(r.stopped)
	for range r.pages {
	}
}

// readAhead reads a sequence in a separate goroutine, before the caller needs it.
func readAhead[T any](seq iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		r := startReader(seq)
		defer r.stop()
		for v := r.peek(); v != nil; v = r.peek() {
			if !yield(*v, nil) {
				return
			}
			r.skip()
		}
		if r.err != nil {
			var zero T
			yield(zero, r.err)
		}
	}
}

// sameCID reports whether two CIDs are equal, apart from their version.
func sameCID(a, b cid.Cid) bool { return pinset.CompareCIDs(a, b) == 0 }

// groupByCID yields the pins of each CID as one group. The pins must be sorted.
func groupByCID(pins iter.Seq2[pinset.Pin, error]) iter.Seq2[[]pinset.Pin, error] {
	return func(yield func([]pinset.Pin, error) bool) {
		var group []pinset.Pin
		for p, err := range pins {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(group) > 0 && !sameCID(p.CID, group[0].CID) {
				if !yield(group, nil) {
					return
				}
				group = nil
			}
			group = append(group, p)
		}
		if len(group) > 0 {
			yield(group, nil)
		}
	}
}

// withIdleTimeout ends a sequence with an error if the next element takes longer than the
// timeout.
func withIdleTimeout[T any](timeout time.Duration, cancel func(), seq iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		timer := time.AfterFunc(timeout, cancel)
		defer timer.Stop()
		for v, err := range seq {
			if !timer.Stop() && err != nil {
				err = pinset.Errorf(pinset.KindUnavailable, "no answer within %s: %w", timeout, err)
			}
			if !yield(v, err) || err != nil {
				return
			}
			timer.Reset(timeout)
		}
	}
}
