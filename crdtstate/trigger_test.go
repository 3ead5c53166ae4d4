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
		if info, err := a.state.Info(); err != nil || !info.Compacting.Auto || !info.Compacting.Long || info.Next == nil || len(info.Next.Proposed) != 1 || len(info.Next.Waiting) != 1 {
			t.Errorf("while the other member is offline: %+v, %v", info, err)
		}

		c.meet(4, 6*time.Second)
		for _, p := range c.peers {
			info, err := p.state.Info()
			if err != nil || info.Epoch != 1 || info.Pins != 1 || info.Compacting.Long || info.Changes != 0 {
				t.Errorf("peer %d: %+v, %v", p.n, info, err)
			}
		}
	})
}
