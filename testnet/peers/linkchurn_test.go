//go:build secondtier

package peers_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

var churnTime = flag.Duration("churn", 30*time.Second, "how long TestPinsSurviveChurnBelow starts and stops peers")

// churn is a cluster with two peers, which use a different cluster each as their IPFS node.
// Each item has one copy in one of these clusters.
type churn struct {
	*testing.T
	items []cid.Cid
	next  atomic.Int64               // number of items that were pinned, or are about to be
	below map[string]*daemontest.Rig // clusters, by the names of the peers that use them
	top   *daemontest.Rig
}

func newChurn(t *testing.T, items int) *churn {
	r := daemontest.New(t, 0, nil)
	r.World.SimulatedDAG = nil // use real blocks
	c := &churn{T: t, below: map[string]*daemontest.Rig{}, top: r.NewCluster("top", 0, nil)}
	for i, name := range []string{"p1", "p2"} {
		c.below[name] = r.NewCluster("below-"+name, 2+i, nil)
		c.top.JoinAbove(c.below[name], nil)
	}

	c.top.SetPolicy("replication", "1")
	dir := map[string]files.Node{}
	for i := range items {
		dir[fmt.Sprint(i)] = files.NewBytesFile(fmt.Appendf(nil, "item %d", i))
	}

	for a, err := range r.World.Node().Add(t.Context(), files.NewMapDirectory(dir), pinset.AddOptions{CIDVersion: 1}, "") {
		if err != nil {
			t.Fatal(err)
		}
		c.items = append(c.items, a.CID)
	}
	return c
}

// PinAll pins all items from above, in the given time.
func (c *churn) pinAll(within time.Duration) {
	const clients = 8
	var running sync.WaitGroup
	for n := range clients {
		running.Go(func() {
			for i := n; i < len(c.items); i += clients {
				if _, err := clienttest.Pin(c.Context(), c.top.Peers[i%2], pinset.Pin{CID: c.items[i]}, ""); err != nil {
					c.Error(err)
					return
				}
				c.next.Add(1)
				time.Sleep(within * clients / time.Duration(len(c.items)))
			}
		})
	}
	running.Wait()
}

// comeAndGo starts and stops random peers below, until ctx ends.
func (c *churn) comeAndGo(ctx context.Context) (changes int) {
	for ; ctx.Err() == nil; changes++ {
		time.Sleep(rand.N(time.Second + *churnTime/100))
		r := c.below[fmt.Sprintf("p%d", 1+rand.IntN(2))]
		if p := r.Peers[rand.IntN(len(r.Peers))]; p.Cancel != nil {
			r.End(p)
		} else {
			r.Run(p)
		}
		for range 10 {
			c.check(c.items[rand.IntN(len(c.items))])
		}
	}
	return changes
}

// check compares what the cluster on top says about an item with the blocks below. It
// returns how many clusters below hold the item.
func (c *churn) check(k cid.Cid) (copies int) {
	s, err := c.top.Peers[0].Status(c.Context(), k, false)
	if err != nil {
		c.Error(err)
	}

	for _, h := range s.Holdings {
		if h.Status != pinset.StatusPinned {
			continue
		}
		copies++
		held := 0
		for _, p := range c.below[h.Name].Peers {
			_, err := fakeOf(p).PinOf(c.Context(), k)
			if data, missing := fakeOf(p).LocalBlock(c.Context(), k); err == nil && missing == nil {
				if got, err := k.Prefix().Sum(data); err == nil && got == k {
					held++
				}
			}
		}

		if held < 2 {
			c.Errorf("%s says that %s is pinned, but the cluster below has %d copies", h.Name, k, held)
		}
	}
	return copies
}

// Peers of two clusters come and go, while another cluster that uses both pins many items. No
// item is lost or pinned twice, and the cluster on top never claims to have a copy that does not
// exist. For a longer test with 5,000 items: go test -tags secondtier,release ./testnet/peers -run ChurnBelow -churn 10m
func TestPinsSurviveChurnBelow(t *testing.T) {
	tiertest.Release(t, "thousands of pins go through two levels")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		items := 2000 // more items would take too much processor time
		if *churnTime > time.Minute {
			items = 5000
		}

		c := newChurn(t, items)
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), *churnTime)
		defer cancel()
		var pinning sync.WaitGroup
		pinning.Go(func() { c.pinAll(*churnTime * 9 / 10) })
		changes := c.comeAndGo(ctx)
		pinning.Wait()
		t.Logf("%d items pinned in %v, while peers were started or stopped %d times", c.next.Load(), time.Since(began), changes)
		for _, r := range c.below {
			for _, p := range r.Peers {
				if p.Cancel == nil {
					r.Run(p)
				}
			}
		}

		kubotest.Eventually(t, time.Hour, "each item is in one of the clusters below, with all copies", func() error {
			owners := map[cid.Cid]int{}
			for _, r := range c.below {
				for s, err := range r.Peers[0].StatusAll(t.Context(), nil, nil) {
					if err != nil || !s.Stored() {
						time.Sleep(20 * time.Second) // virtual time costs nothing, but each comparison does
						return fmt.Errorf("%s: holdings = %+v, want the pin stored: %w", s.CID, s.Holdings, err)
					}
					owners[s.CID] += len(s.Pins)
				}
			}

			for _, k := range c.items {
				if owners[k] != 1 {
					time.Sleep(20 * time.Second)
					s, _ := c.top.Peers[0].Status(t.Context(), k, false)
					return fmt.Errorf("%s has %d pins in the clusters below, want 1; holdings in the cluster above: %+v", k, owners[k], s.Holdings)
				}
			}
			return nil
		})

		kubotest.Eventually(t, time.Hour, "the cluster on top knows all copies", func() error {
			for _, k := range c.items {
				if n := c.check(k); n != 1 {
					time.Sleep(20 * time.Second)
					return fmt.Errorf("%s has %d copies", k, n)
				}
			}
			return nil
		})
		t.Log("all copies exist after", time.Since(began))
	})
}
