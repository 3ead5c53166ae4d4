package ipfsnode

import (
	"context"
	"errors"
	"net"
	"net/http"
	"reflect"
	"sync/atomic"

	bitswapnet "github.com/ipfs/boxo/bitswap/network"
	"github.com/ipfs/boxo/bitswap/network/bsnet"
	"github.com/ipfs/boxo/bitswap/network/httpnet"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/network/trustless"
	"github.com/pinfold/pinfold/pinset"
)

// httpProviders lets bitswap fetch from providers that speak only HTTPS. Anybody can publish the
// record of such a provider, with any address and any ID.
type httpProviders struct {
	bitswapnet.BitSwapNetwork
	cfg       Config
	transport *http.Transport

	received, sent atomic.Uint64 // in bytes
}

// newNetwork returns the network for bitswap. HTTP does not pass the connection gater, so only a
// node that uses the public network gets it.
func (s *swarm) newNetwork() (bitswapnet.BitSwapNetwork, error) {
	if !s.cfg.usesPublicNetwork() {
		return bsnet.NewFromIpfsHost(s.host), nil
	}

	events := bitswapnet.NewConnectEventManager()
	overHTTP := httpnet.New(s.host, httpnet.WithConnectEventManager(events), httpnet.WithUserAgent(s.cfg.Agent),
		httpnet.WithMaxBlockSize(pinset.MaxSentBlock), httpnet.WithHTTPWorkers(16), httpnet.WithCooldownTracker(httpnet.NewCooldownTracker()))
	transport := transportOf(overHTTP)
	if transport == nil {
		return nil, errors.New("cannot keep HTTP providers out of private networks with this version of boxo")
	}

	s.http = &httpProviders{BitSwapNetwork: overHTTP, cfg: s.cfg, transport: transport}
	transport.DialContext = s.http.dial
	transport.Proxy = nil // the dialer would see only the address of the proxy
	return bitswapnet.New(s.host.Peerstore(), bsnet.NewFromIpfsHost(s.host, bsnet.WithConnectEventManager(events)), s.http), nil
}

// transportOf returns the transport of an httpnet.Network, or nil. It reads a private field, because
// the httpnet of boxo v0.43.0 has no option for the dialer, and only the dialer knows where a DNS name leads.
func transportOf(n bitswapnet.BitSwapNetwork) *http.Transport {
	field := reflect.ValueOf(n).Elem().FieldByName("client")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*http.Client]() {
		return nil
	}
	transport, _ := (*http.Client)(field.UnsafePointer()).Transport.(*http.Transport)
	return transport
}

// Connect refuses the IDs of members. Otherwise a stranger's server would replace their addresses.
func (p *httpProviders) Connect(ctx context.Context, provider peer.AddrInfo) error {
	if p.cfg.Allowed(provider.ID) {
		return errors.New("members do not send blocks over HTTP")
	}
	return p.BitSwapNetwork.Connect(ctx, provider)
}

func (p *httpProviders) Stop() {
	p.BitSwapNetwork.Stop()
	p.transport.CloseIdleConnections()
}

func (p *httpProviders) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := trustless.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return countedConn{conn, p}, nil
}

// countedConn counts the traffic with an HTTP provider.
type countedConn struct {
	net.Conn
	sum *httpProviders
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.sum.received.Add(uint64(n))
	return n, err
}

func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sum.sent.Add(uint64(n))
	return n, err
}
