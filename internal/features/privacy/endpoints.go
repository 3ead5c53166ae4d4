package privacy

import (
	"context"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	Describe = api.Endpoint[VersionQuery, Version]{Method: "GET", Path: "/versions/{cid}/readers", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Say whether a version is private, who can open it, and for a reader, who has signed it."}
	Prepare = api.Endpoint[api.Body[Use], Prepared]{Method: "POST", Path: "/private/uses", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Check that paths on this computer may be added as private, and remember them. Paths need the unix socket."}
	GetSheet = api.Endpoint[api.None, Sheet]{Method: "GET", Path: "/private/sheet", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Return the member's sheet, as a text to print. This needs the unix socket."}
	ConfirmSheet = api.Endpoint[api.Body[Typed], api.None]{Method: "POST", Path: "/private/sheet", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Confirm lines of the sheet, as a person has typed them from paper. This needs the unix socket."}
	AddKeys = api.Endpoint[api.Body[Typed], AddedKeys]{Method: "POST", Path: "/private/keys", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Take the keys on a sheet, or a saved key, to open the private items of an earlier computer. If the cluster has private items and they open none, the request fails, and the keys stay."}
)

// VersionQuery contains the parameters of Describe.
type VersionQuery struct {
	CID   cid.Cid `path:"cid"`    // CID of the version
	Owner *string `query:"owner"` // owner of the pin; by default, the first one who has pinned the CID
}

// Use describes a private add that a command is about to make.
type Use struct {
	Paths [][]byte `json:"paths,omitempty"` // full paths, in base64

	Item    cluster.NewName `json:"item,omitzero"`     // as in POST /name-conflicts
	Readers *[]string       `json:"readers,omitempty"` // as in POST /add
}

// Prepared describes a private add.
type Prepared struct {
	Text      string `json:"text,omitempty"`       // says who can open it, for people
	HasOthers bool   `json:"has_others,omitempty"` // whether another member may read it, and so its secrets
	HasNew    bool   `json:"has_new,omitempty"`    // whether one of them could not open the last version
}

// Sheet has the member's keys.
type Sheet struct {
	Text    string `json:"text"`
	IsSaved bool   `json:"saved,omitempty"` // whether the key is known to exist outside this computer

	Unconfirmed []string `json:"unconfirmed,omitempty"` // the beginnings of the lines that were not read back yet
	IsOutdated  bool     `json:"outdated,omitempty"`    // whether the text differs from the last copy in more than its addresses
}

// Typed is a text from a person.
type Typed struct {
	Text   string `json:"text"`
	IsAway bool   `json:"away,omitempty"` // for adding keys: whether the text is on paper, or on another disk or computer
}

// AddedKeys is the answer of AddKeys.
type AddedKeys struct {
	New int `json:"new"` // number of keys that this computer did not have

	Opens  []string `json:"opens,omitempty"`  // names of the items with a version that they open
	Mended int      `json:"mended,omitempty"` // number of keys that had one wrong character
	Bad    int      `json:"bad,omitempty"`    // number of keys that have more errors, and were left out
}

// Routes returns the endpoints of this package with their handlers.
func (s *Service) Routes() []api.Route {
	return []api.Route{
		api.Handle(Describe, s.DescribeCID),
		api.Handle(RecallFolder, local(s.recallFolder)),
		api.Handle(GetRules, local(s.rulesOfJobs)),
		api.Handle(EndJob, local(s.endJob)),
		api.Answer(ListOffers, func(ctx context.Context) ([]Copies, error) {
			all, _, err := s.offers(ctx)
			return append([]Copies{}, all...), err
		}),
		api.Handle(Prepare, func(ctx context.Context, in api.Body[Use]) (Prepared, error) { return s.prepare(ctx, in.Value) }),
		api.Answer(GetSheet, s.printSheet),
		api.Act(ConfirmSheet, func(ctx context.Context, in api.Body[Typed]) error { return s.confirmSheet(ctx, in.Value.Text) }),
		api.Handle(AddKeys, func(ctx context.Context, in api.Body[Typed]) (AddedKeys, error) { return s.addKeys(ctx, in.Value) }),
	}
}

func (s *Service) prepare(ctx context.Context, u Use) (out Prepared, err error) {
	if err := checkLocal(ctx); err != nil && len(u.Paths) > 0 {
		return out, err
	}
	var paths []string
	for _, path := range u.Paths {
		paths = append(paths, string(path))
	}

	if out, err = s.prepareAdd(ctx, u); err != nil {
		return out, err
	}
	return out, s.UsePaths(paths...)
}

func (s *Service) prepareAdd(ctx context.Context, u Use) (out Prepared, err error) {
	_ = s.CatchUp(ctx) // the add fails in the same way
	in := cluster.PrivateAdd{Name: u.Item.Name, Readers: u.Readers}
	u.Item.Own = true
	continued, err := s.cfg.Cluster.NameConflicts(ctx, "", []cluster.NewName{u.Item})
	if err == nil && len(continued) > 0 {
		in.Item, err = s.cfg.Cluster.ItemWith(ctx, continued[0])
	}
	if err != nil {
		return out, err
	}

	// The user can still choose to continue an item of this name from another folder, which has its own readers.
	namesakes, err := s.itemsNamed(ctx, in.Name)
	if err != nil {
		return out, err
	}
	mayContinue := slices.IndexFunc(namesakes, s.isOwnPrivate)
	if mayContinue >= 0 && len(continued) == 0 {
		in.Item = namesakes[mayContinue]
	}

	plan, err := s.Plan(ctx, in)
	out = Prepared{HasOthers: len(plan.Others) > 0, HasNew: plan.HasNew}
	if mayContinue < 0 || len(continued) > 0 || u.Readers != nil || !out.HasOthers { // otherwise, that choice decides
		out.Text = s.Explain(plan)
	}
	return out, err
}
