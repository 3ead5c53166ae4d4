package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster/internal/ask"
	"github.com/pinfold/pinfold/cluster/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

// Status returns the status of a CID at each member that has the CID or should have it.
// If local is true, it asks only this peer.
func (c *Cluster) Status(ctx context.Context, k cid.Cid, local bool) (pinset.Summary, error) {
	if !k.Defined() {
		return pinset.Summary{}, pinset.Invalid("cid: missing")
	}
	a, err := c.assignmentOf(ctx, k)
	if err != nil {
		return pinset.Summary{}, err
	}
	if !local {
		return a.Summary(k, c.holdings(ctx, k, a, nil)), nil
	}
	h := c.newHolding(a, c.self)
	h.Local, err = c.tracker.Local(ctx, k)
	return a.Summary(k, []pinset.Holding{h}), err
}

func (c *Cluster) assignmentOf(ctx context.Context, k cid.Cid) (a copies.Assignment, err error) {
	pins, err := c.state.PinsOf(ctx, k)
	if err != nil {
		return a, err
	}
	size, err := c.state.Size(ctx, k)
	return copies.Assign(c.View(), pins, size), err
}

// askAllLimit is the number of members above which Status asks only the CID's holders.
const askAllLimit = 48

// holdings returns the status of a CID at this peer, at the members that should have it,
// and at other connected members. If a member does not answer, holdings uses the member's
// last status report. If w is not nil, holdings does not ask members that have already
// reported the status.
func (c *Cluster) holdings(ctx context.Context, k cid.Cid, a copies.Assignment, w *watch) []pinset.Holding {
	connected := c.connected()
	ids := a.All()
	for _, id := range c.memberIDs() {
		if !slices.Contains(ids, id) && (id == c.self || connected[id] && len(connected) <= askAllLimit) {
			ids = append(ids, id)
		}
	}
	out := make([]pinset.Holding, len(ids))
	g := new(errgroup.Group)
	g.SetLimit(requestLimit)
	for i, id := range ids {
		out[i] = c.newHolding(a, id)
		update := func() (err error) {
			if out[i].Local, err = c.askItem(ctx, k, id, w); err != nil {
				out[i] = c.lastReported(ctx, k, a, id, err)
			}
			return nil
		}
		if id == c.self {
			_ = update()
		} else if !connected[id] {
			out[i] = c.lastReported(ctx, k, a, id, nil)
		} else if l, known := c.reportOf(ctx, w, id); known {
			out[i].Local = l
		} else {
			g.Go(update)
		}
	}
	_ = g.Wait()
	if slices.ContainsFunc(out, func(h pinset.Holding) bool { return h.Age > 0 }) { // skip the call to Offline if all members have answered
		markOffline(out, c.Offline())
	}
	return out
}

func (c *Cluster) askItem(ctx context.Context, k cid.Cid, id peer.ID, w *watch) (l pinset.Local, err error) {
	if id == c.self {
		return c.tracker.Local(ctx, k)
	}
	began := time.Now()
	f, err := c.askOne(ctx, id, ask.Request{What: ask.Item, CID: k})
	if err != nil {
		return l, err
	}
	if len(f.Locals) != 1 || pinset.V1(f.Locals[0].CID) != pinset.V1(k) {
		return l, pinset.Errorf(pinset.KindUnavailable, "ask %s about %s: the answer is about another CID", id, k)
	}
	if w != nil {
		c.watches.answered(id, w.cid, report{f.Locals[0], began})
	}
	return f.Locals[0], nil
}

// markOffline sets the field Offline for all offline members, except those that have just
// answered.
func markOffline(holdings []pinset.Holding, offline []peer.ID) {
	for i := range holdings {
		h := &holdings[i]
		h.Offline = h.Age > 0 && slices.Contains(offline, h.Peer)
	}
}

// newHolding returns a Holding for a member, without the status of its copy.
func (c *Cluster) newHolding(a copies.Assignment, id peer.ID) pinset.Holding {
	h := pinset.Holding{Peer: id, Assigned: a.Includes(id), Required: slices.Contains(a.Required, id)}
	if m, ok := c.state.Authority().Member(id); ok {
		h.Name, h.IPFS = m.Name, m.IPFSPeer
	}
	if n := c.nodes.get(id); n.Peer != "" {
		h.IPFS = n.Peer
	}
	return h
}

// reported returns the status of a CID at a member, according to status reports. hasCopy
// is the result of CoversAll.
func (c *Cluster) reported(k cid.Cid, a copies.Assignment, id peer.ID, hasCopy bool) pinset.Holding {
	h := c.newHolding(a, id)
	h.CID, h.Mode = k, a.Mode
	_, absent, _ := c.Away()
	switch {
	case !absent[id] && hasCopy:
		h.Status = pinset.StatusPinned
	case slices.Contains(c.Declined(k), id):
		h.Status, h.Error = pinset.StatusRefused, "this member reports that it has no space for the pin"
	}
	return h
}

// explain adds the age of the member's latest status report to a Holding, and why the
// copy is missing.
func (c *Cluster) explain(h *pinset.Holding, a copies.Assignment, offline bool) {
	s := c.statusReports.Latest(h.Peer)
	if s != nil && h.Peer != c.self {
		h.Age = max(c.now().Sub(c.lastSeen(h.Peer)), time.Second) // an age of 0 would mean that the member has answered just now
	}
	switch {
	case h.Status == pinset.StatusPinned:
		if s.CompleteSince.IsZero() { // a member that lacks other pins does not report since when it has held this one
			return
		}
		h.Since = s.CompleteSince
		added := slices.MinFunc(a.Pins, func(p, o pinset.Pin) int { return p.Created.Compare(o.Created) }).Created
		if added.After(h.Since) {
			h.Since = added
		}
		return
	case h.Status == pinset.StatusRefused:
	case s == nil:
		h.Error = "this member has never reported what it holds"
	case s.NotHeld.Has(copies.ItemHash(h.CID.Hash())):
		h.Error = "this member has not fetched the data yet"
	default:
		h.Error = "the pin or the list of members has changed, and this member has not reported since then"
	}
	if offline {
		h.Status, h.Since = pinset.StatusClusterError, c.lastSeen(h.Peer)
	}
}

// lastReported returns the status of a CID at a member that does not answer.
func (c *Cluster) lastReported(ctx context.Context, k cid.Cid, a copies.Assignment, id peer.ID, failure error) pinset.Holding {
	h := c.reported(k, a, id, c.CoversAll(ctx, a, id))
	c.explain(&h, a, failure == nil)
	if failure != nil && h.Status != pinset.StatusPinned {
		h.Status, h.Error = pinset.StatusClusterError, "no answer: "+failure.Error()
	}
	return h
}

// reportedCopies counts the copies of a CID according to the latest status reports.
func (c *Cluster) reportedCopies(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	a, err := c.assignmentOf(ctx, k)
	if err != nil || len(a.Pins) == 0 {
		return pinset.Summary{}, err
	}
	k = a.Pins[0].CID
	var holdings []pinset.Holding
	assigned := a.All()
	covers := c.Covering(ctx, a, assigned...)
	for _, id := range assigned {
		holdings = append(holdings, c.reported(k, a, id, covers[id]))
	}
	away, _, _ := c.Away()
	for _, id := range c.Declined(k) {
		if !a.Includes(id) && !away[id] {
			holdings = append(holdings, c.reported(k, a, id, false))
		}
	}
	for _, id := range c.statusReports.TemporaryHolders(copies.ItemHash(k.Hash())) {
		s := c.statusReports.Latest(id)
		outdated := s == nil || slices.ContainsFunc(a.Pins, func(p pinset.Pin) bool { return !c.Knows(ctx, s, p.Key()) })
		if !outdated && !a.Includes(id) && !away[id] {
			h := c.reported(k, a, id, false)
			h.Status, h.Temporary, h.Error = pinset.StatusPinned, true, ""
			holdings = append(holdings, h)
		}
	}
	return a.Summary(k, holdings), nil
}

// Recover retries a failed CID at once, on all connected members.
func (c *Cluster) Recover(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	if !k.Defined() {
		return pinset.Summary{}, pinset.Invalid("cid: missing")
	}
	if err := c.tracker.Recover(ctx, k); err != nil && pinset.KindOf(err) != pinset.KindNotFound {
		return pinset.Summary{}, err
	}
	c.askConnected(ctx, ask.Request{What: ask.Recover, CID: k}, func(peer.ID, ask.Frame) {})
	return c.Status(ctx, k, false)
}

// RecoverAll retries all failed CIDs at once, on all connected members.
func (c *Cluster) RecoverAll(ctx context.Context) error {
	c.askConnected(ctx, ask.Request{What: ask.Recover}, func(peer.ID, ask.Frame) {})
	return c.tracker.RecoverAll(ctx)
}
