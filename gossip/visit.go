package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"
	madns "github.com/multiformats/go-multiaddr-dns"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// A visit is one request of a stranger, and its answer. Each side ends its message by closing its
// half of the stream.

// maxContact limits the addresses that a peer names for visits, and those that a visitor dials.
const maxContact = 16

// Contact returns the sorted addresses at which strangers can visit this peer. It leaves out
// members that relay, because they refuse strangers.
func (n *Network) Contact() (contact []string) {
	for _, a := range n.possibleAddrs() {
		throughMember := isRelayed(a) && n.gater.Status(relayOf(a)) == memberPeer
		if publicaddr.Is(a) && !throughMember {
			contact = append(contact, a.String())
		}
	}

	slices.Sort(contact)
	contact = slices.Compact(contact)
	return contact[:min(len(contact), maxContact)]
}

// CanBeVisited reports whether this peer has an address for strangers, and seems to be online.
func (n *Network) CanBeVisited() bool {
	return len(n.Contact()) > 0 && n.hasInternet()
}

// ServeVisits lets anybody send requests of a protocol, until stop is called. The handler must
// limit how much it reads. After an error, the visitor gets no answer.
func (n *Network) ServeVisits(proto protocol.ID, handle func(ctx context.Context, from peer.ID, request io.Reader) ([]byte, error)) (stop func()) {
	n.host.SetStreamHandler(proto, func(s network.Stream) {
		if !n.begin() {
			_ = s.Reset()
			return
		}
		defer n.background.Done()

		ctx, cancel := context.WithTimeout(context.Background(), visitTime)
		defer cancel()
		defer context.AfterFunc(ctx, func() { _ = s.Reset() })()

		answer, err := handle(ctx, s.Conn().RemotePeer(), s)
		if err == nil {
			_, err = s.Write(answer)
		}
		if err == nil {
			err = s.Close()
		}
		if err != nil {
			_ = s.Reset()
			n.log.Debug("cannot answer a stranger", "protocol", proto, "peer", s.Conn().RemotePeer(), "err", err)
		}
	})

	n.visited.Add(1)
	return func() {
		n.visited.Add(-1)
		n.host.RemoveStreamHandler(proto)
	}
}

// Visit sends a request to a peer of another cluster, and returns the answer. It dials only the
// public addresses in contact. Each visit has its own connection, because a public relay carries
// only 128 KiB on each.
func (n *Network) Visit(ctx context.Context, to peer.ID, contact []string, proto protocol.ID, request []byte, maxAnswer int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(network.WithAllowLimitedConn(ctx, "visit"), dialedTime/2)
	defer cancel()
	addrs := publicOnly(ctx, madns.DefaultResolver, contact)
	if len(addrs) == 0 {
		return nil, errors.New("the member has no public address")
	}

	if n.gater.Status(to) == unknownPeer && !n.gater.HasLink(to) {
		// The peerstore can still have addresses that the peer has announced during the last visit.
		// These may be private ones, which Visit must not dial.
		n.host.Peerstore().ClearAddrs(to)
		defer func() { _ = n.host.Network().ClosePeer(to) }()
	}
	s, err := n.openVisit(ctx, peer.AddrInfo{ID: to, Addrs: addrs}, proto)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Reset() })()

	// A busy peer answers without reading, so an answer counts even if the request has failed.
	_, sendErr := s.Write(request)
	sendErr = cmp.Or(sendErr, s.CloseWrite())
	answer, err := io.ReadAll(io.LimitReader(s, int64(maxAnswer)+1))
	if err != nil {
		return nil, fmt.Errorf("the member does not answer: %w", cmp.Or(sendErr, err))
	}
	if len(answer) > maxAnswer {
		return nil, errors.New("the member's answer is too large")
	}
	return answer, nil
}

// openVisit connects, and opens a stream. If the connection ends before that, it tries again until
// ctx ends, because that can happen when visits follow each other closely.
func (n *Network) openVisit(ctx context.Context, to peer.AddrInfo, proto protocol.ID) (network.Stream, error) {
	backoff := wait.Backoff{First: time.Second}
	for {
		if err := connectNow(ctx, n.host, to); err != nil {
			return nil, errors.New(describeDialError(err))
		}

		s, err := n.host.NewStream(network.WithNoDial(ctx, "visit"), to.ID, proto)
		if err == nil {
			return s, nil
		}
		hasEnded := len(n.host.Network().ConnsToPeer(to.ID)) == 0
		if !hasEnded || wait.Sleep(ctx, backoff.Next()) != nil {
			return nil, fmt.Errorf("the member does not answer: %w", err)
		}
	}
}

// publicOnly returns the addresses that begin with a public IP address. It resolves names first,
// because they can point anywhere.
func publicOnly(ctx context.Context, dns *madns.Resolver, contact []string) (addrs []ma.Multiaddr) {
	for _, text := range contact[:min(len(contact), maxContact)] {
		named, err := ma.NewMultiaddr(text)
		if err != nil || !publicaddr.Is(named) {
			continue
		}

		resolved, _ := dns.Resolve(ctx, named) // after an error, the other addresses remain
		for _, a := range resolved {
			if _, err := manet.ToIP(a); err == nil && publicaddr.Is(a) && !madns.Matches(a) {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs[:min(len(addrs), maxContact)]
}
