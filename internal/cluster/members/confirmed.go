package members

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/pinfold/pinfold/api"
)

// confirmedTime is how long a confirmation stays valid. Package history must see the change within that time.
const confirmedTime = 10 * time.Minute

// Confirmations remembers the changes that the person at this computer has just confirmed, so that they
// raise no alarm here. A token confirms nothing, because it can be stolen. It is safe for concurrent use.
type Confirmations struct {
	mu     sync.Mutex
	times  map[string]time.Time // by the key of a removed pin, or by a new replication of the policy
	pruned time.Time
}

// Confirmations returns those of this peer.
func (ms *Members) Confirmations() *Confirmations { return &ms.confirmations }

// Add notes a change before it is made, if its request has come through the socket.
func (c *Confirmations) Add(ctx context.Context, change string) {
	if !api.CallerOf(ctx).Local {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.pruned) > confirmedTime {
		maps.DeleteFunc(c.times, func(_ string, at time.Time) bool { return time.Since(at) > confirmedTime })
		c.pruned = time.Now()
	}
	if c.times == nil {
		c.times = map[string]time.Time{}
	}
	c.times[change] = time.Now()
}

// Take reports whether a change was confirmed. Each confirmation counts once.
func (c *Confirmations) Take(change string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.times[change]
	delete(c.times, change)
	return time.Since(at) <= confirmedTime
}
