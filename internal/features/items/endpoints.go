package items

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
	Resolve = api.Endpoint[ResolveQuery, Resolved]{Method: "GET", Path: "/resolve", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Find the versions of an item, and the path in it, that a name stands for."}
	PlanAct = api.Endpoint[api.Body[Act], Plan]{Method: "POST", Path: "/acts/plan", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "List the pins that a removal, a restore, a new name or a withdrawal would change, and the questions that it raises. This changes nothing, and fails as the act would."}
	DoAct = api.Stream[api.Body[Act], Done]{Method: "POST", Path: "/acts", Scope: pinset.ScopePin, ForOwners: true,
		Doc: "Carry out a plan, and list the pins that have changed. The error is 409 if an item has gained a version since the plan, or a question is open."}
	PlanOwnerRemoval = api.Endpoint[OwnerQuery, []pinset.Question]{Method: "GET", Path: "/acts/questions", Scope: pinset.ScopePin,
		Doc: "List the questions that a person should answer before a list, or a source with its items, is removed. This changes nothing."}
	ListVersions = api.Endpoint[VersionQuery, []Version]{Method: "GET", Path: "/versions/{cid}", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List all versions of the item that an item belongs to, the oldest first."}
	ListFileVersions = api.Endpoint[FileQuery, []FileVersion]{Method: "GET", Path: "/versions/{cid}/file", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Say what each version of an item has at a path, the oldest first."}
	ListDeleted = api.Endpoint[FileQuery, DeletedFiles]{Method: "GET", Path: "/versions/{cid}/deleted", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files that older versions of an item have and the newest one lacks, without those that were moved."}
	ListOnlyFiles = api.Endpoint[OnlyQuery, OnlyFiles]{Method: "GET", Path: "/versions/{cid}/only", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Name the files of a version that no other version has, neither at the same path nor with the same content."}
	FindFiles = api.Stream[FindQuery, Found]{Method: "GET", Path: "/find", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Search inside items for files and folders, and name the items that could not be searched. This reads from other members what this one lacks."}
	DiffVersions = api.Endpoint[DiffQuery, VersionDiff]{Method: "GET", Path: "/versions/{cid}/diff", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the files that a version has added, changed, moved and removed, compared with another version of its item."}
	ListWithdrawals = api.Endpoint[WithdrawalQuery, []Withdrawal]{Method: "GET", Path: "/withdrawals", Scope: pinset.ScopeRead,
		Doc: "List the withdrawals, the oldest first, and say where their content remains. This asks the members."}
	UndoWithdrawal = api.Endpoint[UndoQuery, api.None]{Method: "DELETE", Path: "/withdrawals/{id}", Scope: pinset.ScopePin,
		Doc: "End a withdrawal. That is for its maker or an admin, and for a followed source only for its follower."}
	GetWithdrawal = api.Endpoint[api.FolderChange, Left]{Method: "GET", Path: "/versions/{cid}/withdrawal", Scope: pinset.ScopeRead,
		Doc: "List the versions of an item that have a path."}
	WithdrawPath = api.Endpoint[api.FolderChange, Left]{Method: "POST", Path: "/versions/{cid}/withdrawal", Scope: pinset.ScopePin,
		Doc: "Withdraw a file or folder in one request, as a script does with POST /acts. An old version goes to the trash when its replacement has its copies."}
)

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

// WithdrawalQuery contains the parameters of ListWithdrawals.
type WithdrawalQuery struct {
	Item   string        `query:"item"`   // only those of the item with this ID
	Search time.Duration `query:"search"` // maximum time for searching other items for the content, such as 30s; by default, they count as unsearched
}

// OwnerQuery contains the parameters of PlanOwnerRemoval.
type OwnerQuery struct {
	Owner string `query:"owner" required:"true"` // list:NAME or follow:NAME
}

// UndoQuery contains the parameters of UndoWithdrawal.
type UndoQuery struct {
	ID string `path:"id"` // of the withdrawal
}

// Routes returns the endpoints of this package with their handlers.
func (s *Service) Routes() []api.Route {
	return []api.Route{
		api.Handle(ListVersions, s.Versions), api.Handle(ListFileVersions, s.FileVersions), api.Handle(ListDeleted, s.DeletedFiles),
		api.Handle(ListOnlyFiles, s.OnlyFiles), api.HandleStream(FindFiles, s.FindFiles), api.Handle(DiffVersions, s.DiffVersions),
		api.Answer(PlanOpening, s.PlanOpening), api.Handle(Resolve, s.Resolve), api.Handle(ListWithdrawals, s.Withdrawals), api.Handle(UndoWithdrawal, s.UndoWithdrawal),
		api.Handle(GetWithdrawal, s.LeftAt), api.Handle(WithdrawPath, s.WithdrawPath), api.Handle(PlanOwnerRemoval, s.PlanOwnerRemoval),
		api.Handle(PlanAct, func(ctx context.Context, in api.Body[Act]) (Plan, error) { return s.Plan(ctx, in.Value) }),
		api.HandleStream(DoAct, func(ctx context.Context, in api.Body[Act]) iter.Seq2[Done, error] { return s.Do(ctx, in.Value) }),
	}
}
