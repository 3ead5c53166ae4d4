package events_test

import (
	"context"
	"log/slog"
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
	mu      sync.Mutex
	found   []health.Finding
	tracker health.Alerter
	calls   int // how often all findings were computed
}

func (c *checks) set(codes ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.found = nil
	for _, code := range codes {
		kind := health.Kind{Code: code, Title: code, Severity: health.Warning}
		if code == "steward-claim" {
			kind.Message = health.AtOnce
		}
		c.found = append(c.found, kind.Found(nil))
	}
}

func (c *checks) urgent() []health.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found
}

func (c *checks) News(_ context.Context, isLost func(health.Severity, time.Time) bool) []health.Event {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	m := health.Moment{Now: time.Now()}
	c.tracker.Observe(m, c.found)
	return c.tracker.News(m, c.tracker.Judge(m, c.found), isLost)
}

func (c *checks) Delivered(_ context.Context, e health.Event) { c.tracker.Delivered(e) }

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
		p := clustertest.New(t, 1).Peers[0]
		log := memberstest.Value(events.New(t.Context(), p.Members, events.Config{
			HasItems: func() bool { return true },
			Self:     p.ID(), Log: slog.New(slog.DiscardHandler),
			Store:    dssync.MutexWrap(ds.NewMapDatastore()),
			Problems: &c,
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
			for e, err := range log.Events(ctx, events.Query{}) {
				if err != nil {
					t.Fatal(err)
				}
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
