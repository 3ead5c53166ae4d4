package overview

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// maxWait is how long a request waits for the count.
const maxWait = 2 * time.Second

// The pause between two updates for which nobody has asked. Within these limits, they take 1 % of the time.
// maxPause must be well below judge.MaxLate, after which the counts are out of date.
const (
	minPause = 20 * time.Second
	maxPause = time.Minute
)

// Run keeps the counts up to date while nobody asks for them, until ctx ends.
func (ag *Aggregator) Run(ctx context.Context) error {
	defer ag.tasks.Stop()
	loop := wait.Loop{Report: logs.Retrying(ag.log, "count the copies")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		began := time.Now()
		s, err := ag.await(ctx)
		if err == nil && s.short > 0 { // only the members know whether they are fetching, or fail
			ag.withFetches(ctx, s, time.Minute)
		}
		return min(max(minPause, 100*time.Since(began)), maxPause), err
	})
}

// latest returns a snapshot that includes all events before the call. If the count takes longer than
// maxWait, it returns the result of aged, which can be empty, and isCounting is true.
func (ag *Aggregator) latest(ctx context.Context, fetchesAge time.Duration) (s *snapshot, isCounting bool, err error) {
	limited, cancel := context.WithTimeout(ctx, maxWait-ag.rounds.runningFor())
	defer cancel()

	s, err = ag.await(limited)
	switch {
	case err == nil:
		return ag.withFetches(limited, s, fetchesAge), false, nil
	case limited.Err() == nil || ctx.Err() != nil:
		return nil, false, err
	}

	return ag.aged(), true, nil
}

// last returns the last snapshot, or an empty one.
func (ag *Aggregator) last() *snapshot {
	if s := ag.snapshot.Load(); s != nil {
		return s
	}
	return newSnapshot(ag.self, new(catalog.Snapshot[entry]), newVersions(), situation{})
}

// withFetches returns a snapshot that includes what the members are fetching, or s if that takes too
// long. maxAge is the maximum age of their answers.
func (ag *Aggregator) withFetches(ctx context.Context, s *snapshot, maxAge time.Duration) *snapshot {
	if s.lacking == 0 {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()

	before := ag.status.KnownFetches()
	if reflect.DeepEqual(before, ag.status.Fetches(ctx, maxAge)) {
		return s
	}
	if next, err := ag.await(ctx); err == nil {
		return next
	}
	return s
}

// age returns how long ago the snapshot was last known to be current, or 0 if there is none.
func (ag *Aggregator) age() time.Duration {
	at := ag.confirmed.Load()
	if at == nil {
		return 0
	}
	return max(0, ag.clock.Now().Sub(*at)).Round(time.Second)
}

// rounds queues the requests for an update. All that arrive during one update share the next.
type rounds struct {
	mu        sync.Mutex
	next      *round    // nil if nobody waits
	isRunning bool      // whether countAll runs
	began     time.Time // when its present update began; zero if there is none
}

// runningFor returns how long the present update has taken. That counts as waiting, so that a view which
// asks several times does not wait for a slow count each time.
func (q *rounds) runningFor() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.began.IsZero() {
		return 0
	}
	return time.Since(q.began)
}

type round struct {
	done chan struct{}
	err  error
}

// await returns a snapshot that includes all events before the call. If ctx ends, the update goes on.
func (ag *Aggregator) await(ctx context.Context) (*snapshot, error) {
	q := &ag.rounds
	q.mu.Lock()
	if q.next == nil {
		q.next = &round{done: make(chan struct{})}
	}
	r := q.next
	if !q.isRunning {
		q.isRunning = true
		ag.tasks.Go(ag.tasks.Context(), ag.countAll)
	}
	q.mu.Unlock()

	select {
	case <-r.done:
		return ag.snapshot.Load(), r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-ag.tasks.Context().Done():
		return nil, pinset.Errorf(pinset.KindUnavailable, "count the copies: pinfold is stopping")
	}
}

// countAll is the loop that owns the catalog. It runs while somebody waits.
func (ag *Aggregator) countAll(ctx context.Context) {
	q := &ag.rounds
	for {
		q.mu.Lock()
		r := q.next
		q.next = nil
		q.isRunning = r != nil
		q.began = time.Time{}
		if q.isRunning {
			q.began = time.Now()
		}
		q.mu.Unlock()
		if r == nil {
			return
		}

		r.err = ag.update(ctx, &ag.counter)
		close(r.done)
	}
}

// counter is the state of countAll.
type counter struct {
	watcher  *catalog.Watcher
	catalog  *catalog.Catalog[entry]
	versions *versions
	waiting  waitRecord
	queues   queues

	// These are from the last update.
	members   judge.Circumstances
	fetches   judge.Fetches
	manifests uint64
	wasAlone  bool
}

// update brings the catalog up to date, and publishes a snapshot if it has changed.
func (ag *Aggregator) update(ctx context.Context, c *counter) error {
	now := ag.clock.Now()
	last := ag.snapshot.Load()
	isAlone := len(ag.state.Authority().Members()) == 1
	fetches := ag.status.KnownFetches()
	c.queues.update(ag.members, ag.clock.Now(), c.fetches, fetches)
	c.noteEvents(ag.status.CircumstancesNow(), fetches, ag.status.LateManifests())

	vector := ag.state.Vector() // read first, so that the feed has all of it
	ag.readFeed()
	changed, all, batch := ag.changed.list()
	changes := pinset.Changes{CIDs: slices.Collect(maps.Keys(changed)), Rescan: all || last == nil}
	if changes.Rescan {
		c.versions = newVersions()
	}

	if last == nil {
		c.waiting.load(ctx)
	}

	l := &lookups{ag: ag, waited: &c.waiting, fetches: c.fetches, wasAlone: c.wasAlone, classes: shared[class]{}, missing: shared[judge.MissingCopy]{}}
	entries, err := c.catalog.Update(ctx, changes, func(ctx context.Context, pins []pinset.Pin, old *entry) (entry, catalog.Found, error) {
		if l.scan == nil { // it must not be older than the events
			l.scan = ag.newScan(ctx, ag.circumstancesOfCatalog(c))
		}
		if changes.Rescan || old == nil || changed[pinset.V1(pins[0].CID)] > 0 {
			c.versions.note(pins)
		}
		return l.entryOf(ctx, pins, old)
	})
	if err != nil {
		return err
	}
	if err := c.versions.update(ctx, ag.state, changes.CIDs); err != nil {
		return err
	}

	if entries.IsWholeCount() && (last == nil || entries != last.entries) && !ag.fed.Covers(vector) {
		ag.catchUps.Add(catchup.Overview)
	}

	current := situation{now: ag.clock.Now(), unheard: ag.members.Offline(), queues: c.queues.moved, refusing: ag.reports.Declined}
	if ag.members.ShareLowerCluster() {
		current.lone = kindOnlyLinked
	} else if len(ag.state.Authority().EverMembers()) == 1 {
		current.lone = kindOnlyFounder
	} else if isAlone {
		current.lone = kindOnlyMember
	}
	if last == nil || entries != last.entries || last.shortages.isOutdated(current) {
		ag.snapshot.Store(newSnapshot(ag.self, entries, c.versions, current))
		ag.snapshots.Add(1)
	}
	if now.Sub(ag.members.AwakeSince()) > judge.MaxLate { // before that, reports can be missing
		c.waiting.save(ctx, ag.snapshot.Load().shortages.longest, now)
	}
	ag.pace.observe(now, ag.snapshot.Load().sum.queued)
	c.wasAlone = isAlone
	ag.changed.forget(batch)
	ag.confirmed.Store(&now)
	return nil
}

// circumstancesOfCatalog describes the members as far as the catalog has heard of their changes. Whether
// this peer is cut off concerns all entries alike, so readers of a snapshot apply that.
func (ag *Aggregator) circumstancesOfCatalog(c *counter) judge.Circumstances {
	now := ag.status.CircumstancesNow()
	now.Offline = c.watcher.Offline()
	now.CutOff = false
	now.Uncounted = c.members.Uncounted
	now.Silent = c.members.Silent
	now.CannotWrite = c.members.CannotWrite
	return now
}

// noteEvents tells the catalog about the events that it cannot see by itself.
func (c *counter) noteEvents(now judge.Circumstances, fetches judge.Fetches, manifests uint64) {
	before := c.members
	hasPassed := func(limit time.Duration, since time.Time) bool {
		return (now.Now.Sub(since) < limit) != (before.Now.Sub(since) < limit)
	}
	for id, lastSeen := range c.watcher.Offline() {
		if hasPassed(judge.MaxOffline, lastSeen) {
			c.catalog.TouchMember(id)
		}
	}
	for _, id := range slices.Concat(differingKeys(before.Silent, now.Silent), differingKeys(before.CannotWrite, now.CannotWrite), differingKeys(before.Uncounted, now.Uncounted)) {
		c.catalog.TouchMember(id)
	}

	for k, members := range fetches {
		for id, l := range members {
			if hasPassed(judge.MaxFailing, l.Since) || !reflect.DeepEqual(l, c.fetches[k][id]) {
				c.catalog.Touch(k)
			}
		}
	}
	for k, members := range c.fetches {
		if len(fetches[k]) != len(members) {
			c.catalog.Touch(k)
		}
	}

	if manifests != c.manifests {
		c.catalog.TouchParents()
	}
	c.members = now
	c.fetches = fetches
	c.manifests = manifests
}

// differingKeys returns the keys whose values differ in two maps. A key can appear twice.
func differingKeys[V comparable](a, b map[peer.ID]V) (ids []peer.ID) {
	for _, m := range []map[peer.ID]V{a, b} {
		for id := range m {
			if a[id] != b[id] {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
