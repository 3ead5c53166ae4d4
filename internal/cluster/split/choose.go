package split

import (
	"context"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/derived"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// MinSize is the size in bytes below which a pin is split only if a user asks for it.
const MinSize = 4 << 20

// TooLarge reports whether a pin of the given size is better kept in parts. That is so if it
// gets fewer holders than a small pin, or if it takes more than half of what a holder lends
// while other members could share it.
func TooLarge(view *allocation.View, p pinset.Pin, size uint64) bool {
	if size < MinSize || p.Mode != pinset.Recursive {
		return false
	}
	small := wholeItem(p)
	large := small
	large.Size = size
	asSmall, asLarge := view.Allocate(small), view.Allocate(large)
	if len(asLarge.Chosen()) < len(asSmall.Chosen()) {
		return true
	}
	if len(view.Ranked(small)) <= asSmall.Required || len(p.Include) >= asSmall.Required { // the same members would get all parts
		return false
	}

	// Cap is in MiB, so size>>19 is twice the size in MiB: the pin would take more than half of what m lends.
	return slices.ContainsFunc(view.Members(), func(m allocation.Member) bool {
		return slices.Contains(asLarge.Holders[:asLarge.Required], m.ID) && !slices.Contains(p.Include, m.ID) && size>>19 > m.Cap
	})
}

// wholeItem returns the Item that a pin would have if it were small.
func wholeItem(p pinset.Pin) allocation.Item {
	p.Size = 0
	p.Split = false
	p.Raid = 0
	return allocation.ItemOf(p, 0)
}

// CheckRoom returns an error of KindRefused if the members together lend too little for a split
// pin of the given size, even if they held nothing else.
func CheckRoom(view *allocation.View, p pinset.Pin, size uint64) error {
	copies := max(1, view.Allocate(wholeItem(p)).Required)
	usable := view.Usable(copies) << 20
	how := "with " + pinset.Replication{Min: copies, Max: copies}.String() + " copies"
	if p.Raid != 0 {
		if err := view.CheckCode(allocation.ItemOf(p, 0)); err != nil {
			return err
		}
		usable = view.UsableCoded(allocation.ItemOf(p, 0)) << 20
		how = "as " + p.Raid.String()
	}
	if size <= usable {
		return nil
	}

	return pinset.NoSpace("the data has %s, but the members lend room for only %s %s", pinset.FormatSize(size), pinset.FormatSize(usable), how).
		WithHint("lend more disk space with %q, or invite somebody", pinset.DoConfigSetGive.With("SIZE"))
}

// ScaleOf returns the scale of a pin's parts. A new version keeps that of the old one. Otherwise,
// it suits the smaller members.
func ScaleOf(view *allocation.View, p pinset.Pin) uint8 {
	if p.Scale > 0 {
		return p.Scale
	}
	var lent []uint64
	for _, m := range view.Members() {
		if m.Cap > 0 && m.State == allocation.Active {
			lent = append(lent, m.Cap<<20)
		}
	}

	slices.Sort(lent)
	if len(lent) == 0 {
		return 1
	}
	return parts.ScaleFor(lent[len(lent)/4], p.Raid)
}

// isResponsible reports whether this peer does the background work for a pin.
func (s *Splitter) isResponsible(ctx context.Context, p pinset.Pin) bool {
	author, _, _ := s.cfg.State.Origin(ctx, p.Key()) // after an error, the ranking decides
	return derived.IsResponsible(s.members, s.cfg.Self, author, wholeItem(p))
}

const (
	searchPause = 2 * time.Second // minimum time between two searches for pins to split
	pauseFactor = 20              // searches and maintenance each take at most 1/20 of the time
	rootTimeout = 10 * time.Second
)

// followState looks for pins that are too large: among the changed ones, and among all if the
// members or their refusals have changed.
func (s *Splitter) followState(ctx context.Context) error {
	var refusals uint64
	var scanned time.Time
	for all := true; ; {
		limited, cancel := context.WithTimeout(ctx, searchPause)
		changes, err := s.cfg.Feed.Next(limited)
		cancel()
		if err != nil && limited.Err() != context.DeadlineExceeded {
			return err
		}
		if err == nil {
			wait.Signal(s.wake)
		}

		latest := s.members.Reports().RefusalVersion()
		began := time.Now()
		all = all || changes.Rescan || changes.Authority || latest != refusals || latest > 0 && time.Since(scanned) > maxSearchPause
		refusals = latest
		if s.members.CheckWriter() != nil {
			continue
		}
		if all {
			err = s.searchAll(ctx)
			scanned = began
		} else {
			err = s.search(ctx, append(changes.CIDs, changes.Sized...))
		}

		all = err != nil
		if err := wait.Sleep(ctx, max(searchPause/4, min(pauseFactor*time.Since(began), maxSearchPause))); err != nil {
			return err
		}
	}
}

func (s *Splitter) searchAll(ctx context.Context) error {
	for p, err := range s.cfg.State.SizedPins(ctx, "") {
		if err == nil {
			err = s.consider(ctx, p, p.Size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Splitter) search(ctx context.Context, cids []cid.Cid) error {
	for _, k := range cids {
		if k.Type() == cid.Raw {
			continue // one block cannot be split
		}
		pins, err := s.cfg.State.PinsOf(ctx, k)
		if err != nil {
			return err
		}

		size, err := s.cfg.State.Size(ctx, k)
		for _, p := range pins {
			if err == nil {
				err = s.consider(ctx, p, max(size, p.Size))
			}
		}

		if err != nil {
			return err
		}
	}
	return nil
}

// consider marks a pin as split if it is too large. size is 0 if it is unknown. The root block
// then tells it, but it is read only if a member has no space for the pin.
func (s *Splitter) consider(ctx context.Context, p pinset.Pin, size uint64) error {
	reports := s.members.Reports()
	if p.IsHole() {
		s.considerHole(ctx, p.CID, size)
	}
	if p.Split || !p.Type().KeepsDAG() || p.CID.Type() == cid.Raw || p.Expired(s.cfg.Clock.Now()) {
		return nil
	}
	if size == 0 && len(reports.Declined(p.CID)) == 0 || size > 0 && !TooLarge(reports.View(), p, size) || !s.isResponsible(ctx, p) {
		return nil
	}
	if !s.fitsOnlyInParts(ctx, p, size) {
		return nil // if even the parts would not fit, some of them would only fill the disks, and be of little use
	}

	return s.cfg.Pins.ChangePins(ctx, []pinset.Pin{p}, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		change := exists && !p.Split && p.Mode == pinset.Recursive && !p.Expired(s.cfg.Clock.Now())
		p.Split = true
		return p, change
	})
}

// WillSplit implements cluster.Splitter.
func (s *Splitter) WillSplit(ctx context.Context, p pinset.Pin) bool {
	size, err := s.cfg.State.Size(ctx, p.CID)
	return err == nil && p.Mode == pinset.Recursive && p.CID.Type() != cid.Raw && s.fitsOnlyInParts(ctx, p, max(size, p.Size))
}

// fitsOnlyInParts reports whether a pin is too large to stay whole, and the members have room for its parts. size
// is 0 if it is unknown, and only then does fitsOnlyInParts read the root block. If the size is known, all members
// can have refused the pin before they fetched that block, so that nobody could send it.
func (s *Splitter) fitsOnlyInParts(ctx context.Context, p pinset.Pin, size uint64) bool {
	// A DAG that is larger than any single block must have links.
	hasLinks := size > pinset.MaxSentBlock
	if size == 0 {
		size, hasLinks = s.readRoot(ctx, p.CID)
	}
	view := s.members.Reports().View()
	return hasLinks && TooLarge(view, p, size) && CheckRoom(view, p, size) == nil
}

// readRoot returns the size that a root block declares, or 0. hasLinks is false if no member has
// the block.
func (s *Splitter) readRoot(ctx context.Context, k cid.Cid) (declared uint64, hasLinks bool) {
	ctx, cancel := context.WithTimeout(ctx, rootTimeout)
	defer cancel()
	data, err := s.cfg.Fetcher.Blocks().Get(ctx, cid.Undef, k)
	if err != nil {
		return 0, false
	}
	return declaredBy(k, data)
}

func declaredBy(k cid.Cid, data []byte) (declared uint64, hasLinks bool) {
	links, _ := dagwalk.Links(k, data) // a block in an unknown format has no links to follow
	return dagwalk.DeclaredSize(uint64(len(data)), links), len(links) > 0
}
