package cluster

import (
	"cmp"
	"context"
	"errors"
	"io"
	gopath "path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Folders lists, previews and changes the files inside the items of a cluster. It is safe for
// concurrent use.
type Folders struct {
	cluster *Cluster
	browser *unixfs.Browser
	editing [64]sync.Mutex // one of them, chosen by the item's place, is held while a folder is changed
}

// NewFolders returns the folders of a cluster. Call it once for each cluster, so that changes of the
// same item wait for each other.
func NewFolders(c *Cluster) *Folders { return &Folders{cluster: c, browser: unixfs.NewBrowser()} }

// ListFolder returns one page of a folder, or of a search in it. It reads as Cluster.Open does.
func (f *Folders) ListFolder(ctx context.Context, q FolderQuery) (api.FolderPage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	page, err := f.browser.Page(ctx, f.cluster.fetcher.Reader(ctx, q.CID), q.CID.String()+"/"+cleanPath(q.Path),
		unixfs.PageQuery{Offset: q.Offset, Limit: cmp.Or(q.Limit, 100), At: q.At, Search: q.Search, SearchTime: cmp.Or(q.SearchTime, 5*time.Second)})
	out := api.FolderPage{Entries: []api.Link{}, Offset: page.Offset, Total: page.Total, Incomplete: page.Incomplete}
	for _, l := range page.Entries {
		out.Entries = append(out.Entries, api.NewLink(l))
	}
	return out, err
}

// Preview is like Cluster.Open, but does not count as a read for the rules on demand.
func (f *Folders) Preview(ctx context.Context, path string) (files.Node, error) {
	return unixfs.Open(ctx, f.cluster.fetcher.Reader(ctx, rootOf(path)), path)
}

// A change to a folder makes a new version of its item, and the older ones stay pinned. The change
// applies to the newest version that this peer knows, whichever one the user has seen. Like all
// added data, the new version is whole on this peer's IPFS node before its pin is written.

// CheckChangeable returns an error of KindRefused if the files of a pin cannot be changed in the
// name of an owner. The error says what to do instead.
func CheckChangeable(p pinset.Pin, owner string) error {
	refuse := func(hint, format string, a ...any) error {
		return pinset.Errorf(pinset.KindRefused, format, a...).WithHint("%s", hint)
	}
	switch source, isFollowed := strings.CutPrefix(p.Owner, pinset.FollowOwner); {
	case isFollowed:
		return refuse("add or remove the files at the source", "this folder follows the source %q, whose next version would undo a change", source)
	case pinset.UserOf(p.Owner) != pinset.UserOf(owner) || p.Metadata[pinset.FilesMetadata] != "":
		return refuse("change it there, or download it and add it as a new item", "this folder belongs to another program or cluster")
	case p.Split:
		return refuse("change the folder on your disk, and add it again", "this folder is kept in parts, so its files cannot be changed one by one")
	case p.Mode != pinset.Recursive:
		return refuse("pin all of it: pinfold pin add "+p.CID.String(), "only the first block of this folder is pinned")
	case p.Name == "":
		return refuse("give it a name first", "an item without a name cannot have versions")
	}
	return nil
}

// AddToFolder adds the entries of dir to a folder of an item, and returns once the new version is
// pinned. It overwrites nothing; see unixfs.Editor.Add. If this peer does not hold the item, it
// first fetches all of it. The error is KindRefused if that does not fit, or if CheckChangeable
// refuses.
func (f *Folders) AddToFolder(ctx context.Context, by api.Caller, at api.FolderChange, dir files.Directory) (api.NewVersion, error) {
	path, err := pathToChange(at.Path)
	if err != nil {
		return api.NewVersion{}, err
	}

	var added cid.Cid
	return f.changeFolder(ctx, by, at.CID, func(ctx context.Context, e *unixfs.Editor, versions []Version) (_ cid.Cid, err error) {
		if !added.Defined() {
			if added, err = storeFiles(ctx, f.cluster.node, dir, int(at.CID.Version())); err != nil {
				return cid.Undef, err
			}
		}
		return e.Add(ctx, newestOf(versions).CID, path, added, cid.Undef)
	})
}

// RemoveFromFolder makes a new version without one file or folder, as AddToFolder does. The error
// is KindConflict if the entry differs between the given version and the newest one.
func (f *Folders) RemoveFromFolder(ctx context.Context, by api.Caller, at api.FolderChange) (api.NewVersion, error) {
	path, err := pathToChange(at.Path)
	if err != nil {
		return api.NewVersion{}, err
	}
	if path == "" {
		return api.NewVersion{}, pinset.Invalid("path: missing").WithHint("to remove the whole item: pinfold pin rm %s", at.CID)
	}

	return f.changeFolder(ctx, by, at.CID, func(ctx context.Context, e *unixfs.Editor, versions []Version) (cid.Cid, error) {
		seen, err := f.entryOf(ctx, at.CID, path)
		if err != nil {
			return cid.Undef, err
		}
		return e.Remove(ctx, newestOf(versions).CID, path, seen.CID)
	})
}

// RestoreFile makes a new version from the newest one and one file or folder of an older version.
// Otherwise it works as AddToFolder does.
func (f *Folders) RestoreFile(ctx context.Context, by api.Caller, at api.FolderChange) (api.NewVersion, error) {
	path, err := pathToChange(at.Path)
	if err != nil {
		return api.NewVersion{}, err
	}
	if path == "" {
		return api.NewVersion{}, pinset.Invalid("path: missing")
	}

	return f.changeFolder(ctx, by, at.CID, func(ctx context.Context, e *unixfs.Editor, versions []Version) (cid.Cid, error) {
		old, err := f.entryOf(ctx, at.CID, path)
		if err != nil {
			return cid.Undef, err
		}
		return e.Put(ctx, newestOf(versions).CID, path, old.CID)
	})
}

// MergeVersion makes a new version from the newest one and the files that were added in a version
// that is apart; see Version.Apart. It removes no file. Otherwise it works as AddToFolder does.
func (f *Folders) MergeVersion(ctx context.Context, by api.Caller, k cid.Cid) (api.NewVersion, error) {
	return f.changeFolder(ctx, by, k, func(ctx context.Context, e *unixfs.Editor, versions []Version) (cid.Cid, error) {
		i := indexOfVersion(versions, k)
		if i < 0 || !versions[i].Apart {
			return cid.Undef, pinset.Errorf(pinset.KindConflict, "the newest version already contains the changes of this one")
		}
		return e.Add(ctx, newestOf(versions).CID, "", k, commonBase(versions, i))
	}, k)
}

// RestoreVersion makes an older version the newest one again, with the copies that the newest one
// has now. The error is KindConflict unless over is that version, so that nobody undoes a change
// that they have not seen.
func (f *Folders) RestoreVersion(ctx context.Context, by api.Caller, k, over cid.Cid) (api.NewVersion, error) {
	versions, unlock, err := f.lockItem(ctx, by, k)
	if err != nil {
		return api.NewVersion{}, err
	}
	defer unlock()

	last := newestOf(versions)
	if !sameCID(last.CID, over) {
		return api.NewVersion{}, pinset.Errorf(pinset.KindConflict, "somebody has made a newer version of %q in the meantime", last.Name).
			WithHint("look at that version, and try again")
	}

	owner := by.Owner
	if i := indexOfVersion(versions, k); i >= 0 {
		owner = versions[i].Pin.Owner
	}

	_, _, err = f.cluster.ChangePin(ctx, k, owner, func(old pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return old, pinset.NotFound("this version was removed in the meantime")
		}
		p := old
		p.Place, p.Created, p.ExpireAt = allocation.PlaceOf(last), last.NextCreated(f.cluster.members.Now()), last.ExpireAt
		if !p.Split { // the copies of a split pin are those of its parts
			p.Replication, p.Tags, p.Include = last.Replication, last.Tags, f.cluster.withoutFormerMembers(last).Include
		}
		return overOlder(withBases(p, last), old), nil
	})
	return api.NewVersion{CID: k.String(), Owner: owner, Before: last.CID.String(), BeforeOwner: last.Owner}, err
}

// overOlder returns the pin of a new version that has the same CID as an older one, and so replaces
// it. The data stays at least as long as before, and the older bases still count.
func overOlder(p, older pinset.Pin) pinset.Pin {
	if older.ExpireAt.IsZero() || !p.ExpireAt.IsZero() && older.ExpireAt.After(p.ExpireAt) {
		p.ExpireAt = older.ExpireAt
	}
	return namingBases(p, append(basesOf(p), basesOf(older)...))
}

// lockItem returns the versions of the item that a client wants to change, the oldest first. Other
// changes of the item on this peer wait until unlock is called.
func (f *Folders) lockItem(ctx context.Context, by api.Caller, k cid.Cid) (_ []Version, unlock func(), err error) {
	pins, err := f.cluster.state.PinsOf(ctx, k)
	if err != nil {
		return nil, nil, err
	}

	pins = by.VisiblePins(pins)
	p, own := pinBy(pins, by.Owner)
	if len(pins) == 0 || !own && pinset.IsFurtherOwner(by.Owner) {
		return nil, nil, pinset.NotFound("%s is not pinned", k).WithHint("pinfold pin ls")
	}
	if !own {
		p = append(pinset.DefaultPins(pins), pins...)[0]
	}
	if !strings.HasPrefix(p.Name, by.NamePrefix) {
		return nil, nil, pinset.Forbidden("%s may only change pins whose name starts with %q", by.Name, by.NamePrefix)
	}
	if err := f.cluster.members.CheckWriter(); err != nil {
		return nil, nil, err
	}

	lock := &f.editing[uint64(allocation.PlaceOf(p))%uint64(len(f.editing))]
	lock.Lock()
	versions, err := f.changeableVersions(ctx, p, by.Owner)
	if err != nil {
		lock.Unlock()
		return nil, nil, err
	}
	return versions, lock.Unlock, nil
}

// changeableVersions returns the versions of a pin's item, if an owner can change the newest one.
func (f *Folders) changeableVersions(ctx context.Context, p pinset.Pin, owner string) ([]Version, error) {
	versions, err := f.cluster.Versions(ctx, p.CID, &p.Owner, 0)
	if err != nil {
		return nil, err
	}
	if len(versions) == 0 {
		return nil, pinset.NotFound("%q was removed in the meantime", p.Name)
	}
	return versions, CheckChangeable(newestOf(versions), owner)
}

// folderEdit returns the root of the next version. It is called again if another member has made a
// version in the meantime.
type folderEdit func(ctx context.Context, e *unixfs.Editor, versions []Version) (cid.Cid, error)

// changeFolder pins the result of an edit as the newest version of the item that k belongs to.
// merged lists further versions whose changes the result contains.
func (f *Folders) changeFolder(ctx context.Context, by api.Caller, k cid.Cid, edit folderEdit, merged ...cid.Cid) (api.NewVersion, error) {
	versions, unlock, err := f.lockItem(ctx, by, k)
	if err != nil {
		return api.NewVersion{}, err
	}
	defer unlock()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx, done := ipfsclient.PinnedLater(ctx)
	var pinned uint64
	defer func() { done(pinned) }()

	for {
		last := newestOf(versions)
		e := unixfs.NewEditor(f.cluster.fetcher.Reader(ctx, last.CID))
		root, err := edit(ctx, e, versions)
		if err != nil {
			return api.NewVersion{}, f.cluster.addError(err)
		}

		result := api.NewVersion{CID: root.String(), Owner: last.Owner, Before: last.CID.String(), BeforeOwner: last.Owner, Renamed: e.Renamed}
		if root.Equals(last.CID) && len(merged) == 0 {
			return result, nil
		}

		next := withBases(allocation.NextVersion(f.cluster.withoutFormerMembers(last.NotReplaced()), root, f.cluster.members.Now()), last, merged...)
		size, err := f.storeVersion(ctx, e, next, versions)
		if err != nil {
			return api.NewVersion{}, f.cluster.addError(err)
		}

		next.Size = size.LikelySize()
		if versions, err = f.changeableVersions(ctx, last, by.Owner); err != nil {
			return api.NewVersion{}, err
		}
		if newestOf(versions).Key() != last.Key() {
			continue
		}
		if result.Owner, err = f.pinVersion(ctx, next, size.Distinct); err != nil {
			return api.NewVersion{}, f.cluster.addError(err)
		}

		pinned = next.Size
		return result, nil
	}
}

// storeFiles puts a folder on the IPFS node without pinning it, and returns its CID.
func storeFiles(ctx context.Context, node Node, dir files.Directory, cidVersion int) (cid.Cid, error) {
	im, err := unixfs.NewImporter(pinset.AddOptions{CIDVersion: cidVersion}, func(pinset.Added) error { return nil })
	if err != nil {
		return cid.Undef, err
	}

	var root pinset.Added
	read := make(chan error, 1)
	car := ipfsclient.EncodeCAR(pinset.PlaceholderCID(""), func(yield func(blocks.Block, error) bool) {
		var err error
		closed := false
		root, err = im.Import(ctx, unixfs.NewSink(func(nd ipld.Node) error {
			if closed = closed || !yield(nd, nil); closed {
				return io.ErrClosedPipe
			}
			return nil
		}), "", dir)
		read <- err
		if err != nil && !closed {
			yield(nil, err)
		}
	})

	err = node.ImportCAR(ctx, car)
	_ = car.Close() // Close always returns nil
	if readErr := <-read; readErr != nil && (err == nil || !errors.Is(readErr, io.ErrClosedPipe)) {
		err = pinset.Wrap(pinset.KindInvalid, readErr, "read the files")
	}
	return root.CID, err
}

// storeVersion brings all blocks of an edit's result to the IPFS node, and returns their size in
// bytes.
func (f *Folders) storeVersion(ctx context.Context, e *unixfs.Editor, next pinset.Pin, versions []Version) (pinset.Added, error) {
	car := ipfsclient.EncodeCAR(next.CID, e.Blocks())
	defer car.Close()
	if err := f.cluster.node.ImportCAR(ctx, car); err != nil {
		return pinset.Added{}, err
	}

	size, err := f.cluster.Measure(ctx, next.CID, next.Place)
	if err == nil || !ipld.IsNotFound(err) && pinset.KindOf(err) != pinset.KindNotFound {
		return size, err
	}
	if err := f.fetchRest(ctx, next, versions); err != nil {
		return pinset.Added{}, err
	}
	return f.cluster.Measure(ctx, next.CID, next.Place)
}

// fetchRest copies the blocks of a new version that only the holders of the older ones have.
func (f *Folders) fetchRest(ctx context.Context, next pinset.Pin, versions []Version) error {
	opts := pinset.PinOptions{Base: f.cluster.tracker.BaseOf(next.CID, next.Place)}
	last, room := versions[len(versions)-1], f.cluster.Room(false)
	noRoom := pinset.Errorf(pinset.KindRefused, "to change %q, this computer must fetch all of it (%s), but it has only %s left of the space that it lends",
		last.Pin.Name, pinset.FormatSize(last.Size), pinset.FormatSize(room)).
		WithHint("make the change on a member that has the item, or lend more disk space: pinfold config set give SIZE")
	isHere := func(v Version) bool { return f.cluster.holds(ctx, v.Pin.CID) }
	if last.Size > room && !slices.ContainsFunc(versions, isHere) {
		return noRoom
	}

	var from []peer.ID
	for _, v := range versions {
		if v.Apart || v.Pin.Key() == last.Pin.Key() {
			members, _ := f.cluster.fetcher.CopySources(ctx, v.Pin.CID, opts, f.cluster.Allocate(v.Pin))
			from = append(from, members...)
		}
	}

	var err error = pinset.NotFound("no member has it")
	slices.Sort(from)
	if len(from) > 0 {
		opts.Reserve = func(bytes uint64) bool { return bytes <= room }
		err = f.cluster.fetcher.Copy(ctx, next.CID, slices.Compact(from), pinset.CopyOptions{PinOptions: opts, OnlyNew: true})
	}

	switch {
	case err == nil:
		return nil
	case pinset.KindOf(err) == pinset.KindRefused:
		return noRoom
	case pinset.KindOf(err) == pinset.KindNotFound:
		return pinset.Errorf(pinset.KindUnavailable, "no member that is online has all of %q, so nothing was changed", last.Pin.Name).
			WithHint("try again when a member that has it is online")
	}
	return err
}

// pinVersion protects and pins a new version whose blocks are all on the IPFS node. It returns
// the owner of the pin. size is what counts towards the disk quota, in bytes.
func (f *Folders) pinVersion(ctx context.Context, p pinset.Pin, size uint64) (owner string, err error) {
	check := func(old pinset.Pin, exists bool) error { // an owner has only one pin for each CID
		if exists && !isSameItem(old, p) {
			return pinset.Errorf(pinset.KindConflict, "after this change, the folder would be the same as the item %q", old.Name).
				WithHint("remove one of the two items instead")
		}
		return nil
	}

	existing, err := f.cluster.state.PinsOf(ctx, p.CID)
	if err == nil {
		p.Owner, err = f.cluster.versionOwner(p, existing)
	}
	if err == nil {
		err = check(userPin(existing, p.Owner))
	}

	name := f.cluster.tracker.PinName(p.Name)
	if err == nil {
		err = f.cluster.node.PinAdded(ctx, p.CID, name, f.cluster.tracker.BaseOf(p.CID, p.Place))
	}
	if err != nil {
		return "", err
	}

	settled, err := f.cluster.tracker.Protect(pinset.WithPlace(ctx, p.Place), p.CID, name, size)
	if err != nil {
		return "", err
	}
	defer settled()

	if err := f.cluster.node.Sync(ctx); err != nil {
		return "", err
	}
	_, _, err = f.cluster.ChangePin(ctx, p.CID, p.Owner, func(old pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return p, nil
		}
		return overOlder(p, old), check(old, exists)
	})
	return p.Owner, err
}

func cleanPath(path string) string { return strings.Trim(gopath.Clean("/"+path), "/") }
