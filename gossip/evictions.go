package gossip

import (
	"maps"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

// During a network partition, a member can be evicted without learning about it. When it
// connects again, the other members refuse to exchange changes with it, so its state
// never shows the eviction. Instead, their JoinResponse says so.

// explainRefusal adds to a response that p was evicted, or was a guest and was dropped. It does
// nothing for other peers.
func (n *Network) explainRefusal(p peer.ID, resp *wire.JoinResponse) {
	switch a := n.deps.Authority(); {
	case !a.EverMember(p) || a.IsEntitled(p):
		return
	case a.IsEvicted(p):
		resp.Excluded = string(identity.Evicted)
	default:
		resp.Excluded = string(identity.Dropped)
	}
	resp.Stewards, resp.StewardName, resp.StewardSignature = n.ownStewards()
}

// noteResponse records whether p has answered that this peer was evicted or dropped.
func (n *Network) noteResponse(p peer.ID, resp *wire.JoinResponse) {
	why := identity.Exclusion(resp.Excluded)
	if why != identity.Evicted && why != identity.Dropped {
		n.noteRefusal(p, "")
	} else if n.deps.Authority().EverMember(p) && n.peers.setStewards(p, resp.Stewards, resp.StewardName, resp.StewardSignature) {
		n.noteRefusal(p, why)
	}
}

// noteRefusal stores why p refuses this peer. why is "" if it no longer does.
func (n *Network) noteRefusal(p peer.ID, why identity.Exclusion) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if why == "" {
		delete(n.refusals, p)
	} else {
		n.refusals[p] = why
	}
}

// Refusals returns the members that refuse this peer, with the reason that each gives. Nobody can
// check their word. Excluded says whether it counts.
func (n *Network) Refusals() map[peer.ID]identity.Exclusion {
	n.mu.Lock()
	refusals := maps.Clone(n.refusals)
	n.mu.Unlock()

	a := n.deps.Authority()
	maps.DeleteFunc(refusals, func(p peer.ID, _ identity.Exclusion) bool { return !a.IsMember(p) })
	return refusals
}

// Excluded returns why the members refuse this peer, or "". Only the word of a member who could
// evict this peer counts, however many others agree. The steward believes nobody.
func (n *Network) Excluded() identity.Exclusion {
	refusals := n.Refusals()
	a := n.deps.Authority()
	own := n.cfg.Stewards.Succession()
	if len(refusals) == 0 || own.Steward() == n.ID() {
		return ""
	}

	for _, p := range slices.Sorted(maps.Keys(refusals)) {
		isSteward := p == a.Steward() || p == own.Steward() // an evicted peer never gets a new steward's charter, so the accepted succession counts, too
		couldEvict := isSteward || a.IsAdmin(p) && !a.IsAdmin(n.ID())
		isBehind := !identity.Succession(n.state(p).Stewards).BeginsWith(own)
		if couldEvict && !isBehind {
			return refusals[p]
		}
	}
	return ""
}
