package privacy

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// A pin that was made from a CID does not say that its data is encrypted, so the item would be safe without any key. The
// peer that has made it looks at the root once a member has the data. Whoever can open the item names its keys.

// markedFile is in the directory of Keys. It exists while the peer is stopped, if that had looked at all its pins.
const markedFile = "marked"

// markPause is the time after which a root that no member has sent is asked for again.
const markPause = time.Minute

// RunMarks calls Mark for each CID that changes, until ctx ends.
func (s *Service) RunMarks(ctx context.Context) error {
	var failed []cid.Cid
	var retryAt time.Time
	needsScan := os.Remove(s.keys.path(markedFile)) != nil
	for due := []cid.Cid(nil); ; {
		if needsScan && s.cfg.State.CheckPinset() == nil {
			unmarked, err := s.listUnmarked(ctx)
			due = append(due, unmarked...)
			needsScan = err != nil
		}
		if now := s.cfg.Clock.Monotonic(); !now.Before(retryAt) {
			due = append(due, failed...)
			failed, retryAt = nil, now.Add(markPause)
		}
		for _, k := range due {
			if err := s.markIfArrived(ctx, k); err != nil {
				failed = append(failed, k)
			}
		}

		isDone := len(failed) == 0 && !needsScan
		changes, err := s.nextChanges(ctx, isDone)
		if ctx.Err() != nil && isDone {
			_ = writeFile(s.keys.path(markedFile), nil) // otherwise, the next start looks again
		}
		if err != nil {
			return err
		}

		needsScan = needsScan || changes.Rescan
		due = slices.DeleteFunc(slices.Concat(changes.CIDs, changes.Sized), func(k cid.Cid) bool { return k.Type() != cid.DagProtobuf })
	}
}

// nextChanges waits for the pinset to change. While work is left, it waits for at most markPause.
func (s *Service) nextChanges(ctx context.Context, isDone bool) (pinset.Changes, error) {
	if isDone {
		return s.cfg.PinFeed.Next(ctx)
	}

	limited, cancel := context.WithTimeout(ctx, markPause)
	defer cancel()
	changes, err := s.cfg.PinFeed.Next(limited)
	if limited.Err() != nil {
		err = ctx.Err()
	}
	return changes, err
}

func (s *Service) listUnmarked(ctx context.Context) (cids []cid.Cid, _ error) {
	for p, err := range s.cfg.State.Pins(ctx, "") {
		if err != nil {
			return nil, err
		}
		if s.mayLackMark(p) {
			cids = append(cids, p.CID)
		}
	}
	return cids, nil
}

// mayLackMark reports whether a pin is worth a look, by what it says itself.
func (s *Service) mayLackMark(p pinset.Pin) bool {
	purpose := p.Type().Purpose
	switch {
	case purpose != pinset.PurposeUser && purpose != pinset.PurposeItem: // a source would write its pin again
		return false
	case p.IsPrivate():
		return isPrivateVersion(p) && len(p.ReadingKeys()) == 0
	case p.CID.Type() != cid.DagProtobuf, p.Mode != pinset.Recursive, p.IsFromFiles():
		return false
	}
	return s.cfg.Items.Self().IsAmong(p.By)
}

// markIfArrived does nothing until a member has had the data. Its size then is a further change of the CID.
func (s *Service) markIfArrived(ctx context.Context, k cid.Cid) error {
	pins, err := s.cfg.State.PinsOf(ctx, k)
	if !slices.ContainsFunc(pins, s.mayLackMark) {
		return err
	}

	hasArrived, err := s.cfg.State.HasSize(ctx, k)
	if hasArrived || slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Size > 0 }) {
		_, err = s.Mark(ctx, k)
	}
	return err
}

// Mark implements cluster.Privacy.
func (s *Service) Mark(ctx context.Context, k cid.Cid) (isPrivate bool, _ error) {
	pins, err := s.cfg.State.PinsOf(ctx, k)
	isPrivate = slices.ContainsFunc(pins, pinset.Pin.IsPrivate)
	pins = slices.DeleteFunc(pins, func(p pinset.Pin) bool { return !s.mayLackMark(p) })
	if len(pins) == 0 || s.members.CheckWriter() != nil {
		return isPrivate, err
	}

	if !isPrivate {
		if isPrivate, err = s.hasPrivateRoot(ctx, pins[0]); !isPrivate {
			return false, err
		}
	}
	keys, openErr := s.keysOf(ctx, pins[0])

	err = s.cfg.Cluster.ChangePins(ctx, pins, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		isNews := !p.IsPrivate() || len(keys) > len(p.ReadingKeys())
		return p.AsPrivate(keys), exists && isNews
	})
	return true, errors.Join(err, openErr)
}

func (s *Service) hasPrivateRoot(ctx context.Context, p pinset.Pin) (bool, error) {
	size, err := s.cfg.State.Size(ctx, p.CID)
	if size = max(size, p.Size); size > 0 && size < private.MinSize {
		return false, err
	}

	ctx, cancel := context.WithTimeout(ctx, openTime)
	defer cancel()
	root, err := s.cfg.Block(ctx, cid.Undef, p.CID)
	return err == nil && private.IsFolderBlock(root), err
}

// keysOf returns the IDs of the keys that open a version, or none if this computer has none of them.
func (s *Service) keysOf(ctx context.Context, v pinset.Pin) ([]string, error) {
	signed, err := s.open(s.keys.Ring().Decrypting(ctx, nil), v, item.Caller)
	if errors.Is(err, pinset.ErrPrivate) || pinset.KindOf(err) == pinset.KindInvalid {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	// The members count keys only once one of them has a private item.
	if s.cfg.Items.Self().Is(signed.Signer) || !s.members.Authority().HasPrivate() {
		err = s.NoteImport(ctx)
	}
	return slices.Sorted(maps.Keys(signed.Readers)), err
}
