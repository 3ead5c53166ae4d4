package split

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// If no member has had a DAG completely, a link that cannot be read is a hole. It becomes a part under
// its own CID, for which its holders search as for any pin. The parts that this peer has not read get no
// size either, so their holders fetch past holes and keep remnants.
//
// Nothing is cut twice. A hole that turns up is simply fetched. Only if a user's pin of it would be
// split, a new manifest replaces it by its parts.

// minCoded is the size in bytes from which a hole that has turned up gets the erasure code of its pin.
const minCoded = 32 << 20

// considerHole notes a hole that has turned up, if it can be cut. size is 0 if it is unknown.
func (s *Splitter) considerHole(ctx context.Context, k cid.Cid, size uint64) {
	isRefused := size == 0 && len(s.members.Reports().Declined(k)) > 0
	if k.Type() == cid.Raw || size < MinSize && !isRefused {
		return
	}

	declared, hasLinks := s.readRoot(ctx, k)
	if size = cmp.Or(size, declared); hasLinks && size >= MinSize {
		s.turnedUp.Store(pinset.V1(k), size)
		wait.Signal(s.wake)
	}
}

// holesToCut returns the holes of a finished pin that have turned up, and are too large to stay whole.
func (s *Splitter) holesToCut(ctx context.Context, p pinset.Pin) []cid.Cid {
	view := s.members.Reports().View()
	return slices.DeleteFunc(s.cfg.Status.HolesOf(ctx, p), func(k cid.Cid) bool {
		noted, _ := s.turnedUp.Load(k)
		size, _ := noted.(uint64)
		hole := parts.Listing{CID: k, Unread: true}.Pin(p)
		needsParts := TooLarge(view, hole, size) || p.Raid != 0 && size >= minCoded
		return !needsParts || CheckRoom(view, p, size) != nil
	})
}

// cutHoles gives a pin a manifest in which parts replace the result of holesToCut.
func (s *Splitter) cutHoles(ctx context.Context, p pinset.Pin) error {
	listed, err := s.Listed(ctx, p)
	if err != nil {
		return err
	}

	due := s.holesToCut(ctx, p)
	var kept []parts.Listing
	var roots []cid.Cid
	for _, l := range listed[:len(listed)-1] {
		if l.IsHole() && slices.Contains(due, pinset.V1(l.CID)) {
			roots = append(roots, l.CID)
		} else {
			kept = append(kept, l)
		}
	}

	count, done := s.meter(ctx, p)
	defer done()
	brief, patient := s.cfg.Fetcher.RescueReaders(ctx, p, count)
	return s.cut(ctx, p, p.Size, func(ctx context.Context, c *parts.Cutter) error {
		c.Keep(kept)
		return c.Rescue(ctx, brief, patient, roots...)
	})
}

// sizeOfHoles returns the total size of a pin's holes in bytes, or 0 unless members have had them all.
func (s *Splitter) sizeOfHoles(ctx context.Context, p pinset.Pin) (total uint64) {
	for _, k := range s.cfg.Status.HolesOf(ctx, p) {
		size, _ := s.cfg.State.Size(ctx, k) // after an error, the next round looks again
		if size == 0 {
			return 0
		}
		total += size
	}
	return total
}

// lacksSizeOfHoles reports whether all holes of a pin are filled, but its size does not include them.
func (s *Splitter) lacksSizeOfHoles(ctx context.Context, p pinset.Pin) bool {
	if s.sizeOfHoles(ctx, p) == 0 {
		return false
	}
	published, err := s.cfg.State.Size(ctx, p.CID)
	return err == nil && published == 0
}

// publishSize publishes the size of a pin whose holes are filled, once the members have all of it.
func (s *Splitter) publishSize(ctx context.Context, p pinset.Pin) error {
	status, err := s.cfg.Status.ReportedCopies(ctx, p.CID)
	if err == nil && status.Copies > 0 {
		s.cfg.Fetcher.PublishSize(p.CID, p.Size+s.sizeOfHoles(ctx, p), 0)
	}
	return err
}

// onlyPartsShowHad reports whether members have had each part of a pin, but its own CID has no published size.
func (s *Splitter) onlyPartsShowHad(ctx context.Context, p pinset.Pin) bool {
	if exists, err := s.cfg.State.HasSize(ctx, p.CID); exists || err != nil {
		return false
	}

	found, err := s.partPins(ctx, p)
	return err == nil && len(found) >= int(p.Parts) && !slices.ContainsFunc(found, func(part pinset.Pin) bool {
		had, _ := pinset.EverHad(ctx, s.cfg.State, part.CID, part) // after an error, the next round looks again
		return !had
	})
}

// publishHad records that members have had all of a pin. An export, which has no parts, then says so.
func (s *Splitter) publishHad(ctx context.Context, p pinset.Pin) error {
	return s.cfg.Fetcher.CommitHad(ctx, p.CID)
}
