package daemon

import (
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

// A peer has left a cluster while its IPFS node was offline. If it joined a cluster now, the
// old pins would stay on the node for ever.
func TestJoinWaitsUntilThePeerHasLeft(t *testing.T) {
	o := Options{Dir: datadir.Dir(t.TempDir())}
	c, err := o.createCluster(t.Context(), "test", config.Defaults(), map[string][]byte{})
	if err != nil {
		t.Fatal(err)
	}

	f, rendezvous, err := c.Load()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(c.Path("leaving"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	_, err = Join(t.Context(), o, identity.Invite{Cluster: f.ID(), Name: "test", Key: identitytest.Key(t, 9), RendezvousKey: rendezvous.First()}.String())
	if pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(pinset.HintOf(err), "up") {
		t.Errorf("%v, hint %q", err, pinset.HintOf(err))
	}
}
