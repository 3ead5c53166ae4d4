package folders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawal takes content out of an item's history; see pinset.Withdrawal. Each version that has it gets a replacement without
// it, in the same place among the versions. The old one then goes as any replaced pin does: when its replacement
// has its copies, and through the trash. So a withdrawal destroys nothing, and can be repeated at any point.

// EntryIn returns the CID at a path of a version, or cid.Undef if it certainly has none.
func (f *Folders) EntryIn(ctx context.Context, v pinset.Pin, path string) (cid.Cid, error) {
	if v.Mode == pinset.Direct || v.IsAlias() {
		return cid.Undef, nil
	}
	entry, err := unixfs.Stat(ctx, f.readerOf(ctx, v.CID), "/ipfs/"+v.CID.String()+"/"+path)
	if kind := pinset.KindOf(err); err != nil && (kind == pinset.KindNotFound && !errors.Is(err, pinset.ErrMissing) || kind == pinset.KindInvalid) {
		return cid.Undef, nil
	}
	return entry.CID, err
}

// withoutWithdrawn returns the result of an edit without the withdrawn content. What it shares with some neighbours
// is searched only once.
func (f *Folders) withoutWithdrawn(ctx context.Context, e folderEditor, root cid.Cid, neighbours ...pinset.Pin) (cid.Cid, error) {
	t := f.searchContent(ctx, e.withdrawn, append(neighbours, pinset.Pin{CID: root}), e.DAG())[len(neighbours)]
	if t.Err != nil {
		return cid.Undef, pinset.Wrap(pinset.KindUnavailable, t.Err, "search the new version for withdrawn files")
	}
	*e.leftOut = append(*e.leftOut, t.Paths()...)
	return e.Without(ctx, root, t.Paths()...)
}

// checkClear returns an error if a version may have withdrawn content.
func (f *Folders) checkClear(ctx context.Context, v pinset.Pin) error {
	all, err := f.items.Withdrawals(ctx, item.Caller)
	t := f.Search(ctx, all.Of(v.ItemKey()), []pinset.Pin{v})[0]
	if paths := t.Paths(); len(paths) > 0 {
		return pinset.Errorf(pinset.KindConflict, "this version still has what was withdrawn: %s", pinset.NamePaths(paths, len(paths))).
			WithHint("use its replacement, which has the same number: %s", pinset.DoPinVersions.With(v.CID))
	}
	return cmp.Or(err, t.Err)
}

// RemoveFromNewest makes a new version without what some withdrawals take out of the newest one. The caller must
// hold the item's lock.
func (f *Folders) RemoveFromNewest(ctx context.Context, all pinset.Withdrawals, it pinset.Item) error {
	if newest := it.Newest(); len(it.Conflicts) > 0 || newest.IsPrivate() || newest.IsSplit() {
		return nil
	}
	paths := f.Search(ctx, all, []pinset.Pin{it.Newest()})[0].Paths()
	if len(paths) == 0 {
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	uploads := new(pinset.PendingUploads)
	_, size, err := f.applyEdit(ctx, uploads, it, func(ctx context.Context, e folderEditor, it pinset.Item) (cid.Cid, error) {
		return e.Without(ctx, it.Newest().CID, paths...)
	})
	uploads.Done(size)
	if errors.Is(err, item.ErrOvertaken) { // Clear replaces whatever is the newest now
		return nil
	}
	return f.cluster.ExplainAddError(err)
}

// Clear gives a replacement to each version from which the withdrawals of one item take something, and merges nothing.
// Unless a person asks, it leaves out the versions that this peer lacks, or that a client has pinned by their CIDs.
// The result maps the CIDs of the old versions to their replacements, also after an error.
func (f *Folders) Clear(ctx context.Context, all pinset.Withdrawals, isAsked bool) (replaced map[cid.Cid]pinset.Pin, failed error) {
	if len(all) == 0 {
		return nil, nil
	}
	item, versions, err := f.withDrops(ctx, all[0].Item)
	if err != nil {
		return nil, err
	}
	return f.clear(ctx, all, item, versions, isAsked)
}

// clear is Clear for some versions or drops of an item.
func (f *Folders) clear(ctx context.Context, all pinset.Withdrawals, it pinset.Item, versions []pinset.Pin, isAsked bool) (replaced map[cid.Cid]pinset.Pin, failed error) {
	versions = slices.DeleteFunc(versions, func(v pinset.Pin) bool {
		isOurs := isAsked || isOwnWork(v) && f.cluster.HasCopy(ctx, v.CID)
		return !isOurs || !isDue(it, v, f.cfg.Clock.Now())
	})

	replaced = map[cid.Cid]pinset.Pin{}
	for i, t := range slices.Backward(f.Search(ctx, all, versions)) {
		if len(t.Found) == 0 || t.Err != nil || t.Paths()[0] == "" {
			continue
		}
		next, err := f.replaceVersion(ctx, versions[i], t)
		if err = f.cluster.ExplainAddError(err); err == nil {
			replaced[versions[i].CID] = next
		} else if !errors.Is(err, item.ErrOvertaken) {
			failed = cmp.Or(failed, pinset.Wrap(pinset.KindOf(err), err, "replace version %d", versions[i].VersionNumber()))
		}
	}
	if len(replaced) > 0 {
		failed = cmp.Or(failed, f.cluster.FinishReplacements(ctx))
	}
	return replaced, cmp.Or(failed, ctx.Err())
}

// isDue reports whether a version gets a replacement if it has withdrawn content. One in parts can only be removed as a whole.
func isDue(it pinset.Item, v pinset.Pin, now time.Time) bool {
	isGoing := v.ReplacedBy() != "" || v.Expired(now)
	return !isGoing && !v.IsSplit() && CheckReplaceable(it, v) == nil
}

// isOwnWork reports whether pinfold has made a version's CID. A client that has pinned a CID would not know the new one.
func isOwnWork(v pinset.Pin) bool {
	return v.IsPersonal() || v.IsRewritten() || v.Type().Purpose == pinset.PurposeSource
}

// CheckReplaceable returns an error if a version of an item cannot get a replacement, and the next one would be the same.
func CheckReplaceable(item pinset.Item, v pinset.Pin) error {
	isOfOtherSource := v.Type().Purpose == pinset.PurposeSource && !v.IsFollowedFolder()
	if isOfOtherSource && v.Key() == item.Newest().Key() {
		return pinset.Errorf(pinset.KindConflict, "the newest version of %q still has it, and only its source changes that", item.Name).
			WithHint("remove it at the source, and scan that. Then run this again")
	}
	return nil
}

// ForRestore returns the pin to restore in place of a removed version, and what that lacks. Call done once it is written.
// A version that cannot be searched comes back as it is, because it may be the only one with other files. Its
// holders replace it then. isStored says whether a member that is online has its data.
func (f *Folders) ForRestore(ctx context.Context, all pinset.Withdrawals, old pinset.Pin, isStored bool) (_ pinset.Pin, leftOut []string, done func(), err error) {
	t := Traces{Err: pinset.ErrMissing}
	if isStored {
		t = f.Search(ctx, all, []pinset.Pin{old})[0]
	}

	isReplaced := slices.ContainsFunc(all, func(w pinset.Withdrawal) bool { return w.ID == old.Withdrawal() })
	switch {
	case t.IsClear() || len(t.Found) == 0 && !isReplaced:
		return old, nil, func() {}, nil
	case old.IsSplit() && len(t.Found) > 0:
		return old, nil, nil, pinset.Errorf(pinset.KindRefused, "%s stays removed, because it has a withdrawn file, and is kept in parts", pinset.NameVersions(old.Title(), old.VersionNumber())).
			WithHint("to restore it with that file, first end the withdrawal: %s", pinset.DoWithdraw.With("--undo", "NAME/PATH"))
	case t.Err != nil || t.Paths()[0] == "":
		return old, nil, nil, pinset.Errorf(pinset.KindUnavailable, "%s stays removed, because it has a withdrawn file that cannot be taken out now", pinset.NameVersions(old.Title(), old.VersionNumber())).
			WithHint("try again when a member with its data is online, or end the withdrawal: %s", pinset.DoWithdraw.With("--undo", "NAME/PATH"))
	}
	next, done, err := f.storeReplacement(ctx, old, t.Paths())
	return next, t.Paths(), done, f.cluster.ExplainAddError(err)
}

// storeReplacement returns a version without some paths. Its data is safe on this peer until done is called.
func (f *Folders) storeReplacement(ctx context.Context, old pinset.Pin, paths []string) (next pinset.Pin, done func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	e := folderEditor{Editor: unixfs.NewEditor(f.readerOf(ctx, old.CID)), uploads: new(pinset.PendingUploads)}
	defer func() {
		if err != nil {
			e.uploads.Done(0)
			cancel()
		}
	}()

	var root cid.Cid
	var keys []string
	if old.IsPrivate() {
		root, keys, err = f.storeEncrypted(ctx, e.uploads, old, paths)
	} else {
		root, err = e.Without(ctx, old.CID, paths...)
	}
	if err != nil {
		return next, nil, err
	}
	if next, err = f.replacementOf(ctx, old, root, keys, paths); err != nil {
		return next, nil, err
	}
	size, err := f.storeVersion(ctx, e, next, pinset.Item{Versions: []pinset.Pin{old}})
	if err != nil {
		return next, nil, err
	}

	var settled func()
	next.Size = size.LikelySize()
	next.Owner, settled, err = f.cluster.ProtectVersion(ctx, next, size.Distinct)
	return next, func() {
		settled()
		e.uploads.Done(size.LikelySize())
		cancel()
	}, err
}

// storeEncrypted puts the new blocks of a private version without some paths on the IPFS node.
func (f *Folders) storeEncrypted(ctx context.Context, uploads *pinset.PendingUploads, old pinset.Pin, paths []string) (_ cid.Cid, keys []string, err error) {
	dir, keys, end, err := f.cfg.Privacy.Without(ctx, old, paths)
	if err != nil {
		return cid.Undef, nil, err
	}
	defer end()

	im, err := unixfs.NewImporter(private.WithLayout(pinset.AddOptions{}), private.Check)
	var root pinset.Added
	if err == nil {
		err = f.cfg.Node.ImportBlocks(ctx, im.Source(ctx, "", dir, &root), ipfsclient.ImportOptions{Pending: uploads})
	}
	return root.CID, keys, err
}

// replaceVersion pins a version without its traces, and marks the old one, in one change.
func (f *Folders) replaceVersion(ctx context.Context, old pinset.Pin, t Traces) (next pinset.Pin, err error) {
	stored, done, err := f.storeReplacement(ctx, old, t.Paths())
	if err != nil {
		return next, err
	}
	defer done()

	err = f.cluster.ChangeTogether(ctx, []pinset.Pin{old, stored}, func(i int, now pinset.Pin, exists bool) (_ pinset.Pin, err error) {
		if i == 0 {
			if !exists || now.Number != old.Number || now.ReplacedBy() != "" || pinset.SameCID(old.CID, stored.CID) {
				return now, item.ErrOvertaken
			}
			old = now
			return old.ReplacedBecauseOf(t.Found[0].Withdrawal, stored.CID), nil
		}

		if next, err = f.replacementOf(ctx, old, stored.CID, stored.ReadingKeys(), t.Paths()); err != nil {
			return next, err
		}
		next.Owner, next.Size = stored.Owner, stored.Size
		if exists {
			err = cluster.CheckSameItem(next, now)
			next = item.Merged(next, now)
		}
		return next, err
	})
	if err == nil {
		f.cluster.Announce(stored.CID)
	}
	return next, err
}

// replacementOf returns a version with another CID, which lacks some paths. keys is nil unless it is private.
func (f *Folders) replacementOf(ctx context.Context, old pinset.Pin, root cid.Cid, keys, paths []string) (pinset.Pin, error) {
	draft, err := f.items.Of(pinset.Item{}, item.Access{}).Begin(ctx, item.Intent{Way: item.Replacement, Base: old})
	if err != nil {
		return pinset.Pin{}, err
	}

	stored := pinset.Pin{CID: root}
	if keys != nil {
		stored = stored.AsPrivate(keys)
	}
	next, err := draft.Commit(ctx, stored)
	return item.Lacking(next, paths), err
}
