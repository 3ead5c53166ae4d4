package httpapi

import (
	"context"

	"github.com/pinfold/pinfold/httpapi/api"
)

type fakeClusters struct{}

func (fakeClusters) ListClusters(context.Context) ([]api.Cluster, error) {
	return []api.Cluster{{Name: "family", State: "safe"}}, nil
}

func (f fakeClusters) StartClusters(ctx context.Context) ([]api.Cluster, error) {
	return f.ListClusters(ctx)
}

func (fakeClusters) RenameCluster(context.Context, api.Rename) error     { return nil }
func (fakeClusters) DefaultCluster(context.Context, api.ByCluster) error { return nil }

func (fakeClusters) ClusterLogin(context.Context, api.ByCluster) ([]string, error) {
	return []string{"http://127.0.0.1:9104/web/login?code=A"}, nil
}
