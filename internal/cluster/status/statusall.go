package status

import (
	"context"
	"iter"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/work/stream"
	"github.com/pinfold/pinfold/pinset"
)

// StatusAll yields the status of every CID that is pinned or that a connected member has.
// It reads the sorted lists of all members side by side, so it needs little memory. If
// local is true, it asks only this peer. StatusAll reuses each summary's Pins and Holdings
// slices. Clone them to keep them past the current iteration.
func (rp *Reporter) StatusAll(ctx context.Context, local bool) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
		pins := stream.Start(rp.state.SizedPins(ctx, ""))
		lists := rp.memberLists(ctx, local)
		defer func() {
			cancel()
			pins.Stop()
			for _, l := range lists {
				l.Stop()
			}
		}()

		view := rp.reports.View()
		offline := rp.members.Offline()
		withParts := rp.withParts
		if local {
			withParts = rp.withOwnParts
		}

		isListed := func(id peer.ID) bool {
			return slices.ContainsFunc(lists, func(l memberList) bool { return l.peer == id && l.Err == nil })
		}
		everyone := rp.members.IDs()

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
			for p := pins.Peek(); p != nil && stream.SameCID(p.CID, k); p = pins.Peek() {
				group = append(group, *p)
				pins.Skip()
			}

			if len(group) == 0 {
				group = nil // Status also returns nil if a CID has no pins
			}
			a := copies.Assign(view, group, 0) // size 0, because pins from SizedPins already contain their size
			holdings = rp.appendHoldings(ctx, holdings[:0], k, a, lists, local)
			if !local && (len(lists) < len(everyone) || slices.ContainsFunc(lists, memberList.hasFailed)) {
				holdings = rp.withLastKnown(ctx, k, a, holdings, isListed)
			}
			markOffline(holdings, offline)
			rp.markDisputed(k, holdings)
			if len(group) > 0 && !slices.ContainsFunc(group, func(p pinset.Pin) bool { return p.Type().Listed() }) {
				continue // the status of its parent includes a part or a remnant
			}
			if s, err := withParts(ctx, a.Summary(k, holdings)); !yield(s, err) || err != nil {
				return
			}
		}
	}
}

type memberList struct {
	*stream.Reader[pinset.Local]
	peer  peer.ID
	empty pinset.Holding // what newHolding returns for a CID that is not assigned to the member
}

func (l memberList) hasFailed() bool { return l.Err != nil }

// memberLists returns each connected member's list of CIDs. The list of this peer comes
// first.
func (rp *Reporter) memberLists(ctx context.Context, local bool) []memberList {
	none := copies.Assignment{}
	lists := []memberList{{stream.Start(rp.tracker.All(ctx)), rp.self, rp.newHolding(none, rp.self)}}
	if !local {
		for id := range rp.members.Answering() {
			lists = append(lists, memberList{stream.Start(rp.listOf(ctx, id)), id, rp.newHolding(none, id)})
		}
	}
	return lists
}

func (rp *Reporter) listOf(ctx context.Context, id peer.ID) iter.Seq2[pinset.Local, error] {
	return func(yield func(pinset.Local, error) bool) {
		last := cid.Undef
		for f, err := range rp.members.AskList(ctx, id, allRequest, ask.None{}) {
			for _, l := range f {
				if last.Defined() && pinset.CompareCIDs(l.CID, last) <= 0 {
					err = pinset.Errorf(pinset.KindUnavailable, "the list of items from member %s is not sorted", id)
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
func nextCID(pins *stream.Reader[pinset.Pin], lists []memberList) (k cid.Cid, err error) {
	if p := pins.Peek(); p != nil {
		k = p.CID
	}
	for _, l := range lists {
		if item := l.Peek(); item != nil && (!k.Defined() || pinset.CompareCIDs(item.CID, k) < 0) {
			k = item.CID
		}
	}
	if pins.Err != nil {
		return k, pins.Err
	}
	return k, lists[0].Err
}

// appendHoldings appends each member's status for k to out. It takes the status of connected
// members from lists, and the status of other members from their last status reports.
func (rp *Reporter) appendHoldings(ctx context.Context, out []pinset.Holding, k cid.Cid, a copies.Assignment, lists []memberList, local bool) []pinset.Holding {
	ids := slices.Clone(a.Holders)
	for _, l := range lists {
		if !a.Includes(l.peer) {
			ids = append(ids, l.peer)
		}
	}

	for _, id := range ids {
		i := slices.IndexFunc(lists, func(l memberList) bool { return l.peer == id })
		if i < 0 {
			if !local {
				out = append(out, rp.lastReported(ctx, k, a, id, nil))
			}
			continue
		}

		l := lists[i]
		h := l.empty
		h.CID = k
		h.Mode = a.Mode
		h.Assigned = a.Includes(id)
		h.Required = slices.Contains(a.Required, id)
		switch item := l.Peek(); {
		case item != nil && stream.SameCID(item.CID, k):
			h.Local = *item
			l.Skip()
		case l.Err != nil && h.Assigned:
			h = rp.lastReported(ctx, k, a, id, l.Err)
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

func (rp *Reporter) sendAll(ctx context.Context, _ peer.ID, _ ask.None, reply ask.Reply[ask.Statuses]) error {
	batch := make([]pinset.Local, 0, ask.BatchStatuses)
	for l, err := range rp.tracker.All(ctx) {
		if err != nil {
			return err
		}
		if batch = append(batch, l); len(batch) == cap(batch) {
			if err := reply.Send(batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}

	if len(batch) == 0 {
		return nil
	}
	return reply.Send(batch)
}
