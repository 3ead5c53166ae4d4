package copies

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// State is the part of the replicated state that Coverage needs.
type State interface {
	Log
	Authority() *identity.Authority
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	Size(ctx context.Context, c cid.Cid) (uint64, error)
	SizeOp(c cid.Cid, bytes uint64) pinset.Op
	SizeChanges(ctx context.Context, c cid.Cid) (changes []pinset.ChangeID, mayBeLarge bool, err error)
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Vector() pinset.Vector
	Summary() pinset.StateSummary
	Past(v pinset.Vector, isExact bool) identity.Past
}

// Coverage tells which members hold a pin, according to their latest status reports. A
// report counts only if its author knew the current pin and policy, so that others may delete on its
// word. People see LastKnown instead. Coverage is safe for concurrent use.
type Coverage struct {
	*membership.Views

	state State
	store *Store

	lastKnown lastKnownCache
}

// NewCoverage creates a Coverage, which tells which members hold a pin.
func NewCoverage(state State, store *Store, views *membership.Views) *Coverage {
	return &Coverage{Views: views, state: state, store: store, lastKnown: lastKnownCache{former: map[*StatusReport]reading{}}}
}

// Counted returns the status report by which a member's copies count, or nil. This is its
// latest report. But a report can arrive before the changes and the exceptions that it names, and
// cannot be checked until they are here. The report before it then counts for up to maxReportLead.
func (c *Coverage) Counted(id peer.ID) *StatusReport {
	return c.store.counted(id, func(s *StatusReport) bool {
		for author, p := range c.state.Vector() {
			if s.Vector[author].Seq > p.Seq {
				return true
			}
		}
		return false
	})
}

// KnownUpTo returns a sequence number up to which the author of a status report knew every
// change of a member.
func (c *Coverage) KnownUpTo(s *StatusReport, member peer.ID) uint64 {
	return c.state.KnownUpTo(s.Vector, member)
}

// Covered reports whether a member certainly holds a pin that is assigned to it.
func (c *Coverage) Covered(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	size, err := c.state.Size(ctx, p.CID)
	return err == nil && c.CoversAll(ctx, Assignment{Pins: []pinset.Pin{p}, Size: size}, by)
}

// CoversAll reports whether a member holds all pins of a CID that are assigned to it.
// Each owner can have a separate pin.
func (c *Coverage) CoversAll(ctx context.Context, a Assignment, id peer.ID) bool {
	return c.Covering(ctx, a, id)[id]
}

// Covering is like CoversAll, but checks several members at once.
func (c *Coverage) Covering(ctx context.Context, a Assignment, ids ...peer.ID) map[peer.ID]bool {
	out := make(map[peer.ID]bool, len(ids))
	now := c.View()
	knowsPolicy := c.knowledgeOfPolicy(ctx)
	for _, p := range a.Pins {
		it := allocation.ItemOf(p, a.Size)
		hash := ItemHash(p.CID)
		knows, err := c.KnowledgeOf(ctx, p)
		for _, id := range ids {
			if !now.Holds(id, it) {
				continue
			}
			held := false
			if s := c.Counted(id); err == nil && s != nil && !s.Except.Lacks(hash) && !c.store.Disputed(id, hash) && knows(s) && knowsPolicy(s) {
				then := c.ByDigest(s.View)
				held = then != nil && then.Holds(id, it)
			}
			earlier, some := out[id]
			out[id] = held && (earlier || !some)
		}
	}
	return out
}

// CoveredEarlier reports whether a member held a pin when it signed its latest status
// report. If in doubt, it returns true, to avoid unnecessary temporary copies.
func (c *Coverage) CoveredEarlier(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	s := c.Counted(by)
	hash := ItemHash(p.CID)
	if s == nil || s.Except.Lacks(hash) || c.store.Disputed(by, hash) || !c.Knows(ctx, s, p.Key()) {
		return false
	}
	view := c.ByDigest(s.View)
	size, err := c.state.Size(ctx, p.CID)
	return err == nil && (view == nil || !c.KnowsPolicy(ctx, s) || !c.knowledgeOfSize(ctx, p)(s) || view.Holds(by, allocation.ItemOf(p, size)))
}

// Refuses reports whether a member certainly refuses to hold a pin.
func (c *Coverage) Refuses(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	s := c.Counted(by)
	return s != nil && s.Except.Refuses(ItemHash(p.CID)) && !c.Covered(ctx, p, by)
}

// HasNotFound reports whether a member has searched for the data of a CID in vain.
func (c *Coverage) HasNotFound(k cid.Cid, id peer.ID) bool {
	s := c.Counted(id)
	return s != nil && s.Except.Has(ItemHash(k), NotFound)
}

// LackedNetwork reports whether a member says that its search for a CID could not reach the public network.
func (c *Coverage) LackedNetwork(k cid.Cid, id peer.ID) bool {
	s := c.Counted(id)
	return s != nil && s.Except.Has(ItemHash(k), NoNetwork)
}

// Why returns the reason that a member reports for lacking or refusing a CID.
func (c *Coverage) Why(k cid.Cid, id peer.ID) pinset.Reason {
	s := c.Counted(id)
	hash := ItemHash(k)
	switch {
	case s == nil:
		return pinset.ReasonUnreported
	case c.store.Disputed(id, hash) && !s.Except.Lacks(hash):
		return pinset.ReasonDisputed
	}
	return s.Except.Why(hash)
}

// Missing returns the status of a member that has no copy of a CID, and does not refuse it.
func (c *Coverage) Missing(k cid.Cid, id peer.ID) pinset.Local {
	l := pinset.Local{Reason: c.Why(k, id)}
	if c.HasNotFound(k, id) {
		l.Status = pinset.StatusWaiting
		l.NoNetwork = c.LackedNetwork(k, id)
		l.Error = ErrorOf(l.Reason)
	}
	return l
}

// ErrorOf returns the text for pinset.Local.Error if only the reason is known.
func ErrorOf(why pinset.Reason) string { return why.Text("this member") }

// Searched returns for each CID whether a member other than the given ones has searched everywhere in vain.
func (c *Coverage) Searched(cids []cid.Cid, except map[peer.ID]bool) []bool {
	sets := c.exceptions(except)
	searched := make([]bool, len(cids))
	for i, k := range cids {
		hash := ItemHash(k)
		searched[i] = slices.ContainsFunc(sets, func(x Exceptions) bool { return x.Has(hash, NotFound) && !x.Has(hash, NoNetwork) })
	}
	return searched
}

// exceptions returns the sets in the reports of all members but the given ones.
func (c *Coverage) exceptions(except map[peer.ID]bool) (sets []Exceptions) {
	for _, m := range c.state.Authority().Members() {
		if s := c.Counted(m.Peer); s != nil && !except[m.Peer] {
			sets = append(sets, s.Except)
		}
	}
	return sets
}

// Lacking returns for each CID how many members report that they lack it.
func (c *Coverage) Lacking(cids []cid.Cid) []int {
	sets := c.exceptions(nil)
	counts := make([]int, len(cids))
	for i, k := range cids {
		hash := ItemHash(k)
		for _, set := range sets {
			if set.Lacks(hash) {
				counts[i]++
			}
		}
	}
	return counts
}

// Declined returns the members that refuse a permanent or temporary copy of a CID.
func (c *Coverage) Declined(k cid.Cid) []peer.ID { return c.store.Refusing(ItemHash(k)) }

// Knows reports whether the author of a status report knew the latest change of a key.
func (c *Coverage) Knows(ctx context.Context, s *StatusReport, key string) bool {
	author, seq, err := c.state.Origin(ctx, key)
	return err == nil && s.Knows(c.state, author, seq)
}

// KnowsPolicy reports whether the author of a status report knew the current policy.
func (c *Coverage) KnowsPolicy(ctx context.Context, s *StatusReport) bool {
	return c.knowledgeOfPolicy(ctx)(s)
}

func (c *Coverage) knowledgeOfPolicy(ctx context.Context) func(*StatusReport) bool {
	author, seq, err := c.state.Origin(ctx, identity.PolicyKey)
	unchanged := pinset.KindOf(err) == pinset.KindNotFound // the policy has never changed, so every member knows it
	return func(s *StatusReport) bool { return unchanged || err == nil && s.Knows(c.state, author, seq) }
}

// knowledgeOfSize returns a function that tells whether the author of a status report knew the
// size of a DAG. The size does not matter if nobody has ever claimed that the DAG is large.
func (c *Coverage) knowledgeOfSize(ctx context.Context, p pinset.Pin) func(*StatusReport) bool {
	changes, mayBeLarge, err := c.state.SizeChanges(ctx, p.CID)
	matters := mayBeLarge || p.Size >= pinset.LargeDAG
	return func(s *StatusReport) bool {
		isUnknown := func(change pinset.ChangeID) bool { return !s.Knows(c.state, change.Author, change.Seq) }
		return err == nil && !(matters && slices.ContainsFunc(changes, isUnknown))
	}
}

// KnowledgeOf returns a function that tells whether the author of a status report knew a
// pin.
func (c *Coverage) KnowledgeOf(ctx context.Context, p pinset.Pin) (func(*StatusReport) bool, error) {
	author, seq, err := c.state.Origin(ctx, p.Key())
	if pinset.KindOf(err) == pinset.KindNotFound {
		return func(*StatusReport) bool { return false }, nil // the pin was removed a moment ago
	}
	if err != nil {
		return nil, err
	}
	knowsSize := c.knowledgeOfSize(ctx, p)
	return func(s *StatusReport) bool { return s.Knows(c.state, author, seq) && knowsSize(s) }, nil
}

// AssignmentOf returns the pins of a CID, and the members that should hold it.
func (c *Coverage) AssignmentOf(ctx context.Context, k cid.Cid) (a Assignment, err error) {
	pins, err := c.state.PinsOf(ctx, k)
	if err != nil {
		return a, err
	}
	size, err := c.state.Size(ctx, k)
	return Assign(c.View(), pins, size), err
}

// Temporary returns the members that report a temporary copy of a CID.
func (c *Coverage) Temporary(k cid.Cid) []peer.ID {
	return c.store.TemporaryHolders(ItemHash(k))
}
