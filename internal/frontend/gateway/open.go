package gateway

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// routerTime is how long a user waits for the first answer of the router.
const routerTime = 10 * time.Second

// SharePortConfig configures the share port. That is a second port of the gateway, on which every
// reader is a stranger. So opening it does not change what the owner can read at the first one.
//
// Links name this port, because people forward the port that a link names. It opens on the loopback
// address for the first link, and on all networks on request. After CloseSharePort, it stays closed.
type SharePortConfig struct {
	Listen      string                  // host:port at the start; "" if the port does not listen
	IsClosed    bool                    // whether the user has closed it; counts only without Listen
	FreeAddress func() string           // returns a host:port on all networks that nobody uses
	Save        func(addr string) error // stores Listen for the next start, or IsClosed for ""

	// Forward is portmap.Forward, or nil if this peer must not ask the router.
	Forward func(ctx context.Context, port uint16, report func(portmap.Forwarding))
}

// sharePort is the state of the share port.
type sharePort struct {
	mu     sync.Mutex  // is held while the port opens or closes
	addr   string      // where it should listen; "" if it should be closed
	ended  bool        // whether the gateway was closed
	closed atomic.Bool // see SharePortConfig.IsClosed
	open   atomic.Pointer[openPort]
	failed atomic.Pointer[error] // why it does not listen, although it should
}

// openPort is a share port that listens.
type openPort struct {
	addr     netip.AddrPort
	stop     func() // returns when the port is closed, also on the router
	router   atomic.Pointer[portmap.Forwarding]
	answered chan struct{} // is closed after the first attempt to forward the port
}

// OpenSharePort lets other computers reach the links, also after a restart. It asks the router to
// forward the port, and says who can open the links now.
func (g *Gateway) OpenSharePort(ctx context.Context) (Reach, error) {
	if g.isolated() {
		return Reach{}, pinset.Errorf(pinset.KindRefused, "this cluster is isolated, so it has no share links that others could open")
	}
	if err := g.openSharePort(); err != nil {
		return Reach{}, err
	}
	g.awaitRouter(ctx)
	return g.reach(), nil
}

func (g *Gateway) openSharePort() error {
	p := &g.sharePort
	p.mu.Lock()
	defer p.mu.Unlock()
	if open := p.open.Load(); open != nil && open.isForwarded() {
		return nil
	}

	p.stop() // start again, because the user may just have changed the router's settings
	addr := p.addr
	if addr == "" || p.failed.Load() != nil {
		addr = g.cfg.SharePort.FreeAddress()
	} else if isLoopback(addr) {
		addr = withHost(addr, "0.0.0.0")
	}
	return g.moveSharePort(addr)
}

// openOnLoopback opens the share port for this computer, unless the links have a port or the user has closed it.
func (g *Gateway) openOnLoopback() {
	p := &g.sharePort
	p.mu.Lock()
	defer p.mu.Unlock()
	isChosen := p.closed.Load() && p.addr == "" || p.addr != "" && !isLoopback(p.addr)
	if isChosen || p.open.Load() != nil || !g.needsSharePort() || g.isolated() {
		return
	}

	if p.addr != "" && g.moveSharePort(p.addr) == nil {
		return
	}
	if err := g.moveSharePort(withHost(g.cfg.SharePort.FreeAddress(), "127.0.0.1")); err != nil {
		p.failed.Store(&err)
	}
}

// needsSharePort reports whether links must not name the gateway's own port. A tunnel to that would make
// its readers count as the owner.
func (g *Gateway) needsSharePort() bool {
	return g.cfg.URL == "" && isLoopback(g.cfg.Listen) && g.cfg.Local == nil
}

func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return audienceOf(host) == Computer
}

func withHost(addr, host string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, port)
}

// moveSharePort opens the share port at an address, and stores that. g.sharePort.mu must be held.
func (g *Gateway) moveSharePort(addr string) error {
	p := &g.sharePort
	if err := g.listenForShares(addr); err != nil {
		return err
	}
	if addr != p.addr {
		if err := g.cfg.SharePort.Save(addr); err != nil {
			p.stop()
			return err
		}
	}

	p.addr = addr
	p.failed.Store(nil)
	return nil
}

// CloseSharePort closes the share port for everybody, and ends its downloads. The links stay.
func (g *Gateway) CloseSharePort(context.Context) (Reach, error) {
	p := &g.sharePort
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop() // close the port even if the disk is full
	p.addr = ""
	p.closed.Store(true)
	p.failed.Store(nil)
	return g.reach(), g.cfg.SharePort.Save("")
}

// listenForShares opens the share port. g.sharePort.mu must be held.
func (g *Gateway) listenForShares(addr string) error {
	if g.sharePort.ended {
		return pinset.Errorf(pinset.KindUnavailable, "pinfold is stopping")
	}
	if err := g.prepare(); err != nil {
		return err
	}

	listeners, err := httpserver.Config{Name: "share", AllowRemote: true}.Open("", []string{addr})
	if err != nil {
		return err
	}

	listeners[0].Rules.Remote = true
	listeners[0].Rules.MaxConnections = maxConnections
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	open := &openPort{addr: listeners[0].Listener.Addr().(*net.TCPAddr).AddrPort(), answered: make(chan struct{})}
	open.stop = func() {
		cancel()
		running.Wait()
	}
	g.sharePort.open.Store(open)
	running.Go(func() {
		if err := listeners.Serve(ctx, g.cfg.Log, g.newHandler); err != nil {
			g.sharePort.failed.Store(&err)
			g.sharePort.open.CompareAndSwap(open, nil)
			cancel()
		}
	})

	running.Go(func() { g.forward(ctx, open) })
	return nil
}

// forward keeps a port forwarded until ctx ends, unless that is not wanted or not needed.
func (g *Gateway) forward(ctx context.Context, open *openPort) {
	answer := sync.OnceFunc(func() { close(open.answered) })
	defer answer()
	if g.cfg.SharePort.Forward == nil || open.addr.Addr().IsLoopback() || audienceOf(g.hostOf(open)) == Internet {
		return
	}
	g.cfg.SharePort.Forward(ctx, open.addr.Port(), func(f portmap.Forwarding) {
		open.router.Store(&f)
		answer()
	})
}

// hostOf returns the IP address at which the local network reaches a port.
func (g *Gateway) hostOf(open *openPort) string {
	if ip := open.addr.Addr().Unmap(); !ip.IsUnspecified() {
		return ip.String()
	}
	return g.cfg.LocalIP()
}

func (o *openPort) isForwarded() bool {
	f := o.router.Load()
	return f != nil && f.Outside.IsValid()
}

// awaitRouter waits for the router's first answer, so that a new link has the right address.
func (g *Gateway) awaitRouter(ctx context.Context) {
	if open := g.sharePort.open.Load(); open != nil {
		select {
		case <-open.answered:
		case <-time.After(routerTime):
		case <-ctx.Done():
		}
	}
}

// stop closes the port if it is open. p.mu must be held.
func (p *sharePort) stop() {
	if open := p.open.Swap(nil); open != nil {
		open.stop()
	}
}

// end closes the port for good, but leaves the setting for the next start.
func (p *sharePort) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	p.stop()
}

// RunSharePort opens the share port if it was open before the restart, and closes it when ctx ends.
func (g *Gateway) RunSharePort(ctx context.Context) error {
	defer g.sharePort.end()
	wait.Every(ctx, retryEvery, g.restoreSharePort)
	return ctx.Err()
}

func (g *Gateway) restoreSharePort() {
	p := &g.sharePort
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.addr == "" || p.open.Load() != nil || g.isolated() {
		return
	}
	if err := g.listenForShares(p.addr); err != nil {
		p.failed.Store(&err)
		return
	}
	p.failed.Store(nil)
}

// SharePortHealth reports that the share port should be open, but is not.
func (g *Gateway) SharePortHealth() []health.Finding {
	err := g.sharePort.failed.Load()
	if err == nil {
		return nil
	}
	return []health.Finding{kindSharePort.Found(nil).Because((*err).Error())}
}
