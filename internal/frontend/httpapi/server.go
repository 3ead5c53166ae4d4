package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxBody     = 64 << 10         // maximum size of a request's body in bytes, except for uploads
	bodyTimeout = 30 * time.Second // timeout for reading the body of a request, except for uploads
	maxWatchers = 128              // maximum number of responses that never end by themselves; each can take a megabyte
)

// Config says where a Server listens.
type Config struct {
	Socket        string               // path of the unix socket, "" for none
	Local         net.Listener         // listener for connections inside this process, which have full access; nil for none
	Listen        []string             // TCP addresses to listen on, as host:port; port 0 means any free port
	WebListen     []string             // further TCP addresses, which use TLS, for browsers on other computers
	WebTLS        *tls.Config          // TLS configuration for WebListen
	WebHosts      []string             // host names under which browsers reach WebListen, in addition to its IP addresses
	AllowRemote   bool                 // allow TCP without TLS on addresses other than loopback, although others on the network could then read the tokens
	Public        httpserver.PublicURL // address of the reverse proxy in front of Listen
	Anonymous     []pinset.Scope       // what programs on this machine may do without a token
	MetricsListen string               // TCP address that offers only the metrics, to everyone; "" for none
	PinningListen string               // TCP address that offers only Deps.PinningAPI; "" for none
	TokenPrefix   string               // beginning of the tokens that pinfold makes
	Version       string
	ClusterID     string
	ClusterName   string
	Log           *slog.Logger // log for requests and errors; nil for no log
}

// Deps are the components of the daemon that a Server uses.
type Deps struct {
	Daemon    Daemon
	Pinner    Pinner
	Routes    []api.Route          // the declared endpoints of all components of the program
	Authorise httpserver.Authorise // function that returns what a token allows
	Metrics   http.Handler         // handler that answers GET /metrics
	Web       Web                  // the web page; nil for none
	// PinningAPI answers the requests below /psa, checks their tokens, and returns the HTTP status. It may
	// be nil.
	PinningAPI func(http.ResponseWriter, *http.Request) int
	// DAV is like PinningAPI, for the requests below /dav.
	DAV func(http.ResponseWriter, *http.Request) int
	// CheckUpload returns an error if a request with this value of api.ClusterHeader may not upload. It may be nil.
	CheckUpload func(named string) error

	// Decrypting returns a context in which reads open private items; see package privacy. It may be nil.
	Decrypting func(context.Context) context.Context
	// Requests is called after each response. It may be nil. route is the path of the
	// endpoint as in docs/openapi.json, or "" for the web page and for unknown paths.
	Requests func(method, route string, code int, took time.Duration)
}

// Server serves the REST API. A caller that does not call Run must call Close.
type Server struct {
	httpserver.Listeners
	cfg     Config
	deps    Deps
	router  router
	web     webListeners
	side    sideListeners
	ignored ignoredParams
	now     func() time.Time

	watchers *semaphore.Weighted
}

// New opens all listeners.
func New(cfg Config, deps Deps) (*Server, error) {
	s := &Server{cfg: cfg, deps: deps, now: time.Now, watchers: semaphore.NewWeighted(maxWatchers)}
	s.ignored.last = map[string]time.Time{}
	if cfg.Log == nil {
		s.cfg.Log = slog.New(slog.DiscardHandler)
	}

	routes := s.routes()
	for _, r := range deps.Routes {
		if r.Scope == "" { // clients would need no token
			return nil, pinset.Errorf(pinset.KindInternal, "the endpoint %s %s declares no scope", r.Method, r.Path)
		}
		routes = append(routes, declared(r))
	}

	s.router = newRouter(routes)
	var err error
	if s.Listeners, err = (httpserver.Config{Name: "api", AllowRemote: cfg.AllowRemote, Public: cfg.Public}).Open(cfg.Socket, cfg.Listen); err != nil {
		return nil, err
	}
	if err := s.ListenWeb(cfg.WebTLS, cfg.WebListen...); err != nil {
		return nil, errors.Join(err, s.Listeners.Close())
	}
	if s.side, err = openSideListeners(cfg); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if cfg.Local != nil {
		s.Listeners = append(s.Listeners, httpserver.Listener{Listener: cfg.Local, Rules: httpserver.Rules{Socket: true}})
	}
	return s, nil
}

// Run serves requests until ctx ends or a listener fails.
func (s *Server) Run(ctx context.Context) error {
	s.runWeb(ctx)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Listeners.Serve(ctx, s.cfg.Log, s.newHandler) })
	g.Go(func() error { return s.side.metrics.Serve(ctx, s.cfg.Log, s.metricsHandler) })
	g.Go(func() error { return s.side.pinning.Serve(ctx, s.cfg.Log, s.pinningHandler) })
	return errors.Join(g.Wait(), s.closeWeb())
}

func (s *Server) observe(c *call, took time.Duration) {
	if s.deps.Requests != nil {
		s.deps.Requests(c.r.Method, c.route.path, c.code, took)
	}
	s.cfg.Log.Debug("request", "method", c.r.Method, "path", c.loggedPath(), "code", c.code, "dur", took, "user", c.grant.User)
}

// setBodyDeadline sets the time by which the client must have sent the whole request
// body. After that, reading the body fails. The zero time removes the deadline.
func (c *call) setBodyDeadline(until time.Time) {
	_ = http.NewResponseController(c.w).SetReadDeadline(until) // ignore the error, which occurs only if the connection is closed
}
