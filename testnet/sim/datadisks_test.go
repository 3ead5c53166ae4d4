package sim_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// held returns the files of which the node can read every block.
func (c *computer) held() []*file {
	return slices.DeleteFunc(c.w.allFiles(), func(f *file) bool { return !c.node.Holds(f.cid) })
}

// failDisk makes the node unable to read or write blocks. It returns a function that brings the
// disk back with its data.
func (c *computer) failDisk() (comeBack func()) {
	held := c.held()
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	for _, f := range held {
		c.lost[f.cid] = true
	}

	c.node.FailDisk()
	c.w.noteLocked("the disk of %s fails", c)
	return func() {
		c.w.mu.Lock()
		defer c.w.mu.Unlock()
		c.node.RestoreDisk()
		for _, f := range held {
			delete(c.lost, f.cid)
		}
		c.w.noteLocked("the disk of %s is back", c)
	}
}

// loseDirectory deletes the data directory with the key, but keeps the node and its disk. The
// computer then joins as a new member, and the first computer removes the old one.
func (c *computer) loseDirectory() {
	w := c.w
	admin := c.w.computers[0]
	old := c.id
	c.shutDown()
	dir := datadir.Dir(c.dir)
	cfg, err := dir.LoadConfig(nil)
	w.must(err)
	w.must(os.RemoveAll(c.dir))
	w.must(os.MkdirAll(c.dir, 0o700))
	w.must(dir.SaveConfig(cfg))
	held := c.held()
	w.mu.Lock()
	for _, f := range held {
		c.unknown[f.cid] = true
	}

	w.noteLocked("%s loses its data directory", c)
	w.mu.Unlock()

	invite, err := admin.api.Call(w.t.Context(), rights.Invite, rights.DefaultInvite())
	w.must(err)
	c.node.Start()
	_, err = daemon.Join(w.t.Context(), c.options(newPipeListener()), invite.Text)
	w.must(err)
	c.start()
	time.Sleep(reportTime)
	w.checkTruth() // the old and the new member have the same copies
	w.must(admin.api.RemovePeer(w.t.Context(), old))
	time.Sleep(reportTime)
	for _, f := range held {
		if !c.node.Holds(f.cid) {
			w.t.Errorf("deletion: the new peer of %s has deleted %s, which it did not put there", c, f.name)
		}
	}
}

// TestCountsAreTrueWhenDisksFail lets disks fail, come back and outlive their data directory,
// under whole, split and coded pins. The members can fail together, so some data cannot be read.
func TestCountsAreTrueWhenDisksFail(t *testing.T) {
	for seed := range tiertest.Seeds(*dataFrom, max(1, *dataSeeds)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, slices.Repeat([]uint64{4 * mb}, 4), func(w *world) {
				a := w.computers[0]
				a.add(100_000, 2, 2)
				a.add(100_000, 3, 3)
				w.must(a.addFolder(w.newFolder(), split))
				w.must(a.addFolder(w.newFolder(), coded))
				time.Sleep(20 * time.Second)

				var comeBacks []func()
				for _, i := range w.rand.Perm(len(w.computers))[:2+w.rand.IntN(2)] {
					comeBacks = append(comeBacks, w.computers[i].failDisk())
					time.Sleep(pick(w.rand, []time.Duration{0, time.Minute}))
				}

				for _, comeBack := range comeBacks {
					w.checkTruth()
					comeBack()
				}

				for _, f := range w.added {
					if f.splitPin != nil {
						w.expectSafe(f)
					}
				}
				pick(w.rand, w.computers[1:]).loseDirectory()
			})
		})
	}
}
