package events_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// checks stands for the health checks of a peer.
type checks struct {
	mu    sync.Mutex
	found []health.Finding
	calls int // how often all findings were computed
}

func (c *checks) set(codes ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.found = nil
	for _, code := range codes {
		c.found = append(c.found, health.Finding{Code: code, Title: code, Severity: health.Warning})
	}
}

func (c *checks) urgent() []health.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found
}

func (c *checks) all() []health.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	return c.found
}

func (c *checks) takeCalls() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls = 0
	return calls
}

func TestIdlePeerRarelyComputesFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c checks
		log := memberstest.Value(events.New(t.Context(), clustertest.New(t, 1).Peers[0].Members, events.Config{
			Store:    dssync.MutexWrap(ds.NewMapDatastore()),
			Findings: c.all,
			Urgent:   c.urgent,
			Totals:   func() (pinset.Totals, bool) { return pinset.Totals{}, false },
			Notify:   func() events.Notify { return events.Notify{} },
		}))

		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { _ = log.Run(ctx) })

		wantAfter := func(d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			var got []string
			for e := range log.Events(ctx, events.Query{}) {
				got = append(got, e.Text)
			}
			if !slices.Equal(got, want) {
				t.Errorf("the events are %q, want %q", got, want)
			}
		}
		wantIdle := func() {
			t.Helper()
			c.takeCalls()
			time.Sleep(10 * time.Minute)
			if calls := c.takeCalls(); calls > 31 {
				t.Errorf("computed all findings %d times in ten minutes", calls)
			}
		}

		wantIdle()
		wantAfter(3 * time.Second)

		// An urgent problem does not wait for the next computation.
		c.set("steward-claim")
		wantAfter(4*time.Second, "steward-claim")

		// A short problem is no event, and a lasting one is.
		c.set("steward-claim", "disk")
		time.Sleep(58 * time.Second)
		c.set("steward-claim")
		wantAfter(time.Minute, "steward-claim")
		c.set("steward-claim", "disk")
		wantAfter(80*time.Second, "steward-claim", "disk")

		wantIdle()
	})
}
