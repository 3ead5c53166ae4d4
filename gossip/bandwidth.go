package gossip

import (
	"math"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/pinset"
)

// Bandwidth returns the traffic since this peer was started, by the ID of its protocol.
func (n *Network) Bandwidth() map[string]pinset.Bandwidth { return n.traffic.byProtocol() }

// rateTime is about the time over which rates are averaged.
const rateTime = 10 * time.Second

type protocolTraffic struct {
	pinset.Bandwidth
	at time.Time // time for which the rates are valid
}

// add counts bytes, and brings the rates up to date. They are exponential moving averages.
func (p *protocolTraffic) add(in, out int64) {
	now := time.Now()
	decay := math.Exp(-now.Sub(p.at).Seconds() / rateTime.Seconds())
	p.TotalIn += uint64(in)
	p.RateIn = p.RateIn*decay + float64(in)/rateTime.Seconds()
	p.TotalOut += uint64(out)
	p.RateOut = p.RateOut*decay + float64(out)/rateTime.Seconds()
	p.at = now
}

func (t *trafficCounter) LogSentMessageStream(n int64, id protocol.ID, _ peer.ID) { t.count(id, 0, n) }
func (t *trafficCounter) LogRecvMessageStream(n int64, id protocol.ID, _ peer.ID) { t.count(id, n, 0) }

func (t *trafficCounter) count(id protocol.ID, in, out int64) {
	if id == "" { // the peers have not agreed on a protocol yet
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.protocols == nil {
		t.protocols = map[protocol.ID]*protocolTraffic{}
	}
	if t.protocols[id] == nil {
		t.protocols[id] = &protocolTraffic{}
	}
	t.protocols[id].add(in, out)
}

func (t *trafficCounter) byProtocol() map[string]pinset.Bandwidth {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]pinset.Bandwidth{}
	for id, p := range t.protocols {
		p.add(0, 0)
		out[string(id)] = p.Bandwidth
	}
	return out
}
