package parts

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
)

// A block stays in its part. An old part loses the entries that the new version lacks, and keeps its
// placement key, so its holders have nothing to fetch. New blocks form runs, which fill up light old parts.
//
// An old entry stays only for a link that keeps the same blocks. The hash alone does not tell that:
// the root of a file can be one block in the index, or stand for its whole subtree.

const placementLabel = " at %016x"

// Limits for the data that waits in memory, in bytes.
const (
	maxHeldRuns   = maxPart               // new runs that may join old parts
	maxHeldBlocks = maxPart + averagePart // blocks of old parts that are out of reach
	entryMemory   = 256                   // an entry without its data
)

// Predecessor describes an earlier version with the same scale, and without a code.
type Predecessor struct {
	Listed []Listing // the result of ReadManifest

	// Read returns a function that loads the own block of a part, or nil. The Cutter does not keep the
	// block, and fails if it can load it only once. inReach tells whether holders can get the part's
	// data from a member now. Calls can overlap.
	Read func(Listing) (load func() ([]byte, error), inReach bool)
	// Progress is called for each block that stays.
	Progress func()
}

// heritage is what a Cutter knows about its predecessor. The zero value has no parts.
type heritage struct {
	parts    []*oldPart
	entries  []oldEntry      // sorted
	rank     map[cid.Cid]int // for each successor of an old part, a negative number that sorts as the old manifest
	progress func()

	hasSubtrees bool // whether any link has another codec than raw

	runs      []run      // new runs that wait until the weights of the old parts are known
	holding   []*oldPart // the parts with held entries, the least recently used first
	heldBytes int
	heldLimit int
}

// oldPart is a part of the predecessor, and what becomes of it.
type oldPart struct {
	Listing
	load     func() ([]byte, error) // reads its own block; nil once its successor is emitted
	inReach  bool
	wasLight bool
	rank     int

	stays   []bool        // by the number of the link
	awaited int           // number of links that have not occurred yet
	held    map[int]Entry // if the part is out of reach, the entries that stay, with their data
	joined  []Entry
	weight  uint64 // of the entries that stay or have joined
}

// oldEntry says where the predecessor has a link.
type oldEntry struct {
	key        entryKey
	part, link int32
}

// links reads the part's own block, and checks it.
func (p *oldPart) links() ([]ipld.Link, error) {
	block, err := p.load()
	if err != nil {
		return nil, err
	}
	if sum, err := p.CID.Prefix().Sum(block); err != nil || sum != p.CID {
		return nil, errors.New("its block is damaged")
	}

	links, data, err := dagblock.Fields(p.CID, block)
	if err != nil || !bytes.HasPrefix(data, []byte(marker)) {
		return nil, errors.New("its block is not that of a part")
	}
	return links, nil
}

// Inherit tells the Cutter in which part the last version has each block, so that the block can stay there, and its
// holders need not fetch it again. It must be called before the first block is added.
//
// Inherit reads only the parts' own blocks, which list their links, and emits nothing. It cannot fail: it skips holes,
// parts whose own blocks cannot be read, and what is left when ctx ends. Their blocks then count as new, which
// costs traffic, but loses no data.
func (c *Cutter) Inherit(ctx context.Context, from Predecessor) {
	h := &c.old
	*h = heritage{rank: map[cid.Cid]int{}, progress: from.Progress, heldLimit: maxHeldBlocks}

	// The last listing is the manifest itself, which each version makes anew.
	var reads errgroup.Group
	reads.SetLimit(parallelLoads)
	for i, l := range from.Listed[:len(from.Listed)-1] {
		if l.IsHole() || ctx.Err() != nil {
			continue
		}
		p := &oldPart{Listing: l, rank: i - len(from.Listed)}
		h.parts = append(h.parts, p)
		reads.Go(func() error {
			p.load, p.inReach = from.Read(l)
			return nil
		})
	}
	_ = reads.Wait() // the functions return no errors

	// Each link becomes an entry, by which stay finds its part. A part that is light may later take new blocks.
	entries := make([][]oldEntry, len(h.parts))
	for i, p := range h.parts {
		if p.load == nil {
			continue
		}
		links, _ := p.links() // after an error, no block stays in this part
		entries[i] = make([]oldEntry, len(links))
		var weight uint64
		for n, l := range links {
			var key entryKey
			if p.Index {
				key = cidKey(l.Cid)
			} else {
				key = dataKey(l.Cid, l.Size)
			}
			h.hasSubtrees = h.hasSubtrees || l.Cid.Type() != cid.Raw
			entries[i][n] = oldEntry{key, int32(i), int32(n)}
			weight += c.weightOf(l.Size)
		}
		p.stays = make([]bool, len(links))
		p.awaited = len(links)
		p.wasLight = c.hasRoom(p, weight)
	}

	// A block can be in several parts. It stays in the first, so that every peer makes the same choice.
	h.entries = slices.Concat(entries...)
	slices.SortFunc(h.entries, func(a, b oldEntry) int {
		if a.key != b.key {
			return a.key.compare(b.key)
		}
		return cmp.Or(int(a.part-b.part), int(a.link-b.link))
	})
}

// find returns the first old part with a link, and the number of that link. The part can be nil.
func (h *heritage) find(key entryKey) (_ *oldPart, link int) {
	i, found := slices.BinarySearchFunc(h.entries, key, func(e oldEntry, key entryKey) int { return e.key.compare(key) })
	if !found {
		return nil, 0
	}
	return h.parts[h.entries[i].part], int(h.entries[i].link)
}

// match is like find for an entry that still has its CID in the DAG.
func (h *heritage) match(e Entry, isIndex bool) (_ *oldPart, link int) {
	if len(h.entries) == 0 {
		return nil, 0
	}
	if isIndex {
		return h.find(cidKey(Raw(e.CID)))
	}
	if h.hasSubtrees || e.CID.Type() == cid.Raw {
		if p, link := h.find(dataKey(e.CID, e.Size)); p != nil {
			return p, link
		}
	}

	// A raw link keeps one block, so this cutter or an earlier one must have seen that it is a leaf.
	p, link := h.find(dataKey(Raw(e.CID), e.Size))
	if p == nil || !e.isUnread() {
		return p, link
	}
	if p.inReach && !p.Opaque && !e.isOpaque {
		return p, link
	}
	return nil, 0
}

// hasOpened reports whether the predecessor has a block in its index. What is below that block can
// stay only if the walk opens it, too.
func (h *heritage) hasOpened(l *ipld.Link) bool {
	p, _ := h.match(Entry{CID: l.Cid}, true)
	return p != nil && p.inReach && l.Cid.Type() != cid.Raw
}

// hasRoom reports whether runs can join an old part of the given weight.
func (c *Cutter) hasRoom(p *oldPart, weight uint64) bool {
	return p.inReach && weight > 0 && weight < minPart>>c.shift
}

// stay keeps an entry in its old part. It returns false if the entry is new.
func (c *Cutter) stay(e Entry, isIndex bool) (bool, error) {
	h := &c.old
	p, link := h.match(e, isIndex)
	if p == nil {
		return false, nil
	}
	if p.load == nil || p.stays[link] {
		return p.stays[link], nil
	}

	h.progress()
	p.stays[link] = true
	p.awaited--
	p.weight += c.weightOf(e.Size)
	p.Opaque = p.Opaque || e.isOpaque
	if !p.inReach {
		h.hold(p, link, e)
	}
	if p.awaited == 0 && !c.hasRoom(p, p.weight) {
		return true, c.succeed(p)
	}

	// The later blocks of a part that ends here count as new.
	for h.heldBytes > h.heldLimit {
		if err := c.succeed(h.holding[0]); err != nil {
			return true, err
		}
	}
	return true, nil
}

// hold keeps the data of an entry, because the holders may get it nowhere else.
func (h *heritage) hold(p *oldPart, link int, e Entry) {
	if p.held == nil {
		p.held = map[int]Entry{}
	}
	p.held[link] = e
	h.heldBytes += e.memory()
	h.holding = append(h.holdingWithout(p), p)
}

// release frees the memory of an old part.
func (h *heritage) release(p *oldPart) {
	for _, e := range p.held {
		h.heldBytes -= e.memory()
	}
	h.holding = h.holdingWithout(p)
	p.load = nil
	p.held = nil
	p.joined = nil
}

func (h *heritage) holdingWithout(p *oldPart) []*oldPart {
	return slices.DeleteFunc(h.holding, func(other *oldPart) bool { return other == p })
}

func (e Entry) memory() int { return entryMemory + len(e.Data) }

// succeed emits the successor of an old part: the part with those of its entries that stay, and then those that have
// joined it. The successor has the old placement key, so the same members hold it. If no entry has changed, it also
// has the old CID.
//
// succeed does nothing if no entry is left, or if it has run before, so callers need not keep track. Once the successor
// is emitted, no further block can stay in the part. It fails if the old part's own block cannot be read a second time.
func (c *Cutter) succeed(old *oldPart) error {
	if old.load == nil || old.weight == 0 {
		return nil
	}

	links, err := old.links()
	if err != nil {
		return fmt.Errorf("read part %s of the last version again: %w", old.CID, err)
	}

	// Only a part that is out of reach has kept the data of its entries. For others, the links are enough.
	entries := make([]Entry, 0, len(links)+len(old.joined))
	for i, l := range links {
		if old.stays[i] {
			e := old.held[i]
			e.CID = l.Cid
			e.Size = l.Size
			entries = append(entries, e)
		}
	}
	entries = append(entries, old.joined...)

	// The block names a placement key that does not follow from its links, so one CID never has two placement keys.
	p, err := newPart(entries, "")
	if err == nil && p.PlacementKey != old.PlacementKey {
		p, err = newPart(entries, fmt.Sprintf(placementLabel, uint64(old.PlacementKey)))
	}
	if err != nil {
		return err
	}

	p.PlacementKey = old.PlacementKey
	p.Index = old.Index
	p.Opaque = p.Opaque || old.Opaque
	p.Unread = c.mayHaveGaps(entries)

	// The holders take the entries that stay from the old part, its base. So those can have gaps only if it could.
	if old.inReach {
		p.Base = old.CID
		p.Unread = p.Unread && old.Unread || c.mayHaveGaps(old.joined)
	}

	c.old.rank[p.CID] = old.rank
	c.old.release(old)
	return c.pass([]Part{p})
}

// postpone keeps a full run for settle, if an old part will probably have room for it.
func (h *heritage) postpone(r run) bool {
	room := 0
	for _, p := range h.parts {
		if p.wasLight && p.Index == r.isIndex {
			room++
		}
	}

	weight := r.weight
	for _, other := range h.runs {
		weight += other.weight
		if other.isIndex == r.isIndex {
			room--
		}
	}
	if room <= 0 || weight > maxHeldRuns {
		return false
	}

	h.runs = append(h.runs, r)
	return true
}

// takeRuns ends the current run, and returns it after the postponed ones of its kind.
func (h *heritage) takeRuns(current *run) (taken []run) {
	isSameKind := func(r run) bool { return r.isIndex == current.isIndex }
	for _, r := range h.runs {
		if isSameKind(r) {
			taken = append(taken, r)
		}
	}
	h.runs = slices.DeleteFunc(h.runs, isSameKind)
	return append(taken, current.take())
}

// settle emits all remaining data parts, or index parts. No further entry of that kind may follow.
func (c *Cutter) settle(current *run) error {
	open := slices.DeleteFunc(slices.Clone(c.old.parts), func(p *oldPart) bool { return p.Index != current.isIndex })
	for _, r := range c.old.takeRuns(current) {
		if p := c.lightest(open); p != nil && p.weight+r.weight <= maxPart>>c.shift {
			p.joined = append(p.joined, r.entries...)
			p.weight += r.weight
		} else if err := c.cut(r); err != nil {
			return err
		}
	}

	for _, p := range open {
		if err := c.succeed(p); err != nil {
			return err
		}
	}
	return nil
}

// lightest returns the lightest part that has room, or nil. Such a part is never emitted before settle.
func (c *Cutter) lightest(among []*oldPart) (best *oldPart) {
	for _, p := range among {
		if c.hasRoom(p, p.weight) && (best == nil || p.weight < best.weight) {
			best = p
		}
	}
	return best
}
