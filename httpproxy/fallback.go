package httpproxy

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Tracker knows the copies on this peer's IPFS node.
type Tracker interface {
	Local(ctx context.Context, c cid.Cid) (pinset.Local, error)
	// AddFallback makes sure that a CID stays on the node when the node's owner removes their pin of it.
	AddFallback(ctx context.Context, c cid.Cid) error
}

// waitWithFallback is wait for pin add and pin update. If the owner of the IPFS node has pinned the
// CID too, they can remove that pin once it has succeeded.
func (c *call) waitWithFallback(k cid.Cid, w waitLevel, report func(waitProgress) error) error {
	tracker := c.s.deps.Tracker
	if tracker == nil {
		return c.wait(c.ctx, k, w, report)
	}

	// On a peer that is no holder, only this makes the owner's pin count. An error does not
	// matter yet, because other members can make the copies.
	_ = tracker.AddFallback(c.ctx, k)
	if err := c.wait(c.ctx, k, w, report); err != nil {
		return err
	}

	// The owner's pin can also have appeared during the wait.
	local, err := tracker.Local(c.ctx, k)
	if err != nil || !local.External || local.Status != pinset.StatusPinned {
		return err
	}
	if err := tracker.AddFallback(c.ctx, k); err != nil {
		return pinset.Errorf(pinset.KindUnavailable, "pin %s: saved, but this computer's copy still depends on your own pin on the IPFS node: %w", k, err).
			WithHint("keep that pin until pinning the CID here succeeds")
	}
	return nil
}
