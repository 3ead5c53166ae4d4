package gossip

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/health"
)

const blameTime = 10 * time.Minute // how long Health reports a member that has sent invalid data

// blame records that a peer has sent invalid data, so that Health reports this peer. It
// ignores other errors and unknown peers.
func (n *Network) blame(p peer.ID, err error) {
	if !errors.Is(err, wire.ErrForm) && !errors.Is(err, wire.ErrTooLarge) || n.gater.Status(p) == unknownPeer {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.offenders[p] = kindInvalidMessage.Found(nil).About(p.String()).From(time.Now()).Because(p.String() + ": " + err.Error())
}

// Health returns a finding for each member that has recently sent invalid data, or a snapshot that
// this peer does not take, and for each listed host that is no member.
// A peer whose invite has ended before it became a member reports only that.
func (n *Network) Health() []health.Finding {
	if f := n.inviteEnded.Load(); f != nil && !n.deps.Authority().EverMember(n.ID()) {
		return []health.Finding{*f}
	}
	return slices.Concat(n.snapshotFindings(), n.offenderFindings(), n.outsiders.findings(n.deps.Authority()))
}

func (n *Network) offenderFindings() []health.Finding {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.offenders, func(_ peer.ID, f health.Finding) bool { return time.Since(f.Since) > blameTime })
	return slices.SortedFunc(maps.Values(n.offenders), func(a, b health.Finding) int { return cmp.Compare(a.Detail, b.Detail) })
}
