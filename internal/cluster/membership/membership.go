// Package membership answers questions about the cluster's members from their signed
// records, and converts the records for package allocation. It also converts the
// cluster's policy to and from text.
package membership

import (
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// AllocationInput converts the members and the policy to the types of package allocation.
func AllocationInput(a *identity.Authority) ([]allocation.Member, allocation.Policy) {
	var out []allocation.Member
	shared := FindSharedNodes(a)
	for _, r := range a.Members() {
		m := allocation.Member{
			ID: r.Peer, Cap: r.Lent >> 20, Domains: r.Domains(), Tags: r.Tags,
			Mirror: slices.Contains(r.Mirrors, pinset.MirrorAll), Mirrors: MirroredMembers(r.Mirrors), Incarnation: r.Incarnation, Replaces: r.Replaces,
		}
		if r.InPerDay > 0 {
			m.DailyCap = max(1, r.InPerDay>>20) // less than 1 MiB counts as 1 MiB, because 0 means no limit
		}
		if r.State == identity.Draining {
			m.State = allocation.Draining
		}
		_, m.SharesNode = shared.CountedAs[r.Peer]
		if m.SharesNode || a.Role(r.Peer) == identity.RoleObserver {
			m.Cap = 0
			m.Mirror = false
			m.Mirrors = nil
		}
		out = append(out, m)
	}

	p := a.Policy()
	return out, allocation.Policy{
		FillDays:    p.FillDays,
		Replication: pinset.Replication{Min: p.Min, Max: p.Max},
	}
}

// maxEarlierViews is how many allocations are kept, to understand earlier status reports.
const maxEarlierViews = 64

// Views computes which members should hold which pins, and returns this as an
// allocation.View. It also remembers the results for earlier lists of members. It is safe
// for concurrent use.
type Views struct {
	self      peer.ID
	authority func() *identity.Authority

	mu      sync.Mutex
	from    *identity.Authority // members and policy from which the other fields were computed
	policy  allocation.Policy
	current *allocation.View
	changed chan struct{}      // closed when the members that should hold the pins change
	earlier []*allocation.View // allocations for earlier lists of members, oldest first
}

// NewViews returns a Views. It calls authority to get the current members and the policy.
func NewViews(self peer.ID, authority func() *identity.Authority) *Views {
	return &Views{self: self, authority: authority, changed: make(chan struct{})}
}

// View returns the current assignment of pins to members.
func (v *Views) View() *allocation.View {
	a := v.authority()
	v.mu.Lock()
	defer v.mu.Unlock()
	if a == v.from {
		return v.current
	}

	members, policy := AllocationInput(a)
	next := allocation.NewView(members, policy)
	v.from = a
	if v.current != nil && v.current.Digest() == next.Digest() && v.policy == policy {
		return v.current // the change does not affect the allocation, for example a new name
	}

	old := v.current
	switch {
	case old == nil: // if this peer was removed, the latest status reports may be from before its removal
		v.earlier = []*allocation.View{allocation.NewView(AllocationInput(a.Reinstated(v.self)))}
	case v.policy != policy: // status reports from before the new policy do not count, so nobody needs the allocations that they refer to
		v.earlier = nil
	default:
		v.earlier = append(slices.DeleteFunc(v.earlier, func(w *allocation.View) bool { return w.Digest() == old.Digest() }), old)
		v.earlier = v.earlier[max(0, len(v.earlier)-maxEarlierViews):]
	}

	v.current = next
	v.policy = policy
	close(v.changed)
	v.changed = make(chan struct{})
	return next
}

// Changed returns a channel that is closed when the result of View changes.
func (v *Views) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

// ByDigest returns the View for the list of members with the given digest, or nil if the
// list is unknown.
func (v *Views) ByDigest(digest [32]byte) *allocation.View {
	if now := v.View(); now.Digest() == digest {
		return now
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, w := range v.earlier {
		if w.Digest() == digest {
			return w
		}
	}
	return nil
}
