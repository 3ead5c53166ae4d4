package httpapi

import (
	"context"

	"github.com/pinfold/pinfold/api"
)

// Clusters manages the clusters that run in one program. A name can also be a cluster's ID.
type Clusters interface {
	ListClusters(ctx context.Context) ([]api.Cluster, error)
	StartClusters(ctx context.Context) ([]api.Cluster, error)
	CreateCluster(ctx context.Context, in api.Body[api.NewCluster]) (api.Joined, error)
	RenameCluster(ctx context.Context, in api.Rename) error
	DefaultCluster(ctx context.Context, in api.ByCluster) error
	ClusterLogin(ctx context.Context, in api.ByCluster) ([]string, error)
}

// ClusterRoutes returns the routes below /clusters.
func ClusterRoutes(c Clusters) []api.Route {
	return []api.Route{
		api.Answer(api.ListClusters, c.ListClusters),
		api.Answer(api.StartClusters, c.StartClusters),
		api.Handle(api.CreateCluster, c.CreateCluster),
		api.Act(api.RenameCluster, c.RenameCluster),
		api.Act(api.DefaultCluster, c.DefaultCluster),
		api.Handle(api.ClusterLogin, c.ClusterLogin),
	}
}
