package tracker

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// BaseOf returns the base for pinning a DAG that has the given place. It is zero if this peer has no
// other version.
func (t *Tracker) BaseOf(c cid.Cid, place pinset.Place) pinset.Base {
	base, size := t.baseFor(c, place)
	if size == 0 {
		return pinset.Base{}
	}
	return pinset.Base{CID: base, Added: func(bytes uint64) { t.additions.note(c, base, addition{bytes, true}) }}
}

func (t *Tracker) baseFor(c cid.Cid, place pinset.Place) (base cid.Cid, size uint64) {
	base, size = t.usage.BaseFor(pinset.V1(c), uint64(place))
	if size == 0 || t.node.IsCluster() { // another cluster charges each pin in full
		return cid.Undef, 0
	}
	return base, size
}

// suspectBase has the base of an incomplete DAG checked. The missing block can be one that they share.
func (t *Tracker) suspectBase(c cid.Cid, place pinset.Place) {
	if base, size := t.baseFor(c, place); size > 0 && t.cfg.Suspect != nil {
		t.cfg.Suspect(base)
	}
}

// Measure returns the size of a DAG on the IPFS node, in the field Distinct. If the DAG is a version
// of the given place, Measure reads only the change. Distinct is then an upper bound, and Size is
// the declared size. The error is KindNotFound if the node lacks a block.
func (t *Tracker) Measure(ctx context.Context, c cid.Cid, place pinset.Place) (pinset.Added, error) {
	if base, baseSize := t.baseFor(c, place); baseSize > 0 {
		added, err := t.added(ctx, c, base)
		declared := t.declaredSize(ctx, c)
		if err == nil && pinset.IsAbout(declared, baseSize+added) { // the sum includes what the version has removed
			return pinset.Added{CID: c, Size: declared, Distinct: baseSize + added}, nil
		}
	}
	size, err := t.node.DAGSize(ctx, c, pinset.Recursive)
	return pinset.Added{CID: c, Distinct: size.Bytes}, err
}

// added returns how many bytes a DAG adds to its base, or KindNotFound if one of these is missing.
func (t *Tracker) added(ctx context.Context, c, base cid.Cid) (uint64, error) {
	if found := t.additions.get(c, base); found.pinned {
		return found.bytes, nil
	}
	bytes, err := dagwalk.Added(ctx, c, base, t.node.LocalLinks)
	if err == nil {
		t.additions.note(c, base, addition{bytes: bytes})
	}
	return bytes, err
}

// declaredSize returns the size of a DAG according to its root block, or 0.
func (t *Tracker) declaredSize(ctx context.Context, c cid.Cid) uint64 {
	links, size, err := t.node.LocalLinks(ctx, c)
	if err != nil {
		return 0
	}
	return dagwalk.DeclaredSize(size, links)
}

// additions hands the result of a walk on to the next step of the same pin, so that the change is
// read only once.
type additions struct {
	mu    sync.Mutex
	found map[[2]cid.Cid]addition // by the DAG and its base
}

type addition struct {
	bytes  uint64
	pinned bool // whether the node has pinned the DAG, so that its blocks are still there
}

// maxAdditions limits the results that no step has taken. A lost one only costs another walk.
const maxAdditions = 256

func additionKey(c, base cid.Cid) [2]cid.Cid { return [2]cid.Cid{pinset.V1(c), base} }

func (a *additions) note(c, base cid.Cid, found addition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.found == nil || len(a.found) >= maxAdditions {
		a.found = map[[2]cid.Cid]addition{}
	}
	a.found[additionKey(c, base)] = found
}

func (a *additions) get(c, base cid.Cid) addition {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.found[additionKey(c, base)]
}

func (a *additions) take(c, base cid.Cid) (found addition, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	found, ok = a.found[additionKey(c, base)]
	delete(a.found, additionKey(c, base))
	return found, ok
}
