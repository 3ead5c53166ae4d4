package folders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster"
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

// withoutWithdrawn returns the result of an edit of a version without the withdrawn content.
func (f *Folders) withoutWithdrawn(ctx context.Context, e folderEditor, last pinset.Pin, root cid.Cid) (cid.Cid, error) {
	t := f.searchContent(ctx, e.withdrawn, []pinset.Pin{last, {CID: root}}, e.DAG())[1]
	if t.Err != nil {
		return cid.Undef, pinset.Wrap(pinset.KindUnavailable, t.Err, "search the new version for withdrawn files")
	}
	*e.leftOut = append(*e.leftOut, t.Paths()...)
	return e.Without(ctx, root, t.Paths()...)
}

// checkClear returns an error if a version may have withdrawn content.
func (f *Folders) checkClear(ctx context.Context, v pinset.Pin) error {
	all, err := pinset.ReadWithdrawals(ctx, f.cfg.State)
	t := f.Search(ctx, all.Of(v.ItemKey()), []pinset.Pin{v})[0]
	if paths := t.Paths(); len(paths) > 0 {
		return pinset.Errorf(pinset.KindConflict, "this version still has what was withdrawn: %s", pinset.NamePaths(paths, len(paths))).
			WithHint("use its replacement, which has the same number: %s", pinset.DoPinVersions.With(v.CID))
	}
	return cmp.Or(err, t.Err)
}

// RemoveFromNewest makes a new version without what some withdrawals take out of the newest one. Members without
// records see from that which versions have missed it. The caller must hold the item's lock.
func (f *Folders) RemoveFromNewest(ctx context.Context, all pinset.Withdrawals, item pinset.Item) error {
	paths := f.Search(ctx, all, []pinset.Pin{item.Newest()})[0].Paths()
	if len(paths) == 0 || len(item.Conflicts) > 0 || item.Newest().IsPrivate() {
		return nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	uploads := new(pinset.PendingUploads)
	_, size, err := f.applyEdit(ctx, uploads, item, func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		return e.Without(ctx, item.Newest().CID, paths...)
	})
	uploads.Done(size)
	if errors.Is(err, errOvertaken) { // Clear replaces whatever is the newest now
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
func (f *Folders) clear(ctx context.Context, all pinset.Withdrawals, item pinset.Item, versions []pinset.Pin, isAsked bool) (replaced map[cid.Cid]pinset.Pin, failed error) {
	versions = slices.DeleteFunc(versions, func(v pinset.Pin) bool {
		isOurs := f.cluster.HasCopy(ctx, v.CID) && (v.IsPersonal() || v.IsRewritten() || v.Type().Purpose == pinset.PurposeSource)
		return !isAsked && !isOurs || CheckReplaceable(item, v) != nil || v.ReplacedBy() != "" || v.Expired(f.cfg.Clock.Now())
	})

	replaced = map[cid.Cid]pinset.Pin{}
	for i, t := range slices.Backward(f.Search(ctx, all, versions)) {
		if len(t.Found) == 0 || t.Err != nil || t.Paths()[0] == "" {
			continue
		}
		next, err := f.replaceVersion(ctx, versions[i], t)
		if err = f.cluster.ExplainAddError(err); err == nil {
			replaced[versions[i].CID] = next
		} else if !errors.Is(err, errOvertaken) {
			failed = cmp.Or(failed, pinset.Wrap(pinset.KindOf(err), err, "replace version %d", versions[i].VersionNumber()))
		}
	}
	if len(replaced) > 0 {
		failed = cmp.Or(failed, f.cluster.FinishReplacements(ctx))
	}
	return replaced, cmp.Or(failed, ctx.Err())
}

// CheckReplaceable returns an error if a version of an item cannot get a replacement.
func CheckReplaceable(item pinset.Item, v pinset.Pin) error {
	switch {
	case v.IsSplit():
		return pinset.Errorf(pinset.KindRefused, "%q is kept in parts, so its versions cannot be changed", item.Name).
			WithHint("add the folder again without that file, and remove the versions that have it. To list them: %s", pinset.DoPinVersions.With(v.CID))
	case v.Key() == item.Newest().Key() && v.Type().Purpose == pinset.PurposeSource && !v.IsFollowedFolder():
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
	case t.Err != nil || old.IsSplit() || t.Paths()[0] == "":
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
	next = replacementOf(old, root, keys, paths)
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
	dir, keys, end, err := f.cluster.Privacy().Without(ctx, old, paths)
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
				return now, errOvertaken
			}
			old = now
			return old.ReplacedBecauseOf(t.Found[0].Withdrawal, stored.CID), nil
		}

		next = replacementOf(old, stored.CID, stored.ReadingKeys(), t.Paths())
		next.Owner, next.Size = stored.Owner, stored.Size
		if exists {
			next, err = merged(next, now)
		}
		return next, err
	})
	if err == nil {
		f.cluster.Announce(stored.CID)
	}
	return next, err
}

// replacementOf returns a version with another CID, which lacks some paths. keys is nil unless it is private.
func replacementOf(old pinset.Pin, root cid.Cid, keys, paths []string) pinset.Pin {
	p := old.ForCID(root)
	if keys != nil {
		p = p.AsPrivate(keys)
	}
	p.Item, p.Number, p.Seen = old.ID(), old.Number, old.Seen
	p.Created = old.Created
	p.PlacementKey = allocation.PlacementKeyOf(old)
	p.Notes = old.NotReplaced().Notes
	p.Rescued = false

	changed := old.ChangedFiles()
	changed.Paths = slices.DeleteFunc(changed.Paths, func(other string) bool {
		return slices.ContainsFunc(paths, func(path string) bool { return strings.HasPrefix(other+"/", path+"/") })
	})
	drop := old.Drop()
	drop.Files -= min(drop.Files, uint64(len(paths)))
	p = p.WithRolesOf(old).AsDrop(drop)
	return p.WithOmitted(old.Omitted()).WithChanged(changed).WithWithdrawn(old.Withdrawn()...).WithUploaded(true).AsRewritten()
}

// merged returns the one pin for two versions that have become equal. It stays for as long as either would have.
func merged(a, b pinset.Pin) (pinset.Pin, error) {
	if err := cluster.CheckSameItem(a, b); err != nil {
		return a, err
	}
	older, newer := a, b
	if a.Number > b.Number {
		older, newer = b, a
	}

	p := overOlder(newer, older).WithEarlier(append(older.Noted().Earlier, older.Created.Unix())...)
	p = p.WithWithdrawn(older.Withdrawn()...)
	p.Item = a.Item
	p.Seen = pinset.MergeSeen(a.Seen, b.Seen)
	o := older.Noted()
	return p.WithNotes(func(n *pinset.Notes) {
		n.Locked = cmp.Or(o.Locked, n.Locked)
		n.Damaged = n.Damaged && o.Damaged
		if n.Ends != 0 && (o.Ends == 0 || o.Ends > n.Ends) {
			n.Ends = o.Ends
		}
	}).NotReplaced(), nil
}
