package gossip

import (
	"context"

	"github.com/libp2p/go-libp2p/core/peer"
)

// A member that was removed for its absence normally dials the others when it is back. But it cannot find
// them after the rendezvous key has changed, and it does not try if its side of a partition has removed
// them, too. So the others dial it when the list of hosts, mDNS or the public network shows it.

// dialAbsent dials those peers in signed peer records that were removed for their absence.
func (n *Network) dialAbsent(addrs [][]byte) {
	for _, raw := range addrs {
		r, _, err := openPeerRecord(raw)
		if err == nil && r.PeerID != n.ID() && n.deps.Authority().MayReturn(r.PeerID) {
			n.storeAddrs(true, raw)
			n.enqueue(&n.absentDials, r.PeerID)
		}
	}
}

// reachAbsent dials an absent member, and exchanges heads with it. Each peer that learns of its own
// removal then returns by itself.
func (n *Network) reachAbsent(ctx context.Context, p peer.ID) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := n.dial(ctx, p); err != nil {
		return err
	}

	if n.deps.Authority().AcceptsHeadsOf(p) {
		n.gater.joining.Store(p, true)
		n.queueExchange(p)
	}
	return nil
}
