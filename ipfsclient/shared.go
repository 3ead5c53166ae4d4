package ipfsclient

import (
	"context"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Kubo has one pin for each CID, and pinning the CID again renames the pin. If two clusters pinned
// a CID at the same moment, both would take the pin for their own, and the first to unpin it would
// remove the other's data. So the clusters of one program take turns, and the second one finds the
// pin of the first.

// sharedNodes maps the address of an IPFS node to its *sharedNode.
var sharedNodes sync.Map

// sharedNode knows which peers of this program use an IPFS node, and what they are pinning.
type sharedNode struct {
	mu      sync.Mutex
	users   map[string]bool // by Config.PinPrefix
	pinning map[cid.Cid]*turn
}

// turn is the right of one peer to pin a CID.
type turn struct {
	user  string
	calls int
	ended chan struct{}
}

// shareNode records that a peer uses the node at an address.
func shareNode(address, user string) *sharedNode {
	found, _ := sharedNodes.LoadOrStore(address, &sharedNode{users: map[string]bool{}, pinning: map[cid.Cid]*turn{}})
	n := found.(*sharedNode)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.users[user] = true
	return n
}

// begin starts a call of a peer, unless another peer is pinning the CID. It returns the current turn,
// and whether several peers use the node.
func (n *sharedNode) begin(k cid.Cid, user string) (t *turn, shared bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if t = n.pinning[k]; t == nil {
		t = &turn{user: user, ended: make(chan struct{})}
		n.pinning[k] = t
	}
	if t.user == user {
		t.calls++
	}
	return t, len(n.users) > 1
}

func (n *sharedNode) end(k cid.Cid, t *turn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	t.calls--
	if t.calls == 0 {
		delete(n.pinning, k)
		close(t.ended)
	}
}

// awaitTurn waits until no other peer of this program is pinning a CID on the node. The caller must
// call end after its own pin. The error is pinset.ErrPinnedByOwner if another pinfold has the pin.
func (c *Client) awaitTurn(ctx context.Context, k cid.Cid) (end func(), err error) {
	if c.shared == nil {
		return func() {}, nil
	}
	t, shared := c.shared.begin(k, c.cfg.PinPrefix)
	for ; t.user != c.cfg.PinPrefix; t, shared = c.shared.begin(k, c.cfg.PinPrefix) {
		select {
		case <-t.ended:
		case <-ctx.Done():
			return nil, onCID("pin", k, context.Cause(ctx))
		}
	}

	end = func() { c.shared.end(k, t) }
	if !shared {
		return end, nil
	}

	pin, err := c.lookUpPin(ctx, k)
	switch {
	case err == nil && c.isForeign(pin.Name):
		err = onCID("pin", k, pinset.ErrPinnedByOwner)
	case err == nil || pinset.KindOf(err) == pinset.KindNotFound:
		return end, nil
	}

	end()
	return nil, err
}

// isForeign reports whether the name of a pin shows that another pinfold has made it.
func (c *Client) isForeign(name string) bool {
	return c.cfg.PinPrefix != "" && strings.HasPrefix(name, "pinfold:") && !strings.HasPrefix(name, c.cfg.PinPrefix)
}
