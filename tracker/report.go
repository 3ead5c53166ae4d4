package tracker

import (
	"context"
	"iter"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker/internal/quota"
)

// Report returns which items this peer holds, lacks or refuses.
func (t *Tracker) Report() pinset.HoldingReport {
	r := t.scheduler.Report()
	totals := t.account.Totals()
	r.Items, r.Bytes = totals.Assigned, totals.Bytes

	r.Shared, r.Overhead = t.account.SharedBytes(totals), t.account.Overhead()
	r.Trash = totals.Trash.Bytes - t.account.FreshRoom(totals.Fresh.Bytes, r.Shared)
	r.RefusedItems = totals.Items[pinset.StatusRefused]
	return r
}

// Usage returns a summary of the disk space and traffic that this cluster uses on the IPFS node.
// As in the status report, the space of fresh trash counts as free. Trash includes it.
func (t *Tracker) Usage() pinset.Usage {
	s, totals := t.Stats(), t.account.Totals()
	used := s.Used - min(s.Used, t.account.FreshRoom(totals.Fresh.Bytes, t.account.SharedBytes(totals)))
	return pinset.Usage{Used: used, Trash: s.Trash.Bytes, Queued: uint64(s.Queued + s.Postponed), Traffic: s.Traffic.Limits()}
}

// Stats counts this peer's items, their disk space and the running jobs.
type Stats struct {
	Items        map[pinset.Status]uint64
	Lent         uint64        // bytes that pinfold may use
	Used         uint64        // bytes of pinfold's pins, partial fetches and garbage
	Garbage      uint64        // bytes of unpinned data that the node has not deleted yet
	Trash        pinset.Amount // copies of removed pins, which count in Used
	Requested    pinset.Amount // the part of Trash that an admin has asked to delete
	RequestedCut uint64        // number of copies in Requested whose pins still exist, with one holder
	Unlisted     pinset.Amount // see Tracker.Unlisted
	Reserved     uint64        // bytes reserved for running fetches
	Assigned     uint64        // number of assigned items that this peer holds
	Queued       int           // number of jobs that are ready to start
	Postponed    int           // number of jobs that are postponed until a certain time
	Fetching     int           // number of running fetches
	Searching    int           // number of running searches for a provider
	Missing      int           // number of assigned items that this peer does not hold
	Fetched      uint64        // number of successful fetches since the start
	Failed       uint64        // number of failed fetches since the start
	Traffic      quota.TrafficUse
}

// Stats returns how much disk space, queue and traffic this peer uses now, and the number
// of its items by status.
func (t *Tracker) Stats() Stats {
	s := Stats{Lent: t.account.Lent(), Fetched: t.fetched.Load(), Failed: t.failed.Load(), Items: map[pinset.Status]uint64{}, Traffic: t.account.Traffic.Use(time.Now())}

	jobs := t.scheduler.Stats()
	s.Missing = jobs.Missing
	s.Queued, s.Postponed = jobs.Ready, jobs.Postponed
	s.Fetching, s.Searching = jobs.Fetching, jobs.Searching

	totals := t.account.Totals()
	for status, n := range totals.Items {
		if n > 0 {
			s.Items[pinset.Status(status)] = n
		}
	}

	s.Used, s.Reserved = t.account.Held()
	s.RequestedCut = totals.Cut
	s.Trash, s.Requested, s.Unlisted = totals.Trash, totals.Requested, totals.Unlisted
	s.Assigned, s.Garbage = totals.Assigned, t.account.Garbage()
	return s
}

// Local returns the status of a CID on this peer.
func (t *Tracker) Local(ctx context.Context, c cid.Cid) (pinset.Local, error) {
	l, found, err := t.scheduler.Describe(ctx, pinset.V1(c))
	if err != nil {
		return pinset.Local{}, pinset.Wrap(pinset.KindUnavailable, err, "status of %s", c)
	}
	if found {
		return l, nil
	}

	pins, err := t.holders.Pins(ctx, c)
	if err != nil {
		return pinset.Local{}, err
	}

	l = pinset.Local{CID: c, Status: pinset.StatusUnpinned}
	if len(pins) > 0 {
		l.Status, l.Mode = pinset.StatusRemote, pins[0].Mode
	}
	return l, nil
}

// All streams the status of all items that this peer holds or should hold, sorted by key.
func (t *Tracker) All(ctx context.Context) iter.Seq2[pinset.Local, error] {
	return t.scheduler.DescribeAll(ctx)
}

// probe notices when the IPFS node goes offline or returns, and when others fill its disk.
func (t *Tracker) probe(ctx context.Context) error {
	for n := 1; wait.Sleep(ctx, probeInterval) == nil; n++ {
		busy := t.scheduler.Stats().Running > 0
		if n%6 == 0 {
			t.scheduler.RetryStorage()
		}
		if busy && !t.node.IsOffline() && n%3 != 0 { // workers notice most faults, but take a node that hangs for a slow fetch
			continue
		}

		if !t.node.Probe(ctx) || busy { // the dispatcher asks for the free space while workers are busy
			continue
		}
		if n%6 == 0 || t.account.OverheadIsOld() {
			t.account.RefreshDiskIfOld(ctx)
		}
	}
	return ctx.Err()
}

const probeInterval = 5 * time.Second
