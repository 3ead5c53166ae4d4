package cluster

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	GetNetwork = api.Endpoint[api.None, pinset.Connectivity]{Method: "GET", Path: "/network", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Describe how this computer is connected to the Internet and to the other members."}
	GetCapacity = api.Endpoint[api.None, pinset.Capacity]{Method: "GET", Path: "/capacity", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Return the disk space of all members together."}
	GetDisk = api.Endpoint[api.None, pinset.RepoStat]{Method: "GET", Path: "/disk", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "Return the disk usage of this computer's IPFS node."}
	ListMirrors = api.Endpoint[api.None, []pinset.Mirror]{Method: "GET", Path: "/mirrors", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "List the members that hold extra copies of all items of another member."}
	FindNameConflicts = api.Endpoint[NameQuery, []pinset.Pin]{Method: "POST", Path: "/name-conflicts", Scope: pinset.ScopeRead, ForOwners: true,
		Doc: "Return the newest item of each name that only other members or other folders have used. This changes nothing."}
)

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
	NameConflicts(ctx context.Context, owner string, names []NewName) ([]pinset.Pin, error)
}

// Routes returns the endpoints of this package with their handlers. Package httpapi has those
// that ipfs-cluster also offers, such as the endpoints for pins.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(GetNetwork, s.Connectivity),
		api.Answer(GetCapacity, func(context.Context) (pinset.Capacity, error) { return s.Capacity(), nil }),
		api.Answer(GetDisk, s.RepoStat),
		api.Answer(ListMirrors, s.Mirrors),
		api.Handle(FindNameConflicts, func(ctx context.Context, q NameQuery) ([]pinset.Pin, error) {
			owner, err := api.CallerOf(ctx).Changed(q.Owner)
			if err != nil {
				return nil, err
			}
			return s.NameConflicts(ctx, owner, q.Names)
		}),
	}
}
