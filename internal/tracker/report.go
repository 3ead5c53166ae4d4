package tracker

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/tracker/internal/account"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/pinset"
)

// Report returns which CIDs this peer holds, lacks or refuses.
func (t *Tracker) Report() pinset.HoldingReport {
	r := t.scheduler.Report()
	totals := t.account.Totals()
	r.Items, r.Bytes = totals.Assigned, totals.Bytes

	r.Shared = t.account.SharedBytes(totals)
	r.Overhead = t.account.Overhead()
	r.Trash = totals.Trash.Bytes - t.account.FreshRoom(totals.Fresh.Bytes, r.Shared)
	r.RefusedItems = totals.Items[pinset.StatusRefused]
	t.leaveOutUnsynced(&r)
	return r
}

// leaveOutUnsynced reports the copies that do not count yet as ones that are still to come.
func (t *Tracker) leaveOutUnsynced(r *pinset.HoldingReport) {
	waiting := t.unsynced.All()
	if !r.Ready || len(waiting) == 0 {
		return
	}
	r.Temporary, r.Surplus = slices.DeleteFunc(r.Temporary, t.unsynced.Has), slices.DeleteFunc(r.Surplus, t.unsynced.Has)

	listed := dagwalk.Set{}
	for _, k := range slices.Concat(r.Missing, r.Refused) {
		listed.Visit(k)
	}
	for _, k := range waiting {
		if e, err := t.account.Get(context.Background(), k); (err != nil || e.Desired > ledger.Nothing) && !listed.Has(k) {
			r.Missing = append(r.Missing, k)
			r.Items -= min(r.Items, 1)
		}
	}
}

// Usage returns a summary of the disk space and traffic that this cluster uses on the IPFS node.
// As in the status report, the space of fresh trash counts as free. Trash includes it.
func (t *Tracker) Usage() pinset.Usage {
	s := t.Stats()
	totals := t.account.Totals()
	used := s.Used - min(s.Used, t.account.FreshRoom(totals.Fresh.Bytes, t.account.SharedBytes(totals)))
	usage := pinset.Usage{Used: used, Trash: s.Trash.Bytes, Queued: uint64(s.Queued + s.Postponed), Traffic: s.Traffic.Limits()}

	if space := t.account.Space(new(quota.Reservation), 0); space.Known && space.Cluster == "" {
		usage.Unbacked = space.Lent - min(space.Lent, space.Used+space.Free)
	}
	return usage
}

// Stats counts this peer's replicas, their disk space and the running jobs.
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
	Assigned     uint64        // number of assigned CIDs that this peer holds
	Queued       int           // number of jobs that are ready to start
	Postponed    int           // number of jobs that are postponed until a certain time
	Fetching     int           // number of running fetches
	Searching    int           // number of running searches for a provider
	Missing      int           // number of assigned CIDs that this peer does not hold
	Fetched      uint64        // number of successful fetches since the start
	Failed       uint64        // number of failed fetches since the start
	Traffic      quota.TrafficUse
}

// Stats returns how much disk space, queue and traffic this peer uses now, and the number
// of its replicas by status.
func (t *Tracker) Stats() Stats {
	s := Stats{Lent: t.account.Lent(), Items: map[pinset.Status]uint64{}, Traffic: t.account.Traffic.Use(time.Now())}
	s.Fetched, s.Failed = t.reconciler.Attempts()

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

	s.Used, s.Reserved = t.account.Used()
	s.RequestedCut = totals.Cut
	s.Trash = totals.Trash
	s.Requested = totals.Requested
	s.Unlisted = totals.Unlisted
	s.Assigned = totals.Assigned
	s.Garbage = t.account.Garbage()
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
		l.Status = pinset.StatusRemote
		l.Mode = pins[0].Mode
	}
	return l, nil
}

// All streams the status of all CIDs that this peer holds or should hold, sorted by key.
func (t *Tracker) All(ctx context.Context) iter.Seq2[pinset.Local, error] {
	return t.scheduler.DescribeAll(ctx)
}

// Subscribe makes the tracker call a function when the status or the measured size of a CID
// on this peer changes. It is not called when a new pin is only queued, or assigned to other
// members. It must not block or call the tracker.
func (t *Tracker) Subscribe(changed func(cid.Cid)) { t.scheduler.Subscribe(changed) }

// Room returns how many bytes of the disk quota are neither used nor reserved.
func (t *Tracker) Room() uint64 { return t.account.Left() }

// UnnamedPins returns how many of this peer's copies are held by a pin that has no name, and that
// pinfold has not made.
func (t *Tracker) UnnamedPins() uint64 {
	return t.account.Totals().Unnamed
}

// Remnant is a remnant that this peer holds.
type Remnant = account.Remnant

// Remnants returns this peer's remnants of a DAG, the largest first. They include those in the trash.
func (t *Tracker) Remnants(item cid.Cid) []Remnant { return t.account.Remnants(pinset.V1(item)) }

// ItemsWithRemnants returns the CIDs of which this peer holds remnants. It waits until Run has
// read the ledger.
func (t *Tracker) ItemsWithRemnants(ctx context.Context) ([]cid.Cid, error) {
	if err := t.account.AwaitCount(ctx); err != nil {
		return nil, err
	}
	return t.account.Parents(), nil
}

// HeldCopies reads the ledger of a stopped peer. It returns how many copies the peer holds for a cluster,
// including the trash, and on which IPFS node. If that node has never told its ID, it returns none.
func HeldCopies(ctx context.Context, store ds.Batching, cluster string) (id peer.ID, copies int, err error) {
	id, err = node.StoredID(ctx, store)
	if id == "" {
		return "", 0, err
	}

	l, err := ledger.Open(ctx, store, cluster)
	if err != nil {
		return "", 0, err
	}
	for it, err := range l.All(ctx) {
		if err != nil {
			return "", 0, err
		}
		if it.Entry.Exists() && it.Entry.Held() > ledger.Nothing {
			copies++
		}
	}
	return id, copies, nil
}
