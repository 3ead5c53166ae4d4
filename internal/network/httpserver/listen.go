package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Limits of all APIs.
const (
	HeaderTimeout = 10 * time.Second // maximum time for receiving the header of a request
	IdleTimeout   = 3 * time.Minute  // maximum time between two requests on a connection
	StallTime     = 2 * time.Minute  // maximum time without progress while a client sends a request or receives a response
	MaxHeader     = 1 << 20          // maximum size of a request's header in bytes; as in Kubo, whose clients put many arguments into the URL

	shutdownTime   = 5 * time.Second
	maxConnections = 1024 // of each listener that other machines reach
)

// Config configures the listeners of an API.
type Config struct {
	Name        string      // name of the API, such as "api"; used in messages, and as the prefix of the API's settings
	AllowRemote bool        // allow unencrypted TCP connections from other machines
	TLS         *tls.Config // TLS configuration of the TCP listeners; nil for unencrypted HTTP
	Hosts       []string    // additional host names under which clients reach the API
	Origins     []string    // origins of web pages that may use the API, such as "https://example.org"
	Public      PublicURL   // address of the reverse proxy in front of the TCP listeners
}

// Listener is a network listener with its access rules.
type Listener struct {
	net.Listener
	Rules Rules
	Addr  string // address of the listener: socket path, http://host:port, https://host:port or /p2p/ID
}

// Listeners contains the listeners of one server.
type Listeners []Listener

// Open opens a unix socket, unless its path is empty, and TCP listeners.
func (c Config) Open(socket string, tcp []string) (Listeners, error) {
	var out Listeners
	if socket != "" {
		l, err := c.openSocket(socket)
		if err != nil {
			return nil, err
		}
		out = append(out, l)
	}

	for _, addr := range tcp {
		if addr == "" {
			continue
		}
		l, err := c.openTCP(addr)
		if err != nil {
			return nil, errors.Join(err, out.Close())
		}
		out = append(out, l)
	}
	return out, nil
}

func (c Config) openTCP(addr string) (Listener, error) {
	at, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return Listener{}, pinset.Wrap(pinset.KindInvalid, err, "%s address %q: want host:port, such as 127.0.0.1:9094", c.Name, addr)
	}

	local := at.IP.IsLoopback()
	if !local && !c.AllowRemote && c.TLS == nil {
		return Listener{}, pinset.Errorf(pinset.KindRefused, "%s address %s: without TLS, everybody on the network could read the tokens", c.Name, addr).
			WithHint("use 127.0.0.1, or allow it: %s", pinset.DoConfigSet.With(c.Name+".allow_remote", "true"))
	}

	l, err := net.ListenTCP("tcp", at)
	if err != nil {
		return Listener{}, c.listenError(addr, err)
	}

	rules := Rules{Remote: !local, Port: strconv.Itoa(l.Addr().(*net.TCPAddr).Port), Hosts: normalize(c.Hosts), Origins: normalize(c.Origins), Public: c.Public}
	if rules.isExposed() {
		rules.MaxConnections = maxConnections
	}
	if c.TLS != nil {
		return Listener{tls.NewListener(l, c.TLS), rules, "https://" + l.Addr().String()}, nil
	}
	return Listener{l, rules, "http://" + l.Addr().String()}, nil
}

func (c Config) listenError(addr string, err error) error {
	const windowsInUse = syscall.Errno(10048)
	if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsInUse) {
		_, port, _ := net.SplitHostPort(addr)
		inUse := pinset.Errorf(pinset.KindConflict, "another program is using this port").
			WithHint("find it with %q, or choose another port: %s",
				pinset.DoOtherProgram.With("ss", "-ltnp", "sport = :"+port), pinset.DoConfigSet.With(c.Name+".listen", "ADDRESS"))
		return pinset.Wrap(pinset.KindConflict, inUse, "%s address %s", c.Name, addr)
	}
	return pinset.Wrap(pinset.KindUnavailable, err, "listen on %s address %s", c.Name, addr)
}

// FromPeers returns a Listener for connections from peers of linked clusters.
func (c Config) FromPeers(l net.Listener) Listener {
	return Listener{l, Rules{Peers: true, Remote: true, Port: "none", Origins: normalize(c.Origins)}, "/p2p/" + l.Addr().String()}
}

// openSocket opens a unix socket that only the current user can connect to. It creates the
// socket in a private directory, so that others cannot connect before its mode is set.
func (c Config) openSocket(path string) (Listener, error) {
	if name := filepath.Base(path); len(name) > disk.MaxSocketName && len(path) > disk.MaxSocketPath {
		return Listener{}, pinset.Invalid("%s socket %q: the name has %d bytes, the limit is %d", c.Name, path, len(name), disk.MaxSocketName).WithHint("use a shorter name")
	}
	if conn, err := disk.WithSocketPath(path, func(at string) (net.Conn, error) { return net.Dial("unix", at) }); err == nil {
		_ = conn.Close()
		return Listener{}, pinset.Errorf(pinset.KindConflict, "%s socket %s: pinfold is already running", c.Name, path).
			WithHint("stop it first, or use another directory")
	}

	dir, err := os.MkdirTemp(filepath.Dir(path), ".s")
	if err != nil {
		return Listener{}, pinset.Wrap(pinset.KindUnavailable, err, "create %s socket", c.Name)
	}
	defer os.RemoveAll(dir)

	temp := filepath.Join(dir, "s")
	l, err := disk.WithSocketPath(temp, func(at string) (*net.UnixListener, error) {
		return net.ListenUnix("unix", &net.UnixAddr{Name: at, Net: "unix"})
	})
	if err != nil {
		return Listener{}, pinset.Wrap(pinset.KindUnavailable, err, "create %s socket", c.Name)
	}

	l.SetUnlinkOnClose(false) // the socket gets its final path below, from which Listener.Close removes it
	if err = os.Chmod(temp, 0o600); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return Listener{}, errors.Join(pinset.Wrap(pinset.KindUnavailable, err, "create %s socket", c.Name), l.Close())
	}
	return Listener{l, Rules{Socket: true, Origins: normalize(c.Origins)}, path}, nil
}

func normalize(in []string) []string {
	out := make([]string, 0, len(in))
	for _, s := range in {
		out = append(out, strings.ToLower(strings.TrimSuffix(s, "/")))
	}
	return out
}

// Close closes the listener and removes the file of a unix socket. It may be called several
// times.
func (l Listener) Close() error {
	var errs []error
	if err := l.Listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		errs = append(errs, fmt.Errorf("close %s: %w", l.Addr, err))
	}
	if l.Rules.Socket {
		if err := os.Remove(l.Addr); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, fmt.Errorf("remove socket: %w", err))
		}
	}
	return errors.Join(errs...)
}

// Addrs returns the addresses at which other processes on this machine reach the listeners.
func (ls Listeners) Addrs() []string {
	var out []string
	for _, l := range ls {
		if l.Addr != "" && !l.Rules.Peers {
			out = append(out, l.Addr)
		}
	}
	return out
}

// Close closes all listeners. It may be called several times.
func (ls Listeners) Close() error {
	var errs []error
	for _, l := range ls {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// Serve answers the requests on all listeners until ctx ends or a listener fails. It then
// cancels the contexts of the running requests, waits a few seconds for them, and closes the
// listeners.
func (ls Listeners) Serve(ctx context.Context, log *slog.Logger, newHandler func(Rules) http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, len(ls))
	var running sync.WaitGroup
	servers := make([]*http.Server, len(ls))
	for i, l := range ls {
		servers[i] = &http.Server{
			Handler: limitWrites(l.Rules.BehindProxy(newHandler(l.Rules))), ReadHeaderTimeout: HeaderTimeout, IdleTimeout: IdleTimeout, MaxHeaderBytes: MaxHeader,
			BaseContext: func(net.Listener) context.Context { return ctx }, ConnContext: ConnContext, ErrorLog: errorLog(log),
		}
		if most := l.Rules.MaxConnections; most > 0 {
			servers[i].ConnState = newConnections(most).note
		}
		running.Go(func() {
			if err := servers[i].Serve(l.Listener); !errors.Is(err, http.ErrServerClosed) {
				failed <- fmt.Errorf("serve %s: %w", l.Addr, err)
			}
		})
	}

	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}

	cancel()
	shutdown, done := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
	defer done()
	for _, server := range servers {
		if server.Shutdown(shutdown) != nil {
			_ = server.Close()
		}
	}

	running.Wait()
	return errors.Join(err, ls.Close())
}

// limitWrites ends the requests of clients that accept no data for StallTime.
func limitWrites(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limited := limitedWriter{w, http.NewResponseController(w)}
		next.ServeHTTP(limited, r)
		limited.setDeadline() // net/http may send the end of the response only after the handler has returned
	})
}

type limitedWriter struct {
	http.ResponseWriter
	rc *http.ResponseController
}

func (w limitedWriter) setDeadline() { _ = w.rc.SetWriteDeadline(time.Now().Add(StallTime)) }

// Write writes long data in parts, because the time limit applies to each part.
func (w limitedWriter) Write(p []byte) (n int, err error) {
	for {
		w.setDeadline()
		m, err := w.ResponseWriter.Write(p[n:min(len(p), n+64<<10)])
		n += m
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// Unwrap lets http.ResponseController find the methods of the original writer.
func (w limitedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
