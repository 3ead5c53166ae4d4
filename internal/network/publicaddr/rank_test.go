package publicaddr

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"
)

func TestQUICWaitsOnlyForLocalTCP(t *testing.T) {
	for addrs, want := range map[[2]string]time.Duration{
		{"/ip4/10.0.0.1/udp/1/quic-v1", "/ip4/10.0.0.1/tcp/1"}: tcpLead,
		{"/ip4/10.0.0.1/udp/1/quic-v1", "/ip4/11.0.0.1/tcp/1"}: 0,
		{"/ip4/11.0.0.1/udp/1/quic-v1", "/ip4/10.0.0.1/tcp/1"}: 0,
	} {
		ranked := PreferLocalTCP([]network.AddrDelay{{Addr: ma.StringCast(addrs[0])}, {Addr: ma.StringCast(addrs[1])}})
		if ranked[0].Delay != want {
			t.Errorf("%v: QUIC waits %s, want %s", addrs, ranked[0].Delay, want)
		}
	}
}
