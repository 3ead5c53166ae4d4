package daemon

import (
	"context"
	"errors"
	"testing"

	"github.com/pinfold/pinfold/daemon/config"
	"github.com/pinfold/pinfold/daemon/datadir"
	"github.com/pinfold/pinfold/identity"
)

func TestNewClusterIsPublicOnlyIfTheUserSaysSo(t *testing.T) {
	for name, tc := range map[string]struct {
		ask     func(question string) bool // the question is whether only members may fetch data
		offline bool                       // the peer does not use the public IPFS network
		want    bool
	}{
		"nobody can answer": {},
		"members only":      {ask: func(string) bool { return true }},
		"everyone":          {ask: func(string) bool { return false }, want: true},
		"no public network": {ask: func(string) bool { return false }, offline: true},
	} {
		cfg := config.Defaults()
		if tc.offline {
			cfg.Network.Bootstrap = nil
		}

		c, err := (Options{Dir: datadir.Dir(t.TempDir()), Ask: tc.ask}).createCluster(t.Context(), "test", cfg, map[string][]byte{})
		if err != nil {
			t.Fatal(err)
		}

		f, _, err := c.Load()
		if err != nil {
			t.Fatal(err)
		}
		if public := identity.NewAuthority(f).Policy().Public; public != tc.want {
			t.Errorf("%s: public: %v", name, public)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	dir := datadir.Dir(t.TempDir())
	_, err := Options{Dir: dir, Ask: func(string) bool { cancel(); return false }}.createCluster(ctx, "test", config.Defaults(), map[string][]byte{})
	if have, _ := dir.CurrentClusters(); !errors.Is(err, context.Canceled) || len(have) > 0 {
		t.Errorf("after Ctrl-C: %v, %v", have, err)
	}
}
