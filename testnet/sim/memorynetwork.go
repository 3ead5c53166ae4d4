package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/marcopolo/simnet"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// HostConfig contains what is needed to create a libp2p host in a simulated network.
type HostConfig struct {
	Listen  ma.Multiaddr
	Address ma.Multiaddr // address at which other hosts reach this one
	NewHost func(...libp2p.Option) (host.Host, error)
}

// MemoryNetwork connects hundreds of libp2p hosts in one process. It uses channels
// instead of packets and encryption.
type MemoryNetwork struct {
	latency time.Duration
	carried atomic.Int64

	mu      sync.Mutex
	listen  map[string]*memoryListener // listeners of all hosts, by their multiaddresses
	slow    map[string]time.Duration   // latencies set by Slow, by the hosts' multiaddresses
	apart   map[string]bool            // hosts that Divide has cut off, by their multiaddresses
	uplinks map[string]*Uplink         // by the hosts' multiaddresses
	healed  chan struct{}              // closed at the next call of Divide
}

// NewMemoryNetwork returns a network in which data takes the given time to arrive.
func NewMemoryNetwork(latency time.Duration) *MemoryNetwork {
	return &MemoryNetwork{latency: latency, listen: make(map[string]*memoryListener), slow: make(map[string]time.Duration), uplinks: make(map[string]*Uplink), healed: make(chan struct{})}
}

// Carried returns the number of bytes that all hosts have sent so far.
func (w *MemoryNetwork) Carried() int64 { return w.carried.Load() }

// Slow sets the latency of new connections to and from a host.
func (w *MemoryNetwork) Slow(host int, latency time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.slow[w.HostConfig(host).Address.String()] = latency
}

// Uplink returns the line through which a host sends.
func (w *MemoryNetwork) Uplink(h HostConfig) *Uplink { return w.uplink(h.Address.String()) }

func (w *MemoryNetwork) uplink(address string) *Uplink {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.uplinks[address] == nil {
		w.uplinks[address] = new(Uplink)
	}
	return w.uplinks[address]
}

// Uplink is one queue for all connections of a host, so a ping waits behind data. At first it has no limit.
type Uplink struct {
	mu   sync.Mutex
	rate int
	sent int
	free time.Time // when all queued data has left
}

// uplinkBuffer is how long the queue of an uplink can be before a connection must wait.
const uplinkBuffer = 200 * time.Millisecond

// Limit sets the rate in bytes per second.
func (u *Uplink) Limit(rate int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rate = rate
}

// Sent returns the number of bytes that the host has sent so far.
func (u *Uplink) Sent() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.sent
}

// queue returns how long it takes until some further bytes have left.
func (u *Uplink) queue(bytes int) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.sent += bytes
	if u.rate == 0 {
		return 0
	}

	delay := max(0, time.Until(u.free)) + time.Duration(bytes)*time.Second/time.Duration(u.rate)
	u.free = time.Now().Add(delay)
	return delay
}

// Divide cuts the given hosts off from all others, and ends an earlier partition. Nobody notices
// at once: connections stay open, but their data waits.
func (w *MemoryNetwork) Divide(hosts ...HostConfig) {
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.healed)
	w.apart = map[string]bool{}
	w.healed = make(chan struct{})
	for _, h := range hosts {
		w.apart[h.Address.String()] = true
	}
}

// awaitRoute waits while a partition separates two hosts.
func (w *MemoryNetwork) awaitRoute(a, b string) {
	for {
		w.mu.Lock()
		divided := w.apart[a] != w.apart[b]
		healed := w.healed
		w.mu.Unlock()
		if !divided {
			return
		}
		<-healed
	}
}

// HostConfig returns the configuration of a host. The hosts are numbered from 0.
func (w *MemoryNetwork) HostConfig(i int) HostConfig {
	addr := ma.StringCast(fmt.Sprintf("/ip4/%s/tcp/9096", simnet.IntToPublicIPv4(i)))
	return HostConfig{Listen: addr, Address: addr, NewHost: func(opts ...libp2p.Option) (host.Host, error) {
		return libp2p.New(append(opts,
			func(c *libp2p.Config) error {
				c.Transports = nil
				c.SecurityTransports = nil
				c.Insecure = true
				return nil
			},
			libp2p.Transport(func(u transport.Upgrader) *memoryTransport {
				return &memoryTransport{net: w, addr: addr, upgrader: u}
			}),
			libp2p.DisableIdentifyAddressDiscovery(),
			libp2p.MultiaddrResolver(noDNS{}),
			libp2p.ResourceManager(&network.NullResourceManager{}),
		)...)
	}}
}

// noDNS finds no names. Go's own resolver would ask the real network, and it crashes if
// two tests in virtual time use it.
type noDNS struct{}

var errNoDNS = errors.New("the simulated network has no DNS")

func (noDNS) ResolveDNSAddr(context.Context, peer.ID, ma.Multiaddr, int, int) ([]ma.Multiaddr, error) {
	return nil, errNoDNS
}

func (noDNS) ResolveDNSComponent(context.Context, ma.Multiaddr, int) ([]ma.Multiaddr, error) {
	return nil, errNoDNS
}

type memoryTransport struct {
	net      *MemoryNetwork
	addr     ma.Multiaddr
	upgrader transport.Upgrader
}

var errNoListener = errors.New("no host listens at this address")

func (t *memoryTransport) CanDial(ma.Multiaddr) bool { return true }
func (t *memoryTransport) Protocols() []int          { return []int{ma.P_TCP} }
func (t *memoryTransport) Proxy() bool               { return false }

func (t *memoryTransport) Dial(ctx context.Context, to ma.Multiaddr, p peer.ID) (transport.CapableConn, error) {
	t.net.mu.Lock()
	l := t.net.listen[to.String()]
	latency := max(t.net.latency, t.net.slow[t.addr.String()], t.net.slow[to.String()])
	a, b := t.addr.String(), to.String()
	divided := t.net.apart[a] != t.net.apart[b]
	t.net.mu.Unlock()
	if l == nil || divided {
		return nil, errNoListener
	}

	here, there := delayedPipe(latency, t.net.uplink(a), t.net.uplink(b), func(bytes int) {
		t.net.carried.Add(int64(bytes))
		t.net.awaitRoute(a, b)
	})
	select {
	case l.conns <- &memoryConn{Conn: there, local: to, remote: t.addr}:
		return t.upgrader.Upgrade(ctx, t, &memoryConn{Conn: here, local: t.addr, remote: to}, network.DirOutbound, p, &network.NullScope{})
	case <-l.closed:
		_ = here.Close()
		return nil, errNoListener
	}
}

func (t *memoryTransport) Listen(at ma.Multiaddr) (transport.Listener, error) {
	l := &memoryListener{net: t.net, at: at, conns: make(chan manet.Conn), closed: make(chan struct{})}
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	t.net.listen[at.String()] = l
	return t.upgrader.UpgradeGatedMaListener(t, t.upgrader.GateMaListener(l)), nil
}

type memoryListener struct {
	net    *MemoryNetwork
	at     ma.Multiaddr
	conns  chan manet.Conn
	once   sync.Once
	closed chan struct{}
}

func (l *memoryListener) Accept() (manet.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() {
		l.net.mu.Lock()
		delete(l.net.listen, l.at.String())
		l.net.mu.Unlock()
		close(l.closed)
	})
	return nil
}

func (l *memoryListener) Multiaddr() ma.Multiaddr { return l.at }
func (l *memoryListener) Addr() net.Addr          { return nil }

type memoryConn struct {
	net.Conn
	local, remote ma.Multiaddr
}

func (c *memoryConn) LocalMultiaddr() ma.Multiaddr  { return c.local }
func (c *memoryConn) RemoteMultiaddr() ma.Multiaddr { return c.remote }

func delayedPipe(latency time.Duration, fromA, fromB *Uplink, awaitRoute func(bytes int)) (a, b net.Conn) {
	a, a2 := net.Pipe()
	b, b2 := net.Pipe()
	go carry(b2, a2, latency, fromA, awaitRoute)
	go carry(a2, b2, latency, fromB, awaitRoute)
	return a, b
}

// carry copies data until one of the connections is closed, and then closes the other.
func carry(to, from net.Conn, latency time.Duration, up *Uplink, awaitRoute func(bytes int)) {
	type packet struct {
		arrival time.Time
		data    []byte
	}
	packets := make(chan packet, 1000)
	go func() {
		defer close(packets)
		buf := make([]byte, 4096)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			queued := up.queue(n)
			packets <- packet{time.Now().Add(queued + latency), slices.Clone(buf[:n])}
			time.Sleep(queued - uplinkBuffer)
		}
	}()

	for p := range packets {
		time.Sleep(time.Until(p.arrival))
		awaitRoute(len(p.data))
		if _, err := to.Write(p.data); err != nil {
			_ = from.Close()
		}
	}
	_ = to.Close()
}
