package unsynced

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"

	"github.com/pinfold/pinfold/internal/work/wait"
)

// kubo does not sync, and answers while isUp.
type kubo struct{ isUp atomic.Bool }

func (*kubo) IsKnownToSync(context.Context) bool { return false }

func (k *kubo) Beat(ctx context.Context, interval time.Duration, beat func()) error {
	for wait.Sleep(ctx, interval) == nil && k.isUp.Load() {
		beat()
	}
	return errors.New("the connection broke")
}

func TestCopyCountsAfterAMinuteOfOneConnectionOrAfterACheck(t *testing.T) {
	for _, event := range []string{"nothing", "a power cut", "a restart of the peer"} {
		for at := time.Second; at < Wait; at += 7 * time.Second {
			synctest.Test(t, func(t *testing.T) {
				var node kubo
				var reads atomic.Int32
				var isRepaired atomic.Bool
				node.isUp.Store(true)
				cfg := Config{
					Node: &node, Store: dssync.MutexWrap(ds.NewMapDatastore()), OnEnd: func(cid.Cid) {},
					IsHeld:   func(context.Context, cid.Cid) bool { return true },
					IsIntact: func(context.Context, cid.Cid) bool { reads.Add(1); return isRepaired.Load() },
				}
				start := func() (*Copies, context.CancelFunc) {
					ctx, stop := context.WithCancel(t.Context())
					c, _ := Open(ctx, cfg)
					go func() { _ = c.Run(ctx) }()
					return c, stop
				}

				c, stop := start()
				k := cid.MustParse("bafkqaaa")
				time.Sleep(time.Hour)
				if err := c.Begin(t.Context(), k, time.Now()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(at)
				if !c.Has(k) {
					t.Fatalf("the copy counts after %s", at)
				}

				switch event {
				case "a power cut":
					node.isUp.Store(false)
					time.Sleep(BeatInterval + time.Second)
					node.isUp.Store(true)
				case "a restart of the peer":
					stop()
					c, stop = start()
				}
				defer stop()

				time.Sleep(3 * Wait)
				if isDoubted := event != "nothing"; c.Has(k) != isDoubted || (reads.Load() > 0) != isDoubted {
					t.Fatalf("%s after %s: waits: %t; reads: %d", event, at, c.Has(k), reads.Load())
				}
				isRepaired.Store(true)
				time.Sleep(Wait)
				if again, _ := Open(t.Context(), cfg); c.Has(k) || again.Has(k) {
					t.Errorf("%s after %s: an intact copy still waits", event, at)
				}
			})
		}
	}
}
