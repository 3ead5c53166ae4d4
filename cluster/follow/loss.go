package follow

import (
	"context"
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
	maxFiles       = 1 << 50 // counts stop here, so that they cannot overflow
)

// isEmpty reports whether a CID stands for an empty directory or an empty file.
func isEmpty(k cid.Cid) bool {
	empty := [][]byte{nil, unixfs.EmptyDirNode().RawData(), merkledag.NodeWithData(unixfs.FilePBData(nil, 0)).RawData()}
	return slices.ContainsFunc(empty, func(data []byte) bool {
		sum, err := k.Prefix().Sum(data)
		return err == nil && sum == k
	})
}

// suddenLoss describes what the next version lacks, if that is more than the policy mass_removal
// allows. Otherwise it returns "". Its work grows with the change, and not with the size of the
// versions.
func (s source) suddenLoss(ctx context.Context, old, next cid.Cid) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	d := difference{
		old: s.cfg.Reader(ctx, old), next: s.cfg.Reader(ctx, next),
		added: map[cid.Cid]bool{}, changes: map[[2]cid.Cid]*change{}, files: map[cid.Cid]uint64{},
	}
	root, err := d.compare(ctx, old, next, 0)
	if err != nil {
		return "", err
	}
	lost, err := d.countLost(ctx, root)
	if err != nil {
		return "", err
	}
	percent, enough := s.members.Authority().Policy().MassRemoval, uint64(math.MaxUint64)
	if percent > 0 {
		enough = max(fewFiles, lost*100/percent) + 1
	}
	total, err := d.countFiles(ctx, old, enough, 0)
	if err != nil || !isMassLoss(lost, total, percent) {
		return "", err
	}
	return fmt.Sprintf("%d of %d files were removed or changed", lost, total), nil
}

// difference collects the entries in which two trees differ. It looks at each directory only once,
// because a publisher can make a few blocks stand for any number of files.
type difference struct {
	old, next ipld.DAGService
	added     map[cid.Cid]bool
	changes   map[[2]cid.Cid]*change // by the old and the next CID
	files     map[cid.Cid]uint64     // number of files in the directories that were counted in full
}

// change is the difference between two entries at the same path.
type change struct {
	gone    []cid.Cid // files and directories that the next tree lacks at their path
	below   []*change
	counted bool
	lost    uint64 // number of files; valid if counted
}

// compare returns nil if the two entries are equal.
func (d *difference) compare(ctx context.Context, old, next cid.Cid, depth int) (*change, error) {
	if c := d.changes[[2]cid.Cid{old, next}]; c != nil || old == next {
		return c, nil
	}
	before, err := entriesOf(ctx, d.old, old, depth)
	if err != nil {
		return nil, err
	}
	var after map[string]cid.Cid
	if before != nil {
		if after, err = entriesOf(ctx, d.next, next, depth); err != nil {
			return nil, err
		}
	}
	c := &change{}
	if d.changes[[2]cid.Cid{old, next}] = c; after == nil {
		c.gone, d.added[next] = []cid.Cid{old}, true
		return c, nil
	}
	for name, k := range before {
		if other, ok := after[name]; !ok {
			c.gone = append(c.gone, k)
		} else if below, err := d.compare(ctx, k, other, depth+1); err != nil {
			return nil, err
		} else if below != nil {
			c.below = append(c.below, below)
		}
	}
	for name, k := range after {
		if _, ok := before[name]; !ok {
			d.added[k] = true
		}
	}
	return c, nil
}

// countLost counts the files that a change has lost. Call it after the whole trees were compared.
func (d *difference) countLost(ctx context.Context, c *change) (uint64, error) {
	if c == nil {
		return 0, nil
	}
	if c.counted {
		return c.lost, nil
	}
	for _, k := range c.gone {
		if d.added[k] { // it was only renamed or moved
			continue
		}
		n, err := d.countFiles(ctx, k, math.MaxUint64, 0)
		if err != nil {
			return 0, err
		}
		c.lost = min(c.lost+n, maxFiles)
	}
	for _, below := range c.below {
		n, err := d.countLost(ctx, below)
		if err != nil {
			return 0, err
		}
		c.lost = min(c.lost+n, maxFiles)
	}
	c.counted = true
	return c.lost, nil
}

// countFiles counts the files in a tree. It stops when it has found enough.
func (d *difference) countFiles(ctx context.Context, k cid.Cid, enough uint64, depth int) (n uint64, err error) {
	if n, known := d.files[k]; known {
		return n, nil
	}
	entries, err := entriesOf(ctx, d.old, k, depth)
	if entries == nil {
		return 1, err
	}
	for _, child := range entries {
		more, err := d.countFiles(ctx, child, enough-n, depth+1)
		if n = min(n+more, maxFiles); err != nil || n >= enough {
			return n, err
		}
	}
	d.files[k] = n
	return n, nil
}

// entriesOf returns the entries of a directory by their names, or nil if k is not a directory.
func entriesOf(ctx context.Context, dag ipld.DAGService, k cid.Cid, depth int) (map[string]cid.Cid, error) {
	if depth > maxDepth {
		return nil, pinset.Invalid("it has more than %d levels of directories", maxDepth)
	}
	if err := ctx.Err(); err != nil || k.Type() != cid.DagProtobuf {
		return nil, err
	}
	node, err := dag.Get(ctx, k)
	if err != nil {
		return nil, err
	}
	dir, err := uio.NewDirectoryFromNode(dag, node)
	if err != nil { // a file, or data that is not UnixFS
		return nil, nil
	}
	entries := map[string]cid.Cid{}
	err = dir.ForEachLink(ctx, func(l *ipld.Link) error {
		entries[l.Name] = l.Cid
		return nil
	})
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	return entries, nil
}
