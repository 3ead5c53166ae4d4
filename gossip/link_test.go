package gossip

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/gostream"
	"github.com/libp2p/go-libp2p/p2p/protocol/ping"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/identity"
)

// Many requests can start at the same moment. Each gets a connection, and none of them breaks
// the connections of the others.
func TestConcurrentRequestsShareALink(t *testing.T) {
	member, err := newLibp2pHost(libp2p.ListenAddrStrings("/ip4/127.0.0.1/tcp/0"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()

	proxy, err := gostream.Listen(member, rpcProtocol)
	if err != nil {
		t.Fatal(err)
	}

	go func() {
		for {
			c, err := proxy.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()

	key, err := identity.NewKey()
	if err != nil {
		t.Fatal(err)
	}

	l, err := OpenLink(Config{Listen: []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0")}},
		identity.LinkInvite{Key: key, Peers: []peer.AddrInfo{{ID: member.ID(), Addrs: member.Addrs()}}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	// libp2p limits the number of pings to a peer. A refused ping must not end the requests
	// that use the connection.
	first, err := l.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()

	for range 3 {
		<-ping.Ping(t.Context(), l.network.host, member.ID())
	}
	var g errgroup.Group
	for range 64 {
		g.Go(func() error {
			for range 5 {
				c, err := l.Dial(t.Context())
				if err != nil {
					return err
				}
				if _, err := c.Write([]byte("x")); err != nil {
					return err
				}
				if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
					return err
				}
				if err := c.Close(); err != nil {
					return err
				}
			}
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		t.Error(err)
	}
	if _, err := first.Write([]byte("x")); err != nil {
		t.Error("the first request: ", err)
	}

	member.SetStreamHandler(ping.ID, func(network.Stream) {})
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if took, err := l.network.Ping(ctx, member.ID()); err == nil {
		t.Errorf("a member that does not answer has answered in %s", took)
	}
}
