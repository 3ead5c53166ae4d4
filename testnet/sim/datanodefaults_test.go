package sim_test

import (
	"context"
	"slices"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// nodeFault is a way in which an IPFS node does not work while its peer runs.
type nodeFault string

const (
	nodeStops   nodeFault = "stops"
	nodeHangs   nodeFault = "hangs"
	nodeRefuses nodeFault = "refuses the token"
)

var nodeFaults = []nodeFault{nodeStops, nodeHangs, nodeRefuses}

// failNode makes the node useless for its peer and for other nodes, until comeBack is called.
func (c *computer) failNode(how nodeFault) (comeBack func()) {
	back := make(chan struct{})
	c.node.Break(ipfsclienttest.Faults{Before: func(ctx context.Context, call ipfsclienttest.Call) error {
		switch how {
		case nodeStops:
			return ipfsclienttest.Refuse(ctx, call)
		case nodeRefuses:
			return pinset.Errorf(pinset.KindUnavailable, "access denied")
		}
		select {
		case <-back:
			return nil
		case <-ctx.Done():
			return ipfsclienttest.Hang(ctx, call)
		}
	}})
	if how == nodeStops {
		c.node.Stop()
	}

	c.setNodeFault(how)
	return func() {
		c.node.Break(ipfsclienttest.Faults{})
		c.node.Start()
		close(back)
		c.setNodeFault("")
	}
}

func (c *computer) setNodeFault(how nodeFault) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.nodeFault = how
	c.w.noteLocked("the fault of the node of %s is now %q", c, how)
}

// serves reports whether a computer of the member can send all of a file. w.mu must be held.
func (w *world) serves(m *member, f *file) bool {
	return slices.ContainsFunc(w.computers, func(c *computer) bool { return c.member == m && c.nodeFault == "" && c.node.Holds(f.cid) })
}
