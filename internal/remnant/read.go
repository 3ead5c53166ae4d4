package remnant

import (
	"context"
	"path"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/pinset"
)

// The functions in this file read few blocks, so they also suit a peer that does not hold the remnant.

// GetBlock returns the data of a block. It must not wait for one that nobody has.
type GetBlock func(context.Context, cid.Cid) ([]byte, error)

// maxKept limits the links of a remnant that a peer reads.
const maxKept = 4 << 20

// ownLinks returns the links in a remnant's own block. isOwn is false for every other block.
func ownLinks(ctx context.Context, get GetBlock, k cid.Cid) (links []cid.Cid, isOwn bool, err error) {
	if k.Type() != cid.DagProtobuf {
		return nil, false, nil
	}
	data, err := get(ctx, k)
	if err != nil {
		return nil, false, err
	}

	all, isOwn := LinksOf(data)
	for _, l := range all {
		links = append(links, l.Cid)
	}
	return links, isOwn, nil
}

// linksOf returns the subtrees and single blocks of a remnant. The error is KindInvalid unless Wrap
// has made it, so its own blocks hide nothing else.
func linksOf(ctx context.Context, get GetBlock, root cid.Cid) ([]cid.Cid, error) {
	for level := []cid.Cid{root}; ; {
		var below []cid.Cid
		for _, k := range level {
			links, isOwn, err := ownLinks(ctx, get, k)
			if err != nil {
				return nil, err
			}
			if !isOwn || len(links) == 0 || len(below) > maxKept {
				return level, checkWrapped(root, level)
			}
			below = append(below, links...)
		}
		level = below
	}
}

func checkWrapped(root cid.Cid, links []cid.Cid) error {
	w, err := Wrap(links, nil)
	if err == nil && !w.Root.Equals(pinset.V1(root)) {
		return pinset.Invalid("%s is no remnant", root)
	}
	return err
}

// Contains reports whether a remnant has every block of another one.
func Contains(ctx context.Context, get GetBlock, large, small cid.Cid) (bool, error) {
	links, err := linksOf(ctx, get, small)
	if err != nil {
		return false, err
	}
	wanted := make(map[cid.Cid]bool, len(links))
	for _, k := range links {
		wanted[k] = true
	}

	// What the two have in common is read last, because it rarely contains what is still wanted.
	var common []cid.Cid
	next, err := linksOf(ctx, get, large)
	for seen := cid.NewSet(); err == nil; {
		var fresh []cid.Cid
		for _, k := range next {
			k = pinset.V1(k)
			isFirst := seen.Visit(k)
			if isFirst && wanted[k] {
				common = append(common, k)
			} else if isFirst {
				fresh = append(fresh, k)
			}
			delete(wanted, k)
			delete(wanted, parts.Raw(k))
		}

		if len(fresh) == 0 {
			fresh, common = common, nil
		}
		if len(wanted) == 0 || len(fresh) == 0 {
			return len(wanted) == 0, nil
		}
		next, err = linksBelow(ctx, get, fresh)
	}
	return false, err
}

func linksBelow(ctx context.Context, get GetBlock, blocks []cid.Cid) (below []cid.Cid, err error) {
	for _, k := range blocks {
		if k.Type() == cid.Raw {
			continue
		}
		data, err := get(ctx, k)
		if err != nil {
			return nil, err
		}

		links, err := dagwalk.Links(k, data)
		if err != nil {
			return nil, err
		}
		for _, l := range links {
			below = append(below, l.CID)
		}
	}
	return below, nil
}

// Gap is a file or folder of which a remnant lacks something.
type Gap struct {
	Path    string // below the DAG's root; "" for the root itself
	HasSome bool   // whether the remnant has some of its blocks
}

// Gaps returns what a remnant lacks of the DAG below root. A folder that occurs twice is listed once.
// The error is KindInvalid if the remnant links to anything that is not in this DAG.
func Gaps(ctx context.Context, get GetBlock, remnant, root cid.Cid) ([]Gap, error) {
	o, err := outlineOf(ctx, get, remnant, root)
	if err != nil {
		return nil, err
	}
	return o.gaps, nil
}

// Holes is like Gaps, but returns the links that lead out of the remnant. Some can occur twice.
func Holes(ctx context.Context, get GetBlock, remnant, root cid.Cid) ([]cid.Cid, error) {
	o, err := outlineOf(ctx, get, remnant, root)
	if err != nil {
		return nil, err
	}
	return o.holes, nil
}

// Content returns the subtrees and single blocks of a remnant.
func Content(ctx context.Context, get GetBlock, remnant cid.Cid) ([]cid.Cid, error) {
	return linksOf(ctx, get, remnant)
}

func outlineOf(ctx context.Context, get GetBlock, remnant, root cid.Cid) (*outline, error) {
	links, err := linksOf(ctx, get, remnant)
	if err != nil {
		return nil, err
	}
	o := &outline{get: get, kept: map[cid.Cid]bool{}, reached: cid.NewSet(), read: cid.NewSet()}
	for _, k := range links {
		o.kept[k] = true
	}

	for o.todo = []entry{{cid: pinset.V1(root)}}; len(o.todo) > 0; o.todo = o.todo[1:] {
		if err := o.visit(ctx, o.todo[0]); err != nil {
			return nil, err
		}
	}
	if o.reached.Len() < len(o.kept) {
		return nil, pinset.Invalid("%s is no remnant of %s", remnant, root)
	}
	return o, nil
}

// outline walks the blocks that a remnant has without all that is below them.
type outline struct {
	get           GetBlock
	kept          map[cid.Cid]bool // the links of the remnant
	reached, read *cid.Set
	todo          []entry
	gaps          []Gap
	holes         []cid.Cid
}

type entry struct {
	cid      cid.Cid
	path     string
	isInside bool // whether the block is a further one of the file or folder at path
	isListed bool // whether gaps has the path already
}

func (o *outline) visit(ctx context.Context, e entry) error {
	if o.kept[e.cid] {
		o.reached.Add(e.cid)
		return nil
	}
	if !o.kept[parts.Raw(e.cid)] {
		o.holes = append(o.holes, e.cid)
		o.list(e, e.isInside)
		return nil
	}

	o.reached.Add(parts.Raw(e.cid))
	data, err := o.get(ctx, e.cid)
	if err != nil {
		return err
	}
	links, err := dagwalk.Links(e.cid, data)
	if err != nil {
		return err
	}

	kind, prefix := kindOf(e.cid, data)
	if kind == file {
		o.list(e, true)
	}
	if !o.read.Visit(e.cid) {
		return nil
	}
	for _, l := range links {
		below := entry{cid: pinset.V1(l.CID), path: e.path, isInside: true, isListed: e.isListed || kind == file}
		if !below.isListed && len(l.Name) > prefix {
			below.path, below.isInside = path.Join(e.path, l.Name[prefix:]), false
		}
		o.todo = append(o.todo, below)
	}
	return nil
}

func (o *outline) list(e entry, hasSome bool) {
	gap := Gap{Path: e.path, HasSome: hasSome}
	isRepeat := len(o.gaps) > 0 && o.gaps[len(o.gaps)-1] == gap
	if !e.isListed && !isRepeat {
		o.gaps = append(o.gaps, gap)
	}
}
