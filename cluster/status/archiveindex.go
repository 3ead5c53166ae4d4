package status

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Feed reports changes of the pinset. If there are any, Next returns them even if ctx has ended.
type Feed interface {
	Next(ctx context.Context) (pinset.Changes, error)
}

// archiveIndex finds the parts of a split pin, and the split pin of a part. It is built and
// updated when somebody asks, so it costs nothing in a cluster without split pins.
type archiveIndex struct {
	mu      sync.Mutex
	parents map[string]pinset.Pin       // split pins by the owner of their parts; nil until the pinset was read
	parts   map[string]map[cid.Cid]bool // by their owner
	owners  map[cid.Cid][]string        // for each CID, its keys in the two maps above
}

func (x *archiveIndex) add(p pinset.Pin) {
	k, owner := pinset.V1(p.CID), p.Owner
	switch {
	case p.Split:
		owner = p.OwnerOfParts()
		x.parents[owner] = p
	case !p.IsPart():
		return
	case x.parts[owner] == nil:
		x.parts[owner] = map[cid.Cid]bool{k: true}
	default:
		x.parts[owner][k] = true
	}
	x.owners[k] = append(x.owners[k], owner)
}

func (x *archiveIndex) remove(k cid.Cid) {
	for _, owner := range x.owners[k] {
		if p, ok := x.parents[owner]; ok && pinset.V1(p.CID) == k {
			delete(x.parents, owner)
		}
		if delete(x.parts[owner], k); len(x.parts[owner]) == 0 {
			delete(x.parts, owner)
		}
	}
	delete(x.owners, k)
}

// withIndex brings the index up to date, and calls read with it.
func (rp *Reporter) withIndex(ctx context.Context, read func(*archiveIndex)) error {
	x := &rp.archives
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := rp.updateIndex(context.WithoutCancel(ctx), x); err != nil {
		x.parents = nil
		return err
	}
	read(x)
	return nil
}

func (rp *Reporter) updateIndex(ctx context.Context, x *archiveIndex) error {
	changes := pinset.Changes{Rescan: true}
	if rp.feed != nil {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		changes, _ = rp.feed.Next(ended) // an error means that nothing has changed
	}
	if x.parents == nil || changes.Rescan {
		x.parents, x.parts, x.owners = map[string]pinset.Pin{}, map[string]map[cid.Cid]bool{}, map[cid.Cid][]string{}
		for p, err := range rp.state.SizedPins(ctx, "") {
			if err != nil {
				return err
			}
			x.add(p)
		}
		return nil
	}
	for _, k := range changes.CIDs {
		a, err := rp.reports.AssignmentOf(ctx, k)
		if err != nil {
			return err
		}
		x.remove(pinset.V1(k))
		for _, p := range a.Pins {
			x.add(p)
		}
	}
	return nil
}

// PartsOf returns the CIDs of a split pin's parts that are in the pinset, in no particular order.
// It also works for a pin that was removed.
func (rp *Reporter) PartsOf(ctx context.Context, parent pinset.Pin) (cids []cid.Cid, err error) {
	err = rp.withIndex(ctx, func(x *archiveIndex) { cids = slices.Collect(maps.Keys(x.parts[parent.OwnerOfParts()])) })
	return cids, err
}

// ParentOf returns the split pin to which a part belongs. found is false if it was removed.
func (rp *Reporter) ParentOf(ctx context.Context, part pinset.Pin) (parent pinset.Pin, found bool, err error) {
	err = rp.withIndex(ctx, func(x *archiveIndex) { parent, found = x.parents[part.Owner] })
	return parent, found, err
}

// Archives returns all split pins, and the parts that belong to none of them, by their owners.
func (rp *Reporter) Archives(ctx context.Context) (parents []pinset.Pin, orphans map[string][]cid.Cid, err error) {
	err = rp.withIndex(ctx, func(x *archiveIndex) {
		parents, orphans = slices.Collect(maps.Values(x.parents)), map[string][]cid.Cid{}
		for owner, cids := range x.parts {
			if _, found := x.parents[owner]; !found {
				orphans[owner] = slices.Collect(maps.Keys(cids))
			}
		}
	})
	return parents, orphans, err
}

// AwaitsParts reports whether a finished split pin lacks pins of its parts, for example because it
// was just restored. If the pinset cannot be read, it returns true.
func (rp *Reporter) AwaitsParts(ctx context.Context) (awaits bool) {
	err := rp.withIndex(ctx, func(x *archiveIndex) {
		for owner, p := range x.parents {
			awaits = awaits || p.Manifest != "" && len(x.parts[owner]) < int(p.Parts)
		}
	})
	return awaits || err != nil
}
