package folders

import (
	"context"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// Links knows the share links; see package gateway.
type Links interface {
	LinksOutlasting(ctx context.Context, item pinset.Item, path string, entry cid.Cid) (names []string, ends []pinset.Op, err error)
	LinksAt(ctx context.Context, item pinset.ItemKey, path string) (names []string, err error)
}

// SetLinks must be called before the first change of a folder.
func (f *Folders) SetLinks(links Links) { f.links = links }

// Answers for RemoveQuery.Links.
const (
	EndLinks  = "end"
	KeepLinks = "keep"
)

// seesLinks is false for the token of an owner, which can neither list nor end a link.
func (f *Folders) seesLinks(by api.Caller) bool {
	_, isBound := by.Bound()
	return f.links != nil && !isBound
}

// linksToEnd returns the changes that end the links which would go on showing a removed entry, if the
// request wants that. If it does not say, the error wraps pinset.ErrStillShared.
func (f *Folders) linksToEnd(ctx context.Context, by api.Caller, item pinset.Item, q RemoveQuery, entry cid.Cid) ([]pinset.Op, error) {
	if q.Links == KeepLinks || !f.seesLinks(by) {
		return nil, nil
	}
	names, ends, err := f.links.LinksOutlasting(ctx, item, q.Path, entry)
	if err != nil || len(names) == 0 || q.Links == EndLinks {
		return ends, err
	}

	link := "a share link"
	if !by.CannotRead {
		link = "the share link to " + pinset.NamePaths(names, len(names))
	}
	return nil, pinset.Errorf(pinset.KindConflict, "%s would go on showing what you remove", link).WithCause(pinset.ErrStillShared).
		WithHint("nothing was removed. Add --links end, or --links keep")
}

// linksBrokenBy names the links that no longer open when an entry leaves a path.
func (f *Folders) linksBrokenBy(ctx context.Context, by api.Caller, item pinset.Item, path string) ([]string, error) {
	if !f.seesLinks(by) || by.CannotRead {
		return nil, nil
	}
	return f.links.LinksAt(ctx, item.Key, path)
}

// dryRun makes the checks of an edit, which must not use its editor.
func (f *Folders) dryRun(ctx context.Context, by api.Caller, v version, edit folderEdit) (api.NewVersion, error) {
	item, unlock, err := f.lockItem(ctx, by, v)
	if err != nil {
		return api.NewVersion{}, err
	}
	defer unlock()

	last := item.Newest().CID.String()
	_, err = edit(ctx, folderEditor{}, item)
	return api.NewVersion{CID: last, Before: last}, err
}
