package sim_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// For the checks of deletion, quota and minimum, each part is a file. The checks here are about
// split pins as a whole.

func isSplit(p pinset.Pin) bool { return p.Split }

// notePart makes a file of a part that a node has fetched for the first time. w.mu must be held.
func (c *computer) notePart(k cid.Cid) {
	if c.w.files[k] != nil {
		return
	}
	f := &file{cid: k, name: "part …" + k.String()[52:], blocks: c.node.Blocks(k), part: true}
	for _, size := range f.blocks {
		f.size += size
	}
	c.w.files[k] = f
	c.w.order = append(c.w.order, f)
}

// noteDamage records that a fault has destroyed a copy of a file. w.mu must be held.
func (w *world) noteDamage(lost *file) {
	for _, f := range w.order {
		for hash := range lost.blocks {
			if f.splitPin != nil && f.blocks[hash] > 0 {
				f.splitPin.damaged = true
			}
		}
	}
}

// pinOf returns the user's pin of a CID, or its pin as a part of a split pin that is still pinned.
func (c *computer) pinOf(ctx context.Context, api *restclient.Client, k cid.Cid) (pinset.Pin, error) {
	c.w.mu.Lock()
	f := c.w.files[k]
	c.w.mu.Unlock()
	if f != nil && f.part {
		for parent, err := range api.Pins(ctx) {
			if err != nil || !parent.Split {
				continue
			}
			if p, _, err := api.PinOf(ctx, k, parent.OwnerOfParts()); err == nil {
				return p, nil
			}
		}
	}

	p, _, err := api.PinOf(ctx, k, "")
	return p, err
}

// copiesOf returns on how many members the rarest block of a split pin is pinned. If orLost is set,
// copies that a fault has destroyed count, too. w.mu must be held.
func (w *world) copiesOf(f *file, orLost bool) int {
	copies := map[string]int{}
	for _, m := range w.members {
		has := map[string]bool{}
		for _, other := range w.order {
			if !other.part && other.splitPin == nil {
				continue
			}
			if orLost && m.lost[other.cid] || w.holds(m, other) {
				for hash := range other.blocks {
					has[hash] = true
				}
			}
		}
		for hash := range has {
			copies[hash]++
		}
	}

	least := len(w.members)
	for hash := range f.blocks {
		least = min(least, copies[hash])
	}
	return least
}

// plainCopies returns how many copies each block of a split pin needs.
func plainCopies(p pinset.Pin) int {
	if p.Raid != 0 {
		return 1
	}
	return p.Replication.Min
}

// checkReplacedByParts checks the deletion of a whole copy of a split pin. w.mu must be held.
func (c *computer) checkReplacedByParts(f *file, p pinset.Pin) {
	if n := c.w.copiesOf(f, true); n < plainCopies(p) {
		c.w.fail("deletion: %s deletes all of %s, but a block of it has only %d other copies", c, f.name, n)
	}
}

// checkReadable checks that the nodes have all blocks of a split pin whose status says that it has
// its copies. After a removal, a member can have deleted parts before c hears of it. w.mu must be held.
func (c *computer) checkReadable(s pinset.Summary) {
	f := c.w.files[pinset.V1(s.CID)]
	claimsCopies := s.Copies != 0 && s.Short <= 0
	switch {
	case f == nil && s.Copies > 0:
		c.w.fail("count: %s counts %d copies of an unfinished add", c, s.Copies)
	case f == nil || !claimsCopies || c.w.leftTheTrash(f):
	case c.w.copiesOf(f, true) == 0:
		c.w.fail("readable: %s counts %d copies of %s, but no member has one of its blocks", c, s.Copies, f.name)
	}
}

// withParts replaces the status of each split pin with those of its parts.
func (c *computer) withParts(all []pinset.Summary) []pinset.Summary {
	all = slices.DeleteFunc(slices.Clone(all), func(s pinset.Summary) bool { return slices.ContainsFunc(s.Pins, isSplit) })
	for _, f := range c.w.allFiles() {
		if !f.part {
			continue
		}
		if _, err := c.pinOf(c.w.t.Context(), c.api, f.cid); err == nil {
			s, err := c.api.Status(c.w.t.Context(), f.cid, false)
			c.w.must(err)
			all = append(all, s)
		}
	}
	return all
}

// lostSplitPins describes the pinned split pins that once were on the members, and cannot be read
// although no fault or removal explains it.
func (w *world) lostSplitPins(all []pinset.Summary) (lost []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range all {
		f := w.files[pinset.V1(s.CID)]
		if f == nil || f.splitPin == nil {
			continue
		}
		mustExist := f.splitPin.acknowledged && !f.splitPin.damaged && !w.leftTheTrash(f)
		if mustExist && w.copiesOf(f, false) == 0 {
			lost = append(lost, fmt.Sprintf("%s is pinned, but no member has one of its blocks; %s", f.name, describe(s)))
		}
	}
	return lost
}

// expectSafe waits until all running peers say that a split pin has its copies, and checks that it is so.
func (w *world) expectSafe(f *file) {
	w.t.Helper()
	end := time.Now().Add(10 * time.Minute)
	for _, c := range w.computers {
		for c.api != nil {
			s, err := c.api.Status(w.t.Context(), f.cid, false)
			isComplete := err == nil && s.Split != nil && s.Split.Complete
			if isComplete && s.Split.Short == 0 {
				w.mu.Lock()
				if n := w.copiesOf(f, false); n < plainCopies(s.Pins[0]) {
					w.fail("readable: %s says that %s has its copies, but a block of it has %d", c, f.name, n)
				}
				w.mu.Unlock()
				break
			}
			if time.Now().After(end) {
				w.t.Fatalf("%s: %s does not get its copies: %v, %+v, %s", c, f.name, err, s.Split, describe(s))
			}
			time.Sleep(3 * time.Second)
		}
	}
}

// expectParts checks that all parts are still in the pinset.
func (c *computer) expectParts() {
	c.w.t.Helper()
	for _, f := range c.w.allFiles() {
		if s, _ := c.api.Status(c.w.t.Context(), f.cid, false); f.part && len(s.Pins) == 0 { // after an error, it has no pins
			c.w.t.Errorf("%s is no longer pinned", f.name)
		}
	}
}

// expectOnly checks that the pinset has only the given files and their parts.
func (c *computer) expectOnly(want ...*file) {
	c.w.t.Helper()
	owners := map[string]bool{}
	pins := 0
	for p, err := range c.api.Pins(c.w.t.Context()) {
		c.w.must(err)
		owners[p.OwnerOfParts()] = true
		pins++
		if !slices.ContainsFunc(want, func(f *file) bool { return f.cid == p.CID }) {
			c.w.t.Errorf("%s still has the pin %q", c, p.Name)
		}
	}

	if pins < len(want) {
		c.w.t.Errorf("%s has %d pins, want %d", c, pins, len(want))
	}
	for _, f := range c.w.allFiles() {
		s, _ := c.api.Status(c.w.t.Context(), f.cid, false) // after an error, it has no pins
		if slices.ContainsFunc(s.Pins, func(p pinset.Pin) bool { return p.IsPart() && !owners[p.Owner] }) {
			c.w.t.Errorf("%s still has %s, which belongs to no pin", c, f.name)
		}
	}
}
