package folders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawal takes a path out of an item's history. Each older version that has it gets a replacement without
// it, in the same place among the versions. The old one then goes as any replaced pin does: when its replacement
// has its copies, and through the trash. So a withdrawal destroys nothing, and can be repeated at any point.

// Withdrawal says how far a path is out of an item.
type Withdrawal struct {
	Newest pinset.Pin   `json:"newest"`
	Having []pinset.Pin `json:"having"`           // the versions that have the path, the oldest first; those with notes.replaced_by are about to go
	Unread []int        `json:"unread,omitempty"` // numbers of the versions that could not be read

	WaitsFor []peer.ID `json:"waits_for,omitempty"` // members whose copies of a replacement are missing
}

// WithdrawalOf looks for a path in the versions of the item that a pin belongs to. The error says so if it cannot be withdrawn.
func (f *Folders) WithdrawalOf(ctx context.Context, at api.FolderChange) (Withdrawal, error) {
	item, _, err := f.cluster.FindVersion(ctx, at.CID, &at.Owner)
	if err != nil {
		return Withdrawal{}, err
	}
	path, err := checkWithdrawal(item, at.Path)
	if err != nil {
		return Withdrawal{}, err
	}
	return f.findInVersions(ctx, item, path), ctx.Err()
}

func checkWithdrawal(item pinset.Item, path string) (clean string, err error) {
	path, err = pathToChange(path)
	switch {
	case err != nil:
		return "", err
	case path == "":
		return "", pinset.Invalid("path: missing").WithHint("to remove the whole item: %s", pinset.DoPinRm.With(pinset.Name(item.Newest().Title())))
	case len(item.Conflicts) > 0:
		return "", pinset.Errorf(pinset.KindConflict, "two members have changed %q at the same time", item.Name).
			WithHint("first end that conflict. To see how: %s", pinset.DoPinVersions.With(item.Newest().CID))
	case slices.ContainsFunc(item.Versions, pinset.Pin.IsSplit):
		return "", pinset.Errorf(pinset.KindRefused, "%q is kept in parts, so its versions cannot be changed", item.Name).
			WithHint("add the folder again without that file, and remove the versions that have it. To list them: %s", pinset.DoPinVersions.With(item.Newest().CID.String()+"/"+path))
	}
	return path, nil
}

func (f *Folders) findInVersions(ctx context.Context, item pinset.Item, path string) Withdrawal {
	w := Withdrawal{Newest: item.Newest(), Having: []pinset.Pin{}}
	for _, v := range item.Versions {
		entry, err := f.EntryIn(ctx, v, path)
		if err != nil {
			w.Unread = append(w.Unread, v.VersionNumber())
		}
		if entry.Defined() {
			w.Having = append(w.Having, v)
		}
		if next, err := cid.Decode(v.ReplacedBy()); err == nil && entry.Defined() {
			w.WaitsFor = append(w.WaitsFor, f.lackersOf(ctx, next)...)
		}
	}

	slices.Sort(w.WaitsFor)
	w.WaitsFor = slices.Compact(w.WaitsFor)
	return w
}

// EntryIn returns the CID at a path of a version, or cid.Undef if it certainly has none.
func (f *Folders) EntryIn(ctx context.Context, v pinset.Pin, path string) (cid.Cid, error) {
	if v.Mode == pinset.Direct {
		return cid.Undef, nil
	}
	entry, err := f.entryOf(ctx, v.CID, path)
	if kind := pinset.KindOf(err); err != nil && (kind == pinset.KindNotFound && !errors.Is(err, pinset.ErrMissing) || kind == pinset.KindInvalid) {
		return cid.Undef, nil
	}
	return entry.CID, err
}

func (f *Folders) lackersOf(ctx context.Context, k cid.Cid) (ids []peer.ID) {
	s, _ := f.cfg.Status(ctx, k, false) // after an error, nobody is named
	for _, h := range s.Holdings {
		if h.Assigned && h.Status != pinset.StatusPinned {
			ids = append(ids, h.Peer)
		}
	}
	return ids
}

// Withdraw takes a path out of all versions of an item that can be changed, as AddToFolder does. It does not wait for copies.
func (f *Folders) Withdraw(ctx context.Context, by api.Caller, at api.FolderChange) (Withdrawal, error) {
	item, unlock, err := f.lockItem(ctx, by, at.CID)
	if err != nil {
		return Withdrawal{}, err
	}
	unlock()
	path, err := checkWithdrawal(item, at.Path)
	if err != nil {
		return Withdrawal{}, err
	}

	_, err = f.changeFolder(ctx, by, at.CID, func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		entry, err := f.EntryIn(ctx, item.Newest(), path)
		if err != nil || !entry.Defined() {
			return item.Newest().CID, err
		}
		return e.Remove(ctx, item.Newest().CID, path, entry)
	})
	if err != nil {
		return Withdrawal{}, err
	}
	if _, err := f.ReplaceVersions(ctx, item.Key, path); err != nil {
		return Withdrawal{}, err
	}
	return f.FinishWithdrawal(ctx, item.Key, path)
}

// FinishWithdrawal removes the old versions whose replacements have their copies, and returns what is left.
func (f *Folders) FinishWithdrawal(ctx context.Context, key pinset.ItemKey, path string) (Withdrawal, error) {
	if err := f.cluster.FinishReplacements(ctx); err != nil {
		return Withdrawal{}, err
	}
	item, err := pinset.FindItem(ctx, f.cfg.State, key)
	return f.findInVersions(ctx, item, unixfs.CleanPath(path)), cmp.Or(err, ctx.Err())
}

// ReplaceVersions gives a replacement to each older version that has a path, and can be read. The newest version must
// lack it. The result maps the CIDs of the old versions to their replacements, also after an error.
func (f *Folders) ReplaceVersions(ctx context.Context, key pinset.ItemKey, path string) (map[cid.Cid]pinset.Pin, error) {
	defer f.cluster.LockItems(pinset.Pin{Item: key.ID})()
	item, err := pinset.FindItem(ctx, f.cfg.State, key)
	if err == nil {
		path, err = checkWithdrawal(item, path)
	}
	if err != nil {
		return nil, err
	}

	replaced := map[cid.Cid]pinset.Pin{}
	for i, v := range slices.Backward(item.Versions) {
		entry, err := f.EntryIn(ctx, v, path)
		switch {
		case i == len(item.Versions)-1 && (err != nil || entry.Defined()):
			return nil, cmp.Or[error](err, pinset.Errorf(pinset.KindConflict, "the newest version of %q still has %q", item.Name, path).
				WithHint("remove it at the source, and scan that. Then run this again"))
		case !entry.Defined() || v.ReplacedBy() != "" || v.Expired(f.cfg.Clock.Now()):
			continue
		}

		if err := f.noteWithdrawn(ctx, item.Newest(), path); err != nil {
			return replaced, err
		}
		next, err := f.replaceVersion(ctx, v, path, entry)
		if err != nil {
			return replaced, pinset.Wrap(pinset.KindOf(f.cluster.ExplainAddError(err)), f.cluster.ExplainAddError(err), "replace version %d", v.VersionNumber())
		}
		replaced[v.CID] = next
	}
	return replaced, ctx.Err()
}

// noteWithdrawn records a path in the newest version; see pinset.Pin.Withdrawn.
func (f *Folders) noteWithdrawn(ctx context.Context, newest pinset.Pin, path string) error {
	return f.cluster.ChangePins(ctx, []pinset.Pin{newest}, func(_ int, p pinset.Pin, exists bool) (pinset.Pin, bool) {
		return p.WithWithdrawn(path), exists && !slices.Contains(p.Withdrawn(), path)
	})
}

// replaceVersion pins a version without one entry, and marks the old one, in one change.
func (f *Folders) replaceVersion(ctx context.Context, old pinset.Pin, path string, entry cid.Cid) (next pinset.Pin, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	e := folderEditor{unixfs.NewEditor(f.cfg.Fetcher.Reader(ctx, old.CID)), new(pinset.PendingUploads)}
	var pinned uint64
	defer func() { e.uploads.Done(pinned) }()

	root, err := e.Remove(ctx, old.CID, path, entry)
	if err != nil {
		return next, err
	}
	size, err := f.storeVersion(ctx, e, replacementOf(old, root, path), pinset.Item{Versions: []pinset.Pin{old}})
	if err != nil {
		return next, err
	}
	owner, settled, err := f.cluster.ProtectVersion(ctx, replacementOf(old, root, path), size.Distinct)
	if err != nil {
		return next, err
	}
	defer settled()

	err = f.cluster.ChangeTogether(ctx, []pinset.Pin{old, {CID: root, Owner: owner}}, func(i int, now pinset.Pin, exists bool) (_ pinset.Pin, err error) {
		if i == 0 {
			if !exists || now.Number != old.Number {
				return now, errOvertaken
			}
			old = now
			return old.WithNotes(func(n *pinset.Notes) { n.ReplacedBy = root.String() }), nil
		}

		next = replacementOf(old, root, path)
		next.Owner = owner
		next.Size = size.LikelySize()
		if exists {
			next, err = merged(next, now)
		}
		return next, err
	})
	if err != nil {
		return next, err
	}

	pinned = size.LikelySize()
	f.cluster.Announce(root)
	return next, nil
}

// replacementOf returns a version with another CID, which lacks a path.
func replacementOf(old pinset.Pin, root cid.Cid, path string) pinset.Pin {
	p := old.ForCID(root)
	p.Item, p.Number, p.Seen = old.ID(), old.Number, old.Seen
	p.Created = old.Created
	p.PlacementKey = allocation.PlacementKeyOf(old)
	p.Notes = old.NotReplaced().Notes
	p.Rescued = false

	changed := old.ChangedFiles()
	changed.Paths = slices.DeleteFunc(changed.Paths, func(other string) bool { return strings.HasPrefix(other+"/", path+"/") })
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
	o := older.Noted()
	return p.WithNotes(func(n *pinset.Notes) {
		n.Locked = cmp.Or(o.Locked, n.Locked)
		n.Damaged = n.Damaged && o.Damaged
		if n.Ends != 0 && (o.Ends == 0 || o.Ends > n.Ends) {
			n.Ends = o.Ends
		}
	}).NotReplaced(), nil
}
