package gossip

import (
	"bufio"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/multiformats/go-multistream"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/wait"
)

// A peer that has only a shared secret asks hosts for the invite; see AwaitInvite. This file has the
// request, and what members do for such peers.

const secretProtocol protocol.ID = "/pinfold/secret/1"

const (
	maxSecretRequest  = 1 << 10  // in bytes
	maxSecretResponse = 64 << 10 // in bytes

	hostTimeout      = 5 * time.Second // for each step of a request to a host
	minHostsInterval = 2 * time.Second // between two searches for a missing member at the hosts
	maxHostsInterval = time.Minute
)

// Answers of a peer that has no cluster. A member answers with the state of the secret.
const (
	noCluster  identity.SecretState = "no cluster"
	otherFirst identity.SecretState = "other first" // it expects another peer than the asker to found the cluster
)

var errOtherSecret = errors.New("it has another secret, or none")

// answerSecret answers a SecretRequest. It tells nothing to a peer that does not know the secret.
func answerSecret(s wire.TimedStream, secret *identity.Secret, answer func() (identity.SecretState, string, error)) error {
	req, err := wire.ReadMessage[wire.SecretRequest](bufio.NewReader(s), maxSecretRequest)
	if err != nil {
		return fmt.Errorf("read the proof of the secret: %w", err)
	}

	asker, self := s.Conn().RemotePeer(), s.Conn().LocalPeer()
	if secret == nil || !hmac.Equal(req.Proof, secret.Proof("ask", asker, self)) {
		return wire.WriteMessage(s, wire.SecretResponse{})
	}

	state, invite, err := answer()
	if err != nil {
		return err
	}
	return wire.WriteMessage(s, wire.SecretResponse{State: string(state), Invite: invite, Proof: secret.Proof("answer", asker, self, string(state), invite)})
}

// askSecret sends a SecretRequest to a connected peer. The error is errOtherSecret if the answer
// does not prove that the peer knows the secret.
func askSecret(ctx context.Context, h host.Host, p peer.ID, secret *identity.Secret) (state identity.SecretState, invite string, err error) {
	s, end, err := openStream(network.WithAllowLimitedConn(ctx, "secret"), h, p, secretProtocol)
	if err != nil {
		return "", "", err
	}
	defer end()

	if err := wire.WriteMessage(s, wire.SecretRequest{Proof: secret.Proof("ask", h.ID(), p)}); err != nil {
		return "", "", err
	}
	resp, err := wire.ReadMessage[wire.SecretResponse](bufio.NewReader(s), maxSecretResponse)
	if err != nil {
		return "", "", err
	}

	if !hmac.Equal(resp.Proof, secret.Proof("answer", h.ID(), p, resp.State, resp.Invite)) {
		return "", "", errOtherSecret
	}
	return identity.SecretState(resp.State), resp.Invite, nil
}

// identifyHost returns the peer that listens at HOST:PORT. libp2p dials only peers whose ID it
// knows. So this begins a Noise handshake with a wrong ID, and reads the right one from the error.
func identifyHost(ctx context.Context, hostPort string) (peer.AddrInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", hostPort)
	if err != nil {
		return peer.AddrInfo{}, errors.New(plainDialCause(err))
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	nobody, err := identity.NewKey()
	if err != nil {
		return peer.AddrInfo{}, err
	}
	security, err := noise.New(noise.ID, nobody.Private(), nil)
	if err != nil {
		return peer.AddrInfo{}, err
	}

	if err = multistream.SelectProtoOrFail(protocol.ID(noise.ID), conn); err == nil {
		_, err = security.SecureOutbound(ctx, conn, nobody.ID())
	}
	mismatch, ok := errors.AsType[sec.ErrPeerIDMismatch](err)
	if !ok {
		return peer.AddrInfo{}, errNoPinfold
	}

	addr, err := manet.FromNetAddr(conn.RemoteAddr())
	return peer.AddrInfo{ID: mismatch.Actual, Addrs: []ma.Multiaddr{addr}}, err
}

var errNoPinfold = errors.New("the port is open, but no peer of pinfold answers there")

func (n *Network) serveSecret(_ context.Context, s wire.TimedStream) error {
	return answerSecret(s, n.cfg.Secret, func() (identity.SecretState, string, error) { return n.deps.SecretInvite(n.Addrs()) })
}

// findAtHosts looks for missing members at the hosts, because containers change their addresses.
func (n *Network) findAtHosts(ctx context.Context) {
	for pause := minHostsInterval; len(n.cfg.Hosts) > 0 && wait.Sleep(ctx, jitter(pause)) == nil; {
		if !n.hasLostMember() {
			pause = minHostsInterval
			continue
		}

		var searches sync.WaitGroup
		for _, hostPort := range n.cfg.Hosts {
			searches.Go(func() {
				if p, err := identifyHost(ctx, hostPort); err == nil {
					n.foundAt(p)
				}
			})
		}
		searches.Wait()
		pause = min(2*pause, maxHostsInterval)
	}
}

// publishForSecret publishes this peer's addresses under the name of the secret, while that is open.
func (n *Network) publishForSecret(ctx context.Context) {
	if n.public == nil || n.cfg.Secret == nil {
		return
	}

	var published publication
	for pause := minLookup; wait.Sleep(ctx, jitter(pause)) == nil; {
		a := n.deps.Authority()
		own := n.publicationUnder(n.cfg.Secret.RendezvousKey())
		if own == published || !a.IsMember(n.ID()) || a.StateOf(n.cfg.Secret) != identity.SecretOpen {
			pause = minLookup
			continue
		}

		found, err := n.exchangePublicAddrs(ctx, true, own)
		if err != nil {
			n.log.Debug("cannot publish addresses for those who have the secret", "err", err)
		}

		pause = min(2*pause, maxLookup)
		if found {
			published, pause = own, minLookup
		}
	}
}
