package gossip

import (
	"context"
	"slices"
	"sync"

	"github.com/pinfold/pinfold/identity"
)

// A member that was off while the rendezvous key changed still publishes its addresses under the names
// of an old rendezvous key. The other members read these names and dial it. They never publish there,
// because evicted peers can read these names, too.

// oldKeysRead is the number of old rendezvous keys whose names one lookup reads.
const oldKeysRead = 3

// oldKeys returns the rendezvous keys for the lookup with the given number. all ends with the newest
// rendezvous key, which is left out. If there are too many, the oldest ones take turns.
func oldKeys(all []identity.RendezvousKey, lookup int) []identity.RendezvousKey {
	old := all[:len(all)-1]
	if len(old) <= oldKeysRead {
		return old
	}
	oldest := len(old) - oldKeysRead + 1
	return append(slices.Clone(old[oldest:]), old[oldest-1-lookup%oldest])
}

// missesSomebody reports whether a lookup could find a member, or a peer that was removed for
// its absence. Such a peer finds the members by itself, unless the rendezvous key has changed.
func (n *Network) missesSomebody() bool {
	return n.hasLostMember() || len(n.cfg.RendezvousKeys.All()) > 1 && n.deps.Authority().AnyMayReturn()
}

// findSleepers finds members that were offline while the rendezvous key changed. It reads the
// addresses under the IPNS names of old rendezvous keys.
func (n *Network) findSleepers(ctx context.Context, lookup int) {
	var reads sync.WaitGroup
	for _, rendezvous := range oldKeys(n.cfg.RendezvousKeys.All(), lookup) {
		reads.Go(func() {
			addrs, _, err := readPublishedAddrs(ctx, n.public, rendezvous)
			if err != nil {
				n.log.Debug("no member has published addresses under an old rendezvous key", "err", err)
			}
			n.storeAddrs(false, addrs...)
			n.dialAbsent(addrs)
		})
	}
	reads.Wait()
}

// addrsToPublish returns the signed peer records for the name of a rendezvous key, under which the given
// ones are published now. If an evicted peer may know the rendezvous key, this peer adds only its own.
func (n *Network) addrsToPublish(ctx context.Context, rendezvous identity.RendezvousKey, published [][]byte) [][]byte {
	// Read the addresses before the check below. A member's heads arrive before the addresses that it
	// sends, so the check then includes the heads that came with these addresses.
	all := n.allSignedAddrs()
	if n.hasHeadsOfConnected(ctx) {
		if a := n.deps.Authority(); a.IsCurrentRendezvousKey(rendezvous) && !a.RendezvousExposed() {
			return all
		}
	}
	others := slices.DeleteFunc(slices.Clone(published), func(raw []byte) bool {
		r, _, err := openPeerRecord(raw)
		return err != nil || r.PeerID == n.ID() || !n.deps.Authority().IsMember(r.PeerID)
	})
	return append([][]byte{n.signedAddrs(n.ID())}, others...)
}

// hasHeadsOfConnected reports whether this peer has all changes that the connected members have
// announced. A missing change can be an eviction.
func (n *Network) hasHeadsOfConnected(ctx context.Context) bool {
	for _, s := range n.Peers() {
		if !s.Connected {
			continue
		}
		if len(s.Heads) == 0 {
			return false
		}
		for _, head := range s.Heads {
			if known, err := n.deps.Blocks.Known(ctx, head); err != nil || !known {
				return false
			}
		}
	}
	return true
}
