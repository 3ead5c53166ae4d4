package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/pinset"
)

// A counter returns the status of a CID with its parts and remnants, but without what its addresses need.
type counter func(context.Context, cid.Cid) (pinset.Summary, error)

// withPaths completes the status of a CID that is pinned under an address with a path. An alias takes the
// status of its target. The result has no more copies than any folder on the path.
func (rp *Reporter) withPaths(ctx context.Context, s pinset.Summary, count counter) (pinset.Summary, error) {
	// The first owner decides, so that a token or a link cannot change what a member's item shows.
	i := slices.IndexFunc(s.Pins, func(p pinset.Pin) bool { return p.Type().Listed() })
	isPlain := func(p pinset.Pin) bool { return p.Address == "" && p.Type().Listed() }
	if i < 0 || slices.ContainsFunc(s.Pins, isPlain) {
		return s, nil
	}

	p := s.Pins[i]
	for _, at := range p.Addresses() {
		r, err := pinset.ResolutionOf(ctx, rp.state, at.Alias())
		if err != nil {
			return s, err
		}
		folders, err := rp.foldersOf(ctx, p.Owner, at, r, count)
		if err == nil && p.IsAlias() {
			s, err = rp.asAlias(ctx, s, r, folders, count)
		}
		if err != nil {
			return s, err
		}

		for _, folder := range folders {
			folder.Reason = cmp.Or(folder.Reason, "the folders on the path of "+at.String()+" lack copies")
			s = lowerTo(s, folder)
		}
	}
	return s, nil
}

// foldersOf returns the status of the folder pins of an address. If it is not resolved, that is the
// folder that may hold it up, which has no copy and can lack pins.
func (rp *Reporter) foldersOf(ctx context.Context, owner string, at pinset.Address, r pinset.Resolution, count counter) (all []pinset.Summary, err error) {
	if !r.Exists() {
		s, err := rp.blockingFolder(ctx, pinset.OwnerOfFolders(owner, at.Root))
		return []pinset.Summary{s}, err
	}
	for _, linked := range r.FolderCIDs() {
		s, err := count(ctx, pinset.BlockCID(linked))
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// asAlias gives an alias the status of its target, or of the folder for which it waits.
func (rp *Reporter) asAlias(ctx context.Context, alias pinset.Summary, r pinset.Resolution, folders []pinset.Summary, count counter) (s pinset.Summary, err error) {
	address := alias.Pins[0].Address
	path := &pinset.PathStatus{Target: r.Target, Wrong: r.Wrong}
	switch {
	case r.Wrong != "":
		s.Reason = address + " is wrong: " + r.Wrong
	case r.Target == "":
		s = folders[0]
		s.Holdings = slices.Clone(s.Holdings) // other aliases have the same folder
		s.Reason = cmp.Or(s.Reason, "the members are searching for the folders on the path of "+address)
		path.Pins = folders
	default:
		if s, err = count(ctx, r.TargetCID()); err != nil {
			return s, err
		}
		path.Pins = append([]pinset.Summary{s}, folders...)
		path.Size, err = rp.state.Size(ctx, alias.CID)
	}

	if len(s.Pins) == 0 {
		s = pinset.Summary{Want: alias.Want, Short: 1, Reason: s.Reason}
	}
	s.Short = max(s.Short, alias.Want.Min-s.Copies) // the target may not have the alias's options yet
	s.CID = alias.CID
	s.Pins = slices.Clone(alias.Pins)
	s.Path = path
	for i := range s.Pins {
		s.Pins[i].Size = path.Size
	}
	return s, err
}

// lowerTo limits the copies in s to those of a folder block on its path, without which the path
// cannot be read. A folder without a pin has no copies. If the folder lacks more copies than s, a
// member that lacks the folder does not count as a holder of s.
func lowerTo(s, folder pinset.Summary) pinset.Summary {
	isPinned := len(folder.Pins) > 0
	if !isPinned {
		folder.Copies = 0
		folder.Short = max(1, s.Want.Min)
	}
	if r := s.Remnant; r != nil && folder.Short > r.Short {
		s.Remnant = new(*r)
		s.Remnant.Copies = min(r.Copies, folder.Copies)
		s.Remnant.Short = folder.Short
		s.Remnant.Online = min(r.Online, folder.Copies)
	}
	if s.Copies == 0 {
		return s
	}

	s.Copies = min(s.Copies, folder.Copies)
	s.Had = s.Copies == 0
	if folder.Short <= s.Short {
		return s
	}

	s.Short = folder.Short
	s.Reason = folder.Reason
	s.Holdings = slices.Clone(s.Holdings)
	for i := range s.Holdings {
		h := &s.Holdings[i]
		j := slices.IndexFunc(folder.Holdings, func(other pinset.Holding) bool { return other.Peer == h.Peer })
		switch {
		case h.Status != pinset.StatusPinned:
		case j >= 0:
			h.Status = folder.Holdings[j].Status
			h.Error = folder.Holdings[j].Error
			h.Reason = folder.Holdings[j].Reason
		case folder.Copies == 0:
			h.Status = pinset.StatusQueued
		}
	}
	return s
}

// blockingFolders remembers the results of blockingFolder until the pins, the members or the reports change.
// Thousands of aliases can wait below one root, which can have hundreds of folder pins.
type blockingFolders struct {
	mu      sync.Mutex
	watcher *catalog.Watcher
	vector  pinset.Vector
	byOwner map[string]pinset.Summary
}

// blockingFolder returns the worst of an owner's folder pins that have no copy, or zero if there is none.
func (rp *Reporter) blockingFolder(ctx context.Context, owner string) (worst pinset.Summary, err error) {
	b := &rp.blocking
	b.mu.Lock()
	defer b.mu.Unlock()

	events := b.watcher.Take(ctx)
	if vector := rp.state.Vector(); !events.IsEmpty() || !maps.Equal(vector, b.vector) {
		b.vector = vector
		b.byOwner = map[string]pinset.Summary{}
	}
	if s, known := b.byOwner[owner]; known {
		return s, nil
	}

	isStuck := func(h pinset.Holding) bool {
		return h.Status == pinset.StatusWaiting || h.Status == pinset.StatusRefused
	}
	for p, err := range rp.state.QueryPins(ctx, pinset.PinQuery{Owner: owner, Owned: true}) {
		if err != nil {
			return worst, err
		}
		s, err := rp.reportedData(ctx, p.CID)
		if err != nil {
			return worst, err
		}
		// If a member has had a folder, it usually lacks a copy only until the next report, and does not block the
		// path. It does once a holder refuses it or has searched in vain. Had is then cleared, because the alias takes
		// this status, and its file was never found: it must not count as lost.
		if s.Copies == 0 && (!s.Had || slices.ContainsFunc(s.Holdings, isStuck)) {
			worst = s
			worst.Had = false
		}
		if slices.ContainsFunc(worst.Holdings, isStuck) {
			break
		}
	}
	if ctx.Err() == nil { // a lookup that was cancelled finds no copies
		b.byOwner[owner] = worst
	}
	return worst, nil
}

// reportedData is the counter that uses the latest status reports.
func (rp *Reporter) reportedData(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	s, err := rp.reportedCopies(ctx, k)
	if err != nil {
		return s, err
	}
	return rp.withSplit(ctx, s)
}

// askedData is the counter that asks the members.
func (rp *Reporter) askedData(ctx context.Context, k cid.Cid) (pinset.Summary, error) {
	a, err := rp.reports.AssignmentOf(ctx, k)
	if err != nil {
		return pinset.Summary{}, err
	}
	return rp.withSplit(ctx, a.Summary(k, rp.holdings(ctx, k, a, nil)))
}
