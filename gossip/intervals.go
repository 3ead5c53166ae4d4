package gossip

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// In a cluster of up to fullMeshMembers members, every member connects to all others, so
// that nobody has to forward heartbeats. In a larger cluster, each member opens only
// about meshConnections connections.
const (
	fullMeshMembers = identity.MaxMembers
	meshConnections = 24
)

// In a cluster of more than scaleFrom members, each member sends its regular messages
// less often. The interval grows with the number of members, so a member does not receive
// more messages per second in a larger cluster. The interval never exceeds maxInterval,
// so that heartbeats still arrive within two minutes.
const (
	scaleFrom   = 64
	maxInterval = 92 * time.Second
)

func scale(interval time.Duration, members int) time.Duration {
	scaled := interval * time.Duration(max(members, scaleFrom)) / scaleFrom
	return max(interval, min(scaled, maxInterval))
}

func (n *Network) scaled(interval time.Duration) time.Duration {
	return scale(interval, len(n.deps.Authority().Members()))
}

const (
	pauseFactor = 3
	maxPause    = 100 * time.Millisecond
)

// pauseAfter waits after work, so that more deltas can arrive and then be processed together.
// It returns false if ctx ends.
func pauseAfter(ctx context.Context, worked time.Duration) bool {
	return wait.Sleep(ctx, min(pauseFactor*worked, maxPause)) == nil
}

// jitter returns the given duration, randomly changed by up to an eighth.
func jitter(d time.Duration) time.Duration { return d*7/8 + rand.N(d/4+1) }
