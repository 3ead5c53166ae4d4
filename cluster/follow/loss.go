package follow

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

const (
	compareTimeout = time.Hour
	maxDepth       = 1000    // of directories
	maxCount       = 1 << 56 // counts of files and bytes stop here, so that they cannot overflow
	fewBytes       = 1 << 20 // a source may always lose this many bytes
	largeFile      = 1 << 17 // size in bytes from which a file is large
	fewOfAll       = 5       // from this number of files on, it is a large loss to lose nearly all
)

// isEmpty reports whether a CID stands for an empty directory or an empty file.
func isEmpty(k cid.Cid) bool {
	empty := [][]byte{nil, unixfs.EmptyDirNode().RawData(), merkledag.NodeWithData(unixfs.FilePBData(nil, 0)).RawData()}
	return slices.ContainsFunc(empty, func(data []byte) bool {
		sum, err := k.Prefix().Sum(data)
		return err == nil && sum == k
	})
}

// loss is what one version has, and a later one lacks.
type loss struct {
	files uint64 // number of files that were removed or changed
	large uint64 // how many of them are large
	bytes uint64 // size of the files
	gone  uint64 // the same, but a changed file counts only as far as it has shrunk
	text  string // describes a large loss; "" for others
}

func (l loss) plus(other loss) loss {
	sum := func(a, b uint64) uint64 { return min(a+b, maxCount) }
	return loss{files: sum(l.files, other.files), large: sum(l.large, other.large), bytes: sum(l.bytes, other.bytes), gone: sum(l.gone, other.gone)}
}

// largeLoss returns what a later version lacks. The result has a text if that is more than the
// policy mass_removal allows. The work grows with the change, and not with the size of the versions.
func (s source) largeLoss(ctx context.Context, old, next cid.Cid) (loss, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	percent := s.members.Authority().Policy().MassRemoval
	d, err := s.differenceOf(ctx, old, next)
	if err != nil {
		return loss{}, err
	}
	if l, err := d.judge(ctx, percent); err != nil || l.text == "" {
		return l, err
	}
	if err := d.findMoved(ctx); err != nil { // this reads all new files, so it comes last
		return loss{}, err
	}
	return d.judge(ctx, percent)
}

// difference collects the entries in which two trees differ. It looks at each directory only once,
// because a publisher can make a few blocks stand for any number of files.
type difference struct {
	old, next ipld.DAGService
	root      link                   // of the old tree
	top       *change                // nil if the trees are equal
	changes   map[[2]cid.Cid]*change // by the old and the next CID
	added     []link                 // entries that the old tree lacks at their path
	present   map[string]bool        // what findMoved has found in them, as CIDs and as contents

	lost    map[*change]loss
	missing map[cid.Cid]loss
	files   map[cid.Cid]uint64 // number of files in the directories that were counted in full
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

func (s source) differenceOf(ctx context.Context, old, next cid.Cid) (d *difference, err error) {
	d = &difference{
		old: s.cfg.Reader(ctx, old), next: s.cfg.Reader(ctx, next),
		changes: map[[2]cid.Cid]*change{}, present: map[string]bool{}, files: map[cid.Cid]uint64{},
	}
	if d.root, err = rootLink(ctx, d.old, old); err != nil {
		return nil, err
	}
	nextRoot, err := rootLink(ctx, d.next, next)
	if err != nil {
		return nil, err
	}
	d.top, err = d.compare(ctx, d.root, nextRoot, 0)
	return d, err
}

func rootLink(ctx context.Context, dag ipld.DAGService, k cid.Cid) (link, error) {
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
func (d *difference) compare(ctx context.Context, old, next link, depth int) (*change, error) {
	pair := [2]cid.Cid{old.cid, next.cid}
	if c := d.changes[pair]; c != nil || old.cid == next.cid {
		return c, nil
	}
	before, err := readEntry(ctx, d.old, old.cid, depth)
	if err != nil {
		return nil, err
	}
	after, err := readEntry(ctx, d.next, next.cid, depth)
	if err != nil {
		return nil, err
	}
	c := &change{}
	d.changes[pair] = c
	if before.entries == nil || after.entries == nil {
		if before.content != after.content { // otherwise only the date or the mode has changed
			c.gone, c.replaced, d.added = []link{old}, next.size, append(d.added, next)
		}
		return c, nil
	}
	for name, l := range before.entries {
		if other, ok := after.entries[name]; !ok {
			c.gone = append(c.gone, l)
		} else if below, err := d.compare(ctx, l, other, depth+1); err != nil {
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

// findMoved notes everything in the added entries, so that it does not count as lost.
func (d *difference) findMoved(ctx context.Context) error {
	for _, l := range d.added {
		if err := d.notePresent(ctx, l.cid, 0); err != nil {
			return err
		}
	}
	return nil
}

func (d *difference) notePresent(ctx context.Context, k cid.Cid, depth int) error {
	if d.present[k.KeyString()] {
		return nil
	}
	e, err := readEntry(ctx, d.next, k, depth)
	if err != nil {
		return err
	}
	d.present[k.KeyString()] = true
	if e.entries == nil {
		d.present[e.content] = true
	}
	for _, l := range e.entries {
		if err := d.notePresent(ctx, l.cid, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// judge returns the loss, with a text if it is more than the given percentage.
func (d *difference) judge(ctx context.Context, percent uint64) (loss, error) {
	l, err := d.total(ctx)
	if err != nil || l.files == 0 {
		return l, err
	}
	enough := uint64(math.MaxUint64)
	if percent > 0 {
		enough = max(fewFiles, l.files*100/percent) + 1
	}
	files, err := d.countFiles(ctx, d.root.cid, enough, 0)
	nearlyAll := l.files >= fewOfAll && l.files*100 > files*max(percent, 90)
	nearlyAllBytes := l.large >= fewOfAll && min(l.bytes, d.root.size)*100 > d.root.size*max(percent, 90) // one database can change in each pass
	switch {
	case err != nil:
	case isMassLoss(l.files, files, percent) || nearlyAll:
		l.text = fmt.Sprintf("%d of %d files were removed or changed", l.files, files)
	case l.gone > fewBytes && min(l.gone, d.root.size)*100 > d.root.size*percent:
		l.text = fmt.Sprintf("%s of %s are gone, in %s", pinset.FormatSize(l.gone), pinset.FormatSize(d.root.size), counted(int(l.files), "file"))
	case nearlyAllBytes:
		l.text = fmt.Sprintf("%s of %s were removed or changed, in %d files", pinset.FormatSize(l.bytes), pinset.FormatSize(d.root.size), l.files)
	}
	return l, err
}

// total adds up what the old tree has lost.
func (d *difference) total(ctx context.Context) (loss, error) {
	d.lost, d.missing = map[*change]loss{}, map[cid.Cid]loss{}
	if d.top == nil {
		return loss{}, nil
	}
	return d.lostBy(ctx, d.top)
}

func (d *difference) lostBy(ctx context.Context, c *change) (sum loss, err error) {
	if l, known := d.lost[c]; known {
		return l, nil
	}
	for _, entry := range c.gone {
		l, err := d.missingOf(ctx, entry, 0)
		if err != nil {
			return sum, err
		}
		l.gone -= min(l.gone, c.replaced)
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
func (d *difference) missingOf(ctx context.Context, at link, depth int) (sum loss, err error) {
	if l, known := d.missing[at.cid]; known || d.present[at.cid.KeyString()] {
		return l, nil
	}
	e, err := readEntry(ctx, d.old, at.cid, depth)
	if err != nil {
		return sum, err
	}
	if e.entries == nil && !d.present[e.content] {
		sum = loss{files: 1, bytes: at.size, gone: at.size}
		if at.size >= largeFile {
			sum.large = 1
		}
	}
	for _, child := range e.entries {
		l, err := d.missingOf(ctx, child, depth+1)
		if err != nil {
			return sum, err
		}
		sum = sum.plus(l)
	}
	d.missing[at.cid] = sum
	return sum, nil
}

// countFiles counts the files in a tree. It stops when it has found enough.
func (d *difference) countFiles(ctx context.Context, k cid.Cid, enough uint64, depth int) (n uint64, err error) {
	if n, known := d.files[k]; known {
		return n, nil
	}
	e, err := readEntry(ctx, d.old, k, depth)
	if e.entries == nil {
		return 1, err
	}
	for _, child := range e.entries {
		more, err := d.countFiles(ctx, child.cid, enough-n, depth+1)
		n = min(n+more, maxCount)
		if err != nil || n >= enough {
			return n, err
		}
	}
	d.files[k] = n
	return n, nil
}

// treeEntry is a directory or a file.
type treeEntry struct {
	entries map[string]link // by their names; nil for a file
	content string          // the same for files that differ only in date and mode; "" for a directory
}

func readEntry(ctx context.Context, dag ipld.DAGService, k cid.Cid, depth int) (treeEntry, error) {
	if depth > maxDepth {
		return treeEntry{}, pinset.Invalid("it has more than %d levels of directories", maxDepth)
	}
	if err := ctx.Err(); err != nil || k.Type() != cid.DagProtobuf {
		return treeEntry{content: k.Hash().HexString()}, err
	}
	node, err := dag.Get(ctx, k)
	if err != nil {
		return treeEntry{}, err
	}
	dir, err := uio.NewDirectoryFromNode(dag, node)
	if err != nil { // a file, or data that is not UnixFS
		return treeEntry{content: contentOf(node)}, nil
	}
	entries := map[string]link{}
	err = dir.ForEachLink(ctx, func(l *ipld.Link) error {
		entries[l.Name] = link{l.Cid, min(l.Size, maxCount)}
		return nil
	})
	if err = errors.Join(err, ctx.Err()); err != nil {
		return treeEntry{}, err
	}
	return treeEntry{entries: entries}, nil
}

// contentOf returns a multihash of a file's data and links, in hexadecimal digits. A file of one
// chunk gets that of its raw block, so the result does not depend on whether it has a date.
func contentOf(node ipld.Node) string {
	file, err := unixfs.ExtractFSNode(node)
	if err != nil {
		return node.Cid().Hash().HexString()
	}
	links := node.Links()
	if len(links) == 1 && len(file.Data()) == 0 {
		return links[0].Cid.Hash().HexString()
	}
	sum := sha256.New()
	sum.Write(file.Data())
	for _, l := range links {
		sum.Write(l.Cid.Hash())
	}
	return fmt.Sprintf("1220%x", sum.Sum(nil))
}
