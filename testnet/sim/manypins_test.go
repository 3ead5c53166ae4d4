//go:build secondtier

package sim_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// strangersFiles puts some files on a node outside the cluster.
func (w *world) strangersFiles(n int) (cids []cid.Cid) {
	entries := map[string]files.Node{}
	for i := range n {
		entries[fmt.Sprint(i)] = files.NewBytesFile(fmt.Append(nil, "a stranger's file ", i))
	}
	for a, err := range w.ipfs.Node().Add(w.t.Context(), files.NewMapDirectory(entries), pinset.AddOptions{CIDVersion: 1}, "") {
		w.must(err)
		cids = append(cids, a.CID)
	}
	return cids
}

func (c *computer) importPins(cids []cid.Cid) {
	var lines strings.Builder
	for _, k := range cids {
		fmt.Fprintf(&lines, "{\"cid\":%q,\"replication_factor_min\":2,\"replication_factor_max\":2}\n", k)
	}
	_, err := c.api.Import(c.w.t.Context(), strings.NewReader(lines.String()), pinset.ImportOptions{})
	c.w.must(err)
}

// endFirstSearches lets the node give up at once when it is first asked for one of the CIDs. With
// 30 seconds for each, the first searches would take hours, and each minute costs several counts.
func (c *computer) endFirstSearches(dead []cid.Cid) {
	var unsearched sync.Map
	for _, k := range dead {
		unsearched.Store(pinset.V1(k), true)
	}

	c.node.Break(ipfsclienttest.Faults{Before: func(_ context.Context, call ipfsclienttest.Call) error {
		if call.Op != ipfsclienttest.OpPin {
			return nil
		}
		if _, isFirst := unsearched.LoadAndDelete(pinset.V1(call.CID)); isFirst {
			return pinset.ErrMissing
		}
		return nil
	}})
}

// withTwoCopies returns how many of the CIDs at least two nodes can serve.
func (w *world) withTwoCopies(cids []cid.Cid) (n int) {
	for _, k := range cids {
		copies := 0
		for _, c := range w.computers {
			if c.node.Holds(k) {
				copies++
			}
		}
		if copies >= 2 {
			n++
		}
	}
	return n
}

func TestCountsAreExactWithManyMissingPins(t *testing.T) {
	tiertest.Second(t, "three members search for 20,200 pins")
	const old, half = 200, 10_100
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.skipsFetchChecks = true
		defer w.end()
		for range 3 {
			w.join(1 << 30)
		}

		live := w.strangersFiles(old + half)
		w.computers[0].importPins(live[:old])
		w.awaitCounts(live, 0, map[pinset.State]int{pinset.StateSafe: old})

		added := live[old:len(live):len(live)]
		for n := range uint64(half) {
			added = append(added, ipfsclienttest.CID(n))
		}
		for _, c := range w.computers {
			c.endFirstSearches(added[half:])
		}
		w.computers[0].importPins(added)
		want := map[pinset.State]int{pinset.StateSafe: old + half, pinset.StateNotFound: half}
		w.awaitCounts(live, old, want)

		for _, c := range w.computers {
			page, err := c.api.Call(t.Context(), overview.ListItems, overview.ItemQuery{Order: overview.ItemsOldest, Limit: 1})
			w.must(err)
			if !maps.Equal(page.Counts, want) {
				t.Errorf("the list of %s has %v, want %v", c, page.Counts, want)
			}
		}

		// A member that starts while the others are off still knows what they have.
		for _, c := range w.computers {
			c.shutDown()
		}
		w.computers[0].start()
		time.Sleep(20 * time.Second)
		if o, err := w.computers[0].api.Get(t.Context(), overview.Get); err != nil || o.Short != 0 || o.Counts[pinset.StateNotFound] != half {
			t.Errorf("after a restart, %d pins are short and %d not found, want 0 and %d: %v", o.Short, o.Counts[pinset.StateNotFound], half, err)
		}
	})
}

// awaitCounts waits until all members show the given counts. Meanwhile, they must never count more
// safe items than the nodes can serve, or fewer than least.
func (w *world) awaitCounts(live []cid.Cid, least int, want map[pinset.State]int) {
	w.t.Helper()
	for deadline := time.Now().Add(6 * time.Hour); ; {
		time.Sleep(3 * time.Minute)
		var wrong []string
		for _, c := range w.computers {
			o, err := c.api.Get(w.t.Context(), overview.Get)
			w.must(err)

			sum := 0
			for _, n := range o.Counts {
				sum += n
			}
			safe := o.Counts[pinset.StateSafe]
			most := w.withTwoCopies(live)
			if safe < least || safe > most || sum != o.Items {
				w.t.Fatalf("%s counts %v of %d items, but between %d and %d are safe", c, o.Counts, o.Items, least, most)
			}
			if !maps.Equal(o.Counts, want) {
				wrong = append(wrong, fmt.Sprint(c, " counts ", o.Counts))
			}
		}

		w.t.Log(time.Since(w.began), wrong)
		if len(wrong) == 0 {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("%v, want %v", wrong, want)
		}
	}
}
