package crdtstate_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
)

// Two peers with a long history start a compaction by themselves, although one of them is
// offline at first.
func TestCompactionStartsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gathered(t, 2, func(_ int, cfg *crdtstate.Config) { cfg.Compact = true })
		defer c.end()
		a := c.peers[0]
		c.Commit(a.state, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
		a.state.PretendChanges(200_000)
		time.Sleep(time.Minute)
		synctest.Wait()

		info := valueOf(a.state.Info())
		if !info.Compacting.Auto || !info.Compacting.Long {
			t.Errorf("Compacting = %+v, want Auto and Long", info.Compacting)
		}
		if info.Next == nil {
			t.Fatal("no compaction has begun while the other member is offline")
		}
		if next := info.Next; len(next.Proposed) != 1 || len(next.Waiting) != 1 {
			t.Errorf("Proposed = %v and Waiting = %v, want one member in each", next.Proposed, next.Waiting)
		}

		c.meet(4, 6*time.Second)
		for _, p := range c.peers {
			info := valueOf(p.state.Info())
			if info.Epoch != 1 {
				t.Errorf("peer %d: Epoch = %d, want 1", p.n, info.Epoch)
			}
			if info.Pins != 1 {
				t.Errorf("peer %d: Pins = %d, want 1", p.n, info.Pins)
			}
			if info.Changes != 0 {
				t.Errorf("peer %d: Changes = %d, want 0", p.n, info.Changes)
			}
			if info.Compacting.Long {
				t.Errorf("peer %d: the history is still long", p.n)
			}
		}
	})
}
