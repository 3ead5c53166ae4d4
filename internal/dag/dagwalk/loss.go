package dagwalk

import (
	"context"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxDepth = 1000    // of directories
	maxCount = 1 << 56 // counts of files and bytes stop here, so that they cannot overflow
)

// LargeFile is the size in bytes from which a file is large.
const LargeFile = 1 << 17

// Loss is what one version has, and a later one lacks.
type Loss struct {
	Files  uint64 // number of files that were removed or changed
	Bytes  uint64 // size of the files
	Capped uint64 // the same, but no file counts more than LargeFile
	Gone   uint64 // like Bytes, but a changed file counts only as far as it has shrunk

	Content uint64 // like Bytes, without what describes the files in their blocks
}

// Minus returns a loss without a part of it.
func (l Loss) Minus(part Loss) Loss {
	rest := func(a, b uint64) uint64 { return a - min(a, b) }
	return Loss{rest(l.Files, part.Files), rest(l.Bytes, part.Bytes), rest(l.Capped, part.Capped), rest(l.Gone, part.Gone), rest(l.Content, part.Content)}
}

// Part says which files of two trees are compared.
type Part bool

// With VisibleFiles, a file that has moved into a hidden folder is lost; see pinset.IsHiddenName.
const (
	AllFiles     Part = false
	VisibleFiles Part = true
)

func (l Loss) plus(other Loss) Loss {
	sum := func(a, b uint64) uint64 { return min(a+b, maxCount) }
	return Loss{sum(l.Files, other.Files), sum(l.Bytes, other.Bytes), sum(l.Capped, other.Capped), sum(l.Gone, other.Gone), sum(l.Content, other.Content)}
}

// Losses collects the entries in which two trees differ. It looks at each directory only once,
// because a publisher can make a few blocks stand for any number of files.
type Losses struct {
	old, next ipld.NodeGetter
	part      Part
	root      link                   // of the old tree
	top       *change                // nil if the trees are equal
	changes   map[[2]cid.Cid]*change // by the old and the next CID
	added     []link                 // entries that the old tree lacks at their path
	present   map[string]bool        // what FindMoved has found in them, as CIDs and as contents

	lost    map[*change]Loss
	missing map[cid.Cid]Loss
	counted map[cid.Cid]Loss // the directories that were counted in full
}

// link is an entry of a directory.
type link struct {
	cid  cid.Cid
	size uint64 // of the DAG
}

// change is the difference between two entries at the same path.
type change struct {
	gone     []link // files and directories that the next tree lacks at their path
	replaced uint64 // size of the file that has taken the place of a file
	below    []*change
}

// FindLosses compares two trees. It reads nothing below entries with equal CIDs.
func FindLosses(ctx context.Context, old, next Tree, part Part) (d *Losses, err error) {
	d = &Losses{
		old: old.DAG, next: next.DAG, part: part,
		changes: map[[2]cid.Cid]*change{}, present: map[string]bool{}, counted: map[cid.Cid]Loss{},
	}
	if d.root, err = rootLink(ctx, d.old, old.Root); err != nil {
		return nil, err
	}

	nextRoot, err := rootLink(ctx, d.next, next.Root)
	if err != nil {
		return nil, err
	}

	d.top, err = d.compare(ctx, d.root, nextRoot, level{})
	return d, err
}

// FindMissing returns, for each old tree, the files that none of the others has at any path. A tree that
// is a single file counts without its size.
func FindMissing(ctx context.Context, old, others []Tree) ([]Loss, error) {
	d := &Losses{present: map[string]bool{}, missing: map[cid.Cid]Loss{}}
	for _, t := range others {
		d.next = t.DAG
		if err := d.notePresent(ctx, t.Root, level{}); err != nil {
			return nil, err
		}
	}

	losses := make([]Loss, len(old))
	for i, t := range old {
		d.old = t.DAG
		l, err := d.missingOf(ctx, link{cid: t.Root}, level{})
		if err != nil {
			return nil, err
		}
		losses[i] = l
	}
	return losses, nil
}

func rootLink(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (link, error) {
	if k.Type() != cid.DagProtobuf {
		return link{cid: k}, nil
	}
	node, err := dag.Get(ctx, k)
	if err != nil {
		return link{}, err
	}
	size, err := node.Size()
	return link{k, min(size, maxCount)}, err
}

// compare returns nil if the two entries are equal.
func (d *Losses) compare(ctx context.Context, old, next link, at level) (*change, error) {
	pair := [2]cid.Cid{old.cid, next.cid}
	if c := d.changes[pair]; c != nil || old.cid == next.cid {
		return c, nil
	}

	before, err := d.readEntry(ctx, d.old, old.cid, at)
	if err != nil {
		return nil, err
	}

	after, err := d.readEntry(ctx, d.next, next.cid, level{at.depth, before.below.held})
	if err != nil {
		return nil, err
	}

	c := &change{}
	d.changes[pair] = c
	if before.entries == nil || after.entries == nil {
		if before.content != after.content { // otherwise only the date or the mode has changed
			c.gone = []link{old}
			c.replaced = next.size
			d.added = append(d.added, next)
		}
		return c, nil
	}

	for name, l := range before.entries {
		if other, ok := after.entries[name]; !ok {
			c.gone = append(c.gone, l)
		} else if below, err := d.compare(ctx, l, other, after.below); err != nil {
			return nil, err
		} else if below != nil {
			c.below = append(c.below, below)
		}
	}

	for name, l := range after.entries {
		if _, ok := before.entries[name]; !ok {
			d.added = append(d.added, l)
		}
	}
	return c, nil
}

// FindMoved notes everything in the added entries, so that it does not count as lost.
func (d *Losses) FindMoved(ctx context.Context) error {
	for _, l := range d.added {
		if err := d.notePresent(ctx, l.cid, level{}); err != nil {
			return err
		}
	}
	return nil
}

func (d *Losses) notePresent(ctx context.Context, k cid.Cid, at level) error {
	if d.present[k.KeyString()] {
		return nil
	}
	e, err := d.readEntry(ctx, d.next, k, at)
	if err != nil {
		return err
	}

	d.present[k.KeyString()] = true
	if e.entries == nil {
		d.present[e.content] = true
	}

	for _, l := range e.entries {
		if err := d.notePresent(ctx, l.cid, e.below); err != nil {
			return err
		}
	}
	return nil
}

// Total adds up what the old tree has lost.
func (d *Losses) Total(ctx context.Context) (Loss, error) {
	d.lost = map[*change]Loss{}
	d.missing = map[cid.Cid]Loss{}
	if d.top == nil {
		return Loss{}, nil
	}
	return d.lostBy(ctx, d.top)
}

func (d *Losses) lostBy(ctx context.Context, c *change) (sum Loss, err error) {
	if l, known := d.lost[c]; known {
		return l, nil
	}
	for _, entry := range c.gone {
		l, err := d.missingOf(ctx, entry, level{})
		if err != nil {
			return sum, err
		}
		l.Gone -= min(l.Gone, c.replaced)
		sum = sum.plus(l)
	}

	for _, below := range c.below {
		l, err := d.lostBy(ctx, below)
		if err != nil {
			return sum, err
		}
		sum = sum.plus(l)
	}

	d.lost[c] = sum
	return sum, nil
}

// missingOf adds up the files in an entry of the old tree that are not known to be elsewhere.
func (d *Losses) missingOf(ctx context.Context, of link, at level) (sum Loss, err error) {
	if l, known := d.missing[of.cid]; known || d.present[of.cid.KeyString()] {
		return l, nil
	}
	e, err := d.readEntry(ctx, d.old, of.cid, at)
	if err != nil {
		return sum, err
	}
	if e.entries == nil && !d.present[e.content] {
		sum = e.lossAs(of)
	}

	for _, child := range e.entries {
		l, err := d.missingOf(ctx, child, e.below)
		if err != nil {
			return sum, err
		}
		sum = sum.plus(l)
	}

	d.missing[of.cid] = sum
	return sum, nil
}

// Size returns the declared size of the old tree, in bytes.
func (d *Losses) Size() uint64 { return d.root.size }

// Count returns what losing all of the old tree would be. It stops when it has found enough files and bytes.
func (d *Losses) Count(ctx context.Context, enough Loss) (Loss, error) {
	return d.count(ctx, d.root, enough, level{})
}

func (d *Losses) count(ctx context.Context, of link, enough Loss, at level) (sum Loss, err error) {
	if l, known := d.counted[of.cid]; known {
		return l, nil
	}
	e, err := d.readEntry(ctx, d.old, of.cid, at)
	if e.entries == nil {
		return e.lossAs(of), err
	}

	for _, child := range e.entries {
		more, err := d.count(ctx, child, enough.Minus(sum), e.below)
		sum = sum.plus(more)
		if err != nil || enough.Minus(sum) == (Loss{}) {
			return sum, err
		}
	}

	d.counted[of.cid] = sum
	return sum, nil
}

// treeEntry is a directory or a file.
type treeEntry struct {
	entries map[string]link // by their names; nil for a file
	content string          // the same for files that differ only in date and mode; "" for a directory
	below   level           // of the entries
	size    uint64          // of a file's content, unless it is a raw block
}

// lossAs returns the loss of a file.
func (e treeEntry) lossAs(of link) Loss {
	if of.cid.Type() != cid.DagProtobuf {
		e.size = of.size
	}
	return Loss{Files: 1, Bytes: of.size, Capped: min(of.size, LargeFile), Gone: of.size, Content: min(e.size, maxCount)}
}

// level is the position of a walk in a tree.
type level struct {
	depth int
	held  dagblock.Held
}

func (d *Losses) readEntry(ctx context.Context, dag ipld.NodeGetter, k cid.Cid, at level) (treeEntry, error) {
	if at.depth > maxDepth {
		return treeEntry{}, pinset.Invalid("it has more than %d levels of directories", maxDepth)
	}
	if err := ctx.Err(); err != nil {
		return treeEntry{}, err
	}
	const file = "content " // makes a content differ from all CIDs
	if k.Type() != cid.DagProtobuf {
		return treeEntry{content: file + string(k.Hash()), below: at}, nil
	}

	nd, err := dag.Get(ctx, k)
	if err != nil {
		return treeEntry{}, err
	}
	var described pinset.Link
	unixfs.Describe(&described, nd)
	if !described.Dir {
		return treeEntry{content: file + unixfs.ContentOf(nd), below: at, size: described.Size}, nil
	}

	links, err := unixfs.EntriesOf(ctx, dag, nd)
	if err != nil {
		return treeEntry{}, err
	}
	held, err := at.held.AddLinks(links)
	if err != nil {
		return treeEntry{}, err
	}

	entries := make(map[string]link, len(links))
	for _, l := range links {
		if d.part == AllFiles || !pinset.IsHiddenName(l.Name) {
			entries[l.Name] = link{l.Cid, min(l.Size, maxCount)}
		}
	}
	return treeEntry{entries: entries, below: level{at.depth + 1, held}}, nil
}
