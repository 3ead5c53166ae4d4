package follow

import (
	"cmp"
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawn path is no loss. So the versions are compared, and the high-water marks move, only after all
// versions have been replaced. Each settlement begins with that, also after a crash.

// Folders changes the history of items; see package folders.
type Folders interface {
	Clear(ctx context.Context, all pinset.Withdrawals, isAsked bool) (map[cid.Cid]pinset.Pin, error)
	SetAside(ctx context.Context, it pinset.Item, side pinset.Pin, folder item.Folder, disk cid.Cid) error
	SearchWithdrawn(ctx context.Context, drop pinset.Pin) (pinset.Withdrawals, error)
}

// withdrawals returns those that the source obeys.
func (s source) withdrawals(ctx context.Context, versions []pinset.Pin) (pinset.Withdrawals, error) {
	key := pinset.ItemKey{ID: s.itemID(versions)}
	if s.def.kind() == KindName { // all writers watch it
		all, err := s.cfg.Items.Withdrawals(ctx, item.Caller)
		return all.Of(key), err
	}

	isBeginning, err := s.isBeginning(ctx)
	if err != nil {
		return nil, err
	}
	return s.cfg.Items.ObeyedByFollower(ctx, item.Following{Item: key, IsPrivate: s.isPrivate(), IsBeginning: isBeginning})
}

// isBeginning reports whether this user has not followed the source so far, on this computer or on an earlier one.
func (s source) isBeginning(ctx context.Context) (bool, error) {
	if known := s.local.get(s.name); known.Kind != "" && !known.Unpinned.Defined() {
		return false, nil
	}
	defs, err := s.definitions(ctx)
	return !s.cfg.Items.Self().Is(defs[s.name].Peer), err
}

// checkTakesWithdrawals returns an error that wraps pinset.ErrOtherFolder if the source would continue the backup of
// another member, and so leave out what that one has withdrawn. last is its newest version.
func (s source) checkTakesWithdrawals(ctx context.Context, last pinset.Pin) error {
	self := s.cfg.Items.Self()
	if slices.ContainsFunc(item.BackupMakers(s.members.Authority(), last), self.Is) {
		return nil
	}
	all, err := s.cfg.Items.Withdrawals(ctx, item.Caller)
	var paths []string
	for _, w := range all.Of(last.ItemKey()) {
		if !self.Is(w.By) {
			paths = append(paths, w.Path)
		}
	}
	if len(paths) == 0 {
		return err
	}

	return pinset.Errorf(pinset.KindConflict, "another member has made the backup %q, and has withdrawn %s from it, so your versions would leave that out, too",
		last.Name, pinset.NamePaths(paths, len(paths))).WithCause(pinset.ErrOtherFolder).
		WithHint("to continue it that way, add --new-version. You can then end a withdrawal: %s", pinset.DoWithdraw.With("--undo", "NAME/PATH"))
}

// ClearSource is folders.Folders.Clear for a person's request, in the source's turn. It reports false, and does
// nothing, if this peer does not watch the source.
func (f *Follower) ClearSource(ctx context.Context, name string) (isWatched bool, err error) {
	defs, err := f.definitions(ctx)
	if _, exists := defs[name]; !exists || !f.source(name, defs[name]).isWatchedHere() {
		return false, err
	}

	s := f.source(name, defs[name])
	unlock, err := s.lock(ctx)
	if err != nil {
		return true, err
	}
	return true, s.ask(ctx, unlock, func(ctx context.Context) error { return f.source(name, defs[name]).clear(ctx, true) })
}

// clear replaces the versions that have withdrawn content.
func (s source) clear(ctx context.Context, isAsked bool) error {
	ctx = s.decrypting(ctx)
	versions, err := s.pins(ctx)
	if err != nil || len(versions) == 0 {
		return err
	}
	obeyed, err := s.withdrawals(ctx, versions)
	if err != nil || len(obeyed) == 0 {
		return err
	}

	replaced, err := s.cfg.Folders.Clear(ctx, obeyed, isAsked)
	if len(replaced) == 0 {
		return err
	}
	s.settleLater(s.cfg.Clock.Now())
	m := s.local.loadMemory(s.name)
	err = cmp.Or(err, s.moveMarks(ctx, &m, replaced))
	return cmp.Or(s.local.saveMemory(s.name, m), err)
}

// moveMarks lets all that names an old version name its replacement. The high-water marks fall by what was withdrawn.
func (s source) moveMarks(ctx context.Context, m *memory, replaced map[cid.Cid]pinset.Pin) (err error) {
	move := func(root *cid.Cid) {
		if next, ok := replaced[*root]; ok {
			*root = next.CID
		}
	}
	shrink := func(scan *Scan) (by Extent) {
		next, ok := replaced[scan.Root]
		if !ok {
			return by
		}
		extent, countErr := s.count(ctx, next.CID, *scan)
		if countErr != nil { // a mark that stays high only keeps more
			err, extent = countErr, scan.Extent
		}
		if s.judged() == dagwalk.AllFiles {
			extent.Bytes = next.Size
		}
		by = scan.Extent
		*scan = Scan{Root: next.CID, Extent: extent}
		by.Subtract(scan.Extent)
		return by
	}

	marks := &m.HighWaterMarks
	marks.Files.Size -= min(marks.Files.Size, shrink(&marks.Files.Full).Files)
	marks.Bytes.Size -= min(marks.Bytes.Size, shrink(&marks.Bytes.Full).Bytes)
	shrink(&marks.Last)
	shrink(&s.current)
	s.observe(s.watcher, func(o *observation) { move(&o.savedAs) })
	for _, roots := range [][]cid.Cid{marks.ToLock, m.Late} {
		for i := range roots {
			move(&roots[i])
		}
	}

	if _, ok := replaced[s.at.Fetched.Root]; ok {
		move(&s.at.Fetched.Root)
		s.def.Fetched = s.at.Fetched.Root
		err = cmp.Or(s.define(ctx), err)
	}
	return err
}
