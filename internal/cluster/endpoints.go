package cluster

import (
	"context"
	"iter"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	GetNetwork = api.Endpoint[api.None, pinset.Connectivity]{Method: "GET", Path: "/network", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Describe how this computer is connected to the Internet and to the other members."}
	GetCapacity = api.Endpoint[api.None, pinset.Capacity]{Method: "GET", Path: "/capacity", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return the disk space of all members together."}
	GetDisk = api.Endpoint[api.None, pinset.RepoStat]{Method: "GET", Path: "/disk", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return the disk usage of this computer's IPFS node."}
	ListMirrors = api.Endpoint[api.None, []pinset.Mirror]{Method: "GET", Path: "/mirrors", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the members that hold extra copies of all items of another member."}
	ListVersions = api.Endpoint[VersionQuery, []Version]{Method: "GET", Path: "/versions/{cid}", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List all versions of the item that an item belongs to, the oldest first."}
	ListFileVersions = api.Endpoint[FileQuery, []FileVersion]{Method: "GET", Path: "/versions/{cid}/file", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Say what each version of an item has at a path, the oldest first."}
	ListDeleted = api.Endpoint[FileQuery, DeletedFiles]{Method: "GET", Path: "/versions/{cid}/deleted", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files that older versions of an item have and the newest one lacks, without those that were moved."}
	ListOnlyFiles = api.Endpoint[OnlyQuery, OnlyFiles]{Method: "GET", Path: "/versions/{cid}/only", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Name the files of a version that no other version has, neither at the same path nor with the same content."}
	ListChanged = api.Endpoint[ChangedQuery, ChangedFiles]{Method: "GET", Path: "/versions/{cid}/changed", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files of a version that changed while they were read, each with the last version in which it was steady."}
	ReportChanged = api.Endpoint[ChangedReport, api.None]{Method: "POST", Path: "/versions/{cid}/changed", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Record that files changed while the client read them for this version."}
	FindNameConflicts = api.Endpoint[NameQuery, []pinset.Pin]{Method: "POST", Path: "/name-conflicts", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return the newest item of each name that only other members or other folders have used. This changes nothing."}
	ListFolder = api.Endpoint[FolderQuery, api.FolderPage]{Method: "GET", Path: "/folders/{cid}", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return one page of a folder, or search it for names. Names without an extension come first, and the rest is sorted by name."}
	FindFiles = api.Stream[FindQuery, Found]{Method: "GET", Path: "/find", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Search inside items for files and folders, and name the items that could not be searched. This reads from other members what this one lacks."}
	DiffVersions = api.Endpoint[DiffQuery, VersionDiff]{Method: "GET", Path: "/versions/{cid}/diff", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files that a version has added, changed, moved and removed, compared with another version of its item."}
	RemoveFromFolder = api.Endpoint[api.FolderChange, api.NewVersion]{Method: "DELETE", Path: "/folders/{cid}", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Make a new version of an item without one file or folder. The error is 409 if that entry is another one in the newest version."}
	GetWithdrawal = api.Endpoint[api.FolderChange, Withdrawal]{Method: "GET", Path: "/versions/{cid}/withdrawal", Scope: pinset.ScopeRead,
		Doc: "List the versions of an item that have a path. This fails if the path cannot be withdrawn."}
	Withdraw = api.Endpoint[api.FolderChange, Withdrawal]{Method: "POST", Path: "/versions/{cid}/withdrawal", Scope: pinset.ScopePin,
		Doc: "Take a file or folder out of all versions of an item. An old version goes to the trash when its replacement has its copies. The request can be repeated."}
	FindTraces = api.Endpoint[TraceQuery, Traces]{Method: "POST", Path: "/traces", Scope: pinset.ScopeRead,
		Doc: "Search all items, for up to 30 seconds, for the content that some versions have at a path. This changes nothing."}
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

// VersionQuery contains the parameters of ListVersions.
type VersionQuery struct {
	CID     cid.Cid       `path:"cid"`      // CID of any version
	Owner   *string       `query:"owner"`   // owner of the pin; by default, the first one who has pinned the CID
	Compare time.Duration `query:"compare"` // maximum time for finding out which files have changed and what each version alone costs, such as 10s; by default, the versions are not compared
}

// FileQuery contains the parameters of ListFileVersions and ListDeleted.
type FileQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of any version
	Owner *string `query:"owner"` // owner of the pin; by default, the first one who has pinned the CID
	Path  string  `query:"path"`  // path of a file or folder inside the item; by default, the whole item
}

// OnlyQuery contains the parameters of ListOnlyFiles.
type OnlyQuery struct {
	CID      cid.Cid `path:"cid"`       // CID of the version
	Owner    *string `query:"owner"`    // owner of the pin; by default, the first one who has pinned the CID
	Unmerged bool    `query:"unmerged"` // instead, name the files that the version has added or changed, and that the newest one lacks
}

// ChangedQuery contains the parameters of ListChanged.
type ChangedQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of the version
	Owner *string `query:"owner"` // owner of the pin; by default, all pins of the CID count
}

// NameQuery contains the parameters of FindNameConflicts.
type NameQuery struct {
	Owner *string   `query:"owner"` // owner of the new pins
	Names []NewName `body:"json"`
}

// service contains the methods of Cluster that the endpoints use.
type service interface {
	Connectivity(ctx context.Context) (pinset.Connectivity, error)
	Capacity() pinset.Capacity
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
	Mirrors(ctx context.Context) ([]pinset.Mirror, error)
	Versions(ctx context.Context, k cid.Cid, owner *string, compare time.Duration) ([]Version, error)
	FileVersions(ctx context.Context, k cid.Cid, owner *string, path string) ([]FileVersion, error)
	DeletedFiles(ctx context.Context, k cid.Cid, owner *string, path string) (DeletedFiles, error)
	OnlyFiles(ctx context.Context, k cid.Cid, owner *string, unmerged bool) (OnlyFiles, error)
	NameConflicts(ctx context.Context, owner string, names []NewName) ([]pinset.Pin, error)
}

// folderService contains the methods of Folders that the endpoints use.
type folderService interface {
	ListFolder(ctx context.Context, q FolderQuery) (api.FolderPage, error)
	FindFiles(ctx context.Context, q FindQuery) iter.Seq2[Found, error]
	DiffVersions(ctx context.Context, q DiffQuery) (VersionDiff, error)
	RemoveFromFolder(ctx context.Context, by api.Caller, at api.FolderChange) (api.NewVersion, error)
	ChangedFiles(ctx context.Context, k cid.Cid, owner *string) (ChangedFiles, error)
	ReportChanged(ctx context.Context, by api.Caller, r ChangedReport) error
	WithdrawalOf(ctx context.Context, at api.FolderChange) (Withdrawal, error)
	Withdraw(ctx context.Context, by api.Caller, at api.FolderChange) (Withdrawal, error)
	FindTraces(ctx context.Context, q TraceQuery) (Traces, error)
	MakeFolder(ctx context.Context, by api.Caller, q NewFolderQuery) (api.NewVersion, error)
	MoveInFolder(ctx context.Context, by api.Caller, q MoveQuery) (api.NewVersion, error)
	MergeVersion(ctx context.Context, by api.Caller, k cid.Cid) (api.NewVersion, error)
	RestoreFile(ctx context.Context, by api.Caller, at api.FolderChange) (api.NewVersion, error)
	RestoreVersion(ctx context.Context, by api.Caller, k, over cid.Cid) (api.NewVersion, error)
}

// Routes returns the endpoints of this package with their handlers. Package httpapi has those
// that ipfs-cluster also offers, such as the endpoints for pins.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(GetNetwork, s.Connectivity),
		api.Answer(GetCapacity, func(context.Context) (pinset.Capacity, error) { return s.Capacity(), nil }),
		api.Answer(GetDisk, s.RepoStat),
		api.Answer(ListMirrors, s.Mirrors),
		api.Handle(ListVersions, func(ctx context.Context, q VersionQuery) ([]Version, error) {
			owner, only, err := api.CallerOf(ctx).Listed(q.Owner)
			if err != nil {
				return nil, err
			}
			if only {
				q.Owner = &owner
			}
			return s.Versions(ctx, q.CID, q.Owner, q.Compare)
		}),
		api.Handle(ListFileVersions, func(ctx context.Context, q FileQuery) ([]FileVersion, error) {
			owner, err := listedOwner(ctx, q.Owner)
			if err != nil {
				return nil, err
			}
			return s.FileVersions(ctx, q.CID, owner, q.Path)
		}),
		api.Handle(ListDeleted, func(ctx context.Context, q FileQuery) (DeletedFiles, error) {
			owner, err := listedOwner(ctx, q.Owner)
			if err != nil {
				return DeletedFiles{}, err
			}
			return s.DeletedFiles(ctx, q.CID, owner, q.Path)
		}),
		api.Handle(ListOnlyFiles, func(ctx context.Context, q OnlyQuery) (OnlyFiles, error) {
			owner, err := listedOwner(ctx, q.Owner)
			if err != nil {
				return OnlyFiles{}, err
			}
			return s.OnlyFiles(ctx, q.CID, owner, q.Unmerged)
		}),
		api.Handle(FindNameConflicts, func(ctx context.Context, q NameQuery) ([]pinset.Pin, error) {
			owner, err := api.CallerOf(ctx).Changed(q.Owner)
			if err != nil {
				return nil, err
			}
			return s.NameConflicts(ctx, owner, q.Names)
		}),
	}
}

// FolderRoutes returns the endpoints for the files inside items, with their handlers.
func FolderRoutes(s folderService) []api.Route {
	return []api.Route{
		api.Handle(ListFolder, s.ListFolder),
		api.HandleStream(FindFiles, func(ctx context.Context, q FindQuery) iter.Seq2[Found, error] {
			var err error
			if q.Owner, err = listedOwner(ctx, q.Owner); err != nil {
				return api.Failed[Found](err)
			}
			return s.FindFiles(ctx, q)
		}),
		api.Handle(DiffVersions, func(ctx context.Context, q DiffQuery) (_ VersionDiff, err error) {
			if q.Owner, err = listedOwner(ctx, q.Owner); err != nil {
				return VersionDiff{}, err
			}
			return s.DiffVersions(ctx, q)
		}),
		api.Handle(ListChanged, func(ctx context.Context, q ChangedQuery) (ChangedFiles, error) {
			owner, err := listedOwner(ctx, q.Owner)
			if err != nil {
				return ChangedFiles{}, err
			}
			return s.ChangedFiles(ctx, q.CID, owner)
		}),
		api.Handle(ReportChanged, func(ctx context.Context, r ChangedReport) (api.None, error) {
			return api.None{}, s.ReportChanged(ctx, api.CallerOf(ctx), r)
		}),
		api.Handle(RemoveFromFolder, func(ctx context.Context, at api.FolderChange) (api.NewVersion, error) {
			return s.RemoveFromFolder(ctx, api.CallerOf(ctx).ForItem(at.Owner), at)
		}),
		api.Handle(GetWithdrawal, s.WithdrawalOf),
		api.Handle(FindTraces, s.FindTraces),
		api.Handle(Withdraw, func(ctx context.Context, at api.FolderChange) (Withdrawal, error) {
			return s.Withdraw(ctx, api.CallerOf(ctx).ForItem(at.Owner), at)
		}),
		api.Handle(MakeFolder, func(ctx context.Context, q NewFolderQuery) (api.NewVersion, error) {
			return s.MakeFolder(ctx, api.CallerOf(ctx).ForItem(q.Owner), q)
		}),
		api.Handle(MoveInFolder, func(ctx context.Context, q MoveQuery) (api.NewVersion, error) {
			return s.MoveInFolder(ctx, api.CallerOf(ctx).ForItem(q.Owner), q)
		}),
		api.Handle(MergeVersion, func(ctx context.Context, q MergeQuery) (api.NewVersion, error) {
			return s.MergeVersion(ctx, api.CallerOf(ctx).ForItem(q.Owner), q.CID)
		}),
		api.Handle(RestoreFile, func(ctx context.Context, at api.FolderChange) (api.NewVersion, error) {
			return s.RestoreFile(ctx, api.CallerOf(ctx).ForItem(at.Owner), at)
		}),
		api.Handle(RestoreVersion, func(ctx context.Context, q RestoreQuery) (api.NewVersion, error) {
			over, err := pinset.ParseRoot(q.Over)
			if err != nil {
				return api.NewVersion{}, pinset.Wrap(pinset.KindInvalid, err, "over")
			}
			return s.RestoreVersion(ctx, api.CallerOf(ctx).ForItem(q.Owner), q.CID, over)
		}),
	}
}

// listedOwner returns the only owner whose pins a request may list, or nil for any owner.
func listedOwner(ctx context.Context, asked *string) (*string, error) {
	owner, only, err := api.CallerOf(ctx).Listed(asked)
	if only {
		return &owner, err
	}
	return asked, err
}
