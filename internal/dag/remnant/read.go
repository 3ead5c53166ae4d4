package remnant

import (
	"cmp"
	"context"
	"path"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

// The functions in this file read few blocks, so they also suit a peer that does not hold the remnant.

// GetBlock returns the data of a block. It must not wait for one that nobody has.
type GetBlock func(context.Context, cid.Cid) ([]byte, error)

// maxKept limits the links of a remnant that a peer reads.
const maxKept = 2 << 20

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
	seen := dagwalk.Set{}
	for level := []cid.Cid{root}; ; {
		var below []cid.Cid
		for _, k := range level {
			links, isOwn, err := ownLinks(ctx, get, k)
			if err != nil {
				return nil, err
			}
			if !isOwn || len(links) == 0 {
				return level, checkWrapped(root, level)
			}
			if len(links) > maxLinks || !seen.Visit(k) { // a few blocks could stand for any number of links
				return nil, pinset.Invalid("%s is no remnant", root)
			}
			if len(below)+len(links) > maxKept {
				return nil, pinset.Errorf(pinset.KindRefused, "the remnant %s has more than %d links", root, maxKept)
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
	var fresh, common []cid.Cid
	seen := dagwalk.Set{}
	note := func(k cid.Cid) {
		k = pinset.V1(k)
		switch {
		case k.Type() == cid.Raw || !seen.Visit(k):
		case wanted[k]:
			common = append(common, k)
		default:
			fresh = append(fresh, k)
		}
		delete(wanted, k)
		delete(wanted, parts.Raw(k))
	}

	if links, err = linksOf(ctx, get, large); err != nil {
		return false, err
	}
	for _, k := range links {
		note(k)
	}

	for len(wanted) > 0 && len(fresh)+len(common) > 0 {
		if len(fresh) == 0 {
			fresh, common = common, nil
		}
		if len(fresh) > maxKept {
			return false, dagblock.ErrTooLarge
		}

		below, _, err := readLinks(ctx, get, fresh[0])
		if err != nil {
			return false, err
		}
		fresh = fresh[1:]
		for _, l := range below {
			note(l.CID)
		}
	}
	return len(wanted) == 0, nil
}

func readLinks(ctx context.Context, get GetBlock, k cid.Cid) (links []pinset.Link, data []byte, err error) {
	if data, err = get(ctx, k); err == nil {
		links, err = dagwalk.Links(k, data)
	}
	return links, data, err
}

// Gap is a file or folder of which a remnant lacks something.
type Gap struct {
	Path    string // below the DAG's root; "" for the root itself
	HasSome bool   // whether the remnant has some of its blocks
}

// GapList collects gaps. A few blocks can describe any number of them, with paths of any length.
type GapList struct {
	All  []Gap
	held dagblock.Held
}

// Add appends a gap, unless it repeats the last one. The error is dagblock.ErrTooLarge if the list is too large.
func (l *GapList) Add(gap Gap) (err error) {
	if len(l.All) > 0 && l.All[len(l.All)-1] == gap {
		return nil
	}
	if l.held, err = l.held.Add(1, len(gap.Path)); err == nil {
		l.All = append(l.All, gap)
	}
	return err
}

// Gaps returns what a remnant lacks of the DAG below root. A folder that occurs twice is listed once.
// The error is KindInvalid if the remnant links to anything that is not in this DAG.
func Gaps(ctx context.Context, get GetBlock, remnant, root cid.Cid) ([]Gap, error) {
	var gaps GapList
	o := outline{get: get, onGap: func(at *name, hasSome bool) error { return gaps.Add(Gap{at.path(), hasSome}) }}
	if err := o.walk(ctx, remnant, root); err != nil {
		return nil, err
	}
	return gaps.All, nil
}

// Holes is like Gaps, but returns the links that lead out of the remnant.
func Holes(ctx context.Context, get GetBlock, remnant, root cid.Cid) (holes []cid.Cid, err error) {
	var held dagblock.Held
	seen := dagwalk.Set{}
	o := outline{get: get, onHole: func(k cid.Cid) (err error) {
		if seen.Visit(k) {
			holes = append(holes, k)
			held, err = held.Add(0, 2*k.ByteLen())
		}
		return err
	}}
	if err := o.walk(ctx, remnant, root); err != nil {
		return nil, err
	}
	return holes, nil
}

// Content returns the subtrees and single blocks of a remnant.
func Content(ctx context.Context, get GetBlock, remnant cid.Cid) ([]cid.Cid, error) {
	return linksOf(ctx, get, remnant)
}

// outline walks the blocks that a remnant has without all that is below them.
type outline struct {
	get    GetBlock
	onGap  func(at *name, hasSome bool) error // if it is nil, the walk keeps no names
	onHole func(cid.Cid) error                // can be nil

	kept, reached dagwalk.Set // the links of the remnant, and those of them that are in the DAG
	queued        dagwalk.Set
	kinds         map[cid.Cid]kind // of the blocks that were read; only for onGap
	todo          []entry
	held          dagblock.Held
}

type entry struct {
	cid      cid.Cid
	name     *name // nil for the root
	isInside bool  // whether the block is a further one of the file or folder with this name
	isListed bool  // whether onGap has had the name already
}

// name is the end of a path. Entries share the rest, which can be far longer than their blocks.
type name struct {
	folder *name
	text   string
}

func (n *name) path() string {
	var names []string
	for ; n != nil; n = n.folder {
		names = append(names, n.text)
	}
	slices.Reverse(names)
	return path.Join(names...)
}

func (o *outline) walk(ctx context.Context, remnant, root cid.Cid) error {
	links, err := linksOf(ctx, o.get, remnant)
	if err != nil {
		return err
	}
	o.kept = dagwalk.Set{}
	o.reached = dagwalk.Set{}
	o.queued = dagwalk.Set{}
	o.kinds = map[cid.Cid]kind{}
	for _, k := range links {
		o.kept.Visit(k)
	}

	err = o.reach(entry{cid: pinset.V1(root)})
	for ; err == nil && len(o.todo) > 0; o.todo = o.todo[1:] {
		err = o.open(ctx, o.todo[0])
	}
	if err == nil && len(o.reached) < len(o.kept) {
		return pinset.Invalid("%s is no remnant of %s", remnant, root)
	}
	return err
}

// reach looks at a link, and queues it if the remnant has only a part of its DAG.
func (o *outline) reach(e entry) (err error) {
	if o.kept.Has(e.cid) {
		o.reached.Visit(e.cid)
		return nil
	}
	if !o.kept.Has(parts.Raw(e.cid)) {
		if o.onHole != nil {
			err = o.onHole(e.cid)
		}
		return cmp.Or(err, o.list(e, e.isInside))
	}

	o.reached.Visit(parts.Raw(e.cid))
	if isNew := o.queued.Visit(e.cid); !isNew && (o.onGap == nil || e.isListed) {
		return nil
	}
	o.todo = append(o.todo, e)

	bytes := 0
	if e.name != nil && !e.isInside {
		bytes = len(e.name.text)
	}
	o.held, err = o.held.Add(1, bytes)
	return err
}

func (o *outline) open(ctx context.Context, e entry) error {
	if kind, wasRead := o.kinds[e.cid]; wasRead {
		if kind == file {
			return o.list(e, true)
		}
		return nil
	}

	links, data, err := readLinks(ctx, o.get, e.cid)
	if err != nil {
		return err
	}
	kind := file
	prefix := 0
	if o.onGap != nil {
		kind, prefix = kindOf(e.cid, data)
		o.kinds[e.cid] = kind
	}
	if kind == file {
		if err := o.list(e, true); err != nil {
			return err
		}
	}

	for _, l := range links {
		below := entry{cid: pinset.V1(l.CID), name: e.name, isInside: true, isListed: e.isListed || kind == file}
		if !below.isListed && len(l.Name) > prefix {
			below.name = &name{e.name, l.Name[prefix:]}
			below.isInside = false
		}
		if err := o.reach(below); err != nil {
			return err
		}
	}
	return nil
}

func (o *outline) list(e entry, hasSome bool) error {
	if e.isListed || o.onGap == nil {
		return nil
	}
	return o.onGap(e.name, hasSome)
}
