package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"sync"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

// webListeners are the listeners for browsers on other computers. Unlike the others, they can
// change while the server runs.
type webListeners struct {
	changing sync.Mutex      // held while listeners start or stop; protects ctx and stop
	ctx      context.Context // of Run; nil before it
	stop     func()          // ends the serving and waits for it; nil if nothing is served

	mu   sync.Mutex
	open httpserver.Listeners
}

func (w *webListeners) get() httpserver.Listeners {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.open
}

// ListenWeb replaces the listeners in Config.WebListen, and ends their connections. Without
// addresses, it only does the latter. After an error, the old listeners stay.
func (s *Server) ListenWeb(config *tls.Config, addrs ...string) error {
	w := &s.web
	w.changing.Lock()
	defer w.changing.Unlock()
	next, err := httpserver.Config{Name: "web", TLS: config, Hosts: s.cfg.WebHosts}.Open("", addrs)
	if err != nil {
		return err
	}
	if w.stop != nil {
		w.stop()
	}

	w.mu.Lock()
	old := w.open
	w.open = next
	w.stop = nil
	w.mu.Unlock()
	if w.ctx != nil {
		s.serveWeb()
	}
	return old.Close()
}

// runWeb starts to serve the web listeners. They and all that replace them end with ctx.
func (s *Server) runWeb(ctx context.Context) {
	s.web.changing.Lock()
	defer s.web.changing.Unlock()
	s.web.ctx = ctx
	s.serveWeb()
}

// serveWeb starts to serve the open listeners. s.web.changing must be held.
func (s *Server) serveWeb() {
	ctx, cancel := context.WithCancel(s.web.ctx)
	open := s.web.get()
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := open.Serve(ctx, s.cfg.Log, s.newHandler); err != nil {
			s.cfg.Log.Error("other devices can no longer open the web page", "err", err)
		}
	})
	s.web.stop = func() { cancel(); serving.Wait() }
}

func (s *Server) newHandler(g httpserver.Rules) http.Handler { return handler{s, g} }

// closeWeb stops the web listeners for good.
func (s *Server) closeWeb() error {
	w := &s.web
	w.changing.Lock()
	defer w.changing.Unlock()
	if w.stop != nil {
		w.stop()
	}
	return w.get().Close()
}

// Addrs returns the addresses at which other processes reach the server.
func (s *Server) Addrs() []string { return append(s.Listeners.Addrs(), s.web.get().Addrs()...) }

// Close closes all listeners. It may be called several times.
func (s *Server) Close() error { return errors.Join(s.Listeners.Close(), s.side.close(), s.closeWeb()) }
