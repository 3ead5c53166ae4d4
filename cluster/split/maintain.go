package split

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/fetch"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/internal/parts"
	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// orphanTime is how long parts stay without their split pin, if all members are online and
	// agree. Otherwise, they stay for the policy's absent: the other side of a network split may
	// still want them.
	orphanTime = 10 * time.Minute

	// youngTime is how long the holders may take the removal of a part by its author for the end
	// of a pin that needs no trash: a day from when they first saw it, which can be a day late.
	youngTime = 49 * time.Hour

	maxJobs = 2 // maximum number of pins that this peer splits at the same time
)

// IsPlaceholder reports whether a split pin stands for data that a user is still adding. Its CID
// is not that of the data, so nobody else can continue.
func IsPlaceholder(p pinset.Pin) bool { return p.IsPlaceholder() }

func (s *Splitter) keepMaintaining(ctx context.Context, jobs *errgroup.Group) error {
	for {
		began := time.Now()
		waiting, err := s.maintain(ctx, jobs)
		if err != nil && ctx.Err() == nil {
			s.members.Log().Warn("cannot check the parts of split pins, will retry", "err", err)
		}
		if err := wait.Sleep(ctx, max(time.Second, restFactor*time.Since(began))); err != nil {
			return err
		}
		next := time.Hour
		if waiting || err != nil {
			next = 15 * time.Second
		}
		select {
		case <-s.wake:
		case <-time.After(next):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// maintain does what is due for all split pins. waiting is true if more will become due although
// the pinset does not change.
func (s *Splitter) maintain(ctx context.Context, jobs *errgroup.Group) (waiting bool, err error) {
	if s.members.CheckWriter() != nil {
		return false, nil
	}
	parents, orphans, err := s.cfg.Status.Archives(ctx)
	if err != nil {
		return false, err
	}
	s.forgetOthers(parents, orphans)
	for _, p := range parents {
		if IsPlaceholder(p) || p.Expired(s.members.Now()) {
			continue
		}
		work, err := s.workFor(ctx, p)
		if err != nil {
			return false, err
		}
		if waiting = waiting || work != nil; work != nil && s.isResponsible(ctx, p) {
			s.start(ctx, jobs, p, work)
		}
	}
	var due []string
	for owner, cids := range orphans {
		if waiting = true; s.isDue(ctx, owner, cids[0]) {
			due = append(due, owner)
		}
	}
	return waiting, s.removeUnneeded(ctx, due)
}

// removeUnneeded removes the parts of some owners without a split pin. Parts that another pin
// still needs begin their wait again.
func (s *Splitter) removeUnneeded(ctx context.Context, owners []string) error {
	if len(owners) == 0 {
		return nil
	}
	byPrefix, length := map[string][]string{}, len(pinset.PartOwnerPrefix(pinset.PlaceholderCID("")))
	for _, owner := range owners {
		prefix := owner[:min(len(owner), length)]
		byPrefix[prefix] = append(byPrefix[prefix], owner)
	}
	for p, err := range s.cfg.State.SizedPins(ctx, "") {
		if err != nil {
			return err
		}
		if prefix := pinset.PartOwnerPrefix(p.CID); byPrefix[prefix] != nil && s.lacksCopies(ctx, p.CID) {
			s.mu.Lock()
			for _, owner := range byPrefix[prefix] {
				s.orphaned[owner] = time.Now()
			}
			s.mu.Unlock()
			delete(byPrefix, prefix)
		}
	}
	for _, owner := range slices.Concat(slices.Collect(maps.Values(byPrefix))...) {
		if err := s.removeOrphans(ctx, owner); err != nil {
			return err
		}
	}
	return nil
}

// lacksCopies reports whether a CID has a recursive pin without its minimum of copies. The parts of
// an earlier pin may then be its only source: the pin can have another owner, or have won against
// the split pin.
func (s *Splitter) lacksCopies(ctx context.Context, k cid.Cid) bool {
	pins, err := s.cfg.State.PinsOf(ctx, k)
	if err == nil && !slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Mode == pinset.Recursive && !p.Expired(s.members.Now()) }) {
		return false
	}
	status, err := s.cfg.Status.ReportedCopies(ctx, k)
	return err != nil || !status.Stored()
}

// allAnswer reports whether all members answer a request now. After a network split, they still
// count as online for a while.
func (s *Splitter) allAnswer(ctx context.Context) bool {
	a := s.members.Count()
	return a.Online == a.Members && len(members.AskConnected(ctx, s.members, fetch.KeptRequest, ask.Items{})) >= a.Members-1
}

// forgetOthers stops the work on pins that were removed, and notes new orphans.
func (s *Splitter) forgetOthers(parents []pinset.Pin, orphans map[string][]cid.Cid) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := map[string]bool{}
	for _, p := range parents {
		keys[p.Key()] = true
	}
	for key, cancel := range s.jobs {
		if !keys[key] {
			cancel()
		}
	}
	maps.DeleteFunc(s.failures, func(key string, _ failure) bool { return !keys[key] })
	maps.DeleteFunc(s.orphaned, func(owner string, _ time.Time) bool { return orphans[owner] == nil })
	for owner := range orphans {
		if s.orphaned[owner].IsZero() {
			s.orphaned[owner] = time.Now()
		}
	}
}

// workFor returns what must be done for a split pin, or nil.
func (s *Splitter) workFor(ctx context.Context, p pinset.Pin) (func(context.Context, pinset.Pin) error, error) {
	if p.Manifest == "" {
		return s.splitByCID, nil
	}
	found, err := s.partPins(ctx, p)
	isStale := func(part pinset.Pin) bool {
		want := parts.ListingOf(part).Pin(p)
		include := slices.DeleteFunc(slices.Clone(want.Include), func(id peer.ID) bool { return !s.members.IsMember(id) || slices.Contains(part.Include, id) })
		return want.Replication != part.Replication || !slices.Equal(want.Tags, part.Tags) || len(include) > 0 || len(part.Include) > len(want.Include)
	}
	switch {
	case err != nil:
		return nil, err
	case len(found) < int(p.Parts):
		return s.restoreParts, nil
	case slices.ContainsFunc(found, isStale): // after a crash, or after changes on both sides of a network split
		return s.Written, nil
	case p.Metadata[pinset.ReplacedByMetadata] != "":
		return s.removeIfReplaced, nil
	}
	s.noteResult(p, nil)
	return nil, nil
}

// start does some work for a split pin in the background, unless that is running or has just failed.
func (s *Splitter) start(ctx context.Context, jobs *errgroup.Group, p pinset.Pin, work func(context.Context, pinset.Pin) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.jobs[p.Key()] != nil || p.Manifest == "" && len(s.jobs) >= maxJobs || time.Now().Before(s.failures[p.Key()].retry) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	s.jobs[p.Key()] = cancel
	jobs.Go(func() error {
		if err := work(ctx, p); ctx.Err() == nil {
			s.noteResult(p, err)
		}
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.jobs, p.Key())
		return nil
	})
}

// splitByCID makes the parts of a pin whose data members or other IPFS nodes have.
func (s *Splitter) splitByCID(ctx context.Context, p pinset.Pin) error {
	dag, done := s.reader(ctx, p)
	defer done()
	view := s.members.Reports().View()
	if _, err := dag.Get(ctx, p.CID); err != nil {
		return err
	}
	size, err := s.cfg.State.Size(ctx, p.CID)
	if declared, _ := s.readRoot(ctx, p.CID); err == nil {
		err = CheckRoom(view, p, cmp.Or(p.Size, size, declared))
	}
	if p.Scale == 0 && err == nil {
		p.Scale = ScaleOf(view, p)
		_, err = s.change(ctx, p, func(now pinset.Pin) pinset.Pin { now.Scale = p.Scale; return now })
	}
	if err != nil {
		return err
	}
	handed, err := s.HandOver(ctx, p, nil, func(ctx context.Context, c *parts.Cutter) error { return c.Walk(ctx, dag, p.CID) })
	if err != nil {
		return err
	}
	return s.Complete(ctx, p, handed, func() (pinset.Pin, error) {
		return s.change(ctx, p, func(now pinset.Pin) pinset.Pin { return handed.Into(now, p) })
	})
}

// change edits a split pin, unless it was removed or finished in the meantime.
func (s *Splitter) change(ctx context.Context, p pinset.Pin, edit func(pinset.Pin) pinset.Pin) (pinset.Pin, error) {
	return p, s.cfg.Pins.ChangePins(ctx, []pinset.Pin{p}, func(_ int, now pinset.Pin, exists bool) (pinset.Pin, bool) {
		return edit(now), exists && now.Split && now.Manifest == ""
	})
}

// partPins returns the pins of a split pin's parts.
func (s *Splitter) partPins(ctx context.Context, parent pinset.Pin) (found []pinset.Pin, err error) {
	cids, err := s.cfg.Status.PartsOf(ctx, parent)
	owner := parent.OwnerOfParts()
	for _, k := range cids {
		p, err := s.cfg.State.Pin(ctx, k, owner)
		if err == nil {
			found = append(found, p)
		} else if pinset.KindOf(err) != pinset.KindNotFound {
			return nil, err
		}
	}
	return found, err
}

// Written implements cluster.Splitter.
func (s *Splitter) Written(ctx context.Context, parent pinset.Pin) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	parent, err := s.cfg.State.Pin(ctx, parent.CID, parent.Owner) // it may have changed again
	if err != nil {
		return err
	}
	found, err := s.partPins(ctx, parent)
	if err != nil {
		return err
	}
	listed := make([]parts.Listing, len(found))
	for i, p := range found {
		listed[i] = parts.ListingOf(p)
	}
	return s.writeParts(ctx, parent, listed)
}

// Listed returns the parts of a finished split pin from its manifest, which a member must have.
// It also works for a pin that was removed.
func (s *Splitter) Listed(ctx context.Context, parent pinset.Pin) ([]parts.Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()
	dag := unixfs.NewReader(1, func(ctx context.Context, k cid.Cid) ([]byte, error) {
		return s.cfg.Fetcher.Blocks().Get(ctx, cid.Undef, k)
	})
	listed, err := parts.ReadManifest(ctx, dag, parent)
	return listed, pinset.Wrap(pinset.KindOf(err), err, "read the list of its parts")
}

// restoreParts writes the parts of a pin that was restored, or whose author was interrupted.
func (s *Splitter) restoreParts(ctx context.Context, p pinset.Pin) error {
	listed, err := s.Listed(ctx, p)
	if err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	now, err := s.cfg.State.Pin(ctx, p.CID, p.Owner)
	if err != nil || now.Manifest != p.Manifest {
		return err
	}
	return s.writeParts(ctx, now, listed)
}

// removeIfReplaced ends `pin update` once the new pin has its copies.
func (s *Splitter) removeIfReplaced(ctx context.Context, p pinset.Pin) error {
	k, err := cid.Decode(p.Metadata[pinset.ReplacedByMetadata])
	if err != nil || k.Equals(p.CID) {
		return nil // somebody has set the metadata by hand
	}
	status, err := s.cfg.Status.ReportedCopies(ctx, k)
	isNext := func(next pinset.Pin) bool {
		return pinset.VersionsOwner(next.Owner) == pinset.VersionsOwner(p.Owner) && next.Created.After(p.Created)
	}
	if err == nil && slices.ContainsFunc(status.Pins, isNext) && status.Stored() && status.Short == 0 {
		_, _, err = s.cfg.Pins.Unpin(context.WithoutCancel(ctx), pinset.Removal{CID: p.CID, Owner: p.Owner, Force: true})
	}
	return err
}

// Removed implements cluster.Splitter. If all members answer, nobody else can want the parts,
// so they go at once.
func (s *Splitter) Removed(ctx context.Context, parent pinset.Pin) {
	if parent.Metadata[pinset.AdoptedMetadata] != "" {
		return // its young parts would skip the trash if this peer removed them now
	}
	if !s.allAnswer(ctx) {
		return
	}
	if err := s.RemoveParts(ctx, parent); err != nil {
		s.members.Log().Warn("cannot remove the parts of a pin, will retry", "cid", parent.CID, "err", err)
	}
}

// RemoveParts removes the parts of a removed split pin now, if they are still in the pinset.
// They stay while another pin of the CID needs them.
func (s *Splitter) RemoveParts(ctx context.Context, parent pinset.Pin) error {
	if s.lacksCopies(ctx, parent.CID) {
		return nil
	}
	return s.removeOrphans(ctx, parent.OwnerOfParts())
}

// isDue reports whether this peer should remove parts without a split pin. example is one of them.
func (s *Splitter) isDue(ctx context.Context, owner string, example cid.Cid) bool {
	s.mu.Lock()
	orphaned := time.Since(s.orphaned[owner])
	s.mu.Unlock()
	a := s.members.Count()
	if orphaned < orphanTime || a.Agree < a.Members && (orphaned < s.members.Authority().Policy().Absent || a.Online < 2) {
		return false
	}
	p, err := s.cfg.State.Pin(ctx, example, owner)
	if err != nil {
		return false
	}
	// If their author removed young parts, they would skip the trash, although another member may
	// have removed the split pin.
	return s.members.Now().Sub(p.Created).Abs() > youngTime || !s.hasWritten(ctx, p)
}

func (s *Splitter) hasWritten(ctx context.Context, p pinset.Pin) bool {
	author, _, err := s.cfg.State.Origin(ctx, p.Key())
	return err != nil || author == s.members.ID()
}

// removeOrphans removes the parts of an owner, unless their split pin is back.
func (s *Splitter) removeOrphans(ctx context.Context, owner string) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	_, orphans, err := s.cfg.Status.Archives(ctx)
	if err != nil {
		return err
	}
	return s.removeParts(ctx, owner, orphans[owner])
}
