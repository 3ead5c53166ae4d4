package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/p2p/protocol/holepunch"
	"golang.org/x/sync/singleflight"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/network/p2pmetrics"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// Link connects to the members of another cluster, which this peer uses as its IPFS node.
// It has a libp2p host of its own. It is safe for concurrent use.
type Link struct {
	network *Network           // opens connections to members; nobody connects to it, so Run is not needed
	pings   singleflight.Group // shares one ping between concurrent calls, because go-libp2p v0.55.0 accepts only two at a time from a peer

	mu      sync.Mutex
	members []peer.ID // in the order in which Dial tries them; the latest one that has answered comes first
}

// OpenLink creates the libp2p host for a link to the cluster in an invite. It uses only
// the fields Listen, Public, Relays, NewHost and Log of cfg.
func OpenLink(cfg Config, invite identity.LinkInvite) (*Link, error) {
	cfg = cfg.withDefaults()
	cfg.Key = invite.Key
	cfg.Bootstrap = invite.Peers
	noMembers := func() *identity.Authority { return new(identity.Authority) }
	n := &Network{
		cfg: cfg, deps: Deps{Authority: noMembers}, log: cfg.Log.With("component", "link"), peers: newPeerTable(nil),
		gater: newGater(noMembers, invite.Peers),
	}
	n.public = newPublicNetwork(cfg.Public)
	n.gater.limitRelays(cfg)
	hintRelays(cfg.Public, invite.Peers)

	var err error
	n.host, err = cfg.NewHost(append(transportOptions(), libp2p.Identity(cfg.Key.Private()), libp2p.ListenAddrs(cfg.Listen...), libp2p.ConnectionGater(n.gater),
		libp2p.EnableRelay(), libp2p.EnableHolePunching(holepunch.WithTracer(&n.nat)), libp2p.UserAgent("pinfold"), p2pmetrics.Off,
		libp2p.UDPBlackHoleSuccessCounter(nil), libp2p.IPv6BlackHoleSuccessCounter(nil))...)
	if err != nil {
		return nil, fmt.Errorf("create host: %w", err)
	}

	l := &Link{network: n}
	l.SetMembers(invite.Peers)
	return l, nil
}

// SetMembers replaces the members to which Dial connects.
func (l *Link) SetMembers(members []peer.AddrInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.members
	l.members = nil
	for _, p := range members {
		l.network.host.Peerstore().AddAddrs(p.ID, p.Addrs, peerstore.PermanentAddrTTL)
		l.network.gater.allowRelay(p.ID)
		l.members = append(l.members, p.ID)
	}
	if len(old) > 0 {
		l.prefer(old[0])
	}
}

// prefer makes Dial try a member first. l.mu must be held.
func (l *Link) prefer(p peer.ID) {
	if i := slices.Index(l.members, p); i > 0 {
		l.members = slices.Concat(l.members[i:], l.members[:i])
	}
}

// Close closes the libp2p host.
func (l *Link) Close() error { return l.network.host.Close() }

const (
	linkTimeout   = 25 * time.Second       // how long Dial tries to reach a member
	failoverDelay = 500 * time.Millisecond // how long Dial waits for a member before it also tries the next one
)

// Failover makes Dial prefer another member of the cluster. It returns false if there is
// no other member.
func (l *Link) Failover() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.members) > 1 {
		l.prefer(l.members[1])
	}
	return len(l.members) > 1
}

var errLinkUnreachable = errors.New("no member of the other cluster answers")

// Dial opens a connection to the IPFS proxy of the first member that answers. It prefers
// the member that has answered most recently.
func (l *Link) Dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, linkTimeout)
	defer cancel()
	l.mu.Lock()
	members := l.members
	l.mu.Unlock()
	type result struct {
		net.Conn
		member peer.ID
		err    error
	}

	results := make(chan result)
	for i, p := range members {
		go func() {
			_ = wait.Sleep(ctx, time.Duration(i)*failoverDelay) // fails if ctx ends
			c, err := l.dial(ctx, p)
			select {
			case results <- result{c, p, err}:
			case <-ctx.Done():
				if err == nil {
					_ = c.Close()
				}
			}
		}()
	}

	for range members {
		select {
		case r := <-results:
			if r.err == nil {
				l.mu.Lock()
				l.prefer(r.member)
				l.mu.Unlock()
				return r.Conn, nil
			}
			l.network.log.Debug("a member of the other cluster does not answer", "peer", r.member, "err", r.err)
		case <-ctx.Done():
			return nil, errLinkUnreachable
		}
	}
	return nil, errLinkUnreachable
}

// dial connects to a member and checks that it answers, because go-libp2p v0.55.0 is slow to notice a
// broken connection.
func (l *Link) dial(ctx context.Context, p peer.ID) (net.Conn, error) {
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	h := l.network.host
	if h.Network().Connectedness(p) != network.Connected {
		l.prepareHolePunching(ctx, p)
		if err := l.network.dial(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := l.check(p); errors.Is(err, context.DeadlineExceeded) { // after other errors, such as too many pings, the connection can still work
		_ = h.Network().ClosePeer(p)
		return nil, err
	}
	return dialStream(network.WithNoDial(ctx, noDial), h, p, rpcProtocol)
}

func (l *Link) check(p peer.ID) error {
	_, err, _ := l.pings.Do(string(p), func() (any, error) { // concurrent calls share this ping, so it must not end with the context of one of them
		ctx, cancel := context.WithTimeout(context.Background(), linkTimeout/2)
		defer cancel()
		return l.network.Ping(ctx, p)
	})
	return err
}

// prepareHolePunching waits until libp2p offers hole punching. Members without a relay
// address do not need this.
func (l *Link) prepareHolePunching(ctx context.Context, p peer.ID) {
	n := l.network
	offersPunching := func() bool { return slices.Contains(n.host.Mux().Protocols(), holepunch.Protocol) }
	if n.public == nil || offersPunching() || !slices.ContainsFunc(n.addrsOf(p), isRelayed) {
		return
	}
	nodes, _ := n.public.relays(ctx) // after an error, the member may still be reachable directly
	for _, node := range nodes {
		go func() { _ = n.host.Connect(ctx, node) }() // go-libp2p v0.55.0 trusts an address only if several nodes have seen it
	}
	waitFor(ctx, waitTime, offersPunching)
}

// Ping measures the round-trip time to the member that has answered most recently.
func (l *Link) Ping(ctx context.Context) (time.Duration, error) {
	l.mu.Lock()
	members := l.members
	l.mu.Unlock()
	if len(members) == 0 {
		return 0, errors.New("no member of the other cluster is known")
	}
	return l.network.Ping(ctx, members[0])
}
