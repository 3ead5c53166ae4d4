// Package folders lists and changes the files inside items. Each change makes a new version.
//
// A new version counts as including all that its author knows. So a change first merges the item's conflicts.
package folders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// Folders lists, previews and changes the files inside the items of a cluster. It is safe for
// concurrent use.
type Folders struct {
	cfg     cluster.Config
	cluster *cluster.Cluster
	members *members.Members
	items   *item.Store
	browser *unixfs.Browser
	links   Links // can be nil

	searched cache.LRU[searched, []Trace]
	contents cache.LRU[string, pinset.Content] // by unixfs.ContentOf
	asked    sync.Map                          // has the keys of the items that a link waits for; see NewestClear
	findings atomic.Pointer[[]health.Finding]
}

// New returns the folders of a cluster. cfg is that from which the cluster was made.
func New(ms *members.Members, c *cluster.Cluster, cfg cluster.Config) *Folders {
	f := &Folders{cfg: cfg, cluster: c, members: ms, items: cfg.Items, browser: unixfs.NewBrowser()}
	f.searched, _ = lru.New[searched, []Trace](maxSearched) // fails only if the size is not positive
	f.contents, _ = lru.New[string, pinset.Content](maxContents)
	return f
}

// ListFolder returns one page of a folder, or of a search in it. It reads as Cluster.Open does.
func (f *Folders) ListFolder(ctx context.Context, q FolderQuery) (api.FolderPage, error) {
	ctx, cancel := context.WithCancel(browse.Mark(ctx, browse.Files))
	defer cancel()
	page, err := f.browser.Page(ctx, f.cluster.ReaderOf(ctx, q.CID), q.CID.String()+"/"+unixfs.CleanPath(q.Path),
		unixfs.PageQuery{Offset: q.Offset, Limit: cmp.Or(q.Limit, 100), At: q.At, Search: q.Search, SearchTime: cmp.Or(q.SearchTime, 5*time.Second)})
	out := api.FolderPage{Entries: []api.Link{}, Offset: page.Offset, Total: page.Total, Incomplete: page.Incomplete}
	for _, l := range page.Entries {
		out.Entries = append(out.Entries, api.NewLink(l))
	}
	return out, err
}

// Preview is like Cluster.Open, but does not count as a read for the rules that add copies of popular
// items.
func (f *Folders) Preview(ctx context.Context, path string) (files.Node, error) {
	at, _ := pinset.ParseExactAddress(path) // Open reports the error
	return unixfs.Open(ctx, f.cluster.ReaderOf(ctx, at.Root), path)
}

// A change to a folder makes a new version of its item, and the older ones stay pinned. The change
// applies to the newest version that this peer knows, whichever one the user has seen. If the item
// has conflicts, a version that merges them comes first. Like all added data, the new version is
// whole on this peer's IPFS node before its pin is written.

// CheckChangeable returns an error of KindRefused if the files of a pin cannot be changed in the
// name of an owner. The error says what to do instead.
func CheckChangeable(p pinset.Pin, owner string) error {
	refuse := func(hint pinset.Todo, format string, a ...any) error {
		return pinset.Errorf(pinset.KindRefused, format, a...).WithHint("%s", hint)
	}
	switch source, isFollowed := pinset.PurposeSource.NameOf(p.Owner); {
	case p.IsPrivate():
		return pinset.Errorf(pinset.KindRefused, "this item is private, so its files cannot be changed one by one").WithCause(pinset.ErrPrivate).
			WithHint("change the folder on the computer that has added it, and add it again")
	case isFollowed:
		return refuse(pinset.Advise("make this change at the source. If that is stopped, follow it again"), "this folder is a version of the source %q, and only the source changes it", source)
	case p.Type().Purpose == pinset.PurposeList:
		list, _ := pinset.PurposeList.NameOf(p.Owner)
		return refuse(pinset.Advise("pin its CID under a name, and change that item"), "this folder is in the list %q, whose addresses always lead to the same files", list)
	case pinset.UserOf(p.Owner) != pinset.UserOf(owner):
		return refuse(pinset.Advise("change it there, or download it and add it as a new item"), "this folder belongs to another program or cluster")
	case p.IsAlias():
		return refuse(pinset.Advise("pin its CID under a name, and change that item"), "this item stands for an address, which always leads to the same files")
	case p.Split:
		return refuse(pinset.Advise("change the folder on your disk, and add it again"), "this folder is kept in parts, so its files cannot be changed one by one")
	case p.Mode != pinset.Recursive:
		return refuse(pinset.Advise("pin all of it: %s", pinset.DoPinAdd.With(p.CID)), "only the first block of this folder is pinned")
	case p.Name == "":
		return refuse(pinset.Advise("give it a name first"), "an item without a name cannot have versions")
	}
	return nil
}

// AddToFolder adds the entries of dir to a folder of an item, and returns once the new version is
// pinned. It makes the folder if the given version lacks it. It overwrites nothing (see unixfs.Editor.Add), except that
// at.Replace replaces the files of the given version. If this peer does not hold the item, it
// first fetches all of it. The error is KindRefused if that does not fit, or if CheckChangeable
// refuses. For a followed folder, see drop.go.
func (f *Folders) AddToFolder(ctx context.Context, by api.Caller, at api.FolderAdd, dir files.Directory) (api.NewVersion, error) {
	path, err := PathToChange(at.Path)
	if err != nil {
		return api.NewVersion{}, err
	}

	if by.Admin && !at.IsChecked {
		var end func()
		if dir, end, err = f.screened(ctx, by, at, dir); err != nil {
			return api.NewVersion{}, err
		}
		defer end()
	}

	switch item, follower, err := f.inboxOf(ctx, by, at.FolderChange); {
	case err != nil:
		return api.NewVersion{}, err
	case follower != "" && at.Replace:
		return api.NewVersion{}, pinset.Errorf(pinset.KindConflict, "%q is a followed folder, in which only %s replaces files", item.Name, follower).
			WithHint("leave out --replace, and the file arrives with a number in its name")
	case follower != "":
		made, err := f.drop(ctx, item, path, dir)
		made.WaitsFor = follower
		return made, f.cluster.ExplainAddError(err)
	}

	var added cid.Cid
	return f.changeFolder(ctx, by, version{at.CID, at.Owner}, func(ctx context.Context, e folderEditor, item pinset.Item) (_ cid.Cid, err error) {
		if !added.Defined() {
			if added, err = storeFiles(ctx, e.uploads, f.cfg.Node, dir, int(at.CID.Version())); err != nil {
				return cid.Undef, err
			}
		}
		e.MatchAccents = true
		e.Replaces = func(path string, old cid.Cid) bool { // not what somebody has put there since
			seen, _ := f.entryOf(ctx, at.CID, path) // after an error, the file gets a number
			return at.Replace && seen.CID == old
		}

		// A folder that the client has seen may have been moved, and the files then belong there.
		if _, err := f.entryOf(ctx, at.CID, path); errors.Is(err, pinset.ErrNoSuchPath) {
			return e.Put(ctx, item.Newest().CID, path, added)
		}
		return e.Add(ctx, item.Newest().CID, path, added, cid.Undef)
	})
}

func (f *Folders) screened(ctx context.Context, by api.Caller, at api.FolderAdd, dir files.Directory) (_ files.Directory, end func(), _ error) {
	p, err := f.pinToChange(ctx, by, version{at.CID, at.Owner})
	if err != nil {
		return nil, nil, err
	}
	it, err := f.cluster.ItemWith(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	return f.cluster.Screened(ctx, it, at.IsPlain, dir)
}

// RemoveFromFolder makes a new version without one file or folder, as AddToFolder does. The error
// is KindConflict if the entry differs between the given version and the newest one.
func (f *Folders) RemoveFromFolder(ctx context.Context, by api.Caller, q RemoveQuery) (_ api.NewVersion, err error) {
	switch q.Path, err = PathToChange(q.Path); {
	case err != nil:
		return api.NewVersion{}, err
	case q.Path == "":
		return api.NewVersion{}, pinset.Invalid("path: missing").WithHint("to remove the whole item: %s", pinset.DoPinRm.With(q.CID))
	case q.Links != "" && q.Links != EndLinks && q.Links != KeepLinks:
		return api.NewVersion{}, pinset.Invalid("links is %q: want end or keep", q.Links)
	}

	remove := func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		var ends []pinset.Op
		seen, err := f.entryOf(ctx, q.CID, q.Path)
		if err == nil {
			ends, err = f.linksToEnd(ctx, by, item, q, seen.CID)
		}
		if err != nil || q.DryRun { // the entry can be in a conflict, which only the real run merges
			return cid.Undef, err
		}
		root, err := e.Remove(ctx, item.Newest().CID, q.Path, seen.CID)

		// The links end first. After a crash, the command can be repeated only while the entry is there.
		if err == nil && len(ends) > 0 {
			_, err = f.cfg.State.Commit(ctx, ends...)
		}
		return root, err
	}
	if q.DryRun {
		return f.dryRun(ctx, by, version{q.CID, q.Owner}, remove)
	}
	return f.changeFolder(ctx, by, version{q.CID, q.Owner}, remove)
}

// RestoreFile makes a new version from the newest one and one file or folder of an older version.
// Otherwise it works as AddToFolder does.
func (f *Folders) RestoreFile(ctx context.Context, by api.Caller, at api.FolderChange) (api.NewVersion, error) {
	path, err := PathToChange(at.Path)
	if err != nil {
		return api.NewVersion{}, err
	}
	if path == "" {
		return api.NewVersion{}, pinset.Invalid("path: missing")
	}

	return f.changeFolder(ctx, by, version{at.CID, at.Owner}, func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error) {
		old, err := f.entryOf(ctx, at.CID, path)
		if err != nil {
			return cid.Undef, err
		}
		return e.Put(ctx, item.Newest().CID, path, old.CID)
	})
}

// MergeVersion makes a new version from the newest one and the files that were added in the
// versions that conflict with it. It removes no file. Otherwise it works as
// AddToFolder does.
func (f *Folders) MergeVersion(ctx context.Context, by api.Caller, q MergeQuery) (api.NewVersion, error) {
	return f.changeFolder(ctx, by, version{q.CID, q.Owner}, nil)
}

// mergeConflicts is the folderEdit that adds the new files of all conflicts to the newest version.
// It leaves out the paths of a withdrawal that has no record.
func mergeConflicts(ctx context.Context, e folderEditor, item pinset.Item) (root cid.Cid, err error) {
	root = item.Newest().CID
	for _, i := range item.Conflicts {
		if root, err = e.Add(ctx, root, "", item.Versions[i].CID, item.CommonBase(i)); err != nil {
			return cid.Undef, err
		}
	}

	item.Versions = e.withdrawn.Unrecorded(item.Versions)
	for _, path := range item.MissedWithdrawals() {
		before := root
		if root, err = e.Without(ctx, root, path); err != nil {
			return cid.Undef, err
		}
		if root != before {
			*e.leftOut = append(*e.leftOut, path)
		}
	}
	return root, nil
}

// RestoreVersion makes an older version the newest one again, with the copies that the newest one
// has now. The error is KindConflict unless q.Over is that version, so that nobody undoes a change
// that they have not seen. For the same reason, the item must have no conflicts.
func (f *Folders) RestoreVersion(ctx context.Context, by api.Caller, q RestoreQuery) (api.NewVersion, error) {
	over, err := pinset.ParseRoot(q.Over)
	if err != nil {
		return api.NewVersion{}, pinset.Wrap(pinset.KindInvalid, err, "over")
	}
	it, unlock, err := f.lockItem(ctx, by, version{q.CID, q.Owner})
	if err != nil {
		return api.NewVersion{}, err
	}
	defer unlock()

	last, i := it.Newest(), it.Find(q.CID)
	switch {
	case i < 0:
		return api.NewVersion{}, errVersionGone
	case !pinset.SameCID(last.CID, over):
		return api.NewVersion{}, pinset.Errorf(pinset.KindConflict, "somebody has made a newer version of %q in the meantime", last.Name).
			WithHint("look at that version, and try again")
	case len(it.Conflicts) > 0:
		return api.NewVersion{}, pinset.Errorf(pinset.KindConflict, "two members have changed %q at the same time", last.Name).
			WithHint("first keep the files of both: %s", pinset.DoPinMerge.With(last.CID))
	}

	older := it.Versions[i]
	if err := f.checkClear(ctx, older); err != nil {
		return api.NewVersion{}, err
	}
	draft, err := f.items.Of(it, item.Access{}).Begin(ctx, item.Intent{Way: item.CID, Options: withCopiesOf})
	if err != nil {
		return api.NewVersion{}, err
	}

	made, _, err := f.cluster.ChangePin(ctx, q.CID, older.Owner, func(old pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return old, errVersionGone
		}
		return draft.Commit(ctx, old)
	})
	return api.NewVersion{CID: q.CID.String(), Owner: older.Owner, Before: last.CID.String(), BeforeOwner: last.Owner, Number: made.VersionNumber(), WasNumber: older.VersionNumber()}, err
}

var errVersionGone = pinset.NotFound("this version was removed in the meantime")

// withCopiesOf returns an older version with the copies of the newest one. It stays as long as either would have.
func withCopiesOf(newest, older pinset.Pin) pinset.Pin {
	p := older
	p.ExpireAt = newest.ExpireAt
	if !p.Split { // the copies of a split pin are those of its parts
		p.Replication = newest.Replication
		p.Tags = newest.Tags
		p.Include = newest.Include
	}
	return item.Outlasting(p, older)
}

// version is the pin that a request names. Without an owner, the CID can also stand for a pin of another one.
type version struct {
	cid   cid.Cid
	owner string
}

// meantBy returns the pin that a request means among the visible ones of its CID. own is the caller's owner. An owner that
// the request names is never exchanged for another, whose item would then change.
func (v version) meantBy(own string, pins []pinset.Pin) (_ pinset.Pin, found bool) {
	of := func(owner string) []pinset.Pin {
		return slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return p.Owner != owner })
	}

	candidates := of(v.owner)
	if v.owner == "" {
		candidates = slices.Concat(of(own), pinset.DefaultPins(pins), pins)
	}
	if len(candidates) == 0 {
		return pinset.Pin{}, false
	}
	return candidates[0], true
}

// pinToChange returns the pin that a client means, if its token may change pins with that name.
func (f *Folders) pinToChange(ctx context.Context, by api.Caller, v version) (pinset.Pin, error) {
	pins, err := f.cfg.State.PinsOf(ctx, v.cid)
	if err != nil {
		return pinset.Pin{}, err
	}
	p, found := v.meantBy(by.Owner, by.VisiblePins(pins))
	if !found {
		return p, pinset.NotPinned(v.cid).WithHint("%s", pinset.DoPinLs)
	}
	return p, cmp.Or(by.CheckName(p.Name), f.members.CheckWriter())
}

// lockItem returns the item that a client wants to change. Other
// changes of the item on this peer wait until unlock is called.
func (f *Folders) lockItem(ctx context.Context, by api.Caller, v version) (item pinset.Item, unlock func(), err error) {
	p, err := f.pinToChange(ctx, by, v)
	if err != nil {
		return item, nil, err
	}

	unlock = f.cluster.LockItems(p)
	item, err = f.changeableItem(ctx, p, by.Owner)
	if err != nil {
		unlock()
		return item, nil, err
	}
	return item, unlock, nil
}

// changeableItem returns a pin's item, if an owner can change the newest version.
func (f *Folders) changeableItem(ctx context.Context, p pinset.Pin, owner string) (pinset.Item, error) {
	if p.IsPlaceholder() || p.IsDerived() {
		return pinset.Item{}, CheckChangeable(p, "")
	}
	item, err := pinset.FindItem(ctx, f.cfg.State, p.ItemKey())
	if err != nil {
		return item, err
	}
	if len(item.Versions) == 0 {
		return item, pinset.NotFound("%q was removed in the meantime", p.Name)
	}
	return item, cmp.Or(CheckChangeable(item.Newest(), owner), f.checkIsNoDrop(ctx, item.Newest()))
}

// folderEditor makes one version of a folder.
type folderEditor struct {
	*unixfs.Editor
	uploads *pinset.PendingUploads // what all attempts of the change have sent to the IPFS node

	draft     *item.Draft
	withdrawn pinset.Withdrawals // those whose content stays out
	leftOut   *[]string
}

func (f *Folders) newEditor(ctx context.Context, uploads *pinset.PendingUploads, draft *item.Draft) (folderEditor, error) {
	all, err := f.items.Withdrawals(ctx, item.Caller)
	editor := unixfs.NewEditor(draft.Item.Files(ctx, draft.Item.Newest().CID))
	return folderEditor{editor, uploads, draft, draft.Filter(all).Content, new([]string)}, err
}

// beginEdit returns the editor for a version of an item, or for a drop.
func (f *Folders) beginEdit(ctx context.Context, uploads *pinset.PendingUploads, it pinset.Item, way item.Way) (folderEditor, error) {
	draft, err := f.items.Of(it, item.Access{}).Begin(ctx, item.Intent{Way: way})
	if err != nil {
		return folderEditor{}, err
	}
	return f.newEditor(ctx, uploads, draft)
}

// folderEdit returns the root of the next version. It is called again if another member has made a
// version in the meantime.
type folderEdit func(ctx context.Context, e folderEditor, item pinset.Item) (cid.Cid, error)

// maxAttempts limits how often one change of a folder merges, or begins again.
const maxAttempts = 20

// changeFolder pins the result of an edit as the newest version of the item that v belongs to. A
// new version counts as including all older ones, so changeFolder first merges the conflicts. The
// merge is a version of its own, which stays if somebody undoes the edit.
//
// If edit is nil, changeFolder only merges.
func (f *Folders) changeFolder(ctx context.Context, by api.Caller, v version, edit folderEdit) (api.NewVersion, error) {
	it, unlock, err := f.lockItem(ctx, by, v)
	if err != nil {
		return api.NewVersion{}, err
	}
	defer unlock()

	// Blocks that an attempt has stored must stay for the next one.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	uploads := new(pinset.PendingUploads)
	var pinned uint64
	defer func() { uploads.Done(pinned) }()

	var renamed, leftOut []string
	for range maxAttempts {
		step := edit
		isLast := true
		if len(it.Conflicts) > 0 {
			step = mergeConflicts
			isLast = edit == nil
		} else if edit == nil {
			return api.NewVersion{}, pinset.Errorf(pinset.KindConflict, "the newest version of %q already contains the changes of all others", it.Name)
		}

		made, size, err := f.applyEdit(ctx, uploads, it, step)
		if err != nil && !errors.Is(err, item.ErrOvertaken) {
			return api.NewVersion{}, f.cluster.ExplainAddError(err)
		}

		pinned += size
		renamed, leftOut = append(renamed, made.Renamed...), append(leftOut, made.LeftOut...)
		if err == nil && isLast {
			made.Renamed, made.LeftOut = renamed, leftOut
			return made, nil
		}
		if it, err = f.changeableItem(ctx, it.Newest(), by.Owner); err != nil {
			return api.NewVersion{}, err
		}
	}
	return api.NewVersion{}, item.ErrOvertaken
}

// applyEdit pins the result of an edit, without withdrawn content, as the version after those of an item. It also returns the
// size of the new version in bytes. The error is item.ErrOvertaken if the item has changed meanwhile.
func (f *Folders) applyEdit(ctx context.Context, uploads *pinset.PendingUploads, it pinset.Item, edit folderEdit) (_ api.NewVersion, bytes uint64, err error) {
	last := it.Newest()
	e, err := f.beginEdit(ctx, uploads, it, item.Edit)
	if err != nil {
		return api.NewVersion{}, 0, err
	}

	root, err := edit(ctx, e, it)
	if err == nil {
		root, err = f.withoutWithdrawn(ctx, e, root, last)
	}
	if err != nil {
		return api.NewVersion{}, 0, err
	}

	result := api.NewVersion{CID: root.String(), Owner: last.Owner, Before: last.CID.String(), BeforeOwner: last.Owner, ExpireAt: last.ExpireAt, Renamed: e.Renamed, Replaced: e.Replaced, LeftOut: *e.leftOut}
	if root.Equals(last.CID) && len(it.Conflicts) == 0 {
		return result, 0, nil
	}

	size, err := f.storeVersion(ctx, e, e.draft.Preview(pinset.Pin{CID: root}), it)
	if err != nil {
		return api.NewVersion{}, 0, err
	}
	changed := f.stillChanged(ctx, it, root)
	next, err := e.draft.Commit(ctx, pinset.Pin{CID: root})
	if err != nil {
		return api.NewVersion{}, 0, err
	}

	next.Size = size.LikelySize()
	if result.Owner, err = f.pinVersion(ctx, next.WithUploaded(true).WithChanged(changed), size.Distinct); err != nil {
		return api.NewVersion{}, 0, err
	}
	was := 0
	if !root.Equals(last.CID) {
		was = it.NumberOf(root)
	}
	result.Number, result.WasNumber = next.VersionNumber(), was
	return result, next.Size, nil
}

// storeFiles puts a folder on the IPFS node without pinning it, and returns its CID.
func storeFiles(ctx context.Context, uploads *pinset.PendingUploads, node cluster.Node, dir files.Directory, cidVersion int) (cid.Cid, error) {
	layout := pinset.Layout{KeepMode: true, KeepMtime: true, RawContent: true}
	im, err := unixfs.NewImporter(pinset.AddOptions{CIDVersion: cidVersion, AnyOrder: true, Layout: layout}, func(pinset.Added) error { return nil })
	if err != nil {
		return cid.Undef, err
	}

	var root pinset.Added
	err = node.ImportBlocks(ctx, func(put func(blocks.Block) error) error {
		return pinset.Wrap(pinset.KindInvalid, im.Source(ctx, "", dir, &root)(put), "read the files")
	}, ipfsclient.ImportOptions{Pending: uploads})
	return root.CID, err
}

// storeVersion brings all blocks of an edit's result to the IPFS node, and returns the new version as
// Cluster.Measure describes it.
func (f *Folders) storeVersion(ctx context.Context, e folderEditor, next pinset.Pin, item pinset.Item) (pinset.Added, error) {
	source := func(put func(blocks.Block) error) error {
		for b, err := range e.Blocks() {
			if err == nil {
				err = put(b)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err := f.cfg.Node.ImportBlocks(ctx, source, ipfsclient.ImportOptions{Pending: e.uploads}); err != nil {
		return pinset.Added{}, err
	}

	size, err := f.cluster.Measure(ctx, next.CID, next.PlacementKey)
	if err == nil || !ipld.IsNotFound(err) && pinset.KindOf(err) != pinset.KindNotFound {
		return size, err
	}
	if err := f.fetchRest(ctx, e.uploads, next, item); err != nil {
		return pinset.Added{}, err
	}
	return f.cluster.Measure(ctx, next.CID, next.PlacementKey)
}

// fetchRest copies the blocks of a new version that only the holders of the older ones have.
func (f *Folders) fetchRest(ctx context.Context, uploads *pinset.PendingUploads, next pinset.Pin, item pinset.Item) error {
	opts := pinset.PinOptions{Base: f.cfg.Tracker.BaseOf(next.CID, next.PlacementKey)}
	last := item.Newest()
	room := f.cluster.Room(false)
	published, err := f.cfg.State.Size(ctx, last.CID)
	if err != nil {
		return err
	}

	last.Size = cmp.Or(published, last.Size)
	noRoom := pinset.Errorf(pinset.KindRefused, "to change %q, this computer must fetch all of it (%s), but it has only %s left of the space that it lends",
		last.Name, pinset.FormatSize(last.Size), pinset.FormatSize(room)).
		WithHint("make the change on a member that has the item, or lend more disk space: %s", pinset.DoConfigSetGive.With("SIZE"))
	isHere := func(v pinset.Pin) bool { return f.cluster.HasCopy(ctx, v.CID) }
	if last.Size > room && !slices.ContainsFunc(item.Versions, isHere) {
		return noRoom
	}

	var from []peer.ID
	for _, v := range item.Versions {
		if item.IsInConflict(v) || v.Key() == last.Key() {
			members, _ := f.cfg.Fetcher.CopySources(ctx, v.CID, opts, f.cluster.Allocate(v))
			from = append(from, members...)
		}
	}

	err = pinset.NotFound("no member has it")
	slices.Sort(from)
	if len(from) > 0 {
		opts.Reserve = func(bytes uint64) bool { return bytes <= room }
		err = f.cfg.Fetcher.Copy(ctx, next.CID, slices.Compact(from), pinset.CopyOptions{PinOptions: opts, OnlyNew: true, Pending: uploads})
	}

	switch {
	case err == nil:
		return nil
	case pinset.KindOf(err) == pinset.KindRefused:
		return noRoom
	case pinset.KindOf(err) == pinset.KindNotFound:
		return pinset.Errorf(pinset.KindUnavailable, "no member that is online has all of %q, so nothing was changed", last.Name).
			WithHint("try again when a member that has it is online")
	}
	return err
}

// pinVersion protects and pins a new version whose blocks are all on the IPFS node. It returns
// the owner of the pin. size is what counts towards the disk quota, in bytes.
func (f *Folders) pinVersion(ctx context.Context, p pinset.Pin, size uint64) (owner string, err error) {
	owner, settled, err := f.cluster.ProtectVersion(ctx, p, size)
	if err != nil {
		return "", err
	}
	defer settled()

	p.Owner = owner
	if p.Drop().For == 0 { // a drop names its senders
		p = p.AddedBy(f.members.AsAdder())
	}
	err = f.cluster.ChangeTogether(ctx, []pinset.Pin{p}, func(_ int, old pinset.Pin, exists bool) (pinset.Pin, error) {
		if !exists {
			return p, nil
		}
		return item.Outlasting(p, old).WithRolesOf(old), cluster.CheckSameItem(p, old)
	})
	if err != nil {
		return "", err
	}
	f.cluster.Announce(p.CID)
	return p.Owner, nil
}
