package folders

import (
	"context"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	ListFolder = api.Endpoint[FolderQuery, api.FolderPage]{Method: "GET", Path: "/folders/{cid}", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return one page of a folder, or search it for names. Names without an extension come first, and the rest is sorted by name."}
	ListChanged = api.Endpoint[ChangedQuery, ChangedFiles]{Method: "GET", Path: "/versions/{cid}/changed", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files of a version that changed while they were read, each with the last version in which it was steady."}
	ReportChanged = api.Endpoint[ChangedReport, api.None]{Method: "POST", Path: "/versions/{cid}/changed", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Record that files changed while the client read them for this version."}
	RemoveFromFolder = api.Endpoint[RemoveQuery, api.NewVersion]{Method: "DELETE", Path: "/folders/{cid}", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version of an item without one file or folder. The error is 409 if that entry is another one in the newest version, or if a share link would go on showing it."}
	MakeFolder = api.Endpoint[NewFolderQuery, api.NewVersion]{Method: "POST", Path: "/folders/{cid}/new", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version of an item with an empty folder. The error is 409 if the name is taken."}
	MoveInFolder = api.Endpoint[MoveQuery, api.NewVersion]{Method: "POST", Path: "/folders/{cid}/move", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version of an item in which one file or folder has another name or place. The error is 409 if the new path is taken."}
	MergeVersion = api.Endpoint[MergeQuery, api.NewVersion]{Method: "POST", Path: "/versions/{cid}/merge", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version from the newest one and the files that were added in the versions that conflict with it. The error is 409 if there are none."}
	RestoreFile = api.Endpoint[api.FolderChange, api.NewVersion]{Method: "POST", Path: "/versions/{cid}/restore-file", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version from the newest one and one file or folder of an older version. This overwrites nothing."}
	RestoreVersion = api.Endpoint[RestoreQuery, api.NewVersion]{Method: "POST", Path: "/versions/{cid}/restore", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make an older version the newest one again. The error is 409 while the item has a conflict."}
)

// FolderQuery contains the parameters of ListFolder.
type FolderQuery struct {
	CID        cid.Cid       `path:"cid"`               // CID of a folder
	Path       string        `query:"path"`             // path of a folder inside it
	Offset     int           `query:"offset"`           // number of entries to skip
	Limit      int           `query:"limit" max:"1000"` // number of entries on a page; 100 by default
	At         string        `query:"at"`               // name of an entry; if it exists, the response is the page that contains it
	Search     string        `query:"search"`           // list the entries at any depth whose names contain all of these words, at most 1000
	SearchTime time.Duration `query:"search-time"`      // time after which the search ends; 5s by default
}

// RemoveQuery contains the parameters of RemoveFromFolder.
type RemoveQuery struct {
	CID    cid.Cid `path:"cid"`      // the version of the item that the client has seen
	Path   string  `query:"path"`    // path inside the item, such as 2019/beach.jpg
	Owner  string  `query:"owner"`   // owner of the pin, if several items have this CID
	Links  string  `query:"links"`   // end or keep the share links that would go on showing it; needed if there are some
	DryRun bool    `query:"dry-run"` // only check the share links
}

// NewFolderQuery contains the parameters of MakeFolder.
type NewFolderQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of any version of the item
	Path  string  `query:"path"`  // path of the folder that gets the new one; by default, the top of the item
	Name  string  `query:"name"`  // name of the new folder
	Owner string  `query:"owner"` // owner of the pin, if several items have this CID
}

// MoveQuery contains the parameters of MoveInFolder.
type MoveQuery struct {
	CID   cid.Cid `path:"cid"`    // the version of the item that the client has seen
	Path  string  `query:"path"`  // path of the file or folder inside the item
	Into  *string `query:"into"`  // path of the folder that it moves to, empty for the top of the item; by default, it stays in its folder
	Name  *string `query:"name"`  // its new name; by default, it keeps its name
	Owner string  `query:"owner"` // owner of the pin, if several items have this CID

	DryRun bool `query:"dry-run"` // only name the share links that would no longer open
}

// RestoreQuery contains the parameters of RestoreVersion.
type RestoreQuery struct {
	CID   cid.Cid `path:"cid"`                   // CID of the older version
	Over  string  `query:"over" required:"true"` // CID of the newest version; the error is 409 if there is a newer one
	Owner string  `query:"owner"`                // owner of the pin, if several items have this CID
}

// MergeQuery contains the parameters of MergeVersion.
type MergeQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of any version of the item
	Owner string  `query:"owner"` // owner of the pin, if several items have this CID
}

// ChangedQuery contains the parameters of ListChanged.
type ChangedQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of the version
	Owner *string `query:"owner"` // owner of the pin; by default, all pins of the CID count
}

// Routes returns the endpoints of this package with their handlers.
func (f *Folders) Routes() []api.Route {
	return []api.Route{
		api.Handle(ListFolder, f.ListFolder),
		api.Handle(ListChanged, func(ctx context.Context, q ChangedQuery) (ChangedFiles, error) {
			owner, err := api.CallerOf(ctx).OnlyOwner(q.Owner)
			if err != nil {
				return ChangedFiles{}, err
			}
			return f.ChangedFiles(ctx, q.CID, owner)
		}),
		api.Handle(ReportChanged, func(ctx context.Context, r ChangedReport) (api.None, error) {
			return api.None{}, f.ReportChanged(ctx, api.CallerOf(ctx), r)
		}),
		api.Handle(RemoveFromFolder, func(ctx context.Context, q RemoveQuery) (api.NewVersion, error) {
			return f.RemoveFromFolder(ctx, api.CallerOf(ctx), q)
		}),
		api.Handle(MakeFolder, func(ctx context.Context, q NewFolderQuery) (api.NewVersion, error) {
			return f.MakeFolder(ctx, api.CallerOf(ctx), q)
		}),
		api.Handle(MoveInFolder, func(ctx context.Context, q MoveQuery) (api.NewVersion, error) {
			return f.MoveInFolder(ctx, api.CallerOf(ctx), q)
		}),
		api.Handle(MergeVersion, func(ctx context.Context, q MergeQuery) (api.NewVersion, error) {
			return f.MergeVersion(ctx, api.CallerOf(ctx), q)
		}),
		api.Handle(RestoreFile, func(ctx context.Context, at api.FolderChange) (api.NewVersion, error) {
			return f.RestoreFile(ctx, api.CallerOf(ctx), at)
		}),
		api.Handle(RestoreVersion, func(ctx context.Context, q RestoreQuery) (api.NewVersion, error) {
			return f.RestoreVersion(ctx, api.CallerOf(ctx), q)
		}),
	}
}
