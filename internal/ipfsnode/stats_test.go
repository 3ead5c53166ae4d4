//go:build secondtier

package ipfsnode

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestNetworkStats(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	a, b := testNode(t), testNode(t)
	connect(t, b, a)
	const size = 3 << 20
	root := add(t, a, file(noise(51, size)), pinset.AddOptions{CIDVersion: 1}, "x")
	if err := b.Pin(t.Context(), root, pinset.PinOptions{Name: "y"}); err != nil {
		t.Fatal(err)
	}

	kubotest.Eventually(t, tiertest.Hang, "the traffic is counted", func() error { // the counters are updated once per second
		if s := b.Bandwidth().GetBandwidthTotals(); s.TotalIn < size || s.TotalIn > size+size/20 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})

	idA := a.swarm.host.ID()
	if c := b.Connections(); len(c) == 0 || c[0].RemotePeer() != idA || len(b.Peerstore().Addrs(idA)) == 0 {
		t.Errorf("connections %v, addresses %v", c, b.Peerstore().Addrs(idA))
	}
}

func TestExchangedBytesOfMembersAndOthers(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	a := testNode(t)
	b := testNode(t, func(c *Config) { c.Allowed = func(peer.ID) bool { return false } })
	connect(t, b, a)
	root := add(t, a, file(noise(50, 3<<20)), pinset.AddOptions{CIDVersion: 1}, "x")
	if err := b.Pin(t.Context(), root, pinset.PinOptions{Name: "y"}); err != nil {
		t.Fatal(err)
	}

	kubotest.Eventually(t, tiertest.Hang, "the bytes are counted", func() error { // the counters are updated once per second
		x, y := a.Exchanged(), b.Exchanged()
		if x.ToMembers < 3<<20 || x.ToOthers > 0 {
			return fmt.Errorf("sent %+v, want at least 3 MiB, all to members", x)
		}
		if y.FromOthers < 3<<20 || y.FromMembers > 0 {
			return fmt.Errorf("received %+v, want at least 3 MiB, none from members", y)
		}
		return nil
	})
}
