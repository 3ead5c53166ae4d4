// Package portmap maps the ports of a libp2p host on the local router, with UPnP or
// NAT-PMP. It requests the port on which the host listens, so that the public address
// stays the same after a restart. The NATManager of go-libp2p v0.55.0 requests a random port.
package portmap

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	ma "github.com/multiformats/go-multiaddr"
)

const (
	lease          = time.Minute // lifetime of a port mapping
	renewInterval  = lease / 3
	searchInterval = 5 * time.Minute // time between two searches for a router that forwards ports
	closeTimeout   = 2 * time.Second
)

// port is a TCP or UDP port on which the host listens.
type port struct {
	protocol string // "tcp" or "udp"
	number   uint16
}

// Manager maintains the port mappings of a host. It implements libp2p's NATManager.
type Manager struct {
	net    network.Network
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	mappings map[port]netip.AddrPort // public addresses of the mapped ports
}

// New returns a Manager, which begins to work in the background.
func New(n network.Network) basichost.NATManager {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Manager{net: n, cancel: cancel, done: make(chan struct{}), mappings: map[port]netip.AddrPort{}}
	go m.run(ctx)
	return m
}

// Close removes the port mappings from the router.
func (m *Manager) Close() error {
	m.cancel()
	<-m.done
	return nil
}

// HasDiscoveredNAT belongs to libp2p's interface, but libp2p does not call it.
func (m *Manager) HasDiscoveredNAT() bool { return true }

// GetMapping returns the public address for an address on which the host listens, or nil.
func (m *Manager) GetMapping(listen ma.Multiaddr) ma.Multiaddr {
	p, ok := portOf(listen)
	m.mu.Lock()
	defer m.mu.Unlock()
	public := m.mappings[p]
	if !ok || !public.IsValid() {
		return nil
	}
	return ma.Join(ma.StringCast(fmt.Sprintf("/ip4/%s/%s/%d", public.Addr(), p.protocol, public.Port())), listen[2:])
}

// portOf returns the port of a multiaddress, if a router can forward it.
func portOf(a ma.Multiaddr) (p port, ok bool) {
	if len(a) < 2 || a[0].Code() != ma.P_IP4 || net.IP(a[0].RawValue()).IsLoopback() || a[1].Code() != ma.P_TCP && a[1].Code() != ma.P_UDP {
		return p, false
	}
	number, err := strconv.ParseUint(a[1].Value(), 10, 16)
	return port{a[1].Protocol().Name, uint16(number)}, err == nil
}

func (m *Manager) run(ctx context.Context) {
	defer close(m.done)
	listening := make(chan struct{}, 1)
	events := &network.NotifyBundle{ListenF: func(network.Network, ma.Multiaddr) {
		select {
		case listening <- struct{}{}:
		default:
		}
	}}

	m.net.Notify(events)
	defer m.net.StopNotify(events)
	var r router
	for {
		wait := renewInterval
		if r == nil {
			r = findRouter(ctx)
		}
		if r == nil {
			wait = searchInterval
		} else if err := m.openPorts(ctx, r); err != nil {
			r = nil // search for a router again, because this one does not answer
		}

		timer := time.NewTimer(wait)
		select {
		case <-listening:
		case <-timer.C:
		case <-ctx.Done():
			m.closePorts(r)
			return
		}
		timer.Stop()
	}
}

func (m *Manager) openPorts(ctx context.Context, r router) error {
	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	ip, err := r.publicIP(ctx)
	mappings := map[port]netip.AddrPort{}
	for _, a := range m.net.ListenAddresses() {
		p, ok := portOf(a)
		if _, done := mappings[p]; !ok || done || err != nil {
			continue
		}
		for _, public := range m.candidates(p) {
			if public, err := r.open(ctx, p, public); err == nil {
				mappings[p] = netip.AddrPortFrom(ip, public)
				break
			}
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.mappings = mappings
	return err
}

// candidates returns the public ports to request from the router. The last three depend on
// the peer ID, so they are the same after each restart.
func (m *Manager) candidates(p port) []uint16 {
	out := []uint16{p.number}
	if open, ok := m.mappings[p]; ok { // no lock is needed, because only this goroutine changes m.mappings
		out = []uint16{open.Port(), p.number}
	}
	random := rand.New(rand.NewChaCha8(sha256.Sum256([]byte(m.net.LocalPeer()))))
	for range 3 {
		out = append(out, uint16(10_000+random.IntN(50_000)))
	}
	return out
}

func (m *Manager) closePorts(r router) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for p, public := range m.mappings {
		if r != nil {
			r.close(ctx, p, public.Port())
		}
	}
}
