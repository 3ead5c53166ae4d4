package peers_test

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// A peer with Kubo's client has loops that a peer with a fake node lacks. One of them once
// replaced the loop that hands new deltas to gossip.
func TestPeerBesideKuboAnnouncesItsDeltas(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	kubo := httptest.NewServer(ipfsclienttest.KuboAPI(r.World.Node()))
	t.Cleanup(kubo.Close)
	r.World = nil
	p := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.URL})

	daemontest.PinAll(t, p, 1, 0, 1)
	kubotest.Eventually(t, tiertest.Hang, "gossip has taken the new deltas", func() error {
		if n := len(p.Daemon.State().Announcements()); n > 0 {
			return fmt.Errorf("%d wait", n)
		}
		return nil
	})
}
