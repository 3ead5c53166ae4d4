package gossip

import (
	"log/slog"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/identity"
)

// A circuit needs the consent of the relay, and that of libp2p's resource manager. Both follow from circuitsPerPeer.
const (
	circuitsPerPeer = 2 * identity.MaxMembers // two members can dial each other at the same time
	allCircuits     = circuitsPerPeer * identity.MaxMembers / 2

	// What go-libp2p v0.55.0 reserves for each of the two streams of a circuit, in bytes.
	relayBuffer  = 64 << 10
	streamMemory = 2*relayBuffer + 256<<10 // with the first window of yamux, and room for the priorities
)

func relayResources() relay.Resources {
	res := relay.DefaultResources()
	res.Limit = nil
	res.MaxReservations = 512
	res.MaxReservationsPerIP = maxConnsPerIP
	res.MaxReservationsPerASN = 512
	res.MaxCircuits = circuitsPerPeer
	res.BufferSize = relayBuffer
	return res
}

// allowCircuits makes room for the circuits of a whole cluster. A computer that does more than relay keeps
// its limits for all streams and memory together.
func allowCircuits(limits *rcmgr.ScalingLimitConfig, onlyRelays bool) {
	of := func(streams int) rcmgr.BaseLimit {
		return rcmgr.BaseLimit{StreamsInbound: streams, StreamsOutbound: streams, Streams: streams, Memory: int64(streams) * streamMemory}
	}
	all, perPeer, fixed := of(2*allCircuits), of(circuitsPerPeer), rcmgr.BaseLimitIncrease{}

	limits.AddServiceLimit(relay.ServiceName, all, fixed)
	limits.AddServicePeerLimit(relay.ServiceName, perPeer, fixed)
	for _, id := range []protocol.ID{proto.ProtoIDv2Hop, proto.ProtoIDv2Stop} {
		limits.AddProtocolLimit(id, all, fixed)
		limits.AddProtocolPeerLimit(id, perPeer, fixed)
	}
	if onlyRelays {
		all.Apply(limits.SystemBaseLimit)
		perPeer.Apply(limits.PeerBaseLimit)
		limits.SystemBaseLimit, limits.PeerBaseLimit = all, perPeer
	}
}

// relayTracer logs the circuits that a relay refuses for lack of resources. It implements relay.MetricsTracer.
type relayTracer struct {
	log    *slog.Logger
	rarely *rate.Sometimes
}

func newRelayTracer(log *slog.Logger) relayTracer {
	return relayTracer{log, &rate.Sometimes{Interval: time.Minute}}
}

func (t relayTracer) ConnectionRequestHandled(status pb.Status) {
	if status == pb.Status_RESOURCE_LIMIT_EXCEEDED {
		t.rarely.Do(func() {
			t.log.Warn("cannot relay a further connection, because the limits for memory or streams are reached")
		})
	}
}

func (relayTracer) RelayStatus(bool)                    {}
func (relayTracer) ConnectionOpened()                   {}
func (relayTracer) ConnectionClosed(time.Duration)      {}
func (relayTracer) BytesTransferred(int)                {}
func (relayTracer) ReservationAllowed(bool)             {}
func (relayTracer) ReservationClosed(int)               {}
func (relayTracer) ReservationRequestHandled(pb.Status) {}
