package gossip

import (
	"context"
	"crypto/subtle"
	"io"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

// relayProtocol lets a relay ask a peer for the relay's secret. The peer writes the secret
// and closes the stream.
const relayProtocol protocol.ID = "/pinfold/relay/1"

// answerRelays makes a host tell each relay its secret. libp2p has authenticated the relay.
func answerRelays(h host.Host, secrets map[peer.ID]string) {
	h.SetStreamHandler(relayProtocol, func(s network.Stream) {
		defer s.Close()
		_, _ = io.WriteString(s, secrets[s.Conn().RemotePeer()]) // after an error, the relay refuses, and libp2p tries again
	})
}

// relayACL lets only peers that know the secret be reached through a relay.
type relayACL struct {
	host   host.Host
	secret string
}

// AllowReserve asks a peer for the secret.
func (a relayACL) AllowReserve(p peer.ID, _ ma.Multiaddr) bool {
	ctx, cancel := context.WithTimeout(context.Background(), wire.Timeout)
	defer cancel()
	s, err := a.host.NewStream(network.WithNoDial(ctx, "the member has just asked"), p, relayProtocol)
	if err != nil {
		return false
	}
	defer s.Close()
	deadline, _ := ctx.Deadline()
	_ = s.SetDeadline(deadline) // all transports support deadlines
	got, err := io.ReadAll(io.LimitReader(s, int64(len(a.secret))+1))
	return err == nil && subtle.ConstantTimeCompare(got, []byte(a.secret)) == 1
}

// AllowConnect lets everybody dial a peer that has a reservation, because new members must
// be able to join. That peer decides with whom it talks.
func (relayACL) AllowConnect(peer.ID, ma.Multiaddr, peer.ID) bool { return true }
