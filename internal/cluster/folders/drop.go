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
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// Only its follower changes a followed folder. So files for it become a drop: an item of their own, which has them
// at their paths, and waits in the folder's inbox; see package follow.

// inboxOf returns the followed item that a change means, and its follower's name. That is "" if it means another item.
func (f *Folders) inboxOf(ctx context.Context, by api.Caller, at api.FolderChange) (item pinset.Item, follower string, err error) {
	p, err := f.pinToChange(ctx, by, at.CID)
	if named, notPinned := f.cfg.State.Pin(ctx, at.CID, at.Owner); notPinned == nil && named.IsFollowedFolder() {
		p = named
	}
	if err != nil || pinset.UserOf(by.Owner) != "" {
		return item, "", err
	}

	if item, err = pinset.FindItem(ctx, f.cfg.State, p.ItemKey()); err != nil || !item.Newest().IsFollowedFolder() || slices.ContainsFunc(item.Versions, pinset.Pin.IsPrivate) {
		return item, "", err
	}
	source, _, err := f.cluster.SourceOf(ctx, item.Newest())
	if source.Follower == "" {
		return item, "", err
	}
	return item, f.members.LastNameOf(source.Follower), err
}

// drop pins files for the folder at a path of a followed item. It needs no data of that item.
func (f *Folders) drop(ctx context.Context, item pinset.Item, path string, dir files.Directory) (made api.NewVersion, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var p pinset.Pin
	e, err := f.newEditor(ctx, new(pinset.PendingUploads), item)
	if err != nil {
		return made, err
	}
	defer func() { e.uploads.Done(p.Size) }()

	root, count, err := f.storeDrop(ctx, e, item, path, dir)
	newest := item.Newest()
	made = api.NewVersion{CID: newest.CID.String(), Owner: newest.Owner, Before: newest.CID.String(), BeforeOwner: newest.Owner, LeftOut: *e.leftOut}
	if err != nil || len(made.LeftOut) > 0 && count == 0 {
		return made, err
	}
	if count == 0 {
		return made, pinset.Invalid("the inbox of a followed folder takes files, and these folders have none")
	}

	waiting, err := pinset.FindDrops(ctx, f.cfg.State, item.Key)
	if err != nil {
		return made, err
	}
	made.CID = root.String()
	if i := (pinset.Item{Versions: waiting}).Find(root); i >= 0 {
		made.Owner = waiting[i].Owner
		return made, nil
	}

	p = f.newDrop(newest, root).AsDrop(pinset.Drop{For: item.Key.ID, Files: count})
	size, err := f.storeVersion(ctx, e, p, pinset.Item{Versions: []pinset.Pin{p}})
	if err != nil {
		return made, err
	}
	p.Size = size.LikelySize()
	made.Owner, err = f.pinVersion(ctx, p, size.Distinct)
	return made, err
}

// storeDrop returns a folder that has only the given files, at their paths in an item, and their number.
func (f *Folders) storeDrop(ctx context.Context, e folderEditor, item pinset.Item, path string, dir files.Directory) (root cid.Cid, count uint64, err error) {
	root, err = storeFiles(ctx, e.uploads, f.cfg.Node, dir, int(item.Newest().CID.Version()))
	if err == nil && path != "" {
		root, err = e.Nest(ctx, path, root, root.Prefix())
	}
	if err == nil {
		root, err = f.withoutWithdrawn(ctx, e, pinset.Pin{CID: unixfs.EmptyFolder}, root)
	}
	if err != nil {
		return cid.Undef, 0, err
	}
	all, err := dagwalk.FilesIn(ctx, dagwalk.Tree{DAG: e.DAG(), Root: root})
	return root, uint64(len(all)), err
}

// newDrop returns a pin that survives the same losses as a followed version, wherever there is room.
func (f *Folders) newDrop(followed pinset.Pin, root cid.Cid) pinset.Pin {
	suffix := fmt.Sprintf(" (from %.40s)", f.members.NameOf(f.cfg.Key.ID()))
	name := strings.ToValidUTF8(followed.Name[:min(len(followed.Name), pinset.MaxName-len(suffix))], "")
	p := pinset.Pin{CID: root, Name: name + suffix, Mode: pinset.Recursive, Tags: followed.Tags, Priority: followed.Priority, By: f.members.AsAdder()}
	p.Replication, _ = followed.PlainCopies()

	// With From, a client that names only the CID cannot remove it.
	p = p.WithNotes(func(n *pinset.Notes) { n.From = followed.ID().String() }).WithUploaded(true)
	return p.AsNewItem(pinset.ItemIDFor(rand.Text())).After(nil, "", f.cfg.Clock.Now())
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
