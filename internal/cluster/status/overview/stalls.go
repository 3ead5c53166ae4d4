package overview

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// stalls counts the CIDs for which waiting has become an alarm.
type stalls struct {
	now     time.Time
	awake   time.Time // see members.AwakeSince
	count   Affected
	next    time.Time // when the count rises if nothing changes, or zero
	longest longestWait
}

// add reports whether a short CID has stalled.
func (s *stalls) add(it Item, e *entry) bool {
	moved := time.Unix(0, e.details.moved)
	at, ok := it.StallsAt(moved)
	if !ok {
		return false
	}
	if s.longest.Since.IsZero() || moved.Before(s.longest.Since) {
		s.longest = longestWait{pinset.V1(it.Pin.CID), moved}
	}
	if heard := s.awake.Add(judge.MaxLate); !it.IsStalled && at.Before(heard) { // after a sleep, progress must first have its chance
		at = heard
	}

	if !at.After(s.now) {
		s.count = s.count.with(it)
		return true
	}
	if s.next.IsZero() || at.Before(s.next) {
		s.next = at
	}
	return false
}

// isOutdated reports whether time alone has changed the count.
func (s *stalls) isOutdated(now, awake time.Time) bool {
	hasSlept := s.count.Items > 0 && !awake.Equal(s.awake)
	return hasSlept || !s.next.IsZero() && !now.Before(s.next)
}

// longestWait is the CID that has made no progress for the longest time. It is stored, because a peer that
// restarts every day would otherwise never see an item wait for a day.
type longestWait struct {
	CID   cid.Cid   `json:"cid,omitzero"`
	Since time.Time `json:"since,omitzero"`
}

// waitRecord stores a longestWait.
type waitRecord struct {
	value stored.Value[longestWait]
	saved longestWait
}

func newWaitRecord(store ds.Datastore) waitRecord {
	return waitRecord{value: stored.JSON[longestWait](store, ds.NewKey("/overview/waiting"))}
}

func (r *waitRecord) load(ctx context.Context) {
	r.saved, _ = r.value.Load(ctx) // after an error, the wait begins again
}

// save stores the longest wait of a snapshot, unless it has only just begun.
func (r *waitRecord) save(ctx context.Context, s *stalls, now time.Time) {
	longest := s.longest
	if now.Sub(longest.Since) < judge.MaxLate {
		longest = longestWait{}
	}
	if longest.CID != r.saved.CID || !longest.Since.Equal(r.saved.Since) {
		_ = r.value.Save(ctx, longest) // other checks report a disk that fails
		r.saved = longest
	}
}
