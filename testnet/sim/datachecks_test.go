package sim_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// The four checks of the data; datasplitchecks_test.go has more. Each failure begins with the name of its check.

// watchedNode checks each copy that a peer fetches or deletes.
type watchedNode struct {
	*ipfsclienttest.Fake
	c *computer
}

func (n watchedNode) Identity(ctx context.Context) (pinset.NodeID, error) {
	if n.c.twin {
		return pinset.NodeID{Peer: n.c.as.ID(), Addresses: []string{n.c.as.Address()}}, nil
	}
	return n.Fake.Identity(ctx)
}

// Connect always succeeds, because all running nodes reach each other. After a failure, the peer
// would open a tunnel with a real socket, which stops the virtual time.
func (watchedNode) Connect(context.Context, ...string) error { return nil }

func (n watchedNode) Pin(ctx context.Context, k cid.Cid, opts pinset.PinOptions) error {
	had := n.Holds(k)
	err := n.Fake.Pin(ctx, k, n.c.w.withProgress(k, opts))
	if !had && n.Holds(k) {
		n.c.checkFetch(k)
	}
	return err
}

func (n watchedNode) Unpin(ctx context.Context, k cid.Cid, mode pinset.Mode) error {
	w := n.c.w
	w.mu.Lock()
	api := n.c.api
	w.mu.Unlock()
	pin, notPinned := n.c.pinOf(ctx, api, k)
	w.mu.Lock() // two members that delete at the same moment must not count each other's copies
	defer w.mu.Unlock()

	held := n.Holds(k)
	if n.c.isShortOfSpace() {
		n.c.shortAt = time.Now()
	}
	kept := n.c.keptBlocks()
	hadCopies := w.guardedHaveCopies()
	err := n.Fake.Unpin(ctx, k, mode)
	n.c.checkRemnants(kept)
	if hadCopies && !w.guardedHaveCopies() {
		w.fail("deletion: %s unpins %s, which leaves wanted blocks with one copy", n.c, k)
	}
	if f := w.files[k]; err == nil && held && f != nil {
		w.noteLocked("%s deletes %s", n.c, f.name)
		f.gaveWay = f.gaveWay || notPinned != nil && time.Since(n.c.shortAt) < time.Minute // several copies give way at once
		if time.Since(f.removed) < 50*time.Millisecond {
			return nil // a restore can arrive while the request to delete the copy is on its way to the node
		}
		if notPinned == nil && !n.c.fetched[k].Equal(time.Now()) { // a fetch that no longer fits when it ends is undone, and never counts as a copy
			if pin.Split {
				n.c.checkReplacedByParts(f, pin)
			} else {
				n.c.checkDeletion(f, pin.Replication.Min)
			}
		}
	}
	return err
}

// isShortOfSpace reports whether the node's copies, all others that it may be asked to hold, and the
// margin of fresh trash exceed what the member lends. w.mu must be held.
func (c *computer) isShortOfSpace() bool {
	wanted := c.lent / 4
	for _, f := range c.w.order {
		switch {
		case f.adding:
			wanted += 2 * f.size // a refused upload asks for twice its size
		case f.splitPin == nil || c.node.Holds(f.cid):
			wanted += f.size
		}
	}
	return wanted > c.lent
}

// leftTheTrash reports whether a member that was short of space has deleted a part of a removed
// split pin from its trash. w.mu must be held.
func (w *world) leftTheTrash(splitPin *file) bool {
	for _, f := range w.order {
		if splitPin.removed.IsZero() || !f.gaveWay {
			continue
		}
		for block := range f.blocks {
			if splitPin.blocks[block] > 0 {
				return true
			}
		}
	}
	return false
}

// fail reports a failed check. w.mu must be held.
func (w *world) fail(format string, args ...any) {
	w.t.Errorf(format, args...)
	w.noteLocked("FAILED "+format, args...)
}

// holds reports whether a computer of the member can read all of a file. w.mu must be held.
func (w *world) holds(m *member, f *file) bool {
	return slices.ContainsFunc(w.computers, func(c *computer) bool { return c.member == m && c.node.Holds(f.cid) })
}

// stored is like used, but counts a block once even if several copies contain it. w.mu must be held.
func (c *computer) stored() (bytes uint64) {
	blocks := map[string]uint64{}
	for _, f := range c.w.order {
		if !f.adding && !c.unknown[f.cid] && c.node.Holds(f.cid) {
			maps.Copy(blocks, f.blocks)
		}
	}
	for _, size := range blocks {
		bytes += size
	}
	return bytes
}

// used returns the size of the copies on the node. w.mu must be held.
func (c *computer) used() (bytes uint64) {
	for _, f := range c.w.order {
		if !f.adding && !c.unknown[f.cid] && c.node.Holds(f.cid) {
			bytes += f.size
		}
	}
	return bytes
}

// incomplete returns how many bytes the node really has of pinned items that it could fetch only in
// part. They use its disk, and can be the last copy. Like a complete copy, each counts in full.
// w.mu must be held.
func (c *computer) incomplete(all []pinset.Summary) (bytes uint64) {
	for _, s := range all {
		if !c.lost[s.CID] && !c.node.Holds(s.CID) {
			for _, size := range c.node.Blocks(s.CID) {
				bytes += size
			}
		}
	}
	return bytes
}

// checkDeletion checks the deletion of an item in the peer's own pinset. Enough other members
// must have a copy, unless a fault has just destroyed it. And they must have been able to
// confirm it: no member is offline for long enough to count by its report. w.mu must be held.
func (c *computer) checkDeletion(f *file, need int) {
	c.w.noteMeetings()
	copies := 0
	confirmed := 0
	for _, m := range c.w.members {
		since, had := m.had[f.cid]
		if m == c.member || !had {
			continue
		}
		if c.w.holds(m, f) || m.lost[f.cid] {
			copies++
		}
		if !c.met[m].Before(since) {
			confirmed++
		}
	}

	if min(copies, confirmed) < need {
		c.w.fail("deletion: %s deletes %s, which needs %d copies; %d other members have it, and %d can have confirmed it", c, f.name, need, copies, confirmed)
	}
}

// checkFetch checks that a new copy fits into what the member lends.
func (c *computer) checkFetch(k cid.Cid) {
	if c.w.skipsFetchChecks {
		return
	}

	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.notePart(k)
	c.fetches++
	c.fetched[k] = time.Now()
	delete(c.unknown, k)
	if _, had := c.had[k]; !had {
		c.had[k] = time.Now()
	}
	if !slices.ContainsFunc(c.w.computers, func(o *computer) bool { return o.member == c.member && o.twin }) {
		delete(c.lost, k) // otherwise the copy that others rely on can be that of the other computer
	}

	c.w.noteLocked("%s fetches %s", c, c.w.files[k].name)
	if used := c.stored(); used > c.lent {
		c.w.fail("quota: %s has fetched %s, and stores %d bytes, but lends %d", c, c.w.files[k].name, used, c.lent)
	}
}

// checkCounts checks that the peer counts only copies that the members have had. It returns the
// status of all items.
func (c *computer) checkCounts() (all []pinset.Summary) {
	ctx, cancel := context.WithTimeout(c.w.t.Context(), time.Minute)
	defer cancel()
	for s, err := range c.api.StatusAll(ctx, nil, nil) {
		c.w.must(err)
		all = append(all, s)
	}

	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	for _, s := range all {
		if slices.ContainsFunc(s.Pins, isSplit) {
			c.checkReadable(s)
			continue
		}

		ever := 0
		for _, m := range c.w.members {
			if _, had := m.had[s.CID]; had {
				ever++
			} else if slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == m.id && h.Status == pinset.StatusPinned }) {
				c.w.fail("count: %s says that %s has %s, which it never had", c, m.name, c.w.files[s.CID].name)
			}
		}

		if s.Copies > ever {
			c.w.fail("count: %s counts %d copies of %s, but only %d members ever had it", c, s.Copies, c.w.files[s.CID].name, ever)
		}
	}
	return all
}

// settleTime is how long the members may take to make all copies after the last fault.
const settleTime = 30 * time.Minute

// settle ends all faults, and checks that the items then get their copies.
func (w *world) settle() {
	w.divide()
	for _, c := range w.computers {
		if c.twin {
			c.discard()
		} else {
			c.start()
		}
	}

	w.note("no more faults")
	var short []string
	for pause, end := 20*time.Second, time.Now().Add(settleTime); time.Now().Before(end); pause = min(2*pause, 2*time.Minute) {
		time.Sleep(pause)
		all := w.computers[0].checkCounts()
		if short = append(w.shortItems(w.computers[0].withParts(all)), w.lostSplitPins(all)...); len(short) == 0 {
			break
		}
	}

	for _, c := range w.computers[1:len(w.members)] {
		c.checkCounts()
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, text := range short {
		w.fail("minimum: %s", text)
	}
}

// shortItems describes the items that lack their minimum although a member without a copy has
// room. A copy counts as room if the holders that are ranked before the member have the minimum.
// Otherwise the member stands in for one of them. Items whose last copy a fault has destroyed
// cannot be copied.
func (w *world) shortItems(all []pinset.Summary) (short []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	copies := map[cid.Cid]int{}
	for _, f := range w.order {
		for _, m := range w.members {
			if w.holds(m, f) {
				copies[f.cid]++
			}
		}
	}

	for _, c := range w.computers[:len(w.members)] {
		needed := c.used() + c.incomplete(all)
		spare := ""
		for _, f := range w.order { // the peer can also count pins from before a restore, and what is left of lost copies
			isFromBefore := c.unknown[f.cid] && c.node.Holds(f.cid)
			isStillLost := c.lost[f.cid] && !c.node.Holds(f.cid)
			if isFromBefore || isStillLost {
				needed += f.size
			}
		}

		for _, s := range all {
			if c.node.Holds(s.CID) && !c.unknown[s.CID] && w.copiesBefore(c.member, s) >= s.Want.Min {
				needed -= w.files[s.CID].size
				spare += fmt.Sprintf("\n\textra: %s, %d bytes: %s", w.files[s.CID].name, w.files[s.CID].size, describe(s))
			}
		}

		for _, s := range all {
			f := w.files[s.CID]
			n := copies[s.CID]
			isShort := n > 0 && n < s.Want.Min
			if isShort && !c.node.Holds(s.CID) && needed+f.size <= c.lent {
				short = append(short, fmt.Sprintf("%s (%d bytes) has %d of %d copies, but %s needs only %d of its %d bytes; %s", f.name, f.size, n, s.Want.Min, c, needed, c.lent, describe(s)+spare))
			}
		}
	}
	return short
}

// copiesBefore counts the copies of the holders that are ranked before a member. w.mu must be held.
func (w *world) copiesBefore(m *member, s pinset.Summary) (n int) {
	before := s.Allocation
	if i := slices.Index(before, m.id); i >= 0 {
		before = before[:i]
	}
	for _, other := range w.members {
		if slices.Contains(before, other.id) && w.holds(other, w.files[s.CID]) {
			n++
		}
	}
	return n
}

func describe(s pinset.Summary) (text string) {
	for _, h := range s.Holdings {
		text += fmt.Sprintf("[%s rank %d: %s %s]", h.Name, slices.Index(s.Allocation, h.Peer), h.Status, h.Error)
	}
	return text
}
