package nodes

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

func TestDirectAddresses(t *testing.T) {
	node := identitytest.Key(t, 3).ID()
	end := "/p2p/" + node.String()
	got := directAddresses(pinset.NodeID{Peer: node, Addresses: []string{"/ip4/203.0.113.7/tcp/1", "/ip4/203.0.113.7/tcp/2" + end, "/ip4/203.0.113.7/tcp/3/", "/ip4/203.0.113.9/tcp/4" + end + "/p2p-circuit" + end}})
	want := []string{"/ip4/203.0.113.7/tcp/1" + end, "/ip4/203.0.113.7/tcp/2" + end, "/ip4/203.0.113.7/tcp/3" + end}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("addresses (-want +got):\n%s", diff)
	}
}
