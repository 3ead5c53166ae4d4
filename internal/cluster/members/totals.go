package members

import (
	"math"
	"slices"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
)

// Totals caches values that depend only on the list of members.
type Totals struct {
	of     *identity.Authority
	Shared membership.SharedNodes
	Lent   uint64 // disk space in bytes that all members lend together

	NewestVersion string // newest release of pinfold that a member has, such as 1.2.0, or ""
}

// Totals returns the totals for the current list of members.
func (ms *Members) Totals() *Totals {
	a := ms.state.Authority()
	if t := ms.total.Load(); t != nil && t.of == a {
		return t
	}
	t := &Totals{of: a, Shared: membership.FindSharedNodes(a), NewestVersion: newestVersion(a.Members())}
	for _, r := range a.Members() {
		t.Lent += min(t.lentBy(r), math.MaxUint64-t.Lent)
	}
	ms.total.Store(t)
	return t
}

// lentBy returns the disk space that a member lends. If several members use the same IPFS
// node, it returns 0 for all but one of them.
func (t *Totals) lentBy(r identity.Record) uint64 {
	if _, duplicate := t.Shared.CountedAs[r.Peer]; duplicate {
		return 0
	}
	return membership.Offered(t.of, r)
}

// Share returns a member's part of all lent disk space, in hundredths of a percent.
func (t *Totals) Share(r identity.Record) uint32 {
	return uint32(float64(t.lentBy(r)) / float64(max(t.Lent, 1)) * 10000)
}

// ShareLowerCluster reports whether this peer and all members that lend space store in one linked cluster.
// The copies are then made there.
func (ms *Members) ShareLowerCluster() bool {
	a := ms.state.Authority()
	own, _ := a.Member(ms.self)
	storesElsewhere := func(r identity.Record) bool { return r.Lent > 0 && r.IPFSPeer != own.IPFSPeer }
	return ms.cfg.IsLinked && own.IPFSPeer != "" && !slices.ContainsFunc(a.Members(), storesElsewhere)
}
