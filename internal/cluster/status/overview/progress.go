package overview

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// An item with too few copies makes progress if it has more copies or more fetched bytes than before.
// While it is queued at a member, any progress of that queue counts, too. A change of its state alone
// does not.

// progress is the high-water mark of a CID's copies and fetched bytes.
type progress struct {
	Moved  int64  `json:"moved"` // when the mark last rose, in Unix nanoseconds
	Copies int    `json:"copies,omitempty"`
	Bytes  uint64 `json:"bytes,omitempty"`
}

// after returns p, raised to the item's present copies or bytes if these are higher.
func (p progress) after(it *Item, now time.Time) progress {
	var bytes uint64
	for _, m := range it.Missing {
		bytes += m.Progress.Bytes
	}
	if it.Remnant != nil {
		bytes += it.Remnant.Size
	}

	switch {
	case p.Moved == 0, p.Moved > now.UnixNano(), it.Copies > p.Copies:
		return progress{now.UnixNano(), it.Copies, bytes}
	case bytes > p.Bytes:
		return progress{now.UnixNano(), p.Copies, bytes}
	}
	return p
}

// queues notices when the members get on with their work.
type queues struct {
	held  map[peer.ID]uint64    // the number of copies in each member's last report
	moved map[peer.ID]time.Time // is replaced, and never modified
}

// update compares the reports, and two answers about the running fetches.
func (q *queues) update(ms *members.Members, now time.Time, before, fetches judge.Fetches) {
	held := map[peer.ID]uint64{}
	moved := map[peer.ID]time.Time{}
	for _, id := range ms.IDs() {
		moved[id] = q.moved[id]
		if r := ms.Reports().Latest(id); r != nil {
			held[id] = r.Items
		}
		if had, isKnown := q.held[id]; isKnown && held[id] > had {
			moved[id] = now
		}
	}

	for k, running := range fetches {
		for id, l := range running {
			if last, isKnown := before[k][id]; isKnown && l.Progress.Bytes > last.Progress.Bytes {
				moved[id] = now
			}
		}
	}
	*q = queues{held, moved}
}

// longestWait is the CID that has waited longest for some member.
type longestWait struct {
	CID cid.Cid `json:"cid"`
	progress
}

// waitRecord stores the longest waits, because a peer that restarts every day would otherwise never see
// an item wait for a day.
type waitRecord struct {
	value stored.Value[[]longestWait]
	saved []longestWait
}

func newWaitRecord(store ds.Datastore) waitRecord {
	return waitRecord{value: stored.JSON[[]longestWait](store, ds.NewKey("/overview/waits"))}
}

func (r *waitRecord) load(ctx context.Context) {
	r.saved, _ = r.value.Load(ctx) // after an error, the waits begin again
}

// of returns the stored mark of a CID, or the zero value.
func (r *waitRecord) of(k cid.Cid) progress {
	for _, w := range r.saved {
		if w.CID == pinset.V1(k) {
			return w.progress
		}
	}
	return progress{}
}

// save stores the waits, except those that have only just begun.
func (r *waitRecord) save(ctx context.Context, waits map[peer.ID]longestWait, now time.Time) {
	var long []longestWait
	for _, id := range slices.Sorted(maps.Keys(waits)) {
		if now.Sub(time.Unix(0, waits[id].Moved)) >= judge.MaxLate {
			long = append(long, waits[id])
		}
	}
	if !slices.Equal(long, r.saved) {
		_ = r.value.Save(ctx, long) // other checks report a disk that fails
		r.saved = long
	}
}
