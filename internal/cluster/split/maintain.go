package split

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const maxJobs = 2 // maximum number of pins that this peer splits at the same time

func (s *Splitter) keepMaintaining(ctx context.Context, jobs *errgroup.Group) error {
	loop := wait.Loop{Pause: time.Second, PauseFactor: pauseFactor, Wake: s.wake, Report: logs.Retrying(s.cfg.Log, "check the parts of split pins")}
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		waiting, err := s.maintain(ctx, jobs)
		if waiting || err != nil {
			return 15 * time.Second, err
		}
		return time.Hour, nil
	})
}

// maintain does what is due for all split pins. waiting is true if more will become due although
// the pinset does not change.
func (s *Splitter) maintain(ctx context.Context, jobs *errgroup.Group) (waiting bool, err error) {
	if s.members.CheckWriter() != nil {
		return false, nil
	}
	parents, err := s.cfg.Status.SplitPins(ctx)
	if err != nil {
		return false, err
	}

	s.forgetOthers(parents)
	s.partBlocks.keepOnly(parents)
	for _, p := range parents {
		if p.IsPlaceholder() || p.Expired(s.cfg.Clock.Now()) {
			continue
		}
		work, err := s.workFor(ctx, p)
		if err != nil {
			return false, err
		}
		waiting = waiting || work != nil
		if work != nil && s.isResponsible(ctx, p) {
			s.start(ctx, jobs, p, work)
		}
	}

	hasOrphans, err := s.removeDue(ctx)
	return waiting || hasOrphans, err
}

// forgetOthers stops the work on pins that were removed.
func (s *Splitter) forgetOthers(parents []pinset.Pin) {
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
}

// workFor returns what must be done for a split pin, or nil.
func (s *Splitter) workFor(ctx context.Context, p pinset.Pin) (func(context.Context, pinset.Pin) error, error) {
	if p.Manifest == "" {
		return s.splitByCID, nil
	}
	hasAll, err := s.cfg.Status.HasAllParts(ctx, p)
	switch {
	case err != nil:
		return nil, err
	case !hasAll:
		return s.restoreParts, nil
	case p.PartSet == "" && s.hasStaleParts(ctx, p), s.partsLackAdders(ctx, p): // after a crash, or after changes on both sides of a network split
		return s.Written, nil
	case p.ReplacedBy() != "":
		return s.removeIfReplaced, nil
	case len(s.holesToCut(ctx, p)) > 0:
		return s.cutHoles, nil
	case s.lacksSizeOfHoles(ctx, p):
		return s.publishSize, nil
	case s.onlyPartsShowHad(ctx, p):
		return s.publishHad, nil
	}

	s.noteResult(p, nil)
	return nil, nil
}

// hasStaleParts reports whether a part lacks the options of a split pin without a PartSet.
func (s *Splitter) hasStaleParts(ctx context.Context, p pinset.Pin) bool {
	found, _ := s.partPins(ctx, p) // after an error, the next round looks again
	return slices.ContainsFunc(found, func(part pinset.Pin) bool {
		want := parts.ListingOf(part).Pin(p)
		isUnnamed := func(id peer.ID) bool { return !slices.Contains(part.Include, id) }
		lacksMember := slices.ContainsFunc(want.WithoutFormerMembers(s.members.IsMember).Include, isUnnamed)
		return want.Replication != part.Replication || !slices.Equal(want.Tags, part.Tags) || lacksMember || len(part.Include) > len(want.Include)
	})
}

// start does some work for a split pin in the background, unless that is running or has just failed.
func (s *Splitter) start(ctx context.Context, jobs *errgroup.Group, p pinset.Pin, work func(context.Context, pinset.Pin) error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// A pin without a manifest is still to be split, which reads all of its data. Only that work is
	// limited, so that the repair of a finished pin never waits for it.
	isRunning := s.jobs[p.Key()] != nil
	waitsForTurn := p.Manifest == "" && len(s.jobs) >= maxJobs
	last := s.failures[p.Key()]
	hasJustFailed := time.Now().Before(last.retry) && last.pin.IsPublic() == p.IsPublic() // an import can have allowed a search since
	if isRunning || waitsForTurn || hasJustFailed {
		return
	}

	ctx, cancel := context.WithCancel(ctx)
	s.jobs[p.Key()] = cancel
	jobs.Go(func() error {
		err := work(ctx, p)
		if ctx.Err() == nil {
			s.noteResult(p, err)
		}
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.jobs, p.Key())
		return nil
	})
}

// splitByCID makes the parts of a pin whose data members, other IPFS nodes or its gateway have.
func (s *Splitter) splitByCID(ctx context.Context, p pinset.Pin) error {
	count, done := s.meter(ctx, p)
	defer done()
	brief, patient := s.cfg.Fetcher.RescueReaders(ctx, p, count)
	root, err := patient.Get(ctx, p.CID)
	if err != nil {
		return err
	}

	published, err := s.cfg.State.Size(ctx, p.CID)
	if err != nil {
		return err
	}
	measured := cmp.Or(p.Size, published)
	declared, _ := declaredBy(p.CID, root.RawData())
	view := s.members.Reports().View()
	if err := CheckRoom(view, p, cmp.Or(measured, declared)); err != nil {
		return err
	}

	if p.PartSet == "" {
		p.Scale, p.PartSet = ScaleOf(view, p), s.partSetOf(p)
		if _, err := s.change(ctx, p, func(now pinset.Pin) pinset.Pin { now.Scale, now.PartSet = p.Scale, p.PartSet; return now }); err != nil {
			return err
		}
	}

	// The size of this pin proves that a member has had all the data. The size of a finished split pin proves no
	// such thing, so record the fact now.
	if p.IsMeasured() {
		if err := s.publishHad(ctx, p); err != nil {
			return err
		}
	}

	// That a member once had the data is not enough, because the walk would wait for lost blocks for ever.
	status, err := s.cfg.Status.ReportedCopies(ctx, p.CID)
	if err != nil {
		return err
	}

	return s.cut(ctx, p, 0, func(ctx context.Context, c *parts.Cutter) error {
		toIndex := func(nd ipld.Node) error { return c.AddToIndex(ctx, nd) }
		if measured > 0 && status.Copies > 0 { // a member has it all, so a missing block is worth waiting for
			whole := s.cfg.Fetcher.CountingReader(ctx, p.CID, count)
			if err := private.OpeningBlocks(ctx, whole, root, toIndex); err != nil {
				return err
			}
			return c.Walk(ctx, whole, p.CID)
		}

		if err := private.OpeningBlocks(ctx, patient, root, toIndex); err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			return err
		}
		return c.Rescue(ctx, brief, patient, p.CID)
	})
}

// cut hands over the parts of a pin with a known CID, and gives it the new manifest. kept is the size in
// bytes of the parts that stay from its old manifest.
func (s *Splitter) cut(ctx context.Context, p pinset.Pin, kept uint64, feed func(context.Context, *parts.Cutter) error) error {
	handed, err := s.HandOver(ctx, p, nil, feed)
	if err != nil {
		return err
	}
	handed.Bytes += kept

	return s.Complete(ctx, p, handed, func() (pinset.Pin, error) {
		return s.change(ctx, p, func(now pinset.Pin) pinset.Pin { return handed.Into(now, p) })
	})
}

// change edits a split pin, unless it was removed or has got another manifest in the meantime.
func (s *Splitter) change(ctx context.Context, p pinset.Pin, edit func(pinset.Pin) pinset.Pin) (pinset.Pin, error) {
	return p, s.cfg.Pins.ChangePins(ctx, []pinset.Pin{p}, func(_ int, now pinset.Pin, exists bool) (pinset.Pin, bool) {
		return edit(now), exists && now.Split && now.Manifest == p.Manifest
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
	parent, err := s.cfg.State.Pin(ctx, parent.CID, parent.Owner) // it may have changed again
	switch {
	case err != nil:
		return err
	case parent.PartSet == "":
		return s.rewriteOwnParts(ctx, parent)
	case parent.Manifest == "":
		return s.moveNewParts(ctx, parent)
	case s.isInStep(ctx, parent):
		return nil
	}

	listed, err := s.listedSoon(ctx, parent)
	if err != nil {
		return nil // the change is stored, and maintain writes the parts when a member has the list
	}
	return s.writeListed(ctx, parent, listed)
}

// isInStep reports whether the parts of a finished pin have its options and its name. The pin of
// the manifest stands for the names of all, because other versions do not share it.
func (s *Splitter) isInStep(ctx context.Context, parent pinset.Pin) bool {
	manifest, err := s.manifestPin(ctx, parent)
	if err != nil || manifest.Name != parent.Name || !manifest.By.Includes(parent.By) {
		return false
	}
	hasAll, err := s.cfg.Status.HasAllParts(ctx, parent)
	return hasAll && err == nil
}

// partsLackAdders reports whether a member has added a finished pin, but not yet its parts.
func (s *Splitter) partsLackAdders(ctx context.Context, parent pinset.Pin) bool {
	manifest, err := s.manifestPin(ctx, parent)
	return err == nil && !manifest.By.Includes(parent.By)
}

func (s *Splitter) manifestPin(ctx context.Context, parent pinset.Pin) (pinset.Pin, error) {
	k, _ := cid.Decode(parent.Manifest) // Validate has checked it
	return s.cfg.State.Pin(ctx, k, parent.OwnerOfParts())
}

// rewriteOwnParts writes all parts of a split pin without a PartSet again, so that they win together
// with it against a concurrent removal.
func (s *Splitter) rewriteOwnParts(ctx context.Context, parent pinset.Pin) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	parent, err := s.cfg.State.Pin(ctx, parent.CID, parent.Owner)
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
	return s.writeParts(ctx, parent, listed, always)
}

// moveNewParts gives the options of an unfinished pin to the parts that it has made so far. Its
// handover may wait for copies that the earlier options cannot get.
func (s *Splitter) moveNewParts(ctx context.Context, parent pinset.Pin) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	unneeded, err := s.unneededBeside(ctx, parent)
	if err != nil {
		return err
	}

	owner := parent.OwnerOfParts()
	var listed []parts.Listing
	var old []pinset.UnneededPart
	for _, u := range unneeded {
		p, err := s.cfg.State.Pin(ctx, u.CID, u.Owner)
		if err != nil || !isMadeFor(p, parent) || u.Root != "" && p.IsIndex() {
			continue // an index part with a root is a manifest; Complete writes what is skipped here
		}
		listed = append(listed, parts.ListingOf(p))
		if u.Owner != owner {
			old = append(old, u)
		}
	}

	otherOrigins := func(current, want pinset.Pin) bool {
		return !slices.Equal(current.Origins, want.Origins) || current.Gateway != want.Gateway
	}
	if err := s.writeParts(ctx, parent, listed, otherOrigins); err != nil {
		return err
	}
	return s.removeParts(ctx, old)
}

// isMadeFor reports whether the handover of an unfinished pin seems to have written a part. No manifest lists
// these parts yet, but each has copied the pin's time of creation.
func isMadeFor(part, unfinished pinset.Pin) bool {
	return part.Created.Equal(unfinished.Created) && (part.Shard == 0 || part.Raid == unfinished.Raid)
}

// listedSoon is like Listed for a caller that a user waits for.
func (s *Splitter) listedSoon(ctx context.Context, parent pinset.Pin) ([]parts.Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, rootTimeout)
	defer cancel()
	return s.Listed(ctx, parent)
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

// restoreParts writes the parts of a pin that was restored, or whose author was interrupted. The
// other side of a long network split can also have removed parts that a new version shares.
func (s *Splitter) restoreParts(ctx context.Context, p pinset.Pin) error {
	// After an import, only the nodes of another cluster have the manifest.
	_, anywhere := s.cfg.Fetcher.RescueReaders(ctx, p, nil)
	listed, err := parts.ReadManifest(ctx, anywhere, p)
	if err == nil {
		return s.writeListed(ctx, p, listed)
	}

	if pinset.KindOf(err) != pinset.KindNotFound || !s.hasOnlyOriginal(ctx, p, anywhere) {
		return pinset.Wrap(pinset.KindOf(err), err, "read the list of its parts")
	}
	return s.splitByCID(ctx, p)
}

// hasOnlyOriginal reports whether the manifest of a split pin is not pinned, but its root block can
// be fetched. Call it when nobody has sent the manifest. A holder of parts has both blocks, so
// whoever sends only the root has the original DAG.
func (s *Splitter) hasOnlyOriginal(ctx context.Context, p pinset.Pin, anywhere ipld.NodeGetter) bool {
	if _, err := s.manifestPin(ctx, p); pinset.KindOf(err) != pinset.KindNotFound {
		return false
	}
	_, err := anywhere.Get(ctx, p.CID)
	return err == nil
}

// writeListed brings the pins of the parts in a manifest in step with their split pin.
func (s *Splitter) writeListed(ctx context.Context, p pinset.Pin, listed []parts.Listing) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	now, err := s.cfg.State.Pin(ctx, p.CID, p.Owner)
	if err != nil || now.Manifest != p.Manifest {
		return err
	}
	if err := s.writeParts(ctx, now, listed, differs); err != nil {
		return err
	}
	return s.removeReplaced(ctx, now)
}

// removeIfReplaced ends `pin update` once the new pin has its copies.
func (s *Splitter) removeIfReplaced(ctx context.Context, p pinset.Pin) error {
	k, err := cid.Decode(p.ReplacedBy())
	if err != nil || k.Equals(p.CID) {
		return nil // somebody has set the metadata by hand
	}

	status, err := s.cfg.Status.ReportedCopies(ctx, k)
	isNext := func(next pinset.Pin) bool {
		return next.ItemKey() == p.ItemKey() && pinset.CompareVersions(next, p) > 0
	}
	isSafe := status.Stored() && status.Short == 0 && !s.members.RestsOnGuests(status)
	if err != nil || !isSafe || !slices.ContainsFunc(status.Pins, isNext) {
		return err
	}

	_, _, err = s.cfg.Pins.Unpin(context.WithoutCancel(ctx), pinset.Removal{CID: p.CID, Owner: p.Owner, Force: true, IfReplaced: true})
	if pinset.KindOf(err) == pinset.KindConflict {
		return nil // a user has pinned it again since p was read
	}
	return err
}
