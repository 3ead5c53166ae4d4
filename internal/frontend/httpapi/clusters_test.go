package httpapi

import (
	"context"
	"net/http"
	"testing"

	"github.com/pinfold/pinfold/api"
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

func (fakeClusters) CreateCluster(context.Context, api.Body[api.NewCluster]) (api.Joined, error) {
	return api.Joined{Name: "family"}, nil
}

func (fakeClusters) PhoneAccess(context.Context) (api.PhoneAccess, error) {
	return api.PhoneAccess{}, nil
}
func (fakeClusters) SetPhoneAccess(context.Context, bool) error       { return nil }
func (fakeClusters) Autostart(context.Context) (api.Autostart, error) { return api.Autostart{}, nil }
func (fakeClusters) EnableAutostart(context.Context) error            { return nil }
func (fakeClusters) StopProgram(context.Context) error                { return nil }

func TestTokenCannotOpenThePortForPhones(t *testing.T) {
	s := serve(t, Config{})
	for on, want := range map[string]int{"true": 403, "false": 204} {
		if code, _, p := ask(t, http.DefaultClient, "POST", s.tcp+"/computer/phone?on="+on, "Authorization: Bearer admin"); code != want {
			t.Errorf("on=%s: %d %s, want %d", on, code, p.Message, want)
		}
	}
}
