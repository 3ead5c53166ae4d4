package folders

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// Only its follower changes a followed folder. So files for it become a drop: an item of their own, which has them
// at their paths, and waits in the folder's inbox; see package follow.

// inboxOf returns the followed item that a change means, and its follower's name. That is "" if it means another item.
func (f *Folders) inboxOf(ctx context.Context, by api.Caller, at api.FolderChange) (item pinset.Item, follower string, err error) {
	p, err := f.pinToChange(ctx, by, version{at.CID, at.Owner})
	if err != nil || pinset.UserOf(by.Owner) != "" {
		return item, "", err
	}

	if item, err = pinset.FindItem(ctx, f.cfg.State, p.ItemKey()); err != nil || !item.Newest().IsFollowedFolder() || slices.ContainsFunc(item.Versions, pinset.Pin.IsPrivate) {
		return item, "", err
	}
	source, _, err := f.items.KeeperOf(ctx, item.Newest())
	if source.Follower == "" {
		return item, "", err
	}
	return item, f.members.LastNameOf(source.Follower), err
}

// drop pins files for the folder at a path of a followed item. It needs no data of that item.
func (f *Folders) drop(ctx context.Context, it pinset.Item, path string, dir files.Directory) (made api.NewVersion, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	e, err := f.beginEdit(ctx, new(pinset.PendingUploads), it, item.Drop)
	if err != nil {
		return made, err
	}
	var p pinset.Pin
	defer func() { e.uploads.Done(p.Size) }()

	newest := it.Newest()
	root, err := storeFiles(ctx, e.uploads, f.cfg.Node, dir, int(newest.CID.Version()))
	if err == nil && path != "" {
		root, err = e.Nest(ctx, path, root, root.Prefix())
	}
	if err == nil {
		p, err = f.pinDrop(ctx, e, root, f.members.AsAdder())
	}

	made = api.NewVersion{CID: newest.CID.String(), Owner: newest.Owner, Before: newest.CID.String(), BeforeOwner: newest.Owner, LeftOut: *e.leftOut}
	switch {
	case err != nil:
	case p.CID.Defined():
		made.CID, made.Owner = p.CID.String(), p.Owner
	case len(made.LeftOut) == 0:
		err = pinset.Invalid("the inbox of a followed folder takes files, and these folders have none")
	}
	return made, err
}

// SetAside moves the files of a side that are not from this user's disk into a drop, so that a scan can replace that side.
// disk is the root of the scan's version, or undefined if that is not known yet.
func (f *Folders) SetAside(ctx context.Context, it pinset.Item, side pinset.Pin, folder item.Folder, disk cid.Cid) error {
	ctx, cancel := context.WithCancel(item.FromMembers.Context(ctx))
	defer cancel()
	draft, err := f.items.Of(it, item.Access{}).Begin(ctx, item.Intent{Way: item.Drop, Folder: folder})
	if err != nil {
		return err
	}
	e, err := f.newEditor(ctx, new(pinset.PendingUploads), draft)
	if err != nil {
		return err
	}
	var p pinset.Pin
	defer func() { e.uploads.Done(p.Size) }()

	all, err := contributions(ctx, e.Editor, draft, []pinset.Pin{side}, disk)
	if err != nil || len(pathsOf(all)) == 0 {
		return err
	}
	root, err := e.Only(ctx, side.CID, pathsOf(all)...)
	if err != nil {
		return err
	}

	senders := f.items.Self().Others(side.By)
	if len(senders) == 0 {
		senders = f.members.AsAdder()
	}
	p, err = f.pinDrop(ctx, e, root, senders)
	return err
}

// pinDrop returns the drop with the files below a root, except withdrawn ones. It is zero if none is left, and has no
// size if it has waited already.
func (f *Folders) pinDrop(ctx context.Context, e folderEditor, root cid.Cid, senders pinset.Adders) (pinset.Pin, error) {
	root, err := f.withoutWithdrawn(ctx, e, root)
	if err != nil {
		return pinset.Pin{}, err
	}
	all, err := dagwalk.FilesIn(ctx, treeOf(e.Editor, root))
	if err != nil || len(all) == 0 {
		return pinset.Pin{}, err
	}

	it := e.draft.Item.Item
	waiting, err := pinset.FindDrops(ctx, f.cfg.State, it.Key)
	if err != nil {
		return pinset.Pin{}, err
	}
	if i := (pinset.Item{Versions: waiting}).Find(root); i >= 0 {
		return pinset.Pin{CID: root, Owner: waiting[i].Owner}, nil
	}

	p, err := e.draft.Commit(ctx, f.newDrop(it.Newest(), root, senders).AsDrop(pinset.Drop{For: it.Key.ID, Files: uint64(len(all))}))
	if err != nil {
		return pinset.Pin{}, err
	}
	size, err := f.storeVersion(ctx, e, p, it)
	if err != nil {
		return pinset.Pin{}, err
	}
	p.Size = size.LikelySize()
	p.Owner, err = f.pinVersion(ctx, p, size.Distinct)
	return p, err
}

// newDrop returns a pin that survives the same losses as a followed version, wherever there is room.
func (f *Folders) newDrop(followed pinset.Pin, root cid.Cid, senders pinset.Adders) pinset.Pin {
	suffix := fmt.Sprintf(" (from %.40s)", f.members.MakerOf(pinset.Pin{By: senders}))
	name := strings.ToValidUTF8(followed.Name[:min(len(followed.Name), pinset.MaxName-len(suffix))], "")
	p := pinset.Pin{CID: root, Name: name + suffix, Mode: pinset.Recursive, Tags: followed.Tags, Priority: followed.Priority, By: senders}
	p.Replication, _ = followed.PlainCopies()

	// With From, a client that names only the CID cannot remove it.
	p = p.WithNotes(func(n *pinset.Notes) { n.From = followed.ID().String() }).WithUploaded(true)
	return p.AsNewItem(pinset.ItemIDFor(rand.Text()))
}

// checkIsNoDrop refuses a second version of a drop, as long as its folder exists.
func (f *Folders) checkIsNoDrop(ctx context.Context, p pinset.Pin) error {
	if p.Drop().For == 0 {
		return nil
	}
	folder, err := pinset.FindItem(ctx, f.cfg.State, pinset.ItemKey{ID: p.Drop().For})
	if err != nil || !folder.Newest().IsFollowedFolder() {
		return err
	}
	return pinset.Errorf(pinset.KindConflict, "these files wait in the inbox of %q", folder.Name).
		WithHint("add further files to that folder. To take these back, remove the item %q", p.Name)
}

// withDrops returns the drops and the versions of an item, which a withdrawal treats alike.
func (f *Folders) withDrops(ctx context.Context, key pinset.ItemKey) (item pinset.Item, all []pinset.Pin, err error) {
	item, err = pinset.FindItem(ctx, f.cfg.State, key)
	drops, dropErr := pinset.FindDrops(ctx, f.cfg.State, key)
	return item, slices.Concat(drops, item.Versions), cmp.Or(err, dropErr)
}
