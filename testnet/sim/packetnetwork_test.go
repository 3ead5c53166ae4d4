package sim

import (
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/x/simlibp2p"
	"github.com/marcopolo/simnet"
	ma "github.com/multiformats/go-multiaddr"
)

// hosts is a simulated network. The hosts are numbered from 0.
type hosts interface{ HostConfig(host int) HostConfig }

// Network connects hosts over simulated UDP. It can lose packets and cut connections.
type Network struct {
	net     *simnet.Simnet
	latency time.Duration

	mu       sync.Mutex
	random   *rand.Rand
	cut      map[link]bool
	faults   map[link]LinkFault
	isolated map[int]bool
}

// link is a connection in one direction.
type link struct{ from, to int }

// LinkFault describes how a link loses and delays packets.
type LinkFault struct {
	Loss  int           // percentage of packets that are lost
	Delay time.Duration // time that is added to the normal latency
}

// NewNetwork creates a network in which each packet takes the given time.
func NewNetwork(latency time.Duration) *Network {
	n := &Network{latency: latency, cut: make(map[link]bool), faults: make(map[link]LinkFault), isolated: make(map[int]bool), random: rand.New(rand.NewPCG(1, 1))}
	n.net = &simnet.Simnet{LatencyFunc: n.latencyOf, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}
	n.net.Start()
	return n
}

// Close must be called after all hosts are closed.
func (n *Network) Close() { n.net.Close() }

// dropped is a latency with which packets never arrive.
const dropped = 100_000 * time.Hour

func (n *Network) latencyOf(p *simnet.Packet) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := link{hostNumber(p.From), hostNumber(p.To)}
	fault := n.faults[l]
	isCut := n.cut[l] || n.isolated[l.from] || n.isolated[l.to]
	if isCut || n.random.IntN(100) < fault.Loss {
		return dropped
	}
	return n.latency + fault.Delay
}

// hostNumber returns 0 for the address 1.0.0.1, and so on.
func hostNumber(a net.Addr) int {
	ip := a.(*net.UDPAddr).IP.To4()
	return (int(ip[1])<<16 | int(ip[2])<<8 | int(ip[3])) - 1
}

// Connect blocks the links for which canConnect returns false, and unblocks all others.
func (n *Network) Connect(hosts int, canConnect func(from, to int) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	for l := range links(hosts) {
		if !canConnect(l.from, l.to) {
			n.cut[l] = true
		}
	}
}

// SetFaults applies the result of fault to the link between each pair of hosts.
func (n *Network) SetFaults(hosts int, fault func(from, to int) LinkFault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.faults)
	for l := range links(hosts) {
		n.faults[l] = fault(l.from, l.to)
	}
}

func links(hosts int) iter.Seq[link] {
	return func(yield func(link) bool) {
		for from := range hosts {
			for to := range hosts {
				if from != to && !yield(link{from, to}) {
					return
				}
			}
		}
	}
}

// Heal unblocks all links and removes their faults, except those of isolated hosts.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.faults)
}

// Isolate cuts a host off from all others until Reconnect is called.
func (n *Network) Isolate(host int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[host] = true
}

func (n *Network) Reconnect(host int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.isolated, host)
}

func (n *Network) HostConfig(i int) HostConfig {
	const rate = 20 * simlibp2p.OneMbps
	settings := simnet.NodeBiDiLinkSettings{Downlink: simnet.LinkSettings{BitsPerSecond: rate}, Uplink: simnet.LinkSettings{BitsPerSecond: rate}}
	addr := ma.StringCast(fmt.Sprintf("/ip4/%s/udp/9096/quic-v1", simnet.IntToPublicIPv4(i)))
	return HostConfig{Listen: addr, Address: addr, NewHost: func(opts ...libp2p.Option) (host.Host, error) {
		return libp2p.New(append(opts,
			simlibp2p.QUICSimnet(n.net, settings),
			libp2p.DisableIdentifyAddressDiscovery(), // turn off address discovery, because it would wait in real time and not in virtual time
			libp2p.ResourceManager(&network.NullResourceManager{}),
		)...)
	}}
}
