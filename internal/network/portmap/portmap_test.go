package portmap

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// fakeNetwork is a host that listens on port 9096.
type fakeNetwork struct {
	network.Network
	id peer.ID
}

func (n fakeNetwork) LocalPeer() peer.ID { return n.id }

func (n fakeNetwork) ListenAddresses() []ma.Multiaddr {
	return []ma.Multiaddr{ma.StringCast("/ip4/0.0.0.0/tcp/9096"), ma.StringCast("/ip4/127.0.0.1/tcp/9097"), ma.StringCast("/ip6/::/tcp/9096")}
}

// fakeRouter contains the public ports that other computers use.
type fakeRouter map[uint16]bool

func (fakeRouter) publicIP(context.Context) (netip.Addr, error) {
	return netip.MustParseAddr("11.1.0.1"), nil
}

func (r fakeRouter) open(_ context.Context, _ port, public uint16) (uint16, error) {
	if r[public] {
		return 0, errors.New("conflict")
	}
	return public, nil
}

func (fakeRouter) close(context.Context, port, uint16) {}

func TestPublicPortIsTheSameAfterRestart(t *testing.T) {
	listen := fakeNetwork{}.ListenAddresses()
	mapped := func(id peer.ID, routers ...fakeRouter) string {
		m := &Manager{net: fakeNetwork{id: id}}
		for _, r := range routers {
			if err := m.openPorts(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		if m.GetMapping(listen[1]) != nil || m.GetMapping(listen[2]) != nil {
			t.Error("the router forwards a port of a loopback or IPv6 address")
		}
		return m.GetMapping(listen[0]).String()
	}

	free := fakeRouter{}
	taken := fakeRouter{9096: true}
	if got := mapped("alice", free); got != "/ip4/11.1.0.1/tcp/9096" {
		t.Errorf("mapped to %s", got)
	}

	other := mapped("alice", taken)
	if other == "/ip4/11.1.0.1/tcp/9096" || other != mapped("alice", taken) || other == mapped("bob", taken) {
		t.Errorf("if the port is taken, it is mapped to %s", other)
	}
	if got := mapped("alice", taken, free); got != other {
		t.Errorf("the port has changed from %s to %s", other, got)
	}
}

// silentRouter accepts requests, but does not answer.
type silentRouter struct{ fakeRouter }

func (silentRouter) publicIP(ctx context.Context) (netip.Addr, error) {
	<-ctx.Done()
	return netip.Addr{}, ctx.Err()
}

func TestSilentRouterIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := (&Manager{net: fakeNetwork{}}).openPorts(t.Context(), silentRouter{}); err == nil {
			t.Error("no error, although the router does not answer")
		}
	})
}
