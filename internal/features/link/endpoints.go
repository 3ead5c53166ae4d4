package link

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints of this package.
var (
	List = api.Endpoint[api.None, ClusterLinks]{Method: "GET", Path: "/links", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "List the members of other clusters that may use this cluster as their IPFS node, and the cluster that this computer uses."}
	GetTree = api.Endpoint[api.None, []pinset.TreeCluster]{Method: "GET", Path: "/tree", Scope: pinset.ScopeRead, ForOwners: true, BeforePinset: true,
		Doc: "List this cluster, and the clusters that its members use as their IPFS nodes."}
	Invite = api.Endpoint[api.Body[LinkRequest], pinset.Invite]{Method: "POST", Path: "/links", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Create a link, with which a member of another cluster can use this cluster as its IPFS node."}
	Remove = api.Endpoint[ByName, api.None]{Method: "DELETE", Path: "/links/{name...}", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Remove a link. Its items stay."}
)

// ByName is the parameter of Remove.
type ByName struct {
	Name string `path:"name"` // name of the link in GET /links
}

// service contains the methods of Linker that the endpoints use.
type service interface {
	Links(ctx context.Context) ([]ClusterLink, error)
	UsedCluster(ctx context.Context) *UsedCluster
	Tree(ctx context.Context, passed []string) ([]pinset.TreeCluster, error)
	InviteLink(ctx context.Context, l ClusterLink) (pinset.Invite, error)
	RemoveLink(ctx context.Context, name string) error
}

// Routes returns the endpoints of this package with their handlers.
func Routes(s service) []api.Route {
	return []api.Route{
		api.Answer(List, func(ctx context.Context) (ClusterLinks, error) {
			all, err := s.Links(ctx)
			if err != nil {
				return ClusterLinks{}, err
			}
			return ClusterLinks{Links: all, Uses: s.UsedCluster(ctx)}, nil
		}),
		api.Answer(GetTree, func(ctx context.Context) ([]pinset.TreeCluster, error) { return s.Tree(ctx, nil) }),
		api.Handle(Invite, func(ctx context.Context, in api.Body[LinkRequest]) (pinset.Invite, error) {
			return s.InviteLink(ctx, ClusterLink{Name: in.Value.Name, Scope: in.Value.Scope, Quota: in.Value.Quota})
		}),
		api.Act(Remove, func(ctx context.Context, in ByName) error { return s.RemoveLink(ctx, in.Name) }),
	}
}
