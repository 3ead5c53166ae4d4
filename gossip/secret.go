package gossip

import (
	"bufio"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// A peer that has only a shared secret asks hosts for the invite; see AwaitInvite. This file has the
// request, and what members do for such peers.

const secretProtocol protocol.ID = "/pinfold/secret/1"

const (
	maxSecretRequest  = 1 << 10  // in bytes
	maxSecretResponse = 64 << 10 // in bytes
)

// Answers besides the state of the secret.
const (
	noCluster  identity.SecretState = "no cluster"
	otherFirst identity.SecretState = "other first" // it expects another peer than the asker to found the cluster
	keyInUse   identity.SecretState = "key in use"  // a running member has the asker's key
)

var errOtherSecret = errors.New("it has another secret, or none")

// answerSecret answers a SecretRequest. It tells nothing to a peer that does not know the secret.
func answerSecret(s wire.TimedStream, secret *identity.Secret, answer func(dialed string) (identity.SecretState, string, error)) error {
	req, err := wire.ReadMessage[wire.SecretRequest](bufio.NewReader(s), maxSecretRequest)
	if err != nil {
		return fmt.Errorf("read the proof of the secret: %w", err)
	}

	asker, self := s.Conn().RemotePeer(), s.Conn().LocalPeer()
	if secret == nil || !hmac.Equal(req.Proof, secret.Proof("ask", asker, self)) {
		return wire.WriteMessage(s, wire.SecretResponse{})
	}

	state, invite, err := answer(req.Addr)
	if err != nil {
		return err
	}
	return wire.WriteMessage(s, wire.SecretResponse{State: string(state), Invite: invite, Proof: secret.Proof("answer", asker, self, string(state), invite)})
}

// askSecret sends a SecretRequest to a connected peer. The error is errOtherSecret if the answer
// does not prove that the peer knows the secret. dialed is the IP:PORT of the peer, or "".
func askSecret(ctx context.Context, h host.Host, p peer.ID, dialed string, secret *identity.Secret) (state identity.SecretState, invite string, err error) {
	s, end, err := openStream(network.WithAllowLimitedConn(ctx, "secret"), h, p, secretProtocol)
	if err != nil {
		return "", "", err
	}
	defer end()

	if err := wire.WriteMessage(s, wire.SecretRequest{Proof: secret.Proof("ask", h.ID(), p), Addr: dialed}); err != nil {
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

func (n *Network) serveSecret(ctx context.Context, s wire.TimedStream) error {
	return answerSecret(s, n.cfg.Secret, func(string) (identity.SecretState, string, error) {
		if n.hasTwin(ctx, s.Conn()) {
			return keyInUse, "", nil
		}
		return n.deps.SecretInvite(s.Conn().RemotePeer(), n.Addrs())
	})
}

// hasTwin reports whether a running member answers under the asker's key, over another connection.
func (n *Network) hasTwin(ctx context.Context, asker network.Conn) bool {
	var found atomic.Bool
	var probes sync.WaitGroup
	for _, c := range n.host.Network().ConnsToPeer(asker.RemotePeer()) {
		probes.Go(func() {
			if c.ID() != asker.ID() && probe(ctx, c, secretProtocol) == nil {
				found.Store(true)
			}
		})
	}

	probes.Wait()
	return found.Load()
}

// secretService returns the name under which the peers with a secret appear on the local network.
func secretService(s *identity.Secret) string { return mdnsService(string(s.RendezvousKey().Hash())) }

// publishForSecret publishes this peer's addresses under the name of the secret, while that is open.
func (n *Network) publishForSecret(ctx context.Context) {
	if n.public == nil || n.cfg.Secret == nil {
		return
	}

	var published publication
	backoff := wait.Backoff{First: minLookup, Max: maxLookup}
	for wait.Sleep(ctx, jitter(backoff.Next())) == nil {
		a := n.deps.Authority()
		own := n.publicationUnder(n.cfg.Secret.RendezvousKey())
		if own == published || !a.IsMember(n.ID()) || a.StateOf(n.cfg.Secret) != identity.SecretOpen {
			backoff.Reset()
			continue
		}

		found, err := n.exchangePublicAddrs(ctx, true, own)
		if err != nil {
			n.log.Debug("cannot publish addresses for those who have the secret", "err", err)
		}

		if found {
			published = own
			backoff.Reset()
		}
	}
}
