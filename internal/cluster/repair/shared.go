package repair

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
)

// A block that one copy has lost is also lost for the versions and pins that share it. Usually
// the repair replaces it within seconds. If not, these copies must stop counting, too.

// SearchFor has all copies that contain a block marked soon, unless the node has it. It never blocks.
func (n *Node) SearchFor(block cid.Cid) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.lost) < maxSuspects { // the background check finds the others
		n.lost[block] = true
	}
	wait.Signal(n.searchNow)
}

// markSharers marks the copies that contain the blocks of SearchFor, until ctx ends.
func (n *Node) markSharers(ctx context.Context) {
	_ = wait.Loop{Delay: wait.UntilWoken, Wake: n.searchNow}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if err := wait.Sleep(ctx, firstCheck); err != nil { // the repair has usually replaced the blocks by then
			return 0, err
		}
		began := time.Now()
		if bad := n.takeStillLost(ctx); len(bad) > 0 {
			n.search(ctx, bad)
		}
		return wait.UntilWoken, wait.Sleep(ctx, time.Since(began))
	})
}

// takeStillLost returns the multihashes of the blocks of SearchFor that have not been replaced.
func (n *Node) takeStillLost(ctx context.Context) map[string]bool {
	n.mu.Lock()
	lost := n.lost
	n.lost = map[cid.Cid]bool{}
	n.mu.Unlock()
	bad := map[string]bool{}
	for k := range lost {
		_, err := n.read(ctx, k)
		if ipfsclient.IsLost(err) {
			bad[string(k.Hash())] = true
		} else if err != nil { // the node does not answer
			n.SearchFor(k)
		}
	}
	return bad
}

// search marks the copies that contain a bad block. It leaves those that it cannot read to the
// background check, for which all copies are due after a loss.
func (n *Node) search(ctx context.Context, bad map[string]bool) {
	p := n.searchPass(bad)
	for pin, err := range n.cfg.Pins(ctx, "") {
		if err != nil || ctx.Err() != nil {
			return
		}
		if _, held := n.held(ctx, pin.CID); held {
			_, _ = p.check(ctx, pin.CID)
		}
	}
}
