//go:build secondtier

package peers_test

import (
	"errors"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// A returning member must fetch the whole history first, because that contains what it
// signed earlier.
func TestReturningMemberFetchesHistoryFirst(t *testing.T) {
	t.Parallel()
	tiertest.Second(t, "tens of thousands of pins")

	r := daemontest.NewOverTCP(t, 1, nil)
	r.End(r.Peers[0])
	fill(t, r.Peers[0].Dir, 15_000, 500)
	joinAnew(r, r.Peers[0])
	p := r.Join(nil)
	r.AwaitPins(15_000)
	node := p.Node.(*ipfsclienttest.Fake)
	kubotest.Eventually(t, daemontest.Timeout, "some are pinned", func() error {
		if node.Calls("pin") < 1000 {
			return errors.New("not yet")
		}
		return nil
	})
	if _, err := p.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{Force: true}); err != nil { // both are still fetching
		t.Fatal(err)
	}

	<-p.Done
	p.Cancel = nil
	daemontest.AwaitMembers(t, r.Peers[0], 1)
	r.End(r.Peers[0])
	left := node.Calls("unpin") // what the other member already held when this one left
	fill(t, r.Peers[0].Dir, 20_000, 500)
	joinAnew(r, r.Peers[0])
	if _, err := daemon.Join(t.Context(), p.Options(), r.Invite()); err != nil {
		t.Fatal(err)
	}

	r.Peers = r.Peers[:1]
	r.Start(p)
	daemontest.AwaitMembers(t, r.Peers[0], 2)
	r.Peers = append(r.Peers, p)
	r.AwaitPins(20_000)
	daemontest.AwaitMembers(t, r.Peers[0], 2)
	if n := node.Calls("unpin") - left; n > 0 {
		t.Errorf("%d pins were removed because the member came back", n)
	}

	for _, x := range r.Peers {
		_, h, err := x.Health(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range h {
			if e.Code == "state-fork" || e.Code == "not-a-member" {
				t.Errorf("%s has the unexpected finding %+v", x.Dir, e)
			}
		}
	}
}
