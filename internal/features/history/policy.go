package history

import (
	"context"
	"fmt"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// policyWatch notices when the policy's replication falls to one copy. That counts as a removal
// of all other copies, so it gets the same warning.
type policyWatch struct {
	mu    sync.Mutex
	state watchedPolicy
}

type watchedPolicy struct {
	Seen   pinset.Replication `json:"seen"`
	Before pinset.Replication `json:"before"` // the value before it fell, or zero
	At     int64              `json:"at"`     // when it fell, in Unix seconds

	IsConfirmed bool `json:"confirmed,omitempty"` // whether the person at this computer has set Seen
}

func storedPolicy(store ds.Datastore) stored.Value[watchedPolicy] {
	return stored.JSON[watchedPolicy](store, ds.NewKey("/history/policy"))
}

func (w *policyWatch) load(ctx context.Context, store ds.Datastore) (err error) {
	w.state, err = storedPolicy(store).Load(ctx) // if the record is damaged, the holders keep their copies all the same
	return err
}

// next returns the record after the policy has got a replication.
func (w watchedPolicy) next(r pinset.Replication, pins uint64, now time.Time) watchedPolicy {
	isSafe := func(r pinset.Replication) bool { return r.Min < 0 || r.Min >= deletion.SafeHolders }
	old := w.Seen
	w.Seen = r
	switch {
	case old == r:
	case isSafe(r), r == w.Before, old.IsDefault(), pins == 0:
		w.Before = pinset.Replication{}
	case !isSafe(old) && r.Max >= old.Max:
	case w.Before.IsDefault():
		w.Before = old
		w.At = now.Unix()
	default:
		w.At = now.Unix()
	}
	return w
}

// notePolicy compares the policy with the one that it has seen last. accept ends the warning.
func (h *History) notePolicy(ctx context.Context, accept bool) error {
	h.policy.mu.Lock()
	defer h.policy.mu.Unlock()
	p := h.state.Authority().Policy()
	now := h.cfg.Clock.Now()
	next := h.policy.state.next(pinset.Replication{Min: p.Min, Max: p.Max}, h.state.Summary().Count, now)
	if next.Seen != h.policy.state.Seen {
		next.IsConfirmed = h.members.Confirmations().Take(next.Seen.String())
	}
	if accept || !h.isJoined() || now.Sub(time.Unix(next.At, 0)) > h.trashTime() {
		next.Before = pinset.Replication{}
	}
	if next == h.policy.state {
		return nil
	}
	if err := storedPolicy(h.cfg.Store).Save(ctx, next); err != nil {
		return fmt.Errorf("write the record of removed and changed items: %w", err)
	}

	h.policy.state = next
	return nil
}

func (h *History) isJoined() bool {
	h.reading.Lock()
	defer h.reading.Unlock()
	return h.progress.Joined
}

// loweredPolicy returns the recent change of the policy that leaves one copy, if there is one.
func (h *History) loweredPolicy() (MassRemoval, bool) {
	h.policy.mu.Lock()
	defer h.policy.mu.Unlock()
	w := h.policy.state
	return MassRemoval{Name: "an admin", Since: time.Unix(w.At, 0).UTC(), OldReplication: w.Before.String(), isConfirmed: w.IsConfirmed}, !w.Before.IsDefault() && !h.members.ShareLowerCluster()
}
