package httpapi

import (
	"context"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// route is an endpoint of the API. The path is a pattern of http.ServeMux with at most one
// variable. If the scope is "", clients need no token. "meta-*" in query stands for all names
// with this prefix.
type route struct {
	method, path string
	scope        pinset.Scope
	query        []string
	handle       func(*call) error
	beforePinset bool // see api.Spec
}

// Query parameters that several endpoints have in common.
var (
	pinQuery   = append(api.PinParameters(), "expire-in", "shard-size", "owner", "wait", "wait-timeout")
	unpinQuery = []string{"owner", "batch", "force", "all-versions", "own"}
	addQuery   = []string{"layout", "chunker", "raw-leaves", "progress", "cid-version", "hash", "nocopy", "local", "recursive", "hidden",
		"wrap-with-directory", "shard", "stream-channels", "format", "no-pin", "pin", "pin-name", "only-hash", "preserve-mtime", "preserve-mode", "raw-content", "report-waits", "unnamed", "quiet", "quieter", "silent", "encoding", "from", "version-of", "no-version", "exact", "unknown-files", "without-withdrawals", "checked", "size", "node-defaults", "merge", "own", "private", "readers"}
)

func changes() []string {
	return slices.Concat(pinQuery, []string{"merge", "separate", "own", "lookup", "pin-update", "unpin", "adopt", "search"})
}

// routes returns the endpoints that need handlers of their own: those of ipfs-cluster, uploads
// and downloads. These handlers must hide pins that the client may not see. All other
// endpoints are declared as an api.Endpoint, and come from Deps.Routes.
func (s *Server) routes() []route {
	read := pinset.ScopeRead
	pin := pinset.ScopePin
	admin := pinset.ScopeAdmin
	const needsPinset, beforePinset = false, true
	return []route{
		{"GET", "/health", "", []string{"ready", "strict"}, s.healthOf, beforePinset},
		{"GET", "/version", "", nil, s.version, beforePinset},
		{"GET", "/metrics", "", nil, s.metrics, beforePinset},
		{"GET", "/id", read, nil, s.id, beforePinset},
		{"GET", "/health/graph", read, nil, s.graph, beforePinset},
		{"GET", "/health/bandwidth", read, nil, s.bandwidth, beforePinset},
		{"GET", "/health/alerts", read, nil, s.alerts, beforePinset},
		{"GET", "/monitor/metrics", read, nil, s.metricNames, beforePinset},
		{"GET", "/monitor/metrics/{name}", read, nil, s.metricValues, beforePinset},
		{"GET", "/peers", read, []string{"local"}, s.peers, beforePinset},
		{"DELETE", "/peers/{id}", admin, []string{"force"}, s.removePeer, beforePinset},
		{"GET", "/pins", read, append([]string{"filter", "local", "cids", "newest"}, filterParams...), s.statuses, needsPinset},
		{"GET", "/pins/{path...}", read, []string{"local", "owner", "wait", "wait-timeout"}, s.status, needsPinset},
		{"POST", "/pins/{path...}", pin, changes(), s.pin, needsPinset},
		{"DELETE", "/pins/{path...}", pin, unpinQuery, s.unpin, needsPinset},
		{"POST", "/pins/{cid}/recover", pin, []string{"local"}, s.recover, needsPinset},
		{"POST", "/pins/recover", pin, []string{"local"}, s.recoverAll, needsPinset},
		{"GET", "/state/export", admin, nil, s.export, needsPinset},
		{"POST", "/state/import", admin, []string{"dry-run", "replace", "gateway", "old-peers"}, s.importPins, needsPinset},
		{"GET", "/allocations", read, append([]string{"filter", "status", "allocations", "newest", "sizes"}, filterParams...), s.allocations, needsPinset},
		{"GET", "/allocations/{cid}", read, []string{"owner", "own", "sizes"}, s.allocation, needsPinset},
		{"POST", "/add", pinset.ScopeAdd, slices.Concat(addQuery, pinQuery), s.add, beforePinset},
		{"GET", "/data/{path...}", read, []string{"format", "type", "offset", "preview", "entry", "browse", "decrypt"}, s.data, beforePinset},
		{"POST", "/folders/{cid}", pinset.ScopeAdd, []string{"path", "owner", "replace", "private", "checked"}, s.addToFolder, needsPinset},
		{"POST", "/ipfs/gc", pinset.ScopeGC, []string{"local"}, s.gc, beforePinset},
		{"POST", "/ipfs/verify", pinset.ScopeGC, nil, s.verify, beforePinset},
	}
}

type router struct {
	mux    *http.ServeMux
	routes map[string]route // the keys are the patterns in mux
}

func newRouter(routes []route) router {
	out := router{http.NewServeMux(), map[string]route{}}
	for _, r := range routes {
		pattern := r.String()
		out.mux.Handle(pattern, http.NotFoundHandler()) // never called, because only the pattern matters
		out.routes[pattern] = r
	}
	return out
}

// find returns the route of a request, and the value of the variable in its path. It refuses
// paths such as /pins/../config, which not all programs interpret in the same way.
func (t router) find(r *http.Request) (found route, arg string, ok bool) {
	_, pattern := t.mux.Handler(r)
	plain := r.URL.Path
	if before, after, hasURL := strings.Cut(plain, "://"); hasURL { // the variable is an address such as ipfs://CID/
		plain = before + "/" + strings.TrimSuffix(after, "/")
	}
	if path.Clean(plain) != plain {
		return found, "", false
	}
	found, ok = t.routes[pattern]
	before, rest, _ := strings.Cut(found.path, "{")
	_, after, _ := strings.Cut(rest, "}")
	return found, strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, before), after), ok
}

// withoutLastSlash lets the paths of ipfs-cluster end in a slash, as they can there.
func (t router) withoutLastSlash(r *http.Request) *http.Request {
	if !strings.HasSuffix(r.URL.Path, "/") {
		return r
	}

	shorter := r.Clone(r.Context())
	shorter.URL.Path = strings.TrimSuffix(r.URL.Path, "/")
	shorter.URL.RawPath = strings.TrimSuffix(r.URL.RawPath, "/")
	if found, _, ok := t.find(shorter); ok && found.isClusterPath() {
		return shorter
	}
	return r
}

// methods returns the methods that have a route for the path of a request.
func (t router) methods(r *http.Request) (allowed []string) {
	other := *r
	for _, other.Method = range []string{http.MethodDelete, http.MethodGet, http.MethodPost} {
		if _, _, ok := t.find(&other); ok {
			allowed = append(allowed, other.Method)
		}
	}
	return allowed
}

type call struct {
	w      http.ResponseWriter
	r      *http.Request
	s      *Server
	guard  httpserver.Rules
	grant  httpserver.Grant
	known  bool   // whether the client has authenticated
	token  string // the token that has given the grant; "" if there is none
	route  route
	daemon Daemon
	arg    string // value of the variable in the URL's path
	params params
	code   int // HTTP status of the response, 0 until the response has begun

	isForeign  bool // whether a client of ipfs-cluster asks for one of its paths
	onlyStatus bool // whether the response must have no body
}

func (c *call) ctx() context.Context { return c.r.Context() }

type handler struct {
	server *Server
	guard  httpserver.Rules
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	if web := h.server.deps.Web; web != nil {
		r = web.StripPrefix(r)
	}
	c := &call{w: w, r: h.server.router.withoutLastSlash(r), s: h.server, guard: h.guard, daemon: h.server.deps.Daemon}
	defer func() {
		h.server.observe(c, time.Since(start))
		if upload, ok := c.w.(*httpserver.Duplex); ok {
			upload.Close()
		}
	}()
	if err := c.serve(); err != nil {
		c.fail(err)
	}
}

func (c *call) serve() (err error) {
	defer catchInvalidRequest(&err)
	if c.r.ContentLength != 0 {
		c.setBodyDeadline(c.s.now().Add(bodyTimeout)) // set a deadline before all checks, because the server also reads the body of a refused request
	}

	header := c.w.Header()
	header.Set("Server", "pinfold/"+c.s.cfg.Version)
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	if c.r.Header.Get("Authorization") != "" {
		// A browser adds a remembered password to another site's image or script, and without TLS it need not name that site.
		header.Set("Cross-Origin-Resource-Policy", "same-origin")
		header.Set("X-Frame-Options", "SAMEORIGIN")
	}
	if c.s.deps.DAV != nil && strings.HasPrefix(c.r.URL.Path+"/", "/dav/") {
		return c.serveDAV()
	}

	web := c.s.deps.Web != nil && (c.r.URL.Path == "/" || strings.HasPrefix(c.r.URL.Path, "/web/"))
	if err := c.guard.Check(c.r, c.s.deps.Authorise); err != nil && !(web && c.guard.IsNavigation(c.r)) {
		if c.guard.IsProbe(c.r) {
			return c.serveProbe()
		}
		return err
	}
	if web {
		c.code = http.StatusOK
		c.s.deps.Web.ServeHTTP(c.w, c.r)
		return nil
	}
	if serve := c.s.deps.PinningAPI; serve != nil && strings.HasPrefix(c.r.URL.Path+"/", "/psa/") {
		c.code = serve(c.w, c.r)
		return nil
	}

	var known bool
	c.route, c.arg, known = c.s.router.find(c.r)
	if err := c.authorise(known); err != nil {
		return err
	}
	if strings.HasPrefix(c.r.URL.Path, profilesPath) {
		return c.serveProfile()
	}
	if !known {
		if allowed := strings.Join(c.s.router.methods(c.r), ", "); allowed != "" {
			header.Set("Allow", allowed)
			return &httpserver.StatusError{Status: http.StatusMethodNotAllowed, Err: pinset.Invalid("%s %s: this path supports only %s", c.r.Method, c.r.URL.Path, allowed)}
		}
		return pinset.NotFound("%s %s does not exist", c.r.Method, c.r.URL.Path).WithHint("for a list of all paths, see %s", pinset.Document("openapi.json"))
	}
	if err := c.readParams(); err != nil {
		return err
	}
	if !c.route.beforePinset {
		if err := c.daemon.CheckPinset(); err != nil {
			return err
		}
	}
	if check := c.s.deps.CheckUpload; check != nil && c.storesData() {
		if err := check(c.caller().Cluster); err != nil {
			return err
		}
	}
	if header := c.r.Header.Get(api.DownloadHeader); header != "" {
		d, err := c.daemon.Work().Download(header)
		if err != nil {
			return pinset.Wrap(pinset.KindInvalid, err, "header %s", api.DownloadHeader)
		}
		c.r = c.r.WithContext(progress.WithDownload(c.ctx(), d))
	}
	if c.r.Header.Get(api.DecryptHeader) == "true" || c.params.flag("decrypt") {
		if decrypting := c.s.deps.Decrypting; decrypting != nil && c.caller().Admin {
			c.r = c.r.WithContext(decrypting(c.ctx()))
		}
	}
	return c.route.handle(c)
}

// loggedPath returns the request's path without the names that can be those of private files.
func (c *call) loggedPath() string {
	names := strings.Split(c.r.URL.Path, "/")
	root := slices.IndexFunc(names, func(name string) bool {
		_, err := cid.Decode(name)
		return err == nil || name == "pdf"
	})
	if root < 0 || root == len(names)-1 || c.route.path != "" && !strings.Contains(c.route.path, "...}") {
		return c.r.URL.Path
	}
	return strings.Join(names[:root+1], "/") + "/…"
}

// storesData reports whether the request brings data into the cluster.
func (c *call) storesData() bool {
	return c.route.scope == pinset.ScopeAdd && !c.params.flag("only-hash")
}

// serveProbe answers GET /health with nothing but its status.
func (c *call) serveProbe() error {
	c.onlyStatus = true
	c.route, _, _ = c.s.router.find(c.r)
	if err := c.readParams(); err != nil {
		return err
	}
	return c.s.healthOf(c)
}

// serveDAV passes a request on to WebDAV. Some file managers call themselves Mozilla, so that name
// does not make them browsers here. WebDAV changes nothing, and accepts no cookie.
func (c *call) serveDAV() error {
	unnamed := c.r.Clone(c.ctx())
	if c.r.Header.Get("Upgrade-Insecure-Requests") == "" { // browsers send this for each window or frame
		unnamed.Header.Del("User-Agent")
	}
	if err := c.guard.Check(unnamed, c.s.deps.Authorise); err != nil {
		return err
	}
	c.code = c.s.deps.DAV(c.w, c.r)
	return nil
}

// authorise returns an error if the client's token does not allow the request. Unknown
// paths need a token too, so that nobody can find out which paths exist.
func (c *call) authorise(known bool) error {
	if c.guard.Socket && c.guard.IsLocal(c.r) {
		c.grant = httpserver.Grant{User: "this computer's user", Scopes: []pinset.Scope{pinset.ScopeAdmin}}
		c.known = true
		return nil
	}

	scope := c.route.scope
	if scope == "" && c.r.TLS != nil { // require a token, because everyone on the network can open the web page's address, and the metrics contain the names of members
		scope = pinset.ScopeRead
	}
	if c.route.path == "/metrics" && httpserver.MayBeForwarded(c.r) { // for the same reason
		scope = pinset.ScopeRead
	}

	public := known && scope == ""
	token, given, err := httpserver.Token(c.r)
	if !given && c.s.deps.Web != nil {
		token = c.s.deps.Web.Session(c.r)
		given = token != ""
	}
	if err == nil && given {
		c.grant, err = c.s.deps.Authorise(c.ctx(), token)
		c.known = err == nil
		c.token = token
	}
	if anonymous, ok := c.s.anonymous(c.guard, c.r); ok && !given {
		c.grant = anonymous
		given = true
		c.known = anonymous.Has(pinset.ScopeRead)
	}

	switch {
	case err != nil:
		return pinset.Errorf(pinset.KindUnauthorised, "authorise: %w", err).
			WithHint("%s",
				pinset.TodoOf(err).Or("on that computer, list the tokens with %q, or create one: %s",
					pinset.DoTokenLs.Elsewhere(), pinset.DoTokenAdd.With("NOTE", "--scope", "read").Elsewhere()))
	case !given && !public:
		return pinset.Errorf(pinset.KindUnauthorised, "%s %s needs a token", c.r.Method, c.r.URL.Path).
			WithHint("pass a token with %q, or in the header Authorization: Bearer TOKEN. There is one in the file admin.token of the data directory. If the API has a password, that works, too. To create another: %s",
				pinset.DoWithToken.With("TOKEN"), pinset.DoTokenAdd.With("NOTE", "--scope", "read"))
	case known && !public && !c.grant.Has(scope):
		return pinset.Forbidden("%s may not %s %s: it needs scope %s, but has only %s", c.grant.Name(), c.route.method, c.route.path, scope, c.grant.ScopeList()).
			WithHint("use a token with scope %s", scope)
	}
	return nil
}

// anonymous returns what a request may do without a token. ok is false if it may do nothing.
func (s *Server) anonymous(guard httpserver.Rules, r *http.Request) (_ httpserver.Grant, ok bool) {
	if len(s.cfg.Anonymous) == 0 || r.TLS != nil || !guard.IsLocalProgram(r) {
		return httpserver.Grant{}, false
	}
	return httpserver.Grant{User: "a client without a token", Scopes: s.cfg.Anonymous}, true
}

// cid returns the CID in the URL's path.
func (c *call) cid() cid.Cid {
	id, err := pinset.ParseRoot(c.arg)
	if err != nil {
		c.params.fail(pinset.Wrap(pinset.KindInvalid, err, "cid"))
	}
	return id
}

// caller describes the client's token.
func (c *call) caller() api.Caller {
	caller := c.grant.Caller()
	caller.Local = c.guard.Socket && c.guard.IsLocal(c.r)
	caller.Cluster = c.r.Header.Get(api.ClusterHeader)
	return caller
}

// listedOwner returns the owner whose pins the client wants to list, or false if the
// client wants to list the pins of all owners.
func (c *call) listedOwner() (owner string, restricted bool) {
	owner, restricted, err := c.caller().Listed(c.params.optional("owner"))
	if err != nil {
		c.params.fail(err)
	}
	return owner, restricted
}

// requestOwner returns the owner of the pins that the request changes. Only admins can choose
// another owner than that of their token.
func (c *call) requestOwner() string {
	owner, err := c.caller().Changed(c.params.optional("owner"))
	if err != nil {
		c.params.fail(err)
	}
	return owner
}

func (c *call) peerID() peer.ID {
	id, err := peer.Decode(c.arg)
	if err != nil {
		c.params.fail(pinset.Invalid("peer ID %q: %v", c.arg, err).WithHint("to list the peer IDs: %s", pinset.DoPeers))
	}
	return id
}
