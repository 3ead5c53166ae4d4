package account

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/node"
	"github.com/pinfold/pinfold/pinset"
)

// BaseOf returns the base for pinning a DAG that has the given placement key. It is zero if this peer has no
// other version.
func (a *Account) BaseOf(c cid.Cid, placementKey pinset.PlacementKey) pinset.Base {
	base, size := a.FindBase(c, placementKey)
	if size == 0 {
		return pinset.Base{}
	}
	return pinset.Base{CID: base, Added: func(bytes uint64) { a.additions.note(c, base, addition{bytes, true}) }}
}

// FindBase returns the latest version with the given placement key that can be the base of a DAG. The
// size is 0 if there is none.
func (a *Account) FindBase(c cid.Cid, placementKey pinset.PlacementKey) (base cid.Cid, size uint64) {
	base, size = a.latestVersion(pinset.V1(c), uint64(placementKey))
	if size == 0 || a.node.IsCluster() { // another cluster charges each pin in full
		return cid.Undef, 0
	}
	return base, size
}

// SuspectBase has the base of an incomplete DAG checked. The missing block can be one that they share.
func (a *Account) SuspectBase(c cid.Cid, placementKey pinset.PlacementKey) {
	if base, size := a.FindBase(c, placementKey); size > 0 {
		a.Suspect(base)
	}
}

// Suspect has a copy checked, because it may have lost blocks.
func (a *Account) Suspect(c cid.Cid) {
	if a.cfg.Checks != nil {
		a.cfg.Checks.CheckSoon(c)
	}
}

// Measure returns the size of a DAG on the IPFS node, in the field Distinct. If the DAG is a version
// with the given placement key, Measure reads only the change. Distinct is then an upper bound, and Size is
// the declared size. The error is KindNotFound if the node lacks a block.
func (a *Account) Measure(ctx context.Context, c cid.Cid, placementKey pinset.PlacementKey) (pinset.Added, error) {
	if base, baseSize := a.FindBase(c, placementKey); baseSize > 0 {
		added, err := a.added(ctx, c, base)
		declared := a.declaredSize(ctx, c)
		// The sum still includes the blocks of the base that the version has dropped. If it is therefore far
		// above the declared size, the whole DAG is measured.
		if err == nil && pinset.IsAbout(declared, baseSize+added) {
			return pinset.Added{CID: c, Size: declared, Distinct: baseSize + added}, nil
		}
	}
	size, err := a.node.DAGSize(ctx, c, pinset.Recursive)
	return pinset.Added{CID: c, Distinct: size.Bytes}, err
}

// added returns how many bytes a DAG adds to its base, or KindNotFound if one of these is missing.
func (a *Account) added(ctx context.Context, c, base cid.Cid) (uint64, error) {
	if found := a.additions.get(c, base); found.pinned {
		return found.bytes, nil
	}
	bytes, err := dagwalk.Added(ctx, c, base, a.node.LocalLinks)
	if err == nil {
		a.additions.note(c, base, addition{bytes: bytes})
	}
	return bytes, err
}

// declaredSize returns the size of a DAG according to its root block, or 0.
func (a *Account) declaredSize(ctx context.Context, c cid.Cid) uint64 {
	links, size, err := a.node.LocalLinks(ctx, c)
	if err != nil {
		return 0
	}
	return dagwalk.DeclaredSize(size, links)
}

// MeasureOverlap chooses the base of a replica whose blocks are all on the node, and records it in
// the entry. It returns the bytes that the two have in common.
func (a *Account) MeasureOverlap(ctx context.Context, k cid.Cid, e *ledger.Entry, size uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, node.WalkTimeout)
	defer cancel()
	base, baseSize := a.FindBase(k, pinset.PlacementKey(e.PlacementKey))
	found, known := a.additions.take(k, base)

	kept, keptSize := a.RemnantFor(k, e.Family(k))
	switch {
	case keptSize > 0 && !a.node.IsCluster():
		return a.MeasureShared(ctx, k, e, size, kept, keptSize)
	case e.Parent != "":
		return a.MeasureShared(ctx, k, e, size, base, baseSize)
	case baseSize == 0 || size < MinVersion:
		return 0
	}

	if !known {
		var err error
		if found.bytes, err = dagwalk.Added(ctx, e.PinnedCID(k), base, a.node.LocalLinks); err != nil {
			a.cfg.Log.Debug("cannot measure what two versions have in common, so both count in full", "cid", k, "err", err)
			return 0
		}
	}

	e.Base = pinset.V1(base).String()
	e.BaseSize = baseSize
	e.OwnSize = size
	e.Overlap = min(size-min(size, found.bytes), baseSize)
	return e.Overlap
}

// MeasureShared is like MeasureOverlap for a given base, if one of the two is a remnant.
func (a *Account) MeasureShared(ctx context.Context, k cid.Cid, e *ledger.Entry, size uint64, base cid.Cid, baseSize uint64) uint64 {
	if baseSize == 0 {
		return 0
	}
	shared, err := remnant.Shared(ctx, a.node, base, e.PinnedCID(k))
	if err != nil {
		a.cfg.Log.Debug("cannot measure what a remnant has in common with other data, so both count in full", "cid", k, "err", err)
		return 0
	}

	e.Base = pinset.V1(base).String()
	e.BaseSize = baseSize
	e.OwnSize = size
	e.Overlap = min(shared, size, baseSize)
	return e.Overlap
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
