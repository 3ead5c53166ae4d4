package split

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/pinset"
)

// The versions of an item share the pins of their parts. Package status compares these pins with
// the manifests. A pin that no version lists is an orphan, and is removed in this file.
//
// A new version does not write the pins that it shares, so they cannot win against a concurrent
// removal. Orphans therefore stay until all members agree. If a network split lasts longer than the
// policy's absent, the holders keep the data in the trash, and restoreParts writes the pins again.

const (
	// orphanTime is how long parts stay without their split pin, if all members are online and
	// agree. Otherwise, they stay for the policy's absent: the other side of a network split may
	// still want them.
	orphanTime = 10 * time.Minute

	usualAbsent = 72 * time.Hour // stands in for the policy's absent if that is turned off

	maxOps = 500 // maximum number of changes in one commit
)

// Removed implements cluster.Splitter. If all members answer, nobody else can want the parts,
// so they go at once.
func (s *Splitter) Removed(ctx context.Context, parent pinset.Pin) {
	if !s.allAnswer(ctx) {
		return
	}
	if err := s.RemoveParts(ctx, parent); err != nil {
		s.cfg.Log.Debug("cannot remove the parts of a pin, will retry", "cid", parent.CID, "err", err)
	}
}

// RemoveParts removes the parts of a removed split pin now, if they are still in the pinset.
// They stay while another version, or another pin of the CID, needs them.
func (s *Splitter) RemoveParts(ctx context.Context, parent pinset.Pin) error {
	set, _ := pinset.SetOfOwner(parent.OwnerOfParts())
	return s.removeOrphans(ctx, set, s.wasPartOf(ctx, parent), parent.CID)
}

// wasPartOf returns a function that reports whether an orphan belonged to a removed pin. Other
// orphans of its set must wait, because the other side of a network split may want them.
func (s *Splitter) wasPartOf(ctx context.Context, parent pinset.Pin) func(pinset.UnneededPart) bool {
	switch {
	case parent.PartSet == "":
		return func(pinset.UnneededPart) bool { return true }
	case parent.Manifest == "":
		return func(u pinset.UnneededPart) bool {
			p, err := s.cfg.State.Pin(ctx, u.CID, u.Owner)
			return err == nil && isMadeFor(p, parent)
		}
	}

	listed, _ := s.listedSoon(ctx, parent) // without the list, maintain removes the parts later
	own := map[cid.Cid]bool{}
	for _, l := range listed {
		own[pinset.V1(l.CID)] = true
	}
	return func(u pinset.UnneededPart) bool { return own[u.CID] }
}

// removeDue removes the orphans that have waited long enough. hasOrphans is true if there were any.
func (s *Splitter) removeDue(ctx context.Context) (hasOrphans bool, err error) {
	sets, err := s.cfg.Status.UnneededParts(ctx)
	if err != nil {
		return false, err
	}

	s.noteOrphans(sets)
	wait, canRemove := s.orphanWait()
	isDue := func(u pinset.UnneededPart) bool { return s.isDue(u, wait) }
	for set, unneeded := range sets {
		// Held is the same for all parts of a set, so the first one stands for all.
		hasOrphans = hasOrphans || !unneeded[0].Held
		if !canRemove || unneeded[0].Held || !slices.ContainsFunc(unneeded, isDue) {
			continue
		}
		if err := s.removeOrphans(ctx, set, isDue); err != nil {
			return true, err
		}
	}
	return hasOrphans, nil
}

// noteOrphans records since when each part is an orphan. The wait does not begin while an unfinished version may
// need the part (see pinset.UnneededPart.Held). But a wait that has begun goes on meanwhile, so that frequent new
// versions cannot keep old parts for ever.
func (s *Splitter) noteOrphans(sets map[string][]pinset.UnneededPart) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := map[string]time.Time{}
	for _, unneeded := range sets {
		for _, u := range unneeded {
			key := pinset.Key(u.CID, u.Owner)
			if began, known := s.orphaned[key]; known {
				since[key] = began
			} else if !u.Held {
				since[key] = time.Now()
			}
		}
	}
	s.orphaned = since
}

// orphanWait returns how long an orphan must have waited now. A peer that is alone removes none.
func (s *Splitter) orphanWait() (wait time.Duration, canRemove bool) {
	a := s.members.Count()
	if a.Agree >= a.Members {
		return orphanTime, true
	}
	return max(orphanTime, cmp.Or(s.members.Authority().Policy().Absent, usualAbsent)), a.Online >= 2
}

// isDue reports whether this peer should remove an orphan.
func (s *Splitter) isDue(u pinset.UnneededPart, wait time.Duration) bool {
	s.mu.Lock()
	since, known := s.orphaned[pinset.Key(u.CID, u.Owner)]
	s.mu.Unlock()
	return known && time.Since(since) >= wait
}

// removeOrphans removes those orphans of a set for which want returns true. If another pin still
// needs the data, they begin their wait again. roots are DAGs to which they may belong without saying so.
func (s *Splitter) removeOrphans(ctx context.Context, set string, want func(pinset.UnneededPart) bool, roots ...cid.Cid) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	sets, err := s.cfg.Status.UnneededParts(ctx)
	orphans := sets[set]
	if err != nil || len(orphans) == 0 || orphans[0].Held {
		return err
	}
	named, err := s.rootsOf(ctx, orphans)
	if err != nil {
		return err
	}

	if slices.ContainsFunc(append(named, roots...), func(root cid.Cid) bool { return s.stillNeeds(ctx, root, orphans) }) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, u := range orphans {
			s.orphaned[pinset.Key(u.CID, u.Owner)] = time.Now()
		}
		return nil
	}
	return s.removeParts(ctx, slices.DeleteFunc(orphans, func(u pinset.UnneededPart) bool { return !want(u) }))
}

// rootsOf returns the DAGs of which the orphans of a set are known to be parts.
func (s *Splitter) rootsOf(ctx context.Context, orphans []pinset.UnneededPart) ([]cid.Cid, error) {
	roots := cid.NewSet()
	for _, u := range orphans {
		if root, err := cid.Decode(u.Root); err == nil {
			roots.Add(root)
		}
	}
	if _, isShared := pinset.SetOfOwner(orphans[0].Owner); isShared {
		return roots.Keys(), nil
	}

	// The parts of a pin without a PartSet do not name their root. Their owner contains only a hash of it, so try
	// the CID of each pin.
	for p, err := range s.cfg.State.SizedPins(ctx, "") {
		if err != nil {
			return nil, err
		}
		if orphans[0].BelongsTo(p.CID) {
			roots.Add(p.CID)
		}
	}
	return roots.Keys(), nil
}

// stillNeeds reports whether the orphaned parts must stay, because root is still pinned, and its own
// copies cannot replace them yet. That pin can have another owner, have won a merge against the
// orphans' split pin, or be about to get a new manifest.
func (s *Splitter) stillNeeds(ctx context.Context, root cid.Cid, orphans []pinset.UnneededPart) bool {
	pins, err := s.cfg.State.PinsOf(ctx, root)
	isWanted := func(p pinset.Pin) bool { return p.Mode == pinset.Recursive && !p.Expired(s.cfg.Clock.Now()) }
	if err == nil && !slices.ContainsFunc(pins, isWanted) {
		return false
	}

	old := make([]cid.Cid, len(orphans))
	for i, u := range orphans {
		old[i] = u.CID
	}
	isBeingCut := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return len(s.holesToCut(ctx, p)) > 0 })
	return isBeingCut || !s.cfg.Status.Replaces(ctx, root, old)
}

// allAnswer reports whether all members answer a request now. After a network split, they still
// count as online for a while.
func (s *Splitter) allAnswer(ctx context.Context) bool {
	a := s.members.Count()
	return a.Online == a.Members && len(s.members.AskConnected(ctx, fetch.KeptRequest, ask.Items{})) >= a.Members-1
}

// unneededBeside returns the unneeded parts in the set of a split pin.
func (s *Splitter) unneededBeside(ctx context.Context, parent pinset.Pin) ([]pinset.UnneededPart, error) {
	sets, err := s.cfg.Status.UnneededParts(ctx)
	set, _ := pinset.SetOfOwner(parent.OwnerOfParts())
	return sets[set], err
}

// removeReplaced removes the pins with options that no version has any longer. The parts stay
// pinned with the new options. s.writing must be held.
func (s *Splitter) removeReplaced(ctx context.Context, parent pinset.Pin) error {
	unneeded, err := s.unneededBeside(ctx, parent)
	if err != nil {
		return err
	}
	return s.removeParts(ctx, slices.DeleteFunc(unneeded, func(u pinset.UnneededPart) bool { return !u.Replaced }))
}

// removeParts removes the pins that name a root last, among them the manifests. If it is interrupted, these still
// tell rootsOf which DAG the remaining parts belong to.
func (s *Splitter) removeParts(ctx context.Context, unneeded []pinset.UnneededPart) error {
	slices.SortFunc(unneeded, func(a, b pinset.UnneededPart) int { return strings.Compare(a.Root, b.Root) })
	for group := range slices.Chunk(unneeded, maxOps) {
		ops := make([]pinset.Op, len(group))
		for i, u := range group {
			ops[i].Key = pinset.Key(u.CID, u.Owner)
		}
		if _, err := s.cfg.State.Commit(ctx, ops...); err != nil {
			return err
		}
	}
	return nil
}
