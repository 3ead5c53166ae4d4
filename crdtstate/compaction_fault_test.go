package crdtstate_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// Each step of a compaction that writes to disk fails once before the write and once
// after it. Then the process crashes and restarts. No acknowledged change is lost, and
// the next epoch begins.
func TestCompactionThroughFaults(t *testing.T) {
	tiertest.Second(t, "repeats a compaction for each fault")
	for _, point := range []string{"save", "begin", "clean"} {
		for _, when := range []string{"before", "after"} {
			for nth := 1; nth <= 3; nth++ {
				if nth > 1 && point != "save" {
					continue
				}
				t.Run(fmt.Sprintf("%s %s %d", when, point, nth), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { epochFault(t, when+" "+point, nth) })
				})
			}
		}
	}
}

var errFault = errors.New("the disk fails")

// The disk reports an error although it has made the next epoch current. The peer
// continues in the new epoch, and can begin the next one without a restart.
func TestEpochBeginsDespiteError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 3, nil)
		defer c.end()
		victim := c.peers[1]
		var failed atomic.Bool
		victim.disk.Fail = func(at string) error {
			if at == "after begin" && failed.CompareAndSwap(false, true) {
				return errFault
			}
			return nil
		}

		for i := range 40 {
			if i%20 == 0 {
				c.peers[0].state.Compact()
			}
			for _, p := range c.peers {
				c.write(p)
			}
			c.sync(c.peers[0], victim)
			c.sync(c.peers[2], victim)
			c.sync(c.peers[0], c.peers[2])
			time.Sleep(6 * time.Second)
			synctest.Wait()
		}

		if !failed.Load() {
			t.Fatal("no epoch began")
		}
		c.settle()
		c.verify(0, true)
		if c.epochs < 2 {
			t.Errorf("%d epochs began, want two", c.epochs)
		}
	})
}

func epochFault(t *testing.T, point string, nth int) {
	c := gathered(t, 3, nil)
	defer c.end()
	victim := c.peers[1]
	var hit atomic.Int64
	var failed atomic.Bool
	victim.disk.Fail = func(at string) error {
		if at == point && hit.Add(1) == int64(nth) {
			failed.Store(true)
			return errFault
		}
		return nil
	}

	c.peers[0].state.Compact()
	for range 30 {
		for _, p := range c.peers {
			c.write(p)
		}
		c.sync(c.peers[0], victim)
		c.sync(c.peers[2], victim)
		c.sync(c.peers[0], c.peers[2])
		if failed.Swap(false) { // the process continues to write for a moment before it crashes
			c.write(victim)
			c.stop(victim)
			c.start(victim)
		}

		time.Sleep(6 * time.Second)
		synctest.Wait()
	}

	if hit.Load() < int64(nth) {
		t.Fatalf("%s never happened", point)
	}
	c.settle()
	c.verify(0, true)
	if c.epochs == 0 {
		t.Error("no epoch began")
	}
}
