package gossip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
)

// publicNetwork is the public IPFS network. It runs a DHT client only during a request,
// so that an idle peer causes no traffic.
type publicNetwork struct {
	bootstrap []peer.AddrInfo // nodes through which this peer reaches the network

	mu    sync.Mutex
	known []peer.AddrInfo // relays that were found in the last search
	next  time.Time       // earliest time of the next search for relays
}

const (
	maxRelays   = 16               // in the result of a search
	relaysTTL   = 10 * time.Minute // time until the next search if relays were found
	retryRelays = 10 * time.Second // time until the next search if no relays were found
)

// relays returns public nodes that offer to relay connections.
func (n *publicNetwork) relays(ctx context.Context) ([]peer.AddrInfo, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().Before(n.next) {
		return n.known, nil
	}

	n.known, n.next = nil, time.Now().Add(retryRelays)
	err := n.use(ctx, func(h host.Host, _ *dht.IpfsDHT) error {
		for _, p := range h.Network().Peers() {
			if offers, err := h.Peerstore().SupportsProtocols(p, proto.ProtoIDv2Hop); err == nil && len(offers) > 0 && len(n.known) < maxRelays {
				n.known = append(n.known, h.Peerstore().PeerInfo(p))
			}
		}
		if len(n.known) == 0 {
			return errors.New("no public IPFS node offers to relay connections")
		}
		n.next = time.Now().Add(relaysTTL)
		return nil
	})
	return n.known, err
}

// answers reports whether at least one of the bootstrap nodes can be reached.
func (n *publicNetwork) answers(ctx context.Context) bool {
	h, err := libp2p.New(libp2p.NoListenAddrs, libp2p.DisableRelay(), libp2p.DisableMetrics())
	if err != nil {
		return false
	}
	defer h.Close()
	return n.connect(ctx, h) == nil
}

// connect connects to all bootstrap nodes, and returns when the first one answers.
func (n *publicNetwork) connect(ctx context.Context, h host.Host) error {
	errs := make(chan error, len(n.bootstrap))
	for _, p := range n.bootstrap {
		go func() { errs <- h.Connect(ctx, p) }()
	}

	var failed []error
	for range n.bootstrap {
		err := <-errs
		if err == nil {
			return nil
		}
		failed = append(failed, err)
	}
	return fmt.Errorf("connect to the public IPFS network: %w", errors.Join(failed...))
}

func (n *publicNetwork) put(ctx context.Context, key string, record []byte) error {
	return n.use(ctx, func(_ host.Host, d *dht.IpfsDHT) error { return d.PutValue(ctx, key, record) })
}

func (n *publicNetwork) get(ctx context.Context, key string) (record []byte, err error) {
	return record, n.use(ctx, func(_ host.Host, d *dht.IpfsDHT) error {
		record, err = d.GetValue(ctx, key)
		return err
	})
}

// use starts a DHT client, connects it to the network, calls f and stops the client.
func (n *publicNetwork) use(ctx context.Context, f func(host.Host, *dht.IpfsDHT) error) (err error) {
	h, err := libp2p.New(libp2p.NoListenAddrs, libp2p.DisableRelay(), libp2p.DisableMetrics())
	if err != nil {
		return fmt.Errorf("start a client of the public IPFS network: %w", err)
	}
	defer h.Close()

	d, err := dht.New(h, dht.Mode(dht.ModeClient), dht.BootstrapPeers(n.bootstrap...), dht.DisableAutoRefresh())
	if err != nil {
		return fmt.Errorf("start a client of the public IPFS network: %w", err)
	}
	defer d.Close()

	if err := n.connect(ctx, h); err != nil {
		return err
	}
	waitFor(ctx, waitTime, func() bool { return d.RoutingTable().Size() > 0 })
	select {
	case err = <-d.RefreshRoutingTable():
	case <-ctx.Done():
		err = ctx.Err()
	}

	if err != nil {
		return fmt.Errorf("connect to the public IPFS network: %w", err)
	}
	return f(h, d)
}
