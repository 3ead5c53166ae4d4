package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/pinset"
)

// timedState measures how long each commit takes, and can refuse commits.
type timedState struct {
	*crdtstate.State
	returning *rights.Return
	measure   func(time.Duration) // called with the duration of each commit

	mu      sync.RWMutex // each commit holds a read lock, so that refuseCommits waits for running commits
	refused error        // if set, every commit fails with this error
}

// refuseCommits makes all later changes of the cluster's pins fail with the given error.
// It first waits for the running ones. If the error is nil, changes are allowed again.
func (t *timedState) refuseCommits(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refused = err
}

func (t *timedState) Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.refused != nil {
		return pinset.ChangeID{}, t.refused
	}
	if err := t.returning.Check(ops); err != nil {
		return pinset.ChangeID{}, err
	}

	start := time.Now()
	receipt, err := t.State.Commit(ctx, ops...)
	if err == nil {
		t.measure(time.Since(start))
	}
	return receipt, err
}
