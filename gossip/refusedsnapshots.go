package gossip

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
)

const offerTime = time.Hour // how long Health reports a snapshot after a member has last offered it

// refusedSnapshots remembers which members have offered a snapshot that this peer does not take.
type refusedSnapshots struct {
	mu sync.Mutex
	by map[peer.ID]refusedSnapshot
}

type refusedSnapshot struct {
	epoch       uint64
	lacksRights bool // otherwise, the steward has not acknowledged it
	since, last time.Time
}

// note records why the snapshot of a member was not installed. It ignores other errors than refusals.
func (r *refusedSnapshots) note(p peer.ID, epoch uint64, err error) {
	lacksRights := errors.Is(err, identity.ErrLacksRights)
	if !lacksRights && !errors.Is(err, identity.ErrNotAcknowledged) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.by == nil {
		r.by = map[peer.ID]refusedSnapshot{}
	}
	now := time.Now()
	refused := refusedSnapshot{epoch: epoch, lacksRights: lacksRights, since: now, last: now}
	if before, ok := r.by[p]; ok {
		refused.since = before.since
	}
	r.by[p] = refused
}

// current returns the recent refusals of snapshots that are later than the given epoch.
func (r *refusedSnapshots) current(epoch uint64) map[peer.ID]refusedSnapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.by, func(_ peer.ID, s refusedSnapshot) bool { return s.epoch <= epoch || time.Since(s.last) > offerTime })
	return maps.Clone(r.by)
}

func (n *Network) snapshotFindings() (out []health.Finding) {
	a := n.deps.Authority()
	steward := n.cfg.Stewards.Succession().Steward()
	name := func(id peer.ID) string {
		if r, ok := a.LastRecord(id); ok {
			return r.Name
		}
		return id.String()
	}

	var lacking []health.Finding // all members offer the same snapshot, so one finding is enough
	refused := n.refusedSnapshots.current(n.deps.Epochs.Epoch())
	for _, s := range n.Peers() {
		if r := refused[s.ID]; s.Epoch < r.epoch && s.LastSeen.After(r.last) { // it has given that snapshot up
			delete(refused, s.ID)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(refused)) {
		switch r := refused[p]; {
		case r.lacksRights:
			lacking = []health.Finding{lacksRightsFinding(name(steward), r.since).SeenWith(p)}
		case !a.IsEvicted(p):
			out = append(out, unsignedFinding(name(p), name(steward), r.since).SeenWith(p))
		}
	}
	return append(lacking, out...)
}

func lacksRightsFinding(steward string, since time.Time) health.Finding {
	return kindSnapshotLacksRights.Found(health.Args{"steward": steward}).From(since)
}

func unsignedFinding(member, steward string, since time.Time) health.Finding {
	return kindSnapshotNotSigned.Found(health.Args{"member": member, "steward": steward}).About(member).From(since)
}
