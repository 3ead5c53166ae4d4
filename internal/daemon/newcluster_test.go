package daemon

import (
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
)

func TestNewClusterIsPublicOnlyIfTheUserSaysSo(t *testing.T) {
	for _, public := range []bool{false, true} {
		o := Options{Dir: datadir.Dir(t.TempDir()), Public: public, Ask: func(question string) bool {
			t.Errorf("asks: %s", question)
			return false
		}}
		c, err := o.createCluster(t.Context(), "test", config.Defaults(), map[string][]byte{})
		if err != nil {
			t.Fatal(err)
		}

		f, _, err := c.Load()
		if err != nil {
			t.Fatal(err)
		}
		if got := identity.NewAuthority(f).Policy().Public; got != public {
			t.Errorf("public is %t, want %t", got, public)
		}
	}
}
