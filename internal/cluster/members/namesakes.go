package members

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// A host that has lost its disk returns with its old name and a new key. So an offline member is "presumed
// replaced" if a later member has the same name: its copies stop counting, and the others make temporary
// ones. Anybody can take the name of an offline member, so the presumption never causes a deletion, a vote or a
// change of rights.

// namesakes are two members with one name. by may have taken the place of old.
type namesakes struct{ old, by identity.Record }

// namesakesIn returns each pair in both orders.
func namesakesIn(a *identity.Authority) (out []namesakes) {
	called := map[string][]identity.Record{}
	for _, m := range a.Members() {
		for _, other := range called[m.Name] {
			out = append(out, namesakes{m, other}, namesakes{other, m})
		}
		called[m.Name] = append(called[m.Name], m)
	}
	return out
}

// unmetNamesakes returns the pairs in which old may have stopped before by joined: old's latest
// status report includes no change of by. All members can check that, and it needs no clock.
func (ms *Members) unmetNamesakes() []namesakes {
	return slices.DeleteFunc(namesakesIn(ms.state.Authority()), func(n namesakes) bool {
		return n.old.Peer == ms.self || ms.HasHeardOf(n.old.Peer, n.by.Peer)
	})
}

// findPresumedReplaced returns the members that are presumed replaced. Only a connection counts as a sign of life here,
// because the last heartbeats of a dead member can still be on their way.
func (ms *Members) findPresumedReplaced() map[peer.ID]bool {
	presumedReplaced := map[peer.ID]bool{}
	unmet := ms.unmetNamesakes()
	if len(unmet) == 0 {
		return presumedReplaced
	}

	answering := ms.Answering()
	answering[ms.self] = true
	for _, n := range unmet {
		old, by := n.old.Peer, n.by.Peer
		if presumedReplaced[old] || answering[old] {
			continue
		}
		if answering[by] || ms.HasHeardOf(by, old) {
			presumedReplaced[old] = true
		}
	}
	return presumedReplaced
}

// HasHeardOf reports whether a member's latest report covers a change of another one.
func (ms *Members) HasHeardOf(member, other peer.ID) bool {
	report := ms.reports.Latest(member)
	return report != nil && report.Vector[other].Seq > 0
}

// mayPresumeMore reports whether unmetNamesakes has an old member that is not presumed replaced yet.
func (ms *Members) mayPresumeMore() bool {
	presumedReplaced := ms.PresumedReplaced()
	return slices.ContainsFunc(ms.unmetNamesakes(), func(n namesakes) bool { return !presumedReplaced[n.old.Peer] })
}

// LookForNamesakes makes Run begin a round at once if a member has taken the name of another one. Call it
// when the members have changed.
func (ms *Members) LookForNamesakes() {
	if ms.mayPresumeMore() {
		wait.Signal(ms.wake)
	}
}

// IsReplacement reports whether some members have one name, and only one of them is online. The problem
// new-computer then explains why they have one IPFS node.
func (ms *Members) IsReplacement(ids []peer.ID) bool {
	a := ms.state.Authority()
	offline := ms.Offline()
	names := map[string]bool{}
	online := 0
	for _, id := range ids {
		m, _ := a.Member(id)
		names[m.Name] = true
		if !slices.Contains(offline, id) {
			online++
		}
	}
	return len(names) == 1 && online == 1
}
