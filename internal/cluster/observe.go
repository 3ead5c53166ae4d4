package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
)

const aboutInterval = 5 * time.Second // time between two rounds of aboutRequests in a small cluster

// observation is what this peer learns about the members while a person looks at them.
type observation struct {
	nodeErrors sync.Map // maps each member to the error of its IPFS node in its last answer, or ""

	mu    sync.Mutex
	asked time.Time
}

// ObservePeers keeps the result of KnownPeers current. Call it regularly while a person looks at
// the members. It does not wait for them. The returned text changes whenever that result does,
// apart from times and addresses.
func (c *Cluster) ObservePeers(ctx context.Context) string {
	c.members.Probe(ctx)
	o := &c.observation
	o.mu.Lock()
	if interval := c.members.Scaled(aboutInterval); time.Since(o.asked) >= interval {
		o.asked = time.Now()
		c.tasks.Detach(ctx, members.TaskTimeout, func(ctx context.Context) {
			for id, a := range c.members.AskConnected(ctx, aboutRequest, ask.None{}) {
				o.nodeErrors.Store(id, a.Node.Error)
			}
		})
	}

	o.mu.Unlock()
	var text strings.Builder
	fmt.Fprintln(&text, c.members.Offline())
	for _, p := range c.KnownPeers(ctx) {
		fmt.Fprintln(&text, p.ID, p.State, p.Connected, p.Connection, p.Agrees, p.Sync, p.Error != "", p.IPFS.Error != "", p.Used, p.Queued, p.Traffic)
	}
	return text.String()
}
