package follow

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawn path is no loss. So the versions are compared, and the high-water marks move, only after all
// versions have been replaced. memory.Withdrawn makes each settlement begin with that, also after a crash.

// Folders changes the history of items; see package cluster.
type Folders interface {
	WithdrawalOf(ctx context.Context, at api.FolderChange) (folders.Withdrawal, error)
	ReplaceVersions(ctx context.Context, key pinset.ItemKey, path string) (map[cid.Cid]pinset.Pin, error)
	FinishWithdrawal(ctx context.Context, key pinset.ItemKey, path string) (folders.Withdrawal, error)
}

// WithdrawRoute returns the endpoint Withdraw with its handler.
func (f *Follower) WithdrawRoute() api.Route { return api.Handle(Withdraw, f.withdrawPath) }

// withdrawPath takes a path out of all versions of a source; see folders.Folders.Withdraw. A folder ignores it from then on.
func (f *Follower) withdrawPath(ctx context.Context, at api.FolderChange) (folders.Withdrawal, error) {
	name, isSource := pinset.PurposeSource.NameOf(at.Owner)
	if !isSource {
		return folders.Withdrawal{}, pinset.Invalid("owner: want that of a source")
	}
	found, err := f.cfg.Folders.WithdrawalOf(ctx, at)
	version, pinErr := f.cfg.State.Pin(ctx, at.CID, at.Owner)
	defs, defsErr := f.definitions(ctx)
	if err := cmp.Or(f.members.CheckWriter(), err, pinErr, defsErr); err != nil {
		return found, err
	}

	s := f.source(name, defs[name])
	isLeft := slices.ContainsFunc(found.Having, func(v pinset.Pin) bool { return v.ReplacedBy() == "" })
	switch isFolder := s.def.kind() == KindFolder; {
	case !isLeft:
	case isFolder && (!s.isWatchedHere() || !api.CallerOf(ctx).Local):
		err = pinset.Errorf(pinset.KindRefused, "only %s can take a file out of %q, because the next scan would bring it back", f.members.NameOf(s.def.Peer), name).
			WithHint("run this command on that computer, without --api")
	case s.isWatchedHere():
		var unlock func()
		if unlock, err = s.lock(ctx); err == nil {
			isInNewest := slices.ContainsFunc(found.Having, func(v pinset.Pin) bool { return v.Key() == found.Newest.Key() })
			err = s.ask(ctx, unlock, func(ctx context.Context) error { return f.source(name, defs[name]).withdraw(ctx, at.Path, isInNewest) })
		}
	default:
		_, err = f.cfg.Folders.ReplaceVersions(ctx, version.ItemKey(), at.Path)
	}
	if err != nil {
		return found, err
	}
	return f.cfg.Folders.FinishWithdrawal(ctx, version.ItemKey(), at.Path)
}

func (s source) withdraw(ctx context.Context, path string, isInNewest bool) error {
	m := s.local.loadMemory(s.name)
	m.Withdrawn = append(m.Withdrawn, []byte(path))
	if s.def.kind() != KindFolder {
		return s.replaceVersions(ctx, m)
	}

	pattern := folder.PatternFor(path)
	_, absent := os.Lstat(filepath.Join(s.at.Path, path))
	switch twin := folder.TwinOf(s.at.Path, path); {
	case twin == "":
		s.at.Ignore = PatternChange{Ignore: []string{pattern}}.over(s.at.Ignore)
		s.def.Ignored = uint32(len(s.at.Ignore))
	case absent == nil:
		return pinset.Errorf(pinset.KindConflict, "pinfold cannot ignore %q without ignoring %q, too", path, twin).
			WithHint("move the file out of the folder, and run this again")
	}

	if err := s.local.saveMemory(s.name, m); err != nil {
		return err
	}
	if err := s.define(ctx); err != nil {
		return err
	}
	if !isInNewest { // so the folder's disk can be away
		return s.replaceVersions(ctx, m)
	}
	return s.pass(ctx, false)
}

// replaceVersions withdraws the paths in a memory, and stores it without them. After an error, it is the user's turn
// again, or else the source would never settle. The versions that still have the path then count as they are.
func (s source) replaceVersions(ctx context.Context, m memory) error {
	versions, err := s.pins(ctx)
	if err != nil || len(versions) == 0 {
		return err
	}

	for _, path := range m.Withdrawn {
		replaced, replaceErr := s.cfg.Folders.ReplaceVersions(ctx, versions[len(versions)-1].ItemKey(), string(path))
		err = cmp.Or(err, replaceErr, s.moveMarks(ctx, &m, replaced))
	}
	if ctx.Err() == nil {
		m.Withdrawn = nil
	}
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
		files, countErr := s.countFiles(ctx, next.CID, *scan)
		if countErr != nil { // a mark that stays high only keeps more
			err, files = countErr, scan.Files
		}
		by = scan.Extent
		*scan = Scan{Root: next.CID, Extent: Extent{files, next.Size}}
		by.Subtract(scan.Extent)
		return by
	}

	marks := &m.HighWaterMarks
	marks.Files.Size -= min(marks.Files.Size, shrink(&marks.Files.Full).Files)
	marks.Bytes.Size -= min(marks.Bytes.Size, shrink(&marks.Bytes.Full).Bytes)
	shrink(&marks.Last)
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
