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
	maxDepth       = 1000 // of directories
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
	d := difference{old: s.cfg.Reader(ctx, old), next: s.cfg.Reader(ctx, next), added: map[cid.Cid]bool{}}
	if err := d.compare(ctx, old, next, 0); err != nil {
		return "", err
	}
	var lost uint64
	for _, k := range d.gone {
		if d.added[k] { // it was only renamed or moved
			continue
		}
		n, err := countFiles(ctx, d.old, k, math.MaxUint64, 0)
		if err != nil {
			return "", err
		}
		lost += n
	}
	percent, enough := s.members.Authority().Policy().MassRemoval, uint64(math.MaxUint64)
	if percent > 0 {
		enough = max(fewFiles, lost*100/percent) + 1
	}
	total, err := countFiles(ctx, d.old, old, enough, 0)
	if err != nil || !isMassLoss(lost, total, percent) {
		return "", err
	}
	return fmt.Sprintf("%d of %d files were removed or changed", lost, total), nil
}

// difference collects the entries in which two trees differ.
type difference struct {
	old, next ipld.DAGService
	gone      []cid.Cid // files and directories that the next tree lacks at their path
	added     map[cid.Cid]bool
}

func (d *difference) compare(ctx context.Context, old, next cid.Cid, depth int) error {
	if old == next {
		return nil
	}
	before, err := entriesOf(ctx, d.old, old, depth)
	if err != nil {
		return err
	}
	var after map[string]cid.Cid
	if before != nil {
		if after, err = entriesOf(ctx, d.next, next, depth); err != nil {
			return err
		}
	}
	if after == nil {
		d.gone, d.added[next] = append(d.gone, old), true
		return nil
	}
	for name, k := range before {
		if other, ok := after[name]; !ok {
			d.gone = append(d.gone, k)
		} else if err := d.compare(ctx, k, other, depth+1); err != nil {
			return err
		}
	}
	for name, k := range after {
		if _, ok := before[name]; !ok {
			d.added[k] = true
		}
	}
	return nil
}

// countFiles counts the files in a tree. It stops when it has found enough.
func countFiles(ctx context.Context, dag ipld.DAGService, k cid.Cid, enough uint64, depth int) (n uint64, err error) {
	entries, err := entriesOf(ctx, dag, k, depth)
	if entries == nil {
		return 1, err
	}
	for _, child := range entries {
		more, err := countFiles(ctx, dag, child, enough-n, depth+1)
		if n += more; err != nil || n >= enough {
			return n, err
		}
	}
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
