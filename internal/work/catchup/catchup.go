// Package catchup counts the work of repairs. A repair makes up for a main path that has failed, as
// a heartbeat does for a lost message. It can therefore hide that the main path is dead, and only
// this count shows that.
package catchup

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Kind says what a repair has found.
type Kind string

// The kinds, with the main path that has failed.
const (
	Delta            Kind = "delta"             // gossip
	StatusReport     Kind = "status_report"     // gossip
	CompactionRecord Kind = "compaction_record" // gossip
	Subscription     Kind = "subscription"      // pubsub's own subscriptions
	Tracker          Kind = "tracker"           // the tracker's feed
	NodePin          Kind = "node_pin"          // the ledger, which follows each change of the node's pins
	Overview         Kind = "overview"          // the overview's feed
)

// Grace is how long a main path may lag behind its repair.
const Grace = 10 * time.Second

// maxWaiting limits the finds whose Grace is not over. Further ones are not counted.
const maxWaiting = 256

// Counter counts the finds of repairs. It is safe for concurrent use. A nil Counter ignores them.
type Counter struct {
	counts  map[Kind]*atomic.Uint64
	waiting chan find
}

type find struct {
	kind       Kind
	due        time.Time
	hasArrived func() bool
}

// NewCounter returns a Counter. Call Run, or Found counts nothing.
func NewCounter() *Counter {
	c := &Counter{counts: map[Kind]*atomic.Uint64{}, waiting: make(chan find, maxWaiting)}
	for _, kind := range []Kind{Delta, StatusReport, CompactionRecord, Subscription, Tracker, NodePin, Overview} {
		c.counts[kind] = new(atomic.Uint64)
	}
	return c
}

// Add counts a find that the main path can no longer bring.
func (c *Counter) Add(kind Kind) {
	if c != nil {
		c.counts[kind].Add(1)
	}
}

// Found counts a find, unless hasArrived reports now or after Grace that the main path has brought it, too.
func (c *Counter) Found(kind Kind, hasArrived func() bool) {
	if c == nil || hasArrived() {
		return
	}
	select {
	case c.waiting <- find{kind, time.Now().Add(Grace), hasArrived}:
	default:
	}
}

// Run decides about the finds until ctx ends.
func (c *Counter) Run(ctx context.Context) error {
	for {
		select {
		case f := <-c.waiting:
			if wait.Sleep(ctx, time.Until(f.due)) == nil && !f.hasArrived() {
				c.Add(f.kind)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// Read calls add with each count and its kind; see metrics.Metric.
func (c *Counter) Read(add func(count uint64, kind ...string)) {
	for kind, count := range c.counts {
		add(count.Load(), string(kind))
	}
}

// Feed records how far a feed of the replicated state has come. It is safe for concurrent use.
type Feed struct{ reached atomic.Pointer[pinset.Vector] }

// Observe records the vector that came with a feed's changes.
func (f *Feed) Observe(v pinset.Vector) { f.reached.Store(&v) }

// Covers reports whether the feed has brought the changes in v. Its first call is the reader's start, if
// nothing was observed before.
func (f *Feed) Covers(v pinset.Vector) bool {
	f.reached.CompareAndSwap(nil, &v)
	reached := *f.reached.Load()
	for author, deltas := range v {
		if reached[author].Seq < deltas.Seq {
			return false
		}
	}
	return true
}
