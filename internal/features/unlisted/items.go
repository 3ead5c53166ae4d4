package unlisted

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func (it Item) title() string { return cmp.Or(it.Name, it.CID) }

// lister returns the unlisted data in one place.
type lister func(context.Context) ([]pinset.Unlisted, error)

// pausing returns a lister that does not look again for some time after it has found nothing.
// It also lists nothing while isDue returns false.
func (list lister) pausing(pause time.Duration, isDue func() bool) lister {
	var until time.Time
	return func(ctx context.Context) ([]pinset.Unlisted, error) {
		if time.Now().Before(until) || !isDue() {
			return nil, nil
		}
		found, err := list(ctx)
		if err == nil && len(found) == 0 {
			until = time.Now().Add(pause)
		}
		return found, err
	}
}

// roots returns all DAGs that this peer keeps without knowing a pin for them. nodePins lists
// those among the pins of the IPFS node.
func (fd *Finder) roots(ctx context.Context, nodePins lister) (roots []root, err error) {
	lists := []lister{inLedger: fd.cfg.Tracker.Unlisted, onNode: nodePins, onDisk: fd.found}
	for i, list := range lists {
		all, err := list(ctx)
		if err != nil {
			return nil, err
		}
		for _, u := range all {
			roots = append(roots, root{u.CID, u.Mode, fd.nameOf(u), source(i)})
		}
	}
	return roots, nil
}

func (fd *Finder) nameOf(u pinset.Unlisted) string {
	if fd.cfg.Folder == nil {
		return u.Name
	}
	return cmp.Or(fd.cfg.Folder.LabelOf(u.CID), u.Name)
}

func (fd *Finder) found(ctx context.Context) (all []pinset.Unlisted, err error) {
	if fd.cfg.Folder == nil {
		return nil, nil
	}
	for pin, err := range fd.cfg.Folder.Unlisted(ctx) {
		if err != nil {
			return nil, err
		}
		name, _ := pinset.NameInCluster(pin.Name)
		all = append(all, pinset.Unlisted{CID: pin.CID, Mode: pin.Mode, Name: name})
	}
	return all, nil
}

// items returns the unlisted data, sorted by name and without sizes. It first hands the data whose
// pins are back to the tracker. The caller must have the turn.
func (fd *Finder) items(ctx context.Context, nodePins lister) ([]Item, error) {
	roots, err := fd.roots(ctx, nodePins)
	if err != nil || len(roots) == 0 {
		return nil, err
	}
	if roots, err = fd.handOver(ctx, roots); err != nil {
		return nil, err
	}

	items := fd.group(ctx, roots)
	for i := range items {
		if items[i].Pinned, err = fd.isPinned(ctx, items[i].pin.CID, items[i].pin.Mode); err != nil {
			return nil, err
		}
	}

	slices.SortFunc(items, compareItems)
	return items, nil
}

// compareItems puts the items with a name first.
func compareItems(a, b Item) int {
	if (a.Name == "") != (b.Name == "") {
		return strings.Compare(b.Name, a.Name)
	}
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.CID, b.CID))
}

func (fd *Finder) isPinned(ctx context.Context, c cid.Cid, mode pinset.Mode) (bool, error) {
	pins, err := fd.cfg.State.PinsOf(ctx, c)
	return slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Mode == pinset.Recursive || p.Mode == mode }), err
}

// handOver turns the roots that have a pin in the cluster into ordinary copies. It returns the others.
func (fd *Finder) handOver(ctx context.Context, roots []root) (left []root, err error) {
	var taken []cid.Cid
	for _, r := range roots {
		held, err := fd.isPinned(ctx, r.cid, r.mode)
		if err == nil && held && r.source != inLedger {
			held, err = fd.cfg.Tracker.Claim(ctx, r.cid, r.mode)
		}

		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			fd.cfg.Log.Debug("cannot use unlisted data as a copy, will retry", "cid", r.cid, "err", err)
			left = append(left, r)
		case !held:
			left = append(left, r)
		case r.source == onDisk:
			taken = append(taken, r.cid)
		}
	}

	if len(taken) > 0 {
		err = fd.cfg.Folder.ForgetUnlisted(ctx, taken)
	}
	return left, err
}

// group makes one item of all parts of a split pin, and one of all roots with the same CID.
func (fd *Finder) group(ctx context.Context, roots []root) (items []Item) {
	byCID := map[cid.Cid][]root{}
	for _, r := range roots {
		byCID[pinset.V1(r.cid)] = append(byCID[pinset.V1(r.cid)], r)
	}

	inSplitPin := map[cid.Cid]bool{}
	splitPins, _ := blockdir.ReadSplitPins(fd.cfg.Dir) // without them, the parts are fragments
	for _, p := range splitPins {
		it := Item{CID: p.CID.String(), Name: p.Name, AllParts: int(p.Parts), pin: p}
		for _, part := range fd.partsOf(ctx, p) {
			if found := byCID[part]; found != nil {
				it.roots = append(it.roots, found...)
				inSplitPin[part] = true
				it.Parts++
			}
		}
		if it.Parts > 0 {
			items = append(items, it)
		}
	}

	for c, same := range byCID {
		if !inSplitPin[c] {
			items = append(items, fd.single(ctx, same))
		}
	}
	return items
}

// single returns the item of roots with the same CID.
func (fd *Finder) single(ctx context.Context, same []root) Item {
	p := pinset.Pin{CID: same[0].cid, Mode: pinset.Direct}
	for _, r := range same {
		p.Name = cmp.Or(p.Name, r.name)
		p.Mode = min(p.Mode, r.mode)
	}
	return Item{CID: p.CID.String(), Name: p.Name, Fragment: fd.isPart(ctx, p.CID), pin: p, roots: same}
}

// partsOf returns the parts of a split pin, or none if this peer does not have the manifest.
func (fd *Finder) partsOf(ctx context.Context, p pinset.Pin) (cids []cid.Cid) {
	listed, _ := parts.ReadManifest(ctx, unixfs.NewReader(1, fd.cfg.Node.LocalBlock), p)
	for _, l := range listed {
		cids = append(cids, pinset.V1(l.CID))
	}
	return cids
}

func (fd *Finder) isPart(ctx context.Context, c cid.Cid) bool {
	if c.Version() == 0 || c.Type() != cid.DagProtobuf {
		return false
	}
	block, _ := fd.cfg.Node.LocalBlock(ctx, c) // a missing block is not that of a part
	_, isPart := parts.LinksOf(block)
	return isPart
}

// measured is like items, but also finds out the sizes, and which data is incomplete.
func (fd *Finder) measured(ctx context.Context) ([]Item, error) {
	items, err := fd.items(ctx, fd.cfg.Tracker.UnlistedPins)
	for i := 0; i < len(items) && err == nil; i++ {
		err = fd.measure(ctx, &items[i])
	}
	return items, err
}

func (fd *Finder) measure(ctx context.Context, it *Item) error {
	seen := map[cid.Cid]bool{}
	for _, r := range it.roots {
		if seen[pinset.V1(r.cid)] {
			continue
		}
		seen[pinset.V1(r.cid)] = true
		size, err := fd.cfg.Node.DAGSize(ctx, r.cid, r.mode)
		if err != nil {
			it.Size = 0
			it.Fragment = it.Fragment || it.Parts == 0 && (it.Name == "" || r.cid.Type() == cid.Raw) // a missing raw block has nothing to pin
			return ctx.Err()
		}
		it.Size += size.Bytes
	}
	return nil
}
