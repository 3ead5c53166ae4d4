package privacy

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// The guard learns the files of each private version as this computer makes it. Those of an earlier computer, or of an
// earlier release, it learns from the item's newest version.

var _ = [1]struct{}{}[guard.PieceSize-private.MaxPiece] // the guard must cut a file as an item does

// earlierItems has the private items whose files the guard may not know.
type earlierItems struct {
	isListed atomic.Bool

	turn    chan struct{} // has a value while the fields below are used
	pending []pinset.ItemKey
	unknown []string // see guard.Shared
	retryAt time.Time
}

// forget lets the next job read all pins again.
func (e *earlierItems) forget() { e.isListed.Store(false) }

const learnPause = time.Minute // after a version could not be read

// learnEarlier returns the value of guard.Shared.Unknown.
func (s *Service) learnEarlier(ctx context.Context) (unknown []string, _ error) {
	if !s.hasHadPrivate() {
		return nil, nil
	}
	e := &s.earlier
	end, err := take(ctx, e.turn)
	if err != nil {
		return nil, err
	}
	defer end()

	if wasListed := e.isListed.Swap(s.cfg.State.CheckPinset() == nil); !wasListed {
		if e.pending, err = s.listOwnPrivate(ctx); err != nil {
			e.forget()
			return nil, err
		}
	} else if s.cfg.Clock.Monotonic().Before(e.retryAt) {
		return e.unknown, nil
	}

	var failed []pinset.ItemKey
	for _, key := range e.pending {
		it, err := pinset.FindItem(ctx, s.cfg.State, key)
		if err != nil {
			return nil, err
		}
		switch isLearned, isKnown, err := s.learn(ctx, it); {
		case err != nil:
			return nil, err
		case !isKnown:
			unknown = append(unknown, it.Name)
			fallthrough
		case !isLearned:
			failed = append(failed, key)
		}
	}
	e.pending, e.unknown = failed, unknown
	e.retryAt = s.cfg.Clock.Monotonic().Add(learnPause)
	return unknown, ctx.Err()
}

// learn notes the files of an item's newest version. isKnown says that the guard has these, or earlier ones, or their place.
func (s *Service) learn(ctx context.Context, it pinset.Item) (isLearned, isKnown bool, err error) {
	if len(it.Versions) == 0 {
		return true, true, nil
	}
	var known guard.Item
	if err := s.Known().Read(func(v guard.View) { known = v.Item(it.Key.ID) }); err != nil {
		return false, false, err
	}
	newest := it.Newest().CID.String()
	if known.Version == newest {
		return true, true, nil
	}
	if known.Path == nil && s.store.has(it.Key.ID) {
		if err := s.findFolder(ctx, it); err != nil {
			return false, false, err
		}
	}

	l := guard.Lesson{Item: guard.Item{ID: it.Key.ID, Name: it.Name, Version: newest}}
	own, signed := s.NewestOwn(ctx, it.Versions)
	isRead := own.CID.Defined() && s.cfg.Items.PiecesOfFiles(ctx, own.CID, signed, func(pieces []private.Piece) { addFile(&l, pieces) }) == nil
	if !isRead && s.isAnotherMembers(ctx, it) {
		return true, true, nil
	}
	if !isRead {
		return false, known.Version != "" || known.Path != nil || s.store.has(it.Key.ID), nil
	}
	return true, true, s.Known().Learn(l)
}

// isAnotherMembers reports whether other members have made all versions of an item, although this user has pinned it, too.
func (s *Service) isAnotherMembers(ctx context.Context, it pinset.Item) bool {
	a := s.members.Authority()
	old, _ := s.cfg.Predecessors() // also while the replacement waits
	others := slices.DeleteFunc(slices.Clone(a.EverMembers()), func(id peer.ID) bool { return s.cfg.Items.Self().Is(id) || slices.Contains(old, id) })

	isUnclaimed := func(key string) bool {
		return !slices.ContainsFunc(others, func(id peer.ID) bool {
			r, _ := a.LastRecord(id)
			return r.Reading().Key == key
		})
	}
	mayBeHers := func(v pinset.Pin) bool {
		keys := v.ReadingKeys()
		if len(keys) > 0 && !slices.ContainsFunc(keys, isUnclaimed) {
			return false
		}
		signed, err := s.open(s.keys.Ring().Decrypting(ctx, nil), v, item.Caller)
		return err != nil || !slices.Contains(others, signed.Signer)
	}
	return !slices.ContainsFunc(it.Versions, mayBeHers)
}

func addFile(l *guard.Lesson, pieces []private.Piece) {
	var size uint64
	sums := make([]guard.Sum, len(pieces))
	for i, p := range pieces {
		size += uint64(p.Size)
		sums[i] = p.Sum
	}
	l.AddFile(size, sums)
}

// findFolder gives an item its choices if this computer knows its folder only as a private path, as in format 6.
func (s *Service) findFolder(ctx context.Context, it pinset.Item) error {
	var all []guard.Item
	if err := s.Known().Read(func(v guard.View) { all = v.Items() }); err != nil {
		return err
	}

	for _, known := range all {
		path := string(known.Path)
		isOnlyPath := known.ID == guard.Unpinned(path).ID
		if !isOnlyPath || !s.cfg.Items.Self().Folder(cluster.NameAt(it.Name, path).From).HasFed(it.Newest()) {
			continue
		}
		if !isFolder(path) {
			return nil
		}
		c := s.ChoicesOf(it.Key.ID)
		return s.Choose(ctx, it.Key.ID, it.Name, Folder{Path: path, Ignore: c.Ignore, Answers: c.Answers, IsPrivate: true})
	}
	return nil
}

func (s *Service) listOwnPrivate(ctx context.Context) (keys []pinset.ItemKey, _ error) {
	old, _ := s.cfg.Predecessors() // also while the replacement waits
	isOfPredecessor := func(v pinset.Pin) bool { return v.IsPrivate() && v.By.Overlaps(pinset.AddersOf(old...)) }

	for it, err := range pinset.Items(s.cfg.State.QueryPins(ctx, pinset.PinQuery{})) {
		if err != nil {
			return nil, err
		}
		if s.isOwnPrivate(it) || slices.ContainsFunc(it.Versions, isOfPredecessor) || s.ChoicesOf(it.Key.ID).IsPrivate {
			keys = append(keys, it.Key)
		}
	}
	return keys, nil
}

// hasHadPrivate reports whether this user has ever added a private item.
func (s *Service) hasHadPrivate() bool {
	a := s.members.Authority()
	if !a.HasPrivate() {
		return disk.Exists(s.keys.path(addedFile))
	}

	old, _ := s.cfg.Predecessors()
	return disk.Exists(s.keys.path(addedFile)) || slices.ContainsFunc(slices.Concat(old, s.cfg.Items.Self().Peers()), func(id peer.ID) bool {
		r, _ := a.LastRecord(id)
		return r.Reading().HasPrivate
	})
}
