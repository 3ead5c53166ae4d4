package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// nodeProtocol carries connections between the IPFS nodes of two members. This lets the
// nodes exchange data even if no router allows a direct connection between them.
const nodeProtocol protocol.ID = "/pinfold/node/1"

// NodeTunnel returns the address of a local TCP port that leads to the IPFS node of the
// given member. The IPFS nodes themselves encrypt the connection.
func (n *Network) NodeTunnel(p peer.ID) (ma.Multiaddr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l, ok := n.tunnels[p]
	if !ok {
		if n.closed {
			return nil, net.ErrClosed
		}
		var err error
		if l, err = net.Listen("tcp4", "127.0.0.1:0"); err != nil {
			return nil, fmt.Errorf("open a port for the IPFS node: %w", err)
		}
		n.tunnels[p] = l
		n.background.Go(func() {
			n.forward(l, func(ctx context.Context) (net.Conn, error) { return n.dialProtocol(ctx, p, nodeProtocol) })
		})
	}
	return manet.FromNetAddr(l.Addr())
}

func (n *Network) serveNode() net.Listener {
	l := n.listenProtocol(nodeProtocol, func(p peer.ID) bool { return n.gater.Status(p) == memberPeer })
	n.background.Go(func() { n.forward(l, n.dialNode) })
	return l
}

// forward calls dial for each connection that l accepts, and copies data between the two
// connections.
func (n *Network) forward(l net.Listener, dial func(context.Context) (net.Conn, error)) {
	for {
		from, err := l.Accept()
		if err != nil {
			return
		}

		go func() {
			defer from.Close()
			to, err := dial(context.Background())
			if err != nil {
				n.log.Debug("cannot forward a connection between IPFS nodes", "from", from.RemoteAddr(), "err", err)
				return
			}
			defer to.Close()
			go func() {
				_, _ = io.Copy(to, from) // ignore the error, because the nodes notice if the connection breaks
				_ = to.Close()
			}()
			_, _ = io.Copy(from, to)
		}()
	}
}

func (n *Network) dialNode(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	addrs, err := n.deps.NodeAddrs(ctx)
	if err != nil {
		return nil, err
	}

	errs := []error{errors.New("the IPFS node does not accept TCP connections")}
	for _, a := range addrs {
		network, address, err := manet.DialArgs(a)
		if err != nil || network != "tcp4" && network != "tcp6" || isRelayed(a) {
			continue
		}
		c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
