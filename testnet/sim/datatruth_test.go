package sim_test

import (
	"fmt"
	"maps"
	"math/bits"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// The check "truth" compares what the peers report with the blocks that the nodes can read. It
// shares no code with the peers: it tries every set of members that can be lost.

// reportTime is how long a peer may take to notice a fault, and to tell the others.
const reportTime = 2 * time.Minute

// checkTruth checks every count of every running peer.
func (w *world) checkTruth() {
	var wrong []string
	for end := time.Now().Add(reportTime); ; time.Sleep(20 * time.Second) {
		wrong = nil
		stripes := w.stripes()
		for _, c := range w.computers {
			if c.api != nil {
				wrong = append(wrong, c.wrongCounts(stripes)...)
			}
		}
		if len(wrong) == 0 || !time.Now().Before(end) {
			break
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range wrong {
		w.fail("truth: %s", text)
	}
}

// stripe contains those shards of a stripe that some node has fetched.
type stripe struct {
	need   int
	shards []*file
}

func (w *world) stripes() []stripe {
	c := w.computers[0]
	found := map[string]stripe{}
	for _, f := range w.allFiles() {
		if !f.part {
			continue
		}
		s, err := c.api.Status(w.t.Context(), f.cid, true)
		w.must(err)
		for _, p := range s.Pins {
			if p.Shard > 0 {
				key := fmt.Sprint(p.Owner, p.PlacementKey)
				found[key] = stripe{p.Raid.Data(), append(found[key].shards, f)}
			}
		}
	}
	return slices.Collect(maps.Values(found))
}

// trueCopies returns, for each file that was added, how many members must be lost to lose a block of it.
func (w *world) trueCopies(stripes []stripe) map[cid.Cid]int { return w.countCopies(stripes, nil) }

// copiesWithout is like trueCopies, if some members are gone already.
func (w *world) copiesWithout(gone map[*member]bool) map[cid.Cid]int {
	return w.countCopies(w.stripes(), gone)
}

func (w *world) countCopies(stripes []stripe, gone map[*member]bool) map[cid.Cid]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	holders := map[*file]uint{} // one bit for each member
	for _, f := range w.order {
		for i, m := range w.members {
			if w.serves(m, f) && !gone[m] {
				holders[f] |= 1 << i
			}
		}
	}

	copies := map[cid.Cid]int{}
	for _, f := range w.added {
		copies[f.cid] = len(w.members)
	}

	for lost := range uint(1) << len(w.members) {
		left := blocksLeft(holders, stripes, lost)
		for _, f := range w.added {
			for hash := range f.blocks {
				if left[hash] == 0 {
					copies[f.cid] = min(copies[f.cid], bits.OnesCount(lost))
				}
			}
		}
	}
	return copies
}

// blocksLeft returns the blocks that can be read or rebuilt after the loss of some members.
func blocksLeft(holders map[*file]uint, stripes []stripe, lost uint) map[string]uint64 {
	left := map[string]uint64{}
	isGone := func(f *file) bool { return holders[f]&^lost == 0 }
	for f := range holders {
		if !isGone(f) {
			maps.Copy(left, f.blocks)
		}
	}

	for _, s := range stripes {
		if len(slices.DeleteFunc(slices.Clone(s.shards), isGone)) >= s.need {
			for _, f := range s.shards {
				maps.Copy(left, f.blocks)
			}
		}
	}
	return left
}

// claim is one thing that a peer says about an item.
type claim struct {
	where  string
	pin    pinset.Pin
	copies int
	safe   bool
}

// claims returns what `status`, the list of items and the overview say.
func (c *computer) claims() (all []claim, o overview.Overview) {
	ctx := c.w.t.Context()
	for s, err := range c.api.StatusAll(ctx, nil, nil) {
		c.w.must(err)
		if len(s.Pins) == 0 {
			continue
		}
		all = append(all, claim{"status", s.Pins[0], s.Copies, s.Short == 0})
		if a := s.Split; a != nil {
			all = append(all, claim{"status of the parts", s.Pins[0], max(a.Copies, a.Online), a.Short == 0})
		}
	}

	page, err := c.api.Call(ctx, overview.ListItems, overview.ItemQuery{Limit: 1000})
	c.w.must(err)
	for _, it := range page.Items {
		all = append(all, claim{"list", it.Pin, max(it.Copies, it.Online), it.State == pinset.StateSafe})

		one, err := c.api.Call(ctx, overview.GetItem, overview.OneItem{CID: it.Pin.CID})
		c.w.must(err)
		all = append(all, claim{"status of one item", it.Pin, max(one.Copies, one.Online), one.State == pinset.StateSafe})
	}

	o, err = c.api.Get(ctx, overview.Get)
	c.w.must(err)
	for _, it := range page.Items {
		all = append(all, claim{"overview", it.Pin, max(o.Fewest, o.FewestOnline), o.State == pinset.StateSafe})
	}
	return all, o
}

// wrongCounts describes the claims of a peer that are better than the truth.
func (c *computer) wrongCounts(stripes []stripe) (wrong []string) {
	all, o := c.claims()
	truth := c.w.trueCopies(stripes)
	for _, said := range all {
		has := truth[pinset.V1(said.pin.CID)]
		needs := said.pin.Replication.Min
		if said.pin.Raid != 0 {
			needs = said.pin.Raid.Parity() + 1
		} else if needs == 0 {
			needs = o.Copies
		}
		if said.copies > has || said.safe && has < needs {
			wrong = append(wrong, fmt.Sprintf("the %s of %s gives %q %d copies (safe: %v), but it has %d of %d", said.where, c, said.pin.Name, said.copies, said.safe, has, needs))
		}
	}
	return wrong
}

// Three members cannot make four copies, so the final checks see items that are not safe.
func TestCountsAreTrueWhenCopiesAreMissing(t *testing.T) {
	simulate(t, 0, slices.Repeat([]uint64{4 * mb}, 3), func(w *world) {
		a := w.computers[0]
		f := w.newFolder()
		a.add(100_000, 4, 4)
		w.must(a.addFolder(f, split))
		_, err := a.api.PinWith(w.t.Context(), f.cid.String(), url.Values{"merge": {"true"}, "replication-min": {"4"}, "replication-max": {"4"}})
		w.must(err)
	})
}
